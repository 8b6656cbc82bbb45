//! Moves a broker to another port, together with all that connects to it: bridges, programs,
//! balancers, and the console's lines in the script.

use toml_edit::Value;
use toml_edit::visit_mut::{VisitMut, visit_value_mut};
use twinboard_messaging::broker::is_loopback;

use crate::conf::mosquitto::DEFAULT_PORT;
use crate::conf::mosquitto::Document;
use crate::files::folder::Folder;

impl Folder {
    /// Gives the listener on the port `old` of a board's broker the port that the user has typed.
    pub fn set_port(&mut self, board: &str, old: u16, typed: &str) -> Result<(), String> {
        let new = typed.trim().parse().ok().filter(|port| *port >= 1024);
        let new =
            new.ok_or("write a number from 1024 to 65535; lower ports need an administrator")?;
        if new != old && self.ports().contains(&new) {
            return Err(format!("a broker of this system has the port {new} already"));
        }
        let file = self.conf_of(board)?;
        let mut document = Document::new(&self.files[&file]);
        // A new `listener` line would also change who may connect.
        let listener = document.entries().find(|entry| entry.port() == Some(old));
        let listener =
            listener.ok_or_else(|| format!("{file} has no line `listener {old}` to change"))?;
        let line = listener.with_words(|index, _| (index == 0).then(|| new.to_string()));
        document.rewrite(listener.line.number, &line);
        self.files.insert(file, document.to_string());

        let mut change = PortChange { old, new };
        for file in self.confs().map(|(file, _)| file.to_owned()).collect::<Vec<_>>() {
            let mut document = Document::new(&self.files[&file]);
            document.edit(|entry| {
                let has_default_port = entry.name().starts_with("address") && old == DEFAULT_PORT;
                let line = entry.with_words(|_, word| {
                    if has_default_port && is_loopback(word) {
                        return Some(format!("{word}:{new}"));
                    }
                    change.address(word)
                });
                (line != entry.raw).then(|| vec![line])
            });
            self.files.insert(file, document.to_string());
        }
        self.edit_scenario(|document| {
            change.visit_document_mut(document);
            Ok(())
        })
    }
}

struct PortChange {
    old: u16,
    new: u16,
}

impl PortChange {
    /// The new address, if a word is the old one.
    fn address(&self, word: &str) -> Option<String> {
        let (host, port) = word.rsplit_once(':')?;
        let is_old = port.parse() == Ok(self.old) && is_loopback(host.trim_matches(['[', ']']));
        is_old.then(|| format!("{host}:{}", self.new))
    }

    /// The new text, if this is a line of the console with the old port.
    fn console_line(&self, text: &str) -> Option<String> {
        let mut words: Vec<_> = text.split(' ').map(str::to_owned).collect();
        let flag = words.iter().position(|word| word == "-p" || word == "--port")?;
        if !text.starts_with("mosquitto_") || words.get(flag + 1)?.parse() != Ok(self.old) {
            return None;
        }
        words[flag + 1] = self.new.to_string();
        Some(words.join(" "))
    }
}

impl VisitMut for PortChange {
    fn visit_value_mut(&mut self, value: &mut Value) {
        let Some(text) = value.as_str() else { return visit_value_mut(self, value) };
        if let Some(new) = self.address(text).or_else(|| self.console_line(text)) {
            let decor = value.decor().clone();
            *value = new.into();
            *value.decor_mut() = decor;
        }
    }
}
