//! `twinboard cable` (internal): lets `twinboard bench` measure what a cable without faults costs.
//! As in a running scenario, it leads to Twinboard's broker in the same process, or to another
//! process.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use crossbeam_channel::{Receiver, bounded};
use twinboard_configuration::conf::mosquitto::Config;
use twinboard_messaging::net::{
    BrokerHandle, CableEvent, CableListener, Clock, ConnectionCounter, Observer, SharedCable,
    StartOptions, Target,
};

use super::open;

/// The most events that wait for the observer, as in a running scenario.
const QUEUE_SIZE: usize = 20_000;
/// The pause between two reads of the queue, as in a running scenario.
const DRAIN_INTERVAL: Duration = Duration::from_millis(1);

/// Run a cable until the process ends.
#[derive(Debug, Args)]
pub(crate) struct Cable {
    /// Listen on this port of 127.0.0.1
    #[arg(long)]
    port: u16,
    /// The broker that the cable leads to
    #[arg(long, value_name = "HOST:PORT", value_parser = super::open::socket_address, conflicts_with = "config_file")]
    to: Option<SocketAddr>,
    /// Lead to a broker in this process, without persistence, with this mosquitto.conf
    #[arg(short, long, value_name = "FILE")]
    config_file: Option<PathBuf>,
    /// Report all packets to an observer
    #[arg(long)]
    seen: bool,
}

pub(crate) fn run(args: &Cable) -> anyhow::Result<ExitCode> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, args.port))
        .with_context(|| format!("port {} cannot be opened", args.port))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let observer = if args.seen { draining_observer()? } else { Observer::disabled() };
    runtime.block_on(async {
        let broker = args.config_file.as_deref().map(start_broker).transpose()?;
        let target = match (&broker, args.to) {
            (Some(broker), _) => Target::Local(broker.local_connector(), None),
            (None, Some(address)) => Target::Addr(address),
            (None, None) => Target::Nowhere,
        };
        let cable =
            CableListener::listen(listener, None, None, SharedCable::default(), target, observer);
        let cable = cable.context("the cable cannot listen")?;
        std::future::pending::<()>().await;
        cable.stop().await;
        drop(broker);
        Ok(ExitCode::SUCCESS)
    })
}

fn start_broker(file: &Path) -> anyhow::Result<BrokerHandle> {
    let conf = Config::load(file, &open::host_name())?;
    let start = StartOptions::in_memory("broker", conf.settings, Vec::new());
    BrokerHandle::start(start).context("the broker cannot be started")
}

/// An observer that sends events over a channel to a thread, which discards them.
fn draining_observer() -> anyhow::Result<Observer> {
    let (sender, events) = bounded(QUEUE_SIZE);
    thread::Builder::new()
        .name("observer".to_owned())
        .spawn(move || drain(&events))
        .context("the observer's thread cannot be started")?;
    let on_event = Arc::new(move |event| {
        if sender.try_send(event).is_err() {
            tracing::trace!("the queue is full: an event is dropped");
        }
    });
    Ok(Observer {
        clock: Clock::start(),
        connection_counter: ConnectionCounter::default(),
        on_event,
    })
}

fn drain(events: &Receiver<CableEvent>) {
    while let Ok(event) = events.recv() {
        drop(event);
        events.try_iter().for_each(drop);
        thread::sleep(DRAIN_INTERVAL);
    }
}
