//! Defines the command-line options that `twinboard bench` and `bench growth` share. The JSON
//! report repeats them.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use serde::Serialize;

/// Options for all measurements.
#[derive(Debug, Clone, Args, Serialize)]
pub(crate) struct Options {
    /// Duration of each run
    #[arg(long, default_value_t = 2.0, value_parser = seconds)]
    pub seconds: f64,
    /// Runs of each load on each target; the results are medians
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    pub rounds: u32,
    /// Size of each payload
    #[arg(long = "payload", value_name = "BYTES", default_value_t = 64, value_parser = payload)]
    pub payload_bytes: usize,
    /// The most unacknowledged messages of each publisher at QoS 1 and 2
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..))]
    pub window: u16,
    /// The most messages that a publisher may be ahead of the slowest subscriber
    #[arg(long, default_value_t = 2000, value_parser = clap::value_parser!(u64).range(1..))]
    pub lag: u64,
    /// MQTT version of the clients
    #[arg(long, value_enum, default_value_t = Protocol::V311)]
    pub protocol: Protocol,
    /// Number of messages in the load retained-flood
    #[arg(long, value_name = "COUNT", default_value_t = 50_000)]
    pub retained: u64,
    /// Number of connections in the load idle
    #[arg(long, value_name = "COUNT", default_value_t = 10_000)]
    pub connections: usize,
    /// Folder for the state of durable brokers; the fsync time of its disk is measured
    #[arg(long, value_name = "DIR")]
    pub folder: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ValueEnum)]
pub(crate) enum Protocol {
    #[serde(rename = "3.1.1")]
    #[value(name = "3.1.1")]
    V311,
    #[serde(rename = "5")]
    #[value(name = "5")]
    V5,
}

impl Options {
    /// Lowers `connections` to what the limit of open files allows. Returns a message if it did.
    pub(crate) fn limit_connections(&mut self) -> Option<String> {
        let files =
            usize::try_from(crate::bench::process_usage::open_files()?).unwrap_or(usize::MAX);
        // The load and its broker each need some files beside their connections.
        let maximum = files.saturating_sub(100);
        let requested = self.connections;
        if requested <= maximum {
            return None;
        }
        self.connections = maximum;
        Some(format!(
            "{maximum} idle connections instead of {requested}: the system allows {files} open \
             files; raise that (`ulimit -Hn`)"
        ))
    }

    pub(crate) fn duration(&self) -> Duration {
        Duration::from_secs_f64(self.seconds)
    }

    /// How long a load runs before the measurement.
    pub(crate) fn warm_up(&self) -> Duration {
        self.duration().mul_f64(0.2).min(Duration::from_millis(500))
    }
}

fn seconds(text: &str) -> Result<f64, String> {
    let seconds: f64 = text.parse().map_err(|_| "write a number of seconds".to_owned())?;
    if (0.01..=3600.0).contains(&seconds) {
        Ok(seconds)
    } else {
        Err("write a number from 0.01 to 3600".to_owned())
    }
}

fn payload(text: &str) -> Result<usize, String> {
    let bytes: usize = text.parse().map_err(|_| "write a number of bytes".to_owned())?;
    if (10..=100_000).contains(&bytes) {
        Ok(bytes)
    } else {
        Err("write a number from 10 to 100000; each payload contains a number".to_owned())
    }
}
