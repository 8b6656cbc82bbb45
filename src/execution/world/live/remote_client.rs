//! Adapts a program to an external broker. It tells the program why it cannot connect, because the
//! program itself sees only its cable, which closes each connection that fails. On a real machine, it
//! also tells the program which sensors are not read.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;
use twinboard_messaging::net::{Contact, SharedCable};
use twinboard_messaging::program::sensors::heartbeat::UnreadSensors;
use twinboard_messaging::program::{Input, Output, Program, ProgramState, SensorName};

/// The first byte of a CONNACK, and of a TLS alert. [RFC 8446, section 5.1]
const CONNACK: u8 = 0x20;
const TLS_ALERT: u8 = 21;

const ADD_CAFILE: &str =
    "give its board in `scenario.toml` a `cafile`, with the certificate of the broker's authority";

/// A program whose reasons for being offline begin with the address of its broker.
#[derive(Clone)]
pub(super) struct RemoteClient {
    pub program: Box<dyn Program>,
    pub cable: SharedCable,
    pub address: String,
    pub has_tls: bool,
    pub unread_sensors: Option<Arc<Mutex<UnreadSensors>>>,
}

/// `seen` is the reason that the program's MQTT client gives.
fn explain(contact: Contact, has_tls: bool, seen: String) -> String {
    let closed = "the connection is closed without an answer";
    match contact {
        Contact::Waiting => "no answer".to_owned(),
        Contact::Failed(reason) => reason,
        Contact::Closed if has_tls => {
            format!("{closed}: check that this port is for MQTT, and needs no client certificate")
        }
        Contact::Closed => {
            format!("{closed}. A port with TLS does that: if this is one, {ADD_CAFILE}")
        }
        Contact::Answered(CONNACK) => seen,
        Contact::Answered(TLS_ALERT) => format!("this port expects TLS: {ADD_CAFILE}"),
        Contact::Answered(_) => "the answer is not MQTT: check the port".to_owned(),
    }
}

impl Program for RemoteClient {
    fn handle(&mut self, now: Duration, mut input: Input) -> Vec<Output> {
        if let Input::Disconnected { reason } = &mut input {
            let cause = explain(self.cable.contact(), self.has_tls, std::mem::take(reason));
            *reason = format!("{}: {cause}", self.address);
        }
        if let Some(unread) = &self.unread_sensors {
            self.program.set_unread(&unread.lock());
        }
        self.program.handle(now, input)
    }

    fn deadline(&self) -> Option<Duration> {
        self.program.deadline()
    }

    fn refuses(&self, sensor: &SensorName, value: &Value) -> Option<String> {
        self.program.refuses(sensor, value)
    }

    fn is_finished(&self) -> bool {
        self.program.is_finished()
    }

    fn state(&self) -> &ProgramState {
        self.program.state()
    }
}
