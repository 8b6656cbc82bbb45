//! What rumqttc, rumqttd and eframe need in order to behave as expected. To read the other files,
//! you need only know that a [`Connection`] is an MQTT client, and a [`Broker`] is a broker.

use std::collections::BTreeMap;
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use egui::{Context, Ui, ViewportBuilder, ViewportId};
use rumqttc::Event::{Incoming, Outgoing};
use rumqttc::{Client, ConnectionError, MqttOptions, MqttState, Packet, Publish, QoS, Request};
use rumqttd::local::{LinkError, LinkRx, LinkTx};
use rumqttd::{Notification, protocol};
use serde_json::json;

use crate::Outcome;

/// This many messages can wait while a client is offline. Then `publish` waits for the broker.
const QUEUE_LENGTH: usize = 1000;
/// The largest packet of MQTT. By default, rumqttc disconnects at a message of more than 10 kB.
const MAX_PACKET_SIZE: usize = 268_435_455;

/// A client with a thread of its own, which connects again after each failure.
pub struct Connection {
    client: Client,
    thread: JoinHandle<()>,
    /// The number of messages and subscriptions that the broker has not confirmed yet.
    unconfirmed: Arc<AtomicUsize>,
}

impl Connection {
    /// Gives each packet of the broker, and each failure, to `receive`.
    pub fn open(
        mut options: MqttOptions,
        receive: impl Fn(Result<Packet, ConnectionError>) + Send + 'static,
    ) -> Self {
        options.set_max_packet_size(MAX_PACKET_SIZE, MAX_PACKET_SIZE);
        let (client, mut socket) = Client::new(options, QUEUE_LENGTH);
        socket.eventloop.network_options.set_tcp_nodelay(true);
        let unconfirmed = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&unconfirmed);
        let is_disconnect = |request: &Request| matches!(request, Request::Disconnect(_));
        let thread = thread::spawn(move || {
            while let Ok(event) = socket.recv() {
                match event {
                    Ok(Incoming(Packet::PubAck(_) | Packet::PubComp(_) | Packet::SubAck(_))) => {
                        counter.fetch_sub(1, SeqCst);
                    }
                    Ok(Incoming(packet)) => {
                        if matches!(&packet, Packet::ConnAck(ack) if ack.session_present) {
                            accept_any_pubrel(&mut socket.eventloop.state);
                        }
                        receive(Ok(packet));
                    }
                    Ok(Outgoing(rumqttc::Outgoing::Disconnect)) => {
                        // If the client hangs up first, rumqttd may close the next client too.
                        while let Ok(Ok(_)) = socket.recv() {}
                        return;
                    }
                    Ok(Outgoing(_)) => {}
                    Err(_) if socket.eventloop.pending.iter().any(is_disconnect) => return,
                    Err(error) => {
                        receive(Err(error));
                        thread::sleep(Duration::from_secs(1)); // rumqttc would not pause.
                    }
                }
            }
        });
        Self { client, thread, unconfirmed }
    }

    pub fn subscribe(&self, filter: &str, qos: QoS) -> Outcome {
        self.unconfirmed.fetch_add(1, SeqCst);
        Ok(self.client.subscribe(filter, qos)?)
    }

    /// Makes the broker drop this subscription's messages while the client is away. Most brokers do
    /// that for QoS 0, but rumqttd queues them. The next `subscribe` undoes it.
    pub fn drop_while_away(&self, filter: &str) -> Outcome {
        Ok(self.client.unsubscribe(filter)?)
    }

    pub fn publish(&self, topic: &str, qos: QoS, retain: bool, payload: Vec<u8>) -> Outcome {
        if qos != QoS::AtMostOnce {
            self.unconfirmed.fetch_add(1, SeqCst);
        }
        Ok(self.client.publish(topic, qos, retain, payload)?)
    }

    pub fn wait_for_confirmations(&self) {
        let deadline = Instant::now() + Duration::from_secs(10);
        while self.unconfirmed.load(SeqCst) > 0 {
            if Instant::now() > deadline {
                return eprintln!("A broker has not confirmed all packets within 10 seconds.");
            }
            thread::sleep(Duration::from_millis(1));
        }
    }

    /// Waits first: rumqttc's DISCONNECT would overtake a PUBREL, and rumqttd forgets that message.
    pub fn close(self) -> Outcome {
        self.wait_for_confirmations();
        self.client.disconnect()?;
        Ok(self.thread.join().map_err(|_| "a connection has panicked")?)
    }
}

/// A QoS 2 message takes four packets: PUBLISH, PUBREC, PUBREL, PUBCOMP. After a cut, the broker
/// repeats its PUBREL. rumqttc has forgotten that packet id, and would disconnect at it each time.
/// So this makes it believe that it has received a PUBLISH with every id.
fn accept_any_pubrel(state: &mut MqttState) {
    let real_events = state.events.len();
    for pkid in 1..=u16::MAX {
        let pretended = Publish { pkid, ..Publish::new("", QoS::ExactlyOnce, []) };
        // The result is a PUBREC, which must not be sent.
        let _ = state.handle_incoming_packet(Packet::Publish(pretended));
        state.events.truncate(real_events);
    }
}

/// The payload of each topic that has a retained message.
pub type Retained = BTreeMap<String, Vec<u8>>;

/// An unmodified rumqttd. Its *links* are clients that need no socket.
pub struct Broker {
    /// This link is subscribed to everything.
    traffic: LinkRx,
    /// This one stores retained messages, and asks for them.
    requests: LinkTx,
    answers: LinkRx,
}

impl Broker {
    /// Returns when the broker has these retained messages, and listens.
    pub fn start(port: u16, retained: Retained) -> Outcome<Self> {
        // rumqttd would not report a busy port: its `start` would just return `Ok`.
        TcpListener::bind(("127.0.0.1", port))
            .map_err(|error| format!("no broker can listen on port {port}: {error}"))?;
        let mut rumqttd = rumqttd::Broker::new(serde_json::from_value(json!({
            "id": 0,
            "router": { "max_connections": 1000, "max_outgoing_packet_count": 1_000_000,
                        "max_segment_size": 1_000_000, "max_segment_count": 10 },
            "v4": { "1": { "name": "broker", "listen": format!("127.0.0.1:{port}"),
                           "next_connection_delay_ms": 0,
                           "connections": { "connection_timeout_ms": 5000, "max_inflight_count": 100,
                                            "max_payload_size": 1_000_000 } } }
        }))?);
        let (mut subscriber, traffic) = rumqttd.link("traffic")?;
        let (requests, answers) = rumqttd.link("disk")?;
        let mut broker = Self { traffic, requests, answers };
        broker.retain(retained)?;
        subscriber.subscribe("#")?;
        crate::spawn(move || Err(format!("broker {port} has ended: {:?}", rumqttd.start()).into()));
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            thread::sleep(Duration::from_millis(10));
        }
        Ok(broker)
    }

    /// Publishes these with the retain flag. An empty payload deletes a retained message.
    pub fn retain(&mut self, messages: Retained) -> Outcome {
        for (topic, payload) in messages {
            let message = protocol::Publish::new(topic.into_bytes(), payload, true);
            self.requests.buffer().push_back(protocol::Packet::Publish(message, None));
        }
        self.retained()?; // The broker handles the buffer together with the next request.
        Ok(())
    }

    /// What the broker retains. It comes between the answers to a SUBSCRIBE and an UNSUBSCRIBE.
    pub fn retained(&mut self) -> Outcome<Retained> {
        let mut retained = Retained::new();
        let mut is_subscribed = false;
        self.requests.subscribe("#")?;
        loop {
            match self.answers.recv()? {
                Some(Notification::DeviceAck(_)) if is_subscribed => return Ok(retained),
                Some(Notification::DeviceAck(_)) => {
                    is_subscribed = true;
                    self.requests.unsubscribe("#")?;
                }
                Some(Notification::Forward(forward)) if forward.publish.retain => {
                    let protocol::Publish { topic, payload, .. } = forward.publish;
                    retained.insert(String::from_utf8(topic.into())?, payload.into());
                }
                // After 199 messages, the broker pauses until it is told to go on.
                Some(Notification::Unschedule) => self.answers.ready()?,
                _ => {}
            }
        }
    }

    /// The topic and the payload of each message that was published since the last call.
    pub fn take_published(&mut self) -> Outcome<Vec<(String, Vec<u8>)>> {
        let mut published = Vec::new();
        loop {
            match self.traffic.recv_deadline(Instant::now()) {
                Ok(Some(Notification::Forward(forward))) if !forward.publish.retain => {
                    let protocol::Publish { topic, payload, .. } = forward.publish;
                    published.push((String::from_utf8(topic.into())?, payload.into()));
                }
                Ok(Some(Notification::Unschedule)) => self.traffic.ready()?,
                Ok(_) => {}
                Err(LinkError::RecvTimeout(_)) => return Ok(published),
                Err(error) => return Err(error.into()),
            }
        }
    }
}

/// Shows a further window beside the first.
pub fn show_window(
    context: &Context,
    id: ViewportId,
    viewport: ViewportBuilder,
    draw: impl Fn(&mut Ui) + Send + Sync + 'static,
) {
    // With an own context, eframe would draw it inside the first window.
    context.set_embed_viewports(false);
    // On a busy machine, a click would count as a long press.
    context.options_mut(|options| options.input_options.max_click_duration = f64::INFINITY);
    // A deferred window loses a click if its frame is 250 ms late. But under Wayland, an immediate
    // one freezes while the first window is out of sight.
    if std::env::var_os("WAYLAND_DISPLAY").is_some() {
        repaint_after_resize(context);
        context.show_viewport_deferred(id, viewport, move |ui, _| {
            repaint_after_resize(ui.ctx());
            draw(ui);
        });
    } else {
        context.show_viewport_immediate(id, viewport, |ui, _| draw(ui));
    }
}

/// Under Wayland, the first frame of a new size can go into a buffer of the old size.
fn repaint_after_resize(context: &Context) {
    let (id, size) = (egui::Id::unique(context.viewport_id()), context.viewport_rect().size());
    if context.data(|data| data.get_temp(id)) != Some(size) {
        context.data_mut(|data| data.insert_temp(id, size));
        context.request_repaint();
    }
}
