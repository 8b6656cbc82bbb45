//! Handles the events of simulated clients: they connect, send and receive packets, ping, give up
//! on a silent broker, and reconnect. The MQTT protocol itself is in each client's `Session`. The
//! events of a frozen client wait until it is thawed.
//!
//! Timers cannot be cancelled. So each carries `dials`, the number of the connection that it was
//! set for, and is ignored if the client has connected again since.

use std::time::Duration;

use twinboard_messaging::cable::CableState;
use twinboard_messaging::mqtt::Packet;

use super::{ClientNumber, Sim, SimEvent};
use crate::world::sim::connections::ConnectionEnd;
use crate::world::tallies::LOOK_EVERY;

/// The pause before a client without a reconnect policy dials again.
const REDIAL: Duration = Duration::from_millis(20);

impl Sim {
    /// Restarts a client's process. The client keeps only its configuration.
    pub fn kill_client(&mut self, number: ClientNumber) {
        self.clients[number.0].session.reset_state();
        self.break_client(number);
    }

    /// Freezes a client, or thaws it and processes the events that waited.
    pub(super) fn freeze_client(&mut self, client: ClientNumber, frozen: bool) {
        if frozen {
            self.frozen.entry(client).or_default();
            return;
        }
        for event in self.frozen.remove(&client).unwrap_or_default() {
            self.process(event);
        }
    }

    /// Keeps an event for later if the client is frozen, and says whether it is.
    pub(super) fn defer(&mut self, client: ClientNumber, event: SimEvent) -> bool {
        let Some(waiting) = self.frozen.get_mut(&client) else { return false };
        waiting.push(event);
        true
    }

    /// Lets a client dial at once, if it is not connected.
    pub(super) fn dial_soon(&mut self, client: ClientNumber) {
        let latency = self.latency_model.latency();
        self.schedule(latency, SimEvent::ClientDials(client));
    }

    /// Opens a connection and sends CONNECT, or tries again later if the broker cannot be reached.
    pub(super) fn client_dials(&mut self, client: ClientNumber) {
        if self.defer(client, SimEvent::ClientDials(client))
            || !self.clients[client.0].session.wants_to_connect()
        {
            return;
        }
        if self.waits_for_tallies(client) {
            return self.schedule(LOOK_EVERY, SimEvent::ClientDials(client));
        }
        self.waiting_counters.remove(&client);
        let (node, port) = self.clients[client.0].destination();
        let cable = self.clients[client.0].cable.clone();
        let cut = self.connections.cable(&cable).state() == CableState::Cut;
        if cut || !self.nodes[node.0].accepts() {
            return self.dial_again(client);
        }
        let now = self.now;
        if let Some(policy) = &mut self.clients[client.0].reconnect_policy {
            policy.dials(now);
        }
        let conn = self.new_conn(node);
        let target = ConnectionEnd::Node(node, conn);
        self.add_connection(&cable, ConnectionEnd::Client(client), target, port);
        let connect = self.clients[client.0].connect();
        self.send_from_client(client, vec![connect]);
    }

    fn waits_for_tallies(&self, counter: ClientNumber) -> bool {
        let Some((tallies, until)) = self.waiting_counters.get(&counter) else { return false };
        let mut running = tallies.iter().filter_map(|tally| self.program_state(*tally));
        self.now < *until && running.any(|tally| !tally.shown.subscribed)
    }

    /// Schedules the next attempt to connect, at the client's next broker if it has several.
    fn dial_again(&mut self, client: ClientNumber) {
        let now = self.now;
        self.clients[client.0].choose_next_broker();
        let policy = self.clients[client.0].reconnect_policy.as_mut();
        let wait = policy.map_or(REDIAL, |policy| policy.wait(now));
        self.schedule(wait, SimEvent::ClientDials(client));
    }

    pub(super) fn send_from_client(&mut self, client: ClientNumber, packets: Vec<Packet>) {
        for packet in packets {
            self.send(ConnectionEnd::Client(client), &packet);
        }
        self.watch_answer_timeout(client, false);
    }

    /// Gives a packet to a client.
    pub(super) fn hand_to_client(&mut self, client: ClientNumber, packet: Packet) {
        if self.frozen.contains_key(&client) {
            self.defer(client, SimEvent::ClientGets(client, packet));
            return;
        }
        if let Some(policy) = &mut self.clients[client.0].reconnect_policy {
            let dials = policy.dials;
            match &packet {
                // Without its subscriptions the program would wait for ever, so it connects again.
                Packet::SubAck(answers)
                    if answers.reasons.iter().any(|reason| reason.is_error()) =>
                {
                    return self.break_client(client);
                }
                Packet::ConnAck(_) => {
                    let after = self.clients[client.0].session.keep_alive;
                    self.schedule(after, SimEvent::Ping { client, dials });
                }
                Packet::PingResp => policy.pinging = false,
                _ => {}
            }
        }
        let answers = self.clients[client.0].session.is_answer(&packet);
        let packets = self.clients[client.0].session.packet(packet);
        self.watch_answer_timeout(client, answers);
        self.send_from_client(client, packets);
        self.notify_program(client);
    }

    /// Tells a client that its connection has ended.
    pub(super) fn client_is_cut_off(&mut self, client: ClientNumber) {
        if self.defer(client, SimEvent::ClientIsCutOff(client)) {
            return;
        }
        self.clients[client.0].session.disconnected("cut");
        self.notify_program(client);
        self.dial_again(client);
    }

    /// Ends a client's connection without DISCONNECT.
    pub(super) fn break_client(&mut self, client: ClientNumber) {
        if let Some((connection, _)) = self.other_end(ConnectionEnd::Client(client)) {
            self.drop_end(connection, ConnectionEnd::Client(client));
        }
    }

    /// Ends a client's connection with DISCONNECT. The client stays away.
    pub(super) fn leave(&mut self, client: ClientNumber) {
        self.clients[client.0].session.is_stopped = true;
        if self.clients[client.0].session.is_online() {
            let farewell = self.clients[client.0].session.farewell();
            self.send(ConnectionEnd::Client(client), &farewell);
            self.close(ConnectionEnd::Client(client));
            self.clients[client.0].session.disconnected("cut");
        } else {
            self.break_client(client);
        }
    }

    /// The keep alive is due: sends PINGREQ, or gives up if the last one has no answer.
    pub(super) fn ping(&mut self, client: ClientNumber, dials: u64) {
        if self.defer(client, SimEvent::Ping { client, dials }) {
            return;
        }
        let Some(policy) = &mut self.clients[client.0].reconnect_policy else { return };
        if policy.dials != dials {
            return;
        }
        if std::mem::replace(&mut policy.pinging, true) {
            return self.break_client(client);
        }
        if self.clients[client.0].session.is_online() {
            self.send(ConnectionEnd::Client(client), &Packet::PingReq);
            let after = self.clients[client.0].session.keep_alive;
            self.schedule(after, SimEvent::Ping { client, dials });
        }
    }

    /// Updates since when the broker owes a program an answer, and sets the timer for it.
    fn watch_answer_timeout(&mut self, client: ClientNumber, answered: bool) {
        let now = self.now;
        let owed = self.clients[client.0].session.awaits_answer();
        let Some(policy) = &mut self.clients[client.0].reconnect_policy else { return };
        policy.track_answer(now, owed, answered);
        if let Some(at) = policy.gives_up_at()
            && !std::mem::replace(&mut policy.is_timer_set, true)
        {
            let dials = policy.dials;
            self.schedule(at.saturating_sub(now), SimEvent::Unanswered { client, dials });
        }
    }

    /// The timer for an answer: gives up the connection if the wait is too long.
    pub(super) fn unanswered(&mut self, client: ClientNumber, dials: u64) {
        if self.defer(client, SimEvent::Unanswered { client, dials }) {
            return;
        }
        let now = self.now;
        let Some(policy) = &mut self.clients[client.0].reconnect_policy else { return };
        if policy.dials != dials {
            return;
        }
        policy.is_timer_set = false;
        match policy.gives_up_at() {
            Some(at) if at <= now => self.break_client(client),
            _ => self.watch_answer_timeout(client, false),
        }
    }
}
