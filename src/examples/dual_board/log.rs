//! What the bridge's window shows.
//!
//! The bridge gets nothing during a cut, so it cannot say what it misses. The log therefore compares
//! what is published at the brokers with what the bridge copies.

use std::collections::VecDeque;
use std::mem;

use egui::{Context, ViewportId};
use rumqttc::QoS;
use shared::States;

use crate::bridge::Message;

/// After this many looks at the brokers without any message, nothing is under way any more.
const LOOKS_UNTIL_QUIET: usize = 100;

#[derive(Default)]
pub struct Log {
    pub is_cut: bool,
    pub waiting: List,
    pub lost: List,
    pub crossed: List,
    /// The line and the QoS of each message that is published, and not copied yet.
    under_way: VecDeque<(String, QoS)>,
    /// The line of each message that is copied, but that the log has not seen at its broker yet.
    ahead: VecDeque<String>,
    quiet_looks: usize,
    context: Context,
}

/// A number of messages, and a line for each of the last 100.
#[derive(Default)]
pub struct List {
    pub count: usize,
    pub lines: VecDeque<String>,
}

impl Log {
    pub fn new(context: Context) -> Self {
        Self { context, ..Self::default() }
    }

    pub fn note_published(&mut self, message: &Message, qos: QoS) {
        self.quiet_looks = 0;
        let line = at_its_broker(message);
        if let Some(index) = self.ahead.iter().position(|copied| *copied == line) {
            self.ahead.remove(index);
        } else if self.is_cut {
            self.note_missed(line, qos);
        } else {
            self.under_way.push_back((line, qos));
        }
    }

    /// Notes a message that the bridge does not miss: it has copied it, or published it itself.
    pub fn note_handled(&mut self, message: &Message) {
        self.quiet_looks = 0;
        let line = at_its_broker(message);
        if let Some(index) = self.under_way.iter().position(|(published, _)| *published == line) {
            self.under_way.remove(index);
        } else {
            self.ahead.push_back(line);
        }
    }

    pub fn note_crossed(&mut self, message: &Message) {
        if !message.is_retained {
            self.note_handled(message);
        }
        let note = if message.is_retained { " (retained)" } else { "" };
        let line = format!("to {}{note}: {}", message.side.other(), describe(message));
        self.report(&format!("Crossed {line}"));
        self.crossed.add(line);
    }

    fn note_missed(&mut self, line: String, qos: QoS) {
        if qos == QoS::AtMostOnce {
            self.note_lost(line);
        } else {
            self.report(&format!("Waiting {line}"));
            self.waiting.add(line.clone());
            self.under_way.push_back((line, qos));
        }
    }

    fn note_lost(&mut self, line: String) {
        self.report(&format!("Lost {line}"));
        self.lost.add(line);
    }

    /// A full queue loses messages, too, and so does QoS 0 while the bridge connects. Only the silence
    /// afterwards shows that.
    pub fn note_look(&mut self) {
        self.quiet_looks += 1;
        if !self.is_cut && self.quiet_looks == LOOKS_UNTIL_QUIET {
            for (line, _) in mem::take(&mut self.under_way) {
                self.note_lost(line);
            }
        }
    }

    pub fn note_cut(&mut self) {
        self.is_cut = true;
        self.report("Cut");
        for (line, qos) in mem::take(&mut self.under_way) {
            self.note_missed(line, qos);
        }
    }

    pub fn note_connected(&mut self) {
        (self.is_cut, self.waiting, self.quiet_looks) = (false, List::default(), 0);
        self.report("Connected");
    }

    pub fn reset(&mut self) {
        *self = Self::new(self.context.clone());
        self.report("Reset");
    }

    fn report(&self, line: &str) {
        println!("[bridge] {line}");
        self.context.request_repaint_of(ViewportId::ROOT);
    }
}

impl List {
    fn add(&mut self, line: String) {
        self.count += 1;
        self.lines.push_back(line);
        if self.lines.len() > 100 {
            self.lines.pop_front();
        }
    }
}

fn at_its_broker(message: &Message) -> String {
    format!("at {}: {}", message.side, describe(message))
}

/// Any client can publish anything, so the text is cut short, and cannot control the terminal.
fn describe(message: &Message) -> String {
    let payload = match States::from_json(&message.payload) {
        Ok(states) => states.to_string(),
        Err(_) => String::from_utf8_lossy(&message.payload).into_owned(),
    };
    format!("{:.80}  {payload:.120}", message.topic).replace(char::is_control, " ")
}
