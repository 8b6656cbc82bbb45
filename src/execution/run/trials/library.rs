//! Recognizes the MQTT library of the program under test, by its source or by its stack traces.
//!
//! The language is not enough: a fix for paho does not work with aiomqtt, which raises other errors.

/// If there are signs of several libraries, the greatest one counts, because it wraps the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Library {
    MqttJs,
    PahoPython,
    Aiomqtt,
    /// A library that hides one of the others behind functions of its own.
    OtherWrapper,
}

const PYTHON_MODULES: [(&str, Library); 7] = [
    ("paho.mqtt.client", Library::PahoPython),
    ("aiomqtt", Library::Aiomqtt),
    ("asyncio_mqtt", Library::Aiomqtt),
    ("paho.mqtt.publish", Library::OtherWrapper),
    ("paho.mqtt.subscribe", Library::OtherWrapper),
    ("flask_mqtt", Library::OtherWrapper),
    ("ha_mqtt_discoverable", Library::OtherWrapper),
];

impl Library {
    /// The library that a script imports.
    pub fn in_source(source: &str) -> Option<Self> {
        source.split(['\n', ';']).filter_map(Self::imported_by).max()
    }

    fn imported_by(statement: &str) -> Option<Self> {
        let statement = statement.trim_start_matches('\u{feff}').trim().replace('\'', "\"");
        if statement.contains("require(\"mqtt\")") || statement.contains("from \"mqtt\"") {
            return Some(Self::MqttJs);
        }
        let code = statement.split('#').next()?;
        let modules = code.strip_prefix("import ").or(code.strip_prefix("from "))?;
        Self::of_python_module(&modules.replace(" import ", ".").replace([' ', ','], "."))
    }

    /// The library that the stack traces in a program's output lead through.
    pub(super) fn in_output(output: &str) -> Option<Self> {
        let of_frame = |line: &str| {
            if line.contains("/node_modules/mqtt/") || line.contains(r"\node_modules\mqtt\") {
                return Some(Self::MqttJs);
            }
            let (_, path) = line.split_once("File \"")?;
            Self::of_python_module(&path.replace(['/', '\\'], "."))
        };
        output.lines().filter_map(of_frame).max()
    }

    /// The library whose module is among these names, which are separated by dots.
    fn of_python_module(names: &str) -> Option<Self> {
        let names = format!(".{names}.");
        let found = PYTHON_MODULES.iter().filter(|(name, _)| names.contains(&format!(".{name}.")));
        found.map(|(_, library)| *library).max()
    }
}

#[cfg(test)]
mod tests {
    use super::Library::{self, Aiomqtt, MqttJs, OtherWrapper, PahoPython};

    #[test]
    fn imports_name_the_library() {
        for (source, library) in [
            ("import os, paho.mqtt.client as mqtt", Some(PahoPython)),
            ("\u{feff}from paho.mqtt import client  # not aiomqtt\r\n", Some(PahoPython)),
            ("import aiomqtt\nfrom paho.mqtt.client import MQTTv5", Some(Aiomqtt)),
            ("import paho.mqtt.publish as publish", Some(OtherWrapper)),
            ("# import paho.mqtt.client\nimport gmqtt, my_aiomqtt", None),
            ("const mqtt = require('mqtt');", Some(MqttJs)),
            ("import { connect } from \"mqtt\"", Some(MqttJs)),
            ("const mqtt = require('./mqtt')", None),
        ] {
            assert_eq!(Library::in_source(source), library, "{source}");
        }
    }

    #[test]
    fn frames_name_the_library() {
        let paho = r#"  File "C:\v\Lib\site-packages\paho\mqtt\client.py", line 9, in connect"#;
        let aiomqtt = r#"  File "/v/site-packages/aiomqtt/client.py", line 7, in __aenter__"#;
        for (output, library) in [
            (paho, Some(PahoPython)),
            (&format!("{aiomqtt}\n{paho}"), Some(Aiomqtt)),
            ("    at work (/a/node_modules/mqtt/build/lib/client.js:2:3)", Some(MqttJs)),
            ("starting without aiomqtt", None),
        ] {
            assert_eq!(Library::in_output(output), library, "{output}");
        }
    }
}
