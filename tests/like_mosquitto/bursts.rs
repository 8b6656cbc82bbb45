//! Hundreds of messages go over one bridge while something fails.
//!
//! ```text
//! publisher ---> near ===cable=== far ---> subscriber
//! ```

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use twinboard::mqtt::QoS;
use twinboard::random::Random;

use crate::client::{Client, ClientEvent};
use crate::play::next_port;
use crate::process::Process;
use crate::system::{one_of, pick};

/// A run that takes longer has no outcome.
const TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    Cut,
    /// The cable drops all packets, and is cut later.
    Silence,
    /// The cable is cut, and the broker with the queue ends.
    Stop,
    Kill,
    /// The same, but the other side notices nothing.
    PowerFailure,
}

#[derive(Debug)]
pub struct Burst {
    qos: QoS,
    count: usize,
    /// How many messages are published before the fault.
    before: usize,
    fault: Fault,
    /// Whether `far` has the bridge.
    is_pulled: bool,
    /// Whether a second address of the bridge refuses.
    has_two_addresses: bool,
    options: [String; 2],
    bridge: String,
}

#[derive(Debug, PartialEq, Eq)]
pub struct Outcome {
    /// How many are lost; at most 1 if that depends on time.
    lost: usize,
}

impl Burst {
    pub fn random(random: &mut Random) -> Self {
        let mut some = |lines: &[&str]| {
            lines.iter().copied().filter(|_| pick(random, 3) == 0).collect::<Vec<_>>().join("\n")
        };
        let near = some(&[
            "persistence true",
            "persistence true\nautosave_on_changes true\nautosave_interval 40",
            "queue_qos0_messages true",
            "max_queued_messages 90",
        ]);
        let options = [near, some(&["max_inflight_messages 10"])];
        let bridge = some(&[
            "notifications false",
            "bridge_protocol_version mqttv50\nbridge_session_expiry_interval 600",
            "bridge_receive_maximum 5",
            "round_robin true",
        ]);
        Self {
            qos: one_of(
                random,
                &[QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce, QoS::ExactlyOnce],
            ),
            count: 150 + pick(random, 200),
            before: pick(random, 2) * pick(random, 10),
            fault: one_of(
                random,
                &[
                    Fault::Cut,
                    Fault::Cut,
                    Fault::Silence,
                    Fault::Stop,
                    Fault::Kill,
                    Fault::PowerFailure,
                ],
            ),
            is_pulled: pick(random, 3) == 0,
            has_two_addresses: pick(random, 4) == 0,
            options,
            bridge,
        }
    }

    /// None if the run broke off: another process may have taken a port.
    pub fn play(&self, program: &str) -> Option<Outcome> {
        std::panic::catch_unwind(|| self.try_play(program)).ok()?.ok()
    }

    fn try_play(&self, program: &str) -> io::Result<Outcome> {
        let folder = tempfile::tempdir()?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let second = if self.has_two_addresses {
            format!(" 127.0.0.1:{}", next_port())
        } else {
            String::new()
        };
        let (first, direction) =
            (listener.local_addr()?, if self.is_pulled { "in" } else { "out" });
        let bridge = format!(
            "connection b\naddress {first}{second}\nrestart_timeout 1\ntopic t {direction} 2\n{}",
            self.bridge
        );
        let like = if program == crate::twinboard() { "like_mosquitto true" } else { "" };
        let [mut near, far] = [0, 1].map(|at| {
            let bridge = if at == usize::from(self.is_pulled) { &bridge } else { "" };
            let conf =
                format!("user root\nset_tcp_nodelay true\n{like}\n{}\n{bridge}", self.options[at]);
            let mut broker =
                Process::new(program, folder.path(), &format!("b{at}"), next_port(), &conf);
            broker.start();
            broker
        });
        let target = if self.is_pulled { near.address() } else { far.address() };
        let (publisher, subscriber) =
            (Client::new("publisher", true), Client::new("subscriber", true));
        let mut run =
            Run { listener, target, ends: None, publisher, subscriber, arrived: BTreeSet::new() };
        run.subscriber.connect(far.address())?;
        run.subscriber.subscribe("t", QoS::AtMostOnce)?;
        run.publisher.connect(near.address())?;
        run.until_through("first", QoS::AtMostOnce)?;
        for number in 0..self.count {
            if number < self.before {
                run.forward();
            } else if number == self.before
                && !matches!(self.fault, Fault::Silence | Fault::PowerFailure)
            {
                run.ends = None;
                run.fence()?;
            }
            run.publisher.publish("t", &number.to_string(), self.qos, false)?;
            run.publisher.finish()?;
        }
        run.fence()?;
        if !matches!(self.fault, Fault::Cut | Fault::Silence) {
            near.end(self.fault == Fault::Stop);
            near.start();
            run.publisher.connect(near.address())?;
        }
        run.ends = None;
        run.until_through("last", self.qos)?;
        let lost = (0..self.count)
            .filter(|number| !run.arrived.contains(number.to_string().as_bytes()))
            .count();
        // A queue is longer after a dial, and the time of a save decides what a kill costs.
        let is_exact =
            self.before == 0 && self.fault == Fault::Cut && !self.options[0].contains("max_queued");
        Ok(Outcome { lost: if is_exact { lost } else { lost.min(1) } })
    }
}

struct Run {
    listener: TcpListener,
    target: SocketAddr,
    /// The two connections of the cable.
    ends: Option<[TcpStream; 2]>,
    publisher: Client,
    subscriber: Client,
    arrived: BTreeSet<Vec<u8>>,
}

impl Run {
    /// Waits until the publisher's broker has handled what came so far.
    fn fence(&mut self) -> io::Result<()> {
        self.publisher.subscribe("fence", QoS::AtMostOnce)
    }

    /// Publishes a mark until it arrives.
    fn until_through(&mut self, mark: &str, qos: QoS) -> io::Result<()> {
        let started = Instant::now();
        let mut due = started;
        while !self.arrived.contains(mark.as_bytes()) {
            if started.elapsed() > TIMEOUT {
                return Err(io::ErrorKind::TimedOut.into());
            }
            if let Ok((dialer, _)) = self.listener.accept() {
                let ends = [dialer, TcpStream::connect(self.target)?];
                ends.iter()
                    .try_for_each(|end| end.set_nonblocking(true).and(end.set_nodelay(true)))?;
                self.ends = Some(ends);
            }
            if self.forward() || self.ends.is_none() {
                due = Instant::now() + Duration::from_millis(200);
            } else if Instant::now() > due {
                self.publisher.publish("t", mark, qos, false)?;
                self.publisher.finish()?;
                due = Instant::now() + Duration::from_millis(200);
            }
            while let ClientEvent::Arrived(message) =
                self.subscriber.poll(Duration::from_millis(2))?
            {
                self.arrived.insert(message.payload.to_vec());
            }
        }
        Ok(())
    }

    /// Passes on what waits at the cable. Returns whether there was anything.
    fn forward(&mut self) -> bool {
        let (mut buffer, mut is_busy) = ([0; 8192], false);
        for from in [0, 1] {
            let Some(ends) = &mut self.ends else { break };
            match ends[from].read(&mut buffer) {
                Ok(count @ 1..) if ends[1 - from].write_all(&buffer[..count]).is_ok() => {
                    is_busy = true;
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                _ => self.ends = None,
            }
        }
        is_busy
    }
}
