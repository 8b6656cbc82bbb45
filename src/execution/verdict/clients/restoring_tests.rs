//! Tests the starts of a client that reads its retained state on one connection, and publishes on
//! another. The client is like card 2 of the dual board: it publishes on `all`, and takes the value
//! `a` from `card1`.

use std::sync::Arc;

use twinboard_configuration::system::{CableName, HostName, NodeName};
use twinboard_messaging::broker::StateChange;
use twinboard_messaging::cable::CableCommand;

use super::tests::RETAINED;
use crate::trace::fact::Fact;
use crate::trace::{Endpoint, Event};
use crate::verdict::causes::Cause;
use crate::verdict::tests::{ConnectionNumber, TestTrace, board};

const DEFAULTS: &str = r#"{"a": true, "b": true, "starts": 0}"#;
const STORED: &str = r#"{"a": true, "b": false, "starts": 0}"#;
const NEWER: &str = r#"{"a": false}"#;
const MERGED: &str = r#"{"a": false, "b": false, "starts": 0}"#;
const COUNTED: &str = r#"{"a": false, "b": false, "starts": 1}"#;

#[derive(Debug, Clone, Copy)]
enum Origin {
    Lab,
    Outside,
}

struct Card {
    trace: TestTrace,
    origin: Origin,
    /// The connection of the other clients at the broker.
    others: ConnectionNumber,
}

impl Card {
    fn new(origin: Origin) -> Self {
        let mut trace = TestTrace::new();
        Arc::make_mut(&mut trace.ledger.system).own_programs.insert(NodeName::new("card"));
        let others = trace.clean_client("others");
        Self { trace, origin, others }
    }

    fn retain(&mut self, topic: &str, payload: &str) {
        self.trace.publish_qos1(self.others, topic, payload, RETAINED);
    }

    fn start_process(&mut self) {
        if matches!(self.origin, Origin::Lab) {
            self.trace.add_event(Fact::ProgramStarted { program: NodeName::new("card") }.into());
        }
    }

    fn connect(&mut self, id: &str, is_clean: bool) -> ConnectionNumber {
        let (cable, dialer) = match self.origin {
            Origin::Lab => ("card", Some(Endpoint::Program(NodeName::new("card")))),
            Origin::Outside => ("front", None),
        };
        let connect = self.trace.connect_packet(id, is_clean);
        let connection = self.trace.open(cable, dialer, board("one"), connect);
        self.trace.accept(connection, false);
        connection
    }

    fn read(&mut self, id: &str, messages: &[(&str, &str)]) {
        let reader = self.connect(id, true);
        for (topic, payload) in messages {
            self.trace.subscribe(reader, topic);
            self.trace.deliver_qos1(reader, topic, payload, RETAINED);
        }
        self.trace.leave(reader);
    }

    /// Opens the persistent session, and publishes before the retained messages have come there.
    fn publish(&mut self, state: &str, retained: &[(&str, &str)]) {
        let card = self.connect("card", false);
        for (topic, _) in retained {
            self.trace.subscribe(card, topic);
        }
        self.trace.publish_qos1(card, "all", state, RETAINED);
        for (topic, payload) in retained {
            self.trace.deliver_qos1(card, topic, payload, RETAINED);
        }
        self.trace.cut(card);
    }

    fn mistakes(&self) -> Vec<Cause> {
        let causes = self.trace.ledger.diagnoses().into_iter().map(|found| found.cause);
        causes.filter(|cause| [Cause::Defaults, Cause::OldCopy].contains(cause)).collect()
    }
}

#[test]
fn a_state_that_was_read_on_another_connection_is_no_default() {
    let retained = [("all", STORED), ("card1", NEWER)];
    for origin in [Origin::Lab, Origin::Outside] {
        for reader in ["card-retained", "x", "card"] {
            for (has_run_before, is_store_known) in [(false, false), (false, true), (true, true)] {
                for (state, expected) in
                    [(MERGED, &[][..]), (COUNTED, &[]), (DEFAULTS, &[Cause::Defaults])]
                {
                    let mut card = Card::new(origin);
                    if has_run_before {
                        card.start_process();
                        card.read(reader, &[]);
                        card.publish(DEFAULTS, &[]);
                    } else if state == DEFAULTS {
                        // The next test has the first start of a client that ignores its state.
                        continue;
                    }
                    if is_store_known {
                        card.retain("all", STORED);
                        card.retain("card1", NEWER);
                    }
                    card.start_process();
                    card.read(reader, &retained);
                    card.publish(state, &retained);
                    let case = (origin, reader, has_run_before, is_store_known, state);
                    assert_eq!(card.mistakes(), expected, "{case:?}");
                }
            }
        }
    }
}

#[test]
fn the_reading_of_another_client_does_not_excuse_defaults() {
    // The other client reads the present state, or the defaults before they are changed.
    for (is_store_known, read) in [(false, STORED), (true, STORED), (true, DEFAULTS)] {
        for origin in [Origin::Lab, Origin::Outside] {
            let mut card = Card::new(Origin::Outside);
            if is_store_known {
                card.retain("all", read);
            }
            card.read("mosquitto_sub", &[("all", read)]);
            if is_store_known {
                card.retain("all", STORED);
            }
            card.origin = origin;
            card.start_process();
            card.publish(DEFAULTS, &[("all", STORED)]);
            assert_eq!(card.mistakes(), [Cause::Defaults], "{origin:?} {is_store_known} {read}");
        }
    }
}

#[test]
fn a_reading_counts_only_for_the_start_that_follows_it() {
    for origin in [Origin::Lab, Origin::Outside] {
        let mut card = Card::new(origin);
        card.retain("all", STORED);
        card.retain("copy", DEFAULTS);
        card.start_process();
        card.publish(STORED, &[]);
        card.read("reader", &[("copy", DEFAULTS)]);
        card.trace.wait(60);
        card.start_process();
        let connection = card.connect("second", false);
        card.trace.subscribe(connection, "all");
        card.trace.publish_qos1(connection, "all", DEFAULTS, RETAINED);
        card.trace.deliver_qos1(connection, "all", STORED, RETAINED);
        assert_eq!(card.mistakes(), [Cause::Defaults], "{origin:?}");
    }
}

/// A bridge of mosquitto sends its retained messages again each time that it connects.
#[test]
fn a_reading_stays_valid_if_the_same_state_is_retained_again() {
    let mut card = Card::new(Origin::Outside);
    card.retain("all", STORED);
    card.retain("card1", NEWER);
    card.read("reader", &[("all", STORED), ("card1", NEWER)]);
    card.retain("all", STORED);
    card.publish(MERGED, &[("card1", NEWER)]);
    assert_eq!(card.mistakes(), []);
}

#[test]
fn a_program_that_reads_an_older_copy_on_another_connection_is_named() {
    let mut card = Card::new(Origin::Lab);
    card.start_process();
    card.publish(DEFAULTS, &[]);
    card.retain("card1", NEWER);
    card.retain("all", STORED);
    card.start_process();
    card.read("reader", &[("card1", NEWER)]);
    card.publish(MERGED, &[]);
    assert_eq!(card.mistakes(), [Cause::OldCopy]);
}

/// The lab does not see a click in the window of a client from outside.
#[test]
fn a_click_between_the_reading_and_the_first_message_is_no_default() {
    let mut card = Card::new(Origin::Outside);
    card.retain("all", STORED);
    card.read("card-restore", &[("all", STORED)]);
    card.publish(MERGED, &[("all", STORED)]);
    assert_eq!(card.mistakes(), []);
}

#[test]
fn a_click_while_the_broker_is_down_is_no_default() {
    for (has_broker_ended, expected) in [(true, &[][..]), (false, &[Cause::Defaults])] {
        let mut card = Card::new(Origin::Outside);
        card.publish(DEFAULTS, &[]);
        if has_broker_ended {
            let (board, change) = (HostName::new("one"), StateChange::Stopped);
            card.trace.add_event(Fact::Broker { board, change }.into());
        }
        card.retain("all", STORED);
        card.publish(DEFAULTS, &[("all", STORED)]);
        assert_eq!(card.mistakes(), expected);
    }
}

#[test]
fn a_click_while_the_cable_is_cut_is_no_default() {
    let mut card = Card::new(Origin::Outside);
    card.publish(DEFAULTS, &[]);
    let connection = card.connect("card", false);
    card.retain("all", STORED);
    let cable = |command| Event::Cable { cable: CableName::new("front"), command };
    card.trace.add_event(cable(CableCommand::Set(toml::from_str("cut = {}").expect("a fault"))));
    card.trace.cut(connection);
    card.trace.add_event(cable(CableCommand::Mend));
    card.publish(DEFAULTS, &[("all", STORED)]);
    assert_eq!(card.mistakes(), []);
}
