//! One experiment of the [table](super): its files, its steps, and the cause that a textbook gives.

use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::system::Command;
use twinboard_configuration::system::command::to_command;

/// How many messages each experiment publishes.
pub(super) const MESSAGES: u64 = 3;

#[derive(Debug, Clone, Copy)]
pub(in crate::gui::tests) struct Cell {
    pub example: Example,
    /// The QoS of the rule that leads from board 1 to board 2.
    pub qos: u8,
    /// Whether the bridge has a clean session; in `counting` also the subscriber.
    pub is_clean: bool,
    pub failure: Failure,
    pub source: Source,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gui::tests) enum Example {
    DualBoard,
    Counting,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gui::tests) enum Failure {
    None,
    Cut,
    /// The bridge's connection breaks, and this packet of the last message is lost with it.
    BreakAt(&'static str),
    /// Board 1 restarts while the bridge is cut.
    RestartWithoutDisk,
    StoppedSubscriber,
    /// The bridge is cut, and its queue holds one message.
    FullQueue,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::gui::tests) enum Source {
    Click,
    Script,
    OutsideClient,
}

impl Cell {
    pub(in crate::gui::tests) fn all(example: Example) -> Vec<Self> {
        let handshakes: [&[_]; 3] =
            [&["PUBLISH"], &["PUBLISH", "PUBACK"], &["PUBLISH", "PUBREC", "PUBREL", "PUBCOMP"]];
        let mut cells = Vec::new();
        for (qos, packets) in (0..).zip(handshakes) {
            let others = [
                Failure::None,
                Failure::Cut,
                Failure::RestartWithoutDisk,
                Failure::StoppedSubscriber,
                Failure::FullQueue,
            ];
            for failure in packets.iter().copied().map(Failure::BreakAt).chain(others) {
                for is_clean in [false, true] {
                    for source in [Source::Click, Source::Script, Source::OutsideClient] {
                        cells.push(Self { example, qos, is_clean, failure, source });
                    }
                }
            }
        }
        cells
    }

    pub(super) fn publisher(self) -> &'static str {
        if self.example == Example::DualBoard { "card1_monitor" } else { "counter" }
    }

    pub(super) fn subscriber(self) -> &'static str {
        if self.example == Example::DualBoard { "card2_monitor" } else { "tally2" }
    }

    pub(in crate::gui::tests) fn folder(self) -> Folder {
        let (name, conf, rule) = match self.example {
            Example::DualBoard => ("dual-board", "board2.conf", "topic sensors/card1 in"),
            Example::Counting => ("counting", "board1.conf", "topic count out"),
        };
        let mut folder = Folder::builtin(name).expect("built in");
        let mut replace = |file: &str, old: &str, new: &str| {
            let text = folder.files.get_mut(file).expect("a file of the system");
            assert!(text.contains(old), "{file} lacks {old}");
            *text = text.replace(old, new);
        };
        let Self { qos, is_clean, .. } = self;
        replace(conf, &format!("\n{rule} 2"), &format!("\ncleansession {is_clean}\n{rule} {qos}"));
        if self.example == Example::Counting {
            let name = "name = \"tally2\"";
            replace("scenario.toml", name, &format!("{name}\nclean_session = {is_clean}"));
            replace("board1.conf", "\nmax_queued_messages 1000", "");
        }
        let limits = match self.failure {
            Failure::RestartWithoutDisk => "\npersistence false",
            Failure::FullQueue => "\npersistence true\nmax_queued_messages 1",
            _ => "\npersistence true",
        };
        replace("board1.conf", "\npersistence true", limits);
        folder
    }

    /// The step that publishes the message with this number. Each has another payload.
    fn message(self, number: u64) -> String {
        let program = self.publisher();
        let (topic, payload) = match self.example {
            Example::DualBoard => ("sensors/card1", format!(r#"{{"sensor_1":true,"i":{number}}}"#)),
            Example::Counting => ("count", format!(r#"{{"n":{number},"run":"a"}}"#)),
        };
        match (self.source, self.example) {
            (Source::Click, Example::DualBoard) => {
                format!("toggle = {{ program = '{program}', sensor = {number} }}")
            }
            (Source::Click, Example::Counting) => {
                format!("publish = {{ program = '{program}', count = 1 }}")
            }
            (Source::Script, _) => format!(
                "message = {{ program = '{program}', topic = '{topic}', payload = '{payload}', \
                 qos = 2 }}"
            ),
            (Source::OutsideClient, _) => {
                format!("console = '''mosquitto_pub -h board1 -t {topic} -m '{payload}' -q 2'''")
            }
        }
    }

    pub(super) fn commands(self) -> Vec<Command> {
        let bridge = match self.example {
            Example::DualBoard => "'bridge_to_broker1'",
            Example::Counting => "'bridge_to_broker2'",
        };
        let mut steps: Vec<_> = (1..=MESSAGES).map(|number| self.message(number)).collect();
        match self.failure {
            Failure::None => {}
            Failure::BreakAt(packet) => steps.insert(
                steps.len() - 1,
                format!("fault = {{ cable = {bridge}, cut_before = {{ packet = '{packet}' }} }}"),
            ),
            Failure::Cut | Failure::FullQueue | Failure::RestartWithoutDisk => {
                steps.insert(0, format!("cut = {bridge}"));
                if self.failure == Failure::RestartWithoutDisk {
                    steps.push("restart = { broker = 'board1' }".to_owned());
                }
                steps.push(format!("mend = {bridge}"));
            }
            Failure::StoppedSubscriber => {
                steps.insert(0, format!("stop = {{ program = '{}' }}", self.subscriber()));
                steps.push(format!("start = {{ program = '{}' }}", self.subscriber()));
            }
        }
        let scenario = self.folder().open("host").expect("valid files");
        steps.iter().map(|text| to_command(&scenario.step(text).expect("a step").action)).collect()
    }

    /// The cause of a miss of [`Self::subscriber`] must have one of these phrases.
    pub(super) fn causes_of_miss(self) -> Vec<&'static str> {
        let mut causes = Vec::new();
        if self.qos == 0 {
            causes.push("QoS 0");
        }
        match self.failure {
            _ if self.is_clean => causes.push("clean session"),
            Failure::RestartWithoutDisk => causes.push("saved nothing to disk"),
            Failure::FullQueue => causes.push(" full"),
            Failure::BreakAt(_) => causes.push("during the handshake"),
            Failure::None | Failure::Cut | Failure::StoppedSubscriber => {}
        }
        causes
    }
}
