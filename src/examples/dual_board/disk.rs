//! rumqttd has no disk, so the app saves the retained messages of both brokers in a JSON file:
//! `{"broker 1": {"sensors/card1": PAYLOAD}, "broker 2": {}}`. A payload is text, or a list of bytes.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use shared::Outcome;
use shared::workarounds::Retained;

use crate::config::Side;

pub struct Disk {
    path: PathBuf,
    pub saved: [Retained; 2],
}

impl Disk {
    pub fn open(path: PathBuf) -> Outcome<Self> {
        let mut saved = Default::default();
        if path.try_exists()? {
            saved = read(&path).map_err(|error| {
                format!("cannot read {}: {error}. Repair it, or delete it.", path.display())
            })?;
        }
        Ok(Self { path, saved })
    }

    pub fn save(&mut self, retained: [Retained; 2]) -> Outcome {
        if retained != self.saved {
            write(&self.path, &retained)
                .map_err(|error| format!("cannot write {}: {error}", self.path.display()))?;
            self.saved = retained;
        }
        Ok(())
    }
}

fn read(path: &Path) -> Outcome<[Retained; 2]> {
    let file: Value = serde_json::from_slice(&fs::read(path)?)?;
    let mut retained = [Retained::new(), Retained::new()];
    for side in Side::BOTH {
        let messages = file[side.to_string()].as_object().ok_or(format!("{side} is missing"))?;
        for (topic, payload) in messages {
            let bytes = match payload {
                Value::String(text) => text.clone().into_bytes(),
                list => serde_json::from_value(list.clone())?,
            };
            retained[side as usize].insert(topic.clone(), bytes);
        }
    }
    Ok(retained)
}

/// Writes a new file, and renames it. So a kill leaves the old file or the new one, never half.
fn write(path: &Path, retained: &[Retained; 2]) -> Outcome {
    let mut content = json!({});
    for side in Side::BOTH {
        let messages = retained[side as usize].iter().map(|(topic, bytes)| {
            (topic, str::from_utf8(bytes).map_or_else(|_| json!(bytes), |text| json!(text)))
        });
        content[side.to_string()] = messages.collect();
    }
    let new_path = path.with_added_extension("new");
    let mut file = File::create(&new_path)?;
    file.write_all(&serde_json::to_vec_pretty(&content)?)?;
    file.sync_all()?;
    Ok(fs::rename(new_path, path)?)
}
