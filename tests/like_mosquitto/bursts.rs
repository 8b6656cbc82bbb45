//! Hundreds of messages go over one bridge while something fails.
//!
//! ```text
//! publisher ---> near ===cable=== far ---> subscriber
//! ```
//!
//! The test is the cable. It passes packets on in turns, and waits for both brokers in between, so
//! that the failure meets the same packets in each run.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use twinboard_messaging::mqtt::QoS;
use twinboard_messaging::random::Random;

use crate::client::Client;
use crate::play::next_port;
use crate::process::Process;
use crate::system::{one_of, pick};

/// The longest wait for the bridge.
const TIMEOUT: Duration = Duration::from_mins(2);
/// After this many turns without a packet at the cable, the bridge has sent all that it has.
const QUIET_TURNS: usize = 10;
const PAUSE: Duration = Duration::from_millis(20);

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
    /// How many messages are lost; at most 1 unless [`Burst::has_exact_loss`].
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
        let mut burst = Self {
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
        };
        // Mosquitto's bridge sends QoS 0 messages while it waits for its CONNACK, which
        // `like_mosquitto` does not imitate. So such a burst goes the other way over the bridge.
        if burst.qos == QoS::AtMostOnce && burst.is_noticed() {
            burst.is_pulled = true;
        }
        burst
    }

    /// Whether the brokers see that the bridge's connection has ended.
    fn is_noticed(&self) -> bool {
        !matches!(self.fault, Fault::Silence | Fault::PowerFailure)
    }

    /// Whether both programs must lose the same number of messages, and not only some or none.
    fn has_exact_loss(&self) -> bool {
        let near_has = |option| self.options[0].contains(option);
        let is_killed = matches!(self.fault, Fault::Kill | Fault::PowerFailure);
        let depends_on_last_save = is_killed && near_has("autosave_on_changes");
        // A bridge of mosquitto that waits for its CONNACK has messages in flight beside its queue.
        let has_longer_queue = !self.is_pulled && near_has("max_queued_messages");
        // It also overruns the remote broker's limit of open handshakes, by a varying number.
        let overruns_limit = !self.is_pulled
            && self.qos == QoS::ExactlyOnce
            && self.options[1].contains("max_inflight_messages");
        self.before == 0 && !depends_on_last_save && !has_longer_queue && !overruns_limit
    }

    pub fn play(&self, program: &str) -> io::Result<Outcome> {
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
        let mut run = Run {
            listener,
            target,
            ends: None,
            unanswered: None,
            publisher,
            subscriber,
            arrived: BTreeSet::new(),
        };
        run.subscriber.connect(far.address())?;
        run.subscriber.subscribe("t", QoS::AtMostOnce)?;
        run.publisher.connect(near.address())?;
        run.drain("first", QoS::AtMostOnce)?;
        for number in 0..self.count {
            if number < self.before {
                // Each handshake on the bridge advances by the same packets in every run.
                run.fence()?;
                run.forward();
                run.fence()?;
            } else if number == self.before && self.is_noticed() {
                run.cut()?;
            }
            run.publisher.publish("t", &number.to_string(), self.qos, false)?;
            run.publisher.finish()?;
        }
        run.fence()?;
        if !matches!(self.fault, Fault::Cut | Fault::Silence) {
            near.end(self.fault == Fault::Stop);
            run.unanswered = None;
            near.start();
            run.publisher.connect(near.address())?;
        }
        run.ends = None;
        run.drain("last", self.qos)?;
        let lost = (0..self.count)
            .filter(|number| !run.arrived.contains(number.to_string().as_bytes()))
            .count();
        Ok(Outcome { lost: if self.has_exact_loss() { lost } else { lost.min(1) } })
    }
}

struct Run {
    listener: TcpListener,
    target: SocketAddr,
    /// The two connections of the cable.
    ends: Option<[TcpStream; 2]>,
    /// A new connection of the bridge, which the cable has not joined to the remote broker yet.
    unanswered: Option<TcpStream>,
    publisher: Client,
    subscriber: Client,
    arrived: BTreeSet<Vec<u8>>,
}

impl Run {
    /// Waits until both brokers have handled the packets that have reached them. A ping can overtake
    /// a packet of another connection, or the answer to it, so there are several.
    fn fence(&mut self) -> io::Result<()> {
        for _ in 0..3 {
            self.publisher.ping()?;
            for message in self.subscriber.ping()? {
                self.arrived.insert(message.payload.to_vec());
            }
        }
        Ok(())
    }

    /// Cuts the cable, and waits for the bridge's next attempt. Mosquitto queues more for a bridge
    /// that waits for its CONNACK, so that attempt must not come in the middle of the burst.
    fn cut(&mut self) -> io::Result<()> {
        self.ends = None;
        self.unanswered = Some(self.accept()?);
        self.fence()
    }

    /// Lets the bridge connect and send all that it has. Then `mark` follows, until it arrives.
    fn drain(&mut self, mark: &str, qos: QoS) -> io::Result<()> {
        let started = Instant::now();
        let mut quiet_turns = 0;
        while started.elapsed() < TIMEOUT {
            if self.ends.is_none() {
                self.join()?;
            }
            self.fence()?;
            if self.forward() {
                quiet_turns = 0;
            } else if quiet_turns < QUIET_TURNS {
                quiet_turns += 1;
                std::thread::sleep(PAUSE);
            } else if self.arrived.contains(mark.as_bytes()) {
                return Ok(());
            } else {
                self.publisher.publish("t", mark, qos, false)?;
                self.publisher.finish()?;
                quiet_turns = 0;
            }
        }
        Err(io::ErrorKind::TimedOut.into())
    }

    /// Waits for the bridge's next connection, and for the CONNECT on it.
    fn accept(&self) -> io::Result<TcpStream> {
        let started = Instant::now();
        while started.elapsed() < TIMEOUT {
            if let Ok((bridge, _)) = self.listener.accept() {
                bridge.set_nonblocking(false)?;
                bridge.set_read_timeout(Some(TIMEOUT))?;
                if let Ok(1) = bridge.peek(&mut [0]) {
                    return Ok(bridge);
                }
            }
            std::thread::sleep(PAUSE);
        }
        Err(io::ErrorKind::TimedOut.into())
    }

    /// Joins the bridge to its remote broker.
    fn join(&mut self) -> io::Result<()> {
        let bridge = match self.unanswered.take() {
            Some(bridge) => bridge,
            None => self.accept()?,
        };
        let ends = [bridge, TcpStream::connect(self.target)?];
        for end in &ends {
            end.set_nonblocking(true)?;
            end.set_nodelay(true)?;
        }
        self.ends = Some(ends);
        Ok(())
    }

    /// Passes on what waits at the cable. Returns whether there was anything.
    fn forward(&mut self) -> bool {
        let Some(ends) = &mut self.ends else { return false };
        // Both ends are read first, so that no answer to these packets can pass in the same turn.
        let mut waiting = [Vec::new(), Vec::new()];
        let mut is_open = true;
        for (end, bytes) in ends.iter_mut().zip(&mut waiting) {
            let read = end.read_to_end(bytes);
            is_open &= read.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock);
        }
        for (end, bytes) in ends.iter_mut().rev().zip(&waiting) {
            is_open = is_open && end.write_all(bytes).is_ok();
        }
        if !is_open {
            self.ends = None;
        }
        waiting.iter().any(|bytes| !bytes.is_empty())
    }
}
