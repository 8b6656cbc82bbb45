//! Short texts about bridges and queues, for the map and for the panels.

/// A `topic` line of a bridge.
#[derive(Debug, Clone)]
pub(crate) struct Rule {
    pub line: String,
    /// Its pattern, with the local prefix.
    pub topics: String,
    pub qos: String,
    pub goes_out: bool,
    pub comes_in: bool,
}

impl Rule {
    pub(crate) fn new(line: &str) -> Self {
        // `topic PATTERN DIRECTION QOS …`; mosquitto's default is out.
        let mut words = line.split_whitespace().skip(1);
        let pattern = words.next().unwrap_or_default();
        let (direction, qos) = (words.next().unwrap_or("out"), words.next().unwrap_or("0"));
        let prefix = words.next().unwrap_or_default();
        Self {
            line: line.to_owned(),
            topics: format!("{prefix}{pattern}").replace("\"\"", ""),
            qos: qos.to_owned(),
            goes_out: direction != "in",
            comes_in: direction != "out",
        }
    }

    /// "from Board 1 to Board 2". `here` has the bridge.
    pub(crate) fn way(&self, here: &str, remote: &str) -> String {
        match (self.goes_out, self.comes_in) {
            (true, true) => format!("between {here} and {remote}"),
            (true, false) => format!("from {here} to {remote}"),
            _ => format!("from {remote} to {here}"),
        }
    }

    /// What its QoS means.
    pub(crate) fn guarantee(&self) -> &'static str {
        match self.qos.as_str() {
            "2" => "exactly once",
            "1" => "at least once",
            _ => "at most once",
        }
    }
}

/// The length of a queue, to be added to another text; nothing if the queue is empty.
pub(crate) fn queued_text(queued: usize) -> String {
    if queued == 0 { String::new() } else { format!(", {queued} queued") }
}
