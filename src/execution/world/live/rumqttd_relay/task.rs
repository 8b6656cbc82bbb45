//! The task that runs a [relay](super). It connects to both brokers, passes their packets on, obeys
//! the commands to the bridge, and reconnects with a growing pause after a failure.
//!
//! [`End`] knows how to connect and subscribe at one broker, [`Splice`] decides what each packet
//! becomes, and [`RetainedSync`] whether retained messages must be fetched separately.

use std::convert::Infallible;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at, sleep, timeout};
use twinboard_messaging::broker::status::{BridgeState, BridgeStatus};
use twinboard_messaging::broker::{BridgeCommand, BridgeSettings};
use twinboard_messaging::mqtt::packet::Packet;
use twinboard_messaging::mqtt::{Direction, QoS};
use twinboard_messaging::net::{Clock, QueryClient};
use twinboard_messaging::program::driver::describe_io;

use super::end::End;
use super::memory::RelayMemory;
use super::retained::RetainedSync;
use super::splice::Splice;
use crate::trace::fact::RelayGap;

const LOCAL: usize = Direction::Out as usize;
const REMOTE: usize = Direction::In as usize;
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// Messages with QoS 0 are dropped while this much waits for a slow broker. The senders limit the
/// others themselves.
const MAX_QUEUED_BYTES: usize = 16 << 20;
/// The time between two attempts to get a subscription that a broker has refused.
const SUBSCRIBE_AGAIN_EVERY: Duration = Duration::from_secs(1);
const NO_ANSWER: &str = "the broker does not answer";

/// One relay. All arrays of two in this file are indexed by [`LOCAL`] and [`REMOTE`].
pub(super) struct Task {
    pub bridge: BridgeSettings,
    pub ends: [End; 2],
    pub memory: RelayMemory,
    pub status: watch::Sender<BridgeStatus>,
    pub clock: Clock,
    /// Adds a line to the log of the local broker.
    pub log: Box<dyn Fn(String) + Send + Sync>,
    /// Tells the trace what the relay has not brought across.
    pub report_gap: Box<dyn Fn(RelayGap) + Send + Sync>,
}

impl Task {
    /// Subscribes at the local broker, so that it queues messages even if the remote one cannot be
    /// reached.
    pub(super) async fn open_local_session(&mut self) -> Result<(), String> {
        let (mut socket, is_new) = self.connect_to(LOCAL).await?;
        let end = &mut self.ends[LOCAL];
        if let Some(subscription) = end.subscribe(&self.bridge, |_| false) {
            socket.queue(&subscription);
            if !is_new && let Some(filter) = end.risky_renewal(&self.bridge) {
                (self.report_gap)(RelayGap::Renewed(filter));
            }
            while end.awaits_suback() {
                let packet =
                    socket.receive().await.map_err(|error| describe_io(&error, end.address))?;
                if let Packet::SubAck(answers) = packet {
                    end.subscribed(&answers).into_iter().for_each(&self.log);
                }
            }
        }
        end.notify(&mut socket, &self.bridge, false);
        remember(&self.memory, &self.bridge, &self.ends);
        socket.disconnect().await;
        Ok(())
    }

    /// Runs until the sender of the commands is dropped.
    pub(super) async fn run(&mut self, mut commands: mpsc::UnboundedReceiver<BridgeCommand>) {
        let restart = self.bridge.restart;
        let mut wait = restart.base;
        loop {
            let began = Instant::now();
            let mut retry_at_once = false;
            let mut command = match self.connection(&mut commands, &mut retry_at_once).await {
                Ok(command) => command,
                Err(_) if retry_at_once => continue,
                Err(reason) => {
                    if began.elapsed() >= restart.stable {
                        wait = restart.base;
                    }
                    self.set_state(BridgeState::Waiting { until: self.clock.now() + wait, reason });
                    let pause = sleep(wait);
                    wait = (2 * wait).min(restart.cap.max(restart.base));
                    tokio::select! {
                        command = commands.recv() => command,
                        () = pause => continue,
                    }
                }
            };
            if matches!(command, Some(BridgeCommand::Stop | BridgeCommand::Kill)) {
                self.set_state(BridgeState::Stopped);
                while !matches!(command, Some(BridgeCommand::Start) | None) {
                    command = commands.recv().await;
                }
            }
            if command.is_none() {
                return;
            }
        }
    }

    /// Connects and forwards, until that fails or a command ends it. Returns that command, or
    /// `None` if the channel is closed.
    ///
    /// `retry_at_once` is set if a `Start` or `Retry` arrives while it connects: that attempt may
    /// have begun before the broker ran, so no pause must follow its failure.
    async fn connection(
        &mut self,
        commands: &mut mpsc::UnboundedReceiver<BridgeCommand>,
        retry_at_once: &mut bool,
    ) -> Result<Option<BridgeCommand>, String> {
        self.set_state(BridgeState::Connecting);
        let limit = self.bridge.keepalive_interval;
        let (mut sockets, is_new) = tokio::select! {
            connected = timeout(limit, self.connect()) => connected.map_err(|_| NO_ANSWER)??,
            command = next_ending_command(commands, || *retry_at_once = true) => return Ok(command),
        };
        *retry_at_once = false;
        self.set_state(BridgeState::Connected { since: self.clock.now() });
        let command = tokio::select! {
            Err(reason) = self.forward(&mut sockets, is_new) => return Err(reason),
            command = next_ending_command(commands, || ()) => command,
        };
        if command == Some(BridgeCommand::Stop) {
            for (end, socket) in self.ends.iter().zip(&mut sockets) {
                end.notify(socket, &self.bridge, false);
                // If the broker does not answer, the connection is closed anyway.
                let _ = timeout(STOP_TIMEOUT, socket.disconnect()).await;
            }
        }
        Ok(command)
    }

    /// Returns the connections, and whether their sessions are new.
    async fn connect(&mut self) -> Result<([QueryClient; 2], [bool; 2]), String> {
        let (remote, is_remote_new) = self.connect_to(REMOTE).await?;
        let (local, is_local_new) = self.connect_to(LOCAL).await?;
        Ok(([local, remote], [is_local_new, is_remote_new]))
    }

    /// Returns the connection to one broker, and whether its session is new.
    async fn connect_to(&mut self, side: usize) -> Result<(QueryClient, bool), String> {
        let (socket, is_new) = self.ends[side].connect(&self.bridge).await?;
        if is_new {
            let other = self.ends[side].way.opposite() as usize;
            self.ends[other].owe_all_retained(&self.bridge);
        }
        remember(&self.memory, &self.bridge, &self.ends);
        Ok((socket, is_new))
    }

    /// Passes packets between the two brokers until a connection fails. `is_new` says for each
    /// broker whether its session is new.
    async fn forward(
        &mut self,
        sockets: &mut [QueryClient; 2],
        is_new: [bool; 2],
    ) -> Result<Infallible, String> {
        let Self { bridge, ends, memory, status, log, report_gap, .. } = self;
        let mut splice = Splice::new(
            bridge,
            ends.each_ref().map(|end| end.kind),
            ends.each_ref().map(|end| end.max_inflight),
        );
        let mut syncs = [LOCAL, REMOTE]
            .map(|side| begin(bridge, &mut ends[side], &mut sockets[side], is_new[side]));
        let resumed = ends.iter().filter(|end| !is_new[end.way as usize]);
        let renewed = resumed.filter_map(|end| end.risky_renewal(bridge));
        renewed.map(RelayGap::Renewed).for_each(&*report_gap);
        for end in ends.iter().filter(|end| syncs[end.way as usize] != RetainedSync::Idle) {
            splice.await_retained(end.way);
        }
        let mut queried = [Vec::new(), Vec::new()];
        let mut pings = ticks(bridge.keepalive_interval);
        let mut retries = ticks(SUBSCRIBE_AGAIN_EVERY);
        // For each broker: whether it has sent nothing since the last PINGREQ.
        let mut is_silent = [false; 2];
        loop {
            let [local, remote] = sockets;
            let (from, packet) = tokio::select! {
                packet = local.receive() => (LOCAL, packet),
                packet = remote.receive() => (REMOTE, packet),
                _ = pings.tick() => {
                    if std::mem::replace(&mut is_silent, [true; 2]).contains(&true) {
                        return Err(NO_ANSWER.to_owned());
                    }
                    local.queue(&Packet::PingReq);
                    remote.queue(&Packet::PingReq);
                    continue;
                }
                _ = retries.tick(), if ends.iter().any(End::has_refused) => {
                    for (end, socket) in ends.iter_mut().zip([local, remote]) {
                        if let Some(subscription) = end.subscribe_again() {
                            socket.queue(&subscription);
                        }
                    }
                    continue;
                }
            };
            let packet = packet.map_err(|error| describe_io(&error, ends[from].address))?;
            is_silent[from] = false;
            let mut has_progressed = matches!(packet, Packet::SubAck(_));
            if let Packet::SubAck(answers) = &packet {
                ends[from].subscribed(answers).into_iter().for_each(&*log);
                // Any other broker than rumqttd answers with all its retained messages.
                if !ends[from].kind.is_rumqttd() {
                    ends[from].progress.owed.clear();
                }
            }
            if let Some(request) = syncs[from].follow(&packet) {
                sockets[from].queue(&request);
            }
            if let Some(packet) = splice.pass(ends[from].way, packet) {
                send_on(sockets, ends[from].way, &packet, status);
            }
            while let Some(packet) = splice.next_waiting(ends[from].way) {
                send_on(sockets, ends[from].way, &packet, status);
            }
            // The packet may have made more due at either end: the relay's own answers, and the
            // retained messages that the other broker lacks.
            for end in &mut *ends {
                while let Some(answer) = splice.next_answer(end.way) {
                    sockets[end.way as usize].queue(&answer);
                }
                // Retained messages cross only when they cannot overtake other messages.
                if end.awaits_suback() || !splice.is_idle(end.way) {
                    continue;
                }
                let side = end.way as usize;
                if syncs[side] == RetainedSync::NeedsQuery {
                    let (retained, incomplete) = end.retained(bridge).await?;
                    incomplete.into_iter().map(RelayGap::Retained).for_each(&*report_gap);
                    queried[side] = retained;
                    sockets[side].queue(&Packet::PingReq);
                    syncs[side] = RetainedSync::Queried;
                } else if syncs[side] == RetainedSync::Complete {
                    let retained = std::mem::take(&mut queried[side]);
                    for publish in splice.pass_retained(end.way, &retained) {
                        send_on(sockets, end.way, &Packet::Publish(publish), status);
                    }
                    syncs[side] = RetainedSync::Idle;
                    end.progress.owed.clear();
                    has_progressed = true;
                }
            }
            if has_progressed {
                remember(memory, bridge, ends);
            }
            splice.take_refusals().into_iter().map(RelayGap::Message).for_each(&*report_gap);
        }
    }

    fn set_state(&self, state: BridgeState) {
        self.status.send_modify(|status| status.state = state);
    }
}

fn remember(memory: &RelayMemory, bridge: &BridgeSettings, ends: &[End; 2]) {
    memory.keep(&bridge.name, ends.each_ref().map(|end| &end.progress));
}

/// A timer that ticks after each `period`, and not at once.
fn ticks(period: Duration) -> Interval {
    let mut ticks = interval_at(Instant::now() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

/// Sends the first packets of a new connection to one of the brokers. Returns what remains to be
/// done for its retained messages.
fn begin(
    bridge: &BridgeSettings,
    end: &mut End,
    socket: &mut QueryClient,
    is_new_session: bool,
) -> RetainedSync {
    end.notify(socket, bridge, true);
    let owed = end.progress.owed.clone();
    let Some(subscription) = end.subscribe(bridge, |filter| owed.contains(filter)) else {
        return RetainedSync::Idle;
    };
    socket.queue(&subscription);
    if !end.kind.is_rumqttd() {
        return RetainedSync::Idle;
    }
    // rumqttd may send only some of the retained messages for a new subscription.
    let filters = end.filters(bridge).map(|(filter, _)| filter);
    let new: Vec<_> = filters.filter(|filter| !end.progress.granted.contains_key(filter)).collect();
    end.progress.owed.extend(new);
    if !owed.is_empty() && !is_new_session {
        // It sends none for a subscription that the session has already.
        RetainedSync::NeedsQuery
    } else if end.progress.owed.is_empty() {
        RetainedSync::Idle
    } else {
        RetainedSync::AwaitsSubAck
    }
}

/// Sends a packet that goes in this direction, and counts its message.
fn send_on(
    sockets: &mut [QueryClient; 2],
    way: Direction,
    packet: &Packet,
    status: &watch::Sender<BridgeStatus>,
) {
    let socket = &mut sockets[way.opposite() as usize];
    if let Packet::Publish(publish) = packet {
        if publish.qos == QoS::AtMostOnce && socket.queued_bytes() > MAX_QUEUED_BYTES {
            return;
        }
        status.send_modify(|status| {
            if way == Direction::Out {
                status.sent += 1;
            } else {
                status.received += 1;
            }
        });
    }
    socket.queue(packet);
}

/// Waits for a command that ends a connection; none if no more can come.
async fn next_ending_command(
    commands: &mut mpsc::UnboundedReceiver<BridgeCommand>,
    mut on_retry: impl FnMut(),
) -> Option<BridgeCommand> {
    loop {
        match commands.recv().await? {
            BridgeCommand::Start | BridgeCommand::Retry => on_retry(),
            end => return Some(end),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use twinboard_configuration::conf::mosquitto::Config;
    use twinboard_messaging::mqtt::codec::{MAX_PACKET_SIZE, Reader};
    use twinboard_messaging::mqtt::packet::ProtocolLevel;

    use super::*;

    /// A broker that refuses the second filter of its first SUBSCRIBE. It reports the filters of
    /// each SUBSCRIBE.
    async fn serve(listener: TcpListener, seen: mpsc::UnboundedSender<String>) {
        let (mut stream, _) = listener.accept().await.expect("a connection");
        let mut reader = Reader::new(ProtocolLevel::V311, MAX_PACKET_SIZE);
        let mut bytes = BytesMut::new();
        while stream.read_buf(&mut bytes).await.is_ok_and(|count| count > 0) {
            while let Some(packet) = reader.read(&mut bytes).expect("MQTT") {
                // The bytes are a CONNACK (0x20) and two SUBACKs (0x90), in which 0x80 refuses.
                let answer: &[u8] = match packet {
                    Packet::Connect(_) => &[0x20, 2, 0, 0],
                    Packet::Subscribe(request) => {
                        let filters: Vec<_> =
                            request.filters.iter().map(|(filter, _)| filter.as_str()).collect();
                        seen.send(filters.join(" ")).expect("the test listens");
                        if filters.len() == 2 {
                            &[0x90, 4, 0xff, 0xff, 1, 0x80]
                        } else {
                            &[0x90, 3, 0xff, 0xff, 1]
                        }
                    }
                    _ => &[],
                };
                stream.write_all(answer).await.expect("the relay reads");
            }
        }
    }

    #[tokio::test]
    async fn a_refused_subscription_is_reported_and_repeated() {
        let text = "connection b\naddress a\ntopic a in 1\ntopic b in 1\n";
        let bridge =
            Config::parse("b.conf", text, "host").expect("valid").settings.bridges.remove(0);
        let (seen, mut subscriptions) = mpsc::unbounded_channel();
        let mut ends = Vec::new();
        for way in [Direction::Out, Direction::In] {
            let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
            ends.push(End::new(way, listener.local_addr().expect("bound"), None));
            tokio::spawn(serve(listener, seen.clone()));
        }
        let (lines, mut log) = mpsc::unbounded_channel();
        let folder = tempfile::tempdir().expect("a folder");
        let mut task = Task {
            memory: RelayMemory::open(folder.path().join("relays.json"), |_| true),
            status: watch::Sender::new(super::super::first_status(&bridge)),
            bridge,
            ends: ends.try_into().expect("two ends"),
            clock: Clock::start(),
            log: Box::new(move |line| lines.send(line).expect("the test listens")),
            report_gap: Box::new(drop),
        };
        let (_commands, receiver) = mpsc::unbounded_channel();
        tokio::spawn(async move { task.run(receiver).await });
        for (filters, line) in
            [("a b", "refused a subscription to b"), ("b", "accepted the subscription to b")]
        {
            let next = async { (subscriptions.recv().await, log.recv().await) };
            let (seen, logged) = timeout(Duration::from_mins(1), next).await.expect("a SUBSCRIBE");
            assert_eq!(seen.as_deref(), Some(filters));
            assert!(logged.is_some_and(|logged| logged.contains(line)), "{line}");
        }
    }
}
