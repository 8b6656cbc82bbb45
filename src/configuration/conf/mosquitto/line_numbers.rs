//! Remembers in which line of a config file each option, bridge and `topic` rule stands. The
//! broker's settings have no line numbers, but findings and fixes must point to a line. Lines count
//! from 1.

use std::collections::BTreeMap;

/// The line numbers of a file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LineNumbers {
    /// The options that belong to no bridge.
    pub options: OptionLines,
    /// In the order of the bridges in the settings.
    pub bridges: Vec<BridgeLineNumbers>,
}

/// The line numbers of a bridge.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BridgeLineNumbers {
    pub connection: usize,
    /// The `topic` lines, in the order of the bridge's rules.
    pub rules: Vec<RuleLine>,
    pub options: OptionLines,
}

/// A `topic` line of a bridge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RuleLine {
    /// Counted from 1.
    pub line: usize,
    /// Whether the line has a QoS. Without one, the QoS is 0.
    pub has_qos: bool,
}

/// The last line of each option. Old names of options count as the new ones.
pub type OptionLines = BTreeMap<&'static str, usize>;

impl BridgeLineNumbers {
    /// The line of an option of the bridge, or the `connection` line.
    pub fn line_or_start(&self, option: &str) -> usize {
        self.options.get(option).copied().unwrap_or(self.connection)
    }
}

#[cfg(test)]
mod tests {
    use crate::conf::mosquitto::Config;

    #[test]
    fn line_numbers_of_options_and_rules() {
        let text = "listener 1884\nallow_anonymous true\n\nconnection a\naddress h\nclientid x\n\
                    topic a out\ntopic b in 2\nconnection b\naddresses h:1\ntry_private false\n\
                    topic # in\nqueue_qos0_messages true\n";
        let lines = Config::parse("b.conf", text, "host").expect("a config file").lines;
        assert_eq!(lines.options.get("allow_anonymous"), Some(&2));
        assert_eq!(lines.options.get("queue_qos0_messages"), Some(&13));
        assert_eq!(lines.options.get("persistence"), None);
        let [one, two] = &lines.bridges[..] else { panic!("{lines:?}") };
        assert_eq!(
            (one.connection, one.options["remote_clientid"], one.line_or_start("address")),
            (4, 6, 5)
        );
        let rules: Vec<_> = one.rules.iter().map(|rule| (rule.line, rule.has_qos)).collect();
        assert_eq!(rules, [(7, false), (8, true)]);
        assert_eq!((two.options["try_private"], two.line_or_start("cleansession")), (11, 9));
    }

    #[test]
    fn a_file_with_mistakes_is_read_as_far_as_possible() {
        let text = "listener 1884\nallow_anonymous true\nconnection a\naddress h\ntopic a/#/b\n\
                    topic b in 2\npsk_file x\n";
        let (config, mistakes) = Config::read("b.conf", text, "host");
        assert_eq!(
            mistakes.iter().map(|mistake| mistake.line).collect::<Vec<_>>(),
            [Some(5), Some(7)]
        );
        assert_eq!(config.settings.bridges[0].rules.len(), 1);
        assert_eq!(config.lines.bridges[0].rules[0].line, 6);
        let (_, mistakes) = Config::read("b.conf", "listener 1\npassword_file x\n", "host");
        assert_eq!(mistakes.len(), 1, "clients with a password are accepted");
    }
}
