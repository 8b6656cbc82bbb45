//! The task of a relay: connects both clients, passes their packets on, and connects again after a failure.

use std::convert::Infallible;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, interval_at, sleep, timeout};

use super::end::End;
use super::splice::Splice;
use crate::broker::status::{BridgeState, BridgeStatus};
use crate::broker::{BridgeCommand, BridgeSettings};
use crate::mqtt::packet::Packet;
use crate::mqtt::{Direction, QoS};
use crate::net::Clock;
use crate::program::driver::{Socket, describe_io};

const LOCAL: usize = Direction::Out as usize;
const REMOTE: usize = Direction::In as usize;
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// Messages with QoS 0 are dropped while so much waits for a slow broker. The senders limit the others themselves.
const MAX_QUEUED_BYTES: usize = 16 << 20;
const NO_ANSWER: &str = "the broker does not answer";

pub(super) struct Task {
    pub bridge: BridgeSettings,
    pub ends: [End; 2],
    pub status: watch::Sender<BridgeStatus>,
    pub clock: Clock,
}

impl Task {
    /// Subscribes at the local broker, so that it queues messages even if the remote one cannot be reached.
    pub(super) async fn open_local_session(&mut self) -> Result<(), String> {
        let (mut socket, is_new) = self.ends[LOCAL].connect(&self.bridge).await?;
        self.ends[REMOTE].owes_retained = is_new;
        let end = &mut self.ends[LOCAL];
        if let Some(subscription) = end.subscription(&self.bridge) {
            socket.queue(&subscription);
            while !end.is_subscribed {
                let packet =
                    socket.receive().await.map_err(|error| describe_io(&error, end.address))?;
                end.is_subscribed = matches!(packet, Packet::SubAck(_));
            }
        }
        end.notify(&mut socket, &self.bridge, false);
        socket.disconnect().await;
        Ok(())
    }

    /// Runs until the sender of the commands is dropped.
    pub(super) async fn run(mut self, mut commands: mpsc::UnboundedReceiver<BridgeCommand>) {
        let restart = self.bridge.restart;
        let mut wait = restart.base;
        loop {
            let (began, mut is_hurried) = (Instant::now(), false);
            let mut command = match self.connection(&mut commands, &mut is_hurried).await {
                Ok(command) => command,
                Err(_) if is_hurried => continue,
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

    /// Runs until it fails, or until a command ends it. `is_hurried` is set by a retry that an attempt may have come too early for.
    async fn connection(
        &mut self,
        commands: &mut mpsc::UnboundedReceiver<BridgeCommand>,
        is_hurried: &mut bool,
    ) -> Result<Option<BridgeCommand>, String> {
        self.set_state(BridgeState::Connecting);
        let (mut sockets, is_new) = tokio::select! {
            connected = timeout(self.bridge.keepalive_interval, self.connect()) => connected.map_err(|_| NO_ANSWER)??,
            command = next_end(commands, || *is_hurried = true) => return Ok(command),
        };
        *is_hurried = false;
        self.set_state(BridgeState::Connected { since: self.clock.now() });
        let command = tokio::select! {
            Err(reason) = self.forward(&mut sockets, is_new) => return Err(reason),
            command = next_end(commands, || ()) => command,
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
    async fn connect(&mut self) -> Result<([Socket; 2], [bool; 2]), String> {
        let (remote, is_remote_new) = self.ends[REMOTE].connect(&self.bridge).await?;
        self.ends[LOCAL].owes_retained |= is_remote_new;
        let (local, is_local_new) = self.ends[LOCAL].connect(&self.bridge).await?;
        self.ends[REMOTE].owes_retained |= is_local_new;
        Ok(([local, remote], [is_local_new, is_remote_new]))
    }

    async fn forward(
        &mut self,
        sockets: &mut [Socket; 2],
        is_new: [bool; 2],
    ) -> Result<Infallible, String> {
        let Self { bridge, ends, status, .. } = self;
        let mut splice = Splice::new(
            bridge,
            ends.each_ref().map(|end| end.is_rumqttd),
            ends.each_ref().map(|end| end.max_inflight),
        );
        for ((end, socket), is_new) in ends.iter_mut().zip(&mut *sockets).zip(is_new) {
            end.notify(socket, bridge, true);
            if let Some(subscription) =
                end.subscription(bridge).filter(|_| !end.is_subscribed || end.owes_retained)
            {
                socket.queue(&subscription);
                // This brings the retained messages, except in a resumed session of rumqttd.
                (end.is_subscribed, end.owes_retained) =
                    (false, end.owes_retained && end.is_rumqttd && !is_new);
                if end.owes_retained {
                    splice.await_retained(end.way);
                }
            }
        }
        let mut pings =
            interval_at(Instant::now() + bridge.keepalive_interval, bridge.keepalive_interval);
        pings.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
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
            };
            let packet = packet.map_err(|error| describe_io(&error, ends[from].address))?;
            is_silent[from] = false;
            ends[from].is_subscribed |= matches!(packet, Packet::SubAck(_));
            if let Some(packet) = splice.pass(ends[from].way, packet) {
                send_on(sockets, ends[from].way, &packet, status);
            }
            while let Some(packet) = splice.next_waiting(ends[from].way) {
                send_on(sockets, ends[from].way, &packet, status);
            }
            for end in &mut *ends {
                while let Some(answer) = splice.next_answer(end.way) {
                    sockets[end.way as usize].queue(&answer);
                }
                if end.owes_retained && end.is_subscribed && splice.is_idle(end.way) {
                    for publish in splice.pass_retained(end.way, &end.retained(bridge).await?) {
                        send_on(sockets, end.way, &Packet::Publish(publish), status);
                    }
                    end.owes_retained = false;
                }
            }
        }
    }

    fn set_state(&self, state: BridgeState) {
        self.status.send_modify(|status| status.state = state);
    }
}

/// Sends a packet that goes in this direction, and counts its message.
fn send_on(
    sockets: &mut [Socket; 2],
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
            *if way == Direction::Out { &mut status.sent } else { &mut status.received } += 1;
        });
    }
    socket.queue(packet);
}

/// Waits for a command that ends a connection; none if no more can come.
async fn next_end(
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
