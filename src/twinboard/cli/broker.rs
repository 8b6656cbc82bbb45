//! `twinboard broker`: runs one broker as a daemon, with mosquitto's options and signals.
//!
//! This file reads the configuration, opens the ports and the store, and starts the broker of
//! `net`. Then it only handles signals, of which SIGHUP reloads the configuration.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use clap::Args;
use parking_lot::Mutex;
use time::UtcOffset;
use twinboard_configuration::conf::mosquitto::log::LogType;
use twinboard_configuration::conf::mosquitto::{Config, Listener, Start};
use twinboard_configuration::conf::{ConfError, environment};
use twinboard_configuration::system::{all_listen_addresses, listen_address};
use twinboard_execution::world::live::seed;
use twinboard_messaging::broker::{Access, StoredState};
use twinboard_messaging::net::{
    self, BrokerHandle, Clock, KnownNodes, Membership, StartOptions, Translator,
};
use twinboard_messaging::net::{OpenStore, TextHold};
use twinboard_messaging::store::{NewestTime, Store};

use super::open;
use super::process::admission::log_admission;
use super::process::log::Log;
use super::process::output::{self, errln};
use super::process::signals::{Request, Requests};

/// How often repeated problems are summarized in the log, and the newest time is saved.
const HOUSEKEEPING: Duration = Duration::from_secs(10);

/// The port without a listener in the config file and without `-p`.
const DEFAULT_PORT: u16 = 1883;

/// Run one broker until a signal stops it.
#[derive(Debug, Args)]
pub(crate) struct Broker {
    /// The broker's mosquitto.conf
    #[arg(short, long, value_name = "FILE")]
    config_file: Option<PathBuf>,
    /// Listen on this port of 127.0.0.1 (default: 1883); not used when FILE has a listener
    #[arg(short, long)]
    port: Option<u16>,
    /// Log all events, whatever FILE says about logging
    #[arg(short, long)]
    verbose: bool,
}

/// Runs the broker. SIGINT and SIGTERM stop it cleanly; SIGHUP makes it read FILE again and reopen
/// its log.
pub(crate) fn broker(args: &Broker, offset: UtcOffset) -> anyhow::Result<ExitCode> {
    let mut conf = match &args.config_file {
        Some(file) => load(file)?,
        None => conf_from_environment()?,
    };
    conf.notes.iter().for_each(output::mistake);
    let log = Log::open(conf.log.clone(), args.verbose, offset);
    conf.settings.trace = log.is_enabled(LogType::Debug);
    // The broker has one thread, and its store another. With more threads, each packet would have
    // to wake a thread, which costs more than the parallel work saves.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(serve(args, conf, log))?;
    Ok(ExitCode::SUCCESS)
}

/// Reads a config file with which this process may run a broker.
fn load(file: &Path) -> Result<Config, ConfError> {
    #[cfg(unix)]
    let is_root = rustix::process::geteuid().is_root();
    #[cfg(not(unix))]
    let is_root = false;
    let conf = Config::load(file, &open::host_name())?;
    conf.check_start(if is_root { Start::DaemonAsRoot } else { Start::Daemon })?;
    Ok(conf)
}

/// The configuration that environment variables describe, or else the default one.
fn conf_from_environment() -> anyhow::Result<Config> {
    // A variable that is not valid UTF-8 must not count as missing.
    let variables = std::env::vars_os().map(|(name, value)| {
        (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned())
    });
    let found = environment::read(&variables.collect(), &open::host_name());
    let (conf, notes) = found.transpose()?.unwrap_or_default();
    for note in notes {
        errln!("warning: {note}");
    }
    Ok(conf)
}

/// What the broker has on the disk. The default stands for a broker without persistence.
#[derive(Default)]
struct Persistence {
    stored_state: StoredState,
    store: Option<OpenStore>,
    /// The latest time that the broker has seen, in case the system's clock is set back.
    newest_time: Option<NewestTime>,
}

fn open_store(conf: &Config, log: &mut Log) -> anyhow::Result<Persistence> {
    if !conf.settings.persistence {
        log.line(LogType::Notice, "persistence is false: the state is lost when this process ends");
        return Ok(Persistence::default());
    }
    let path = store_path(conf);
    let (mut store, mut stored_state) = Store::open_with_reserve(&path)?;
    net::adopt_copy(&conf.settings, &mut store, &mut stored_state)
        .with_context(|| path.display().to_string())?;
    log.line(LogType::Notice, &format!("the state is kept in {}", path.display()));
    let named = named_store(conf);
    if named != path && named.exists() {
        let text = format!(
            "{} is not read: its messages and sessions are not taken over",
            named.display()
        );
        log.line(LogType::Warning, &text);
    }
    let newest_time = Some(store.newest_time()?);
    Ok(Persistence { stored_state, store: Some(net::sqlite_store(store, "broker")), newest_time })
}

async fn serve(args: &Broker, conf: Config, mut log: Log) -> anyhow::Result<()> {
    // Before it listens: a process that sees the open port may send a signal at once.
    let signals = Requests::install()?;
    let text_hold = if conf.holds_text_clients { TextHold::new(&conf.settings) } else { None };
    let (listeners, translators): (Vec<_>, Vec<_>) =
        open_listeners(args, &conf, text_hold.as_ref())?.into_iter().unzip();
    if args.port.is_some() && !conf.listeners.is_empty() {
        log.line(LogType::Notice, "-p is not used, because the file has a listener");
    }
    let Persistence { stored_state, store, newest_time } = open_store(&conf, &mut log)?;
    let clock = Clock::start_after(newest_time.as_ref().map_or(Duration::ZERO, NewestTime::found));
    for (listener, translator) in listeners.iter().zip(&translators) {
        let is_always_open = conf.settings.standby.is_none()
            || translator.as_ref().is_some_and(|translator| translator.holds_clients());
        let listens = if is_always_open { "listening" } else { "as the primary it listens" };
        log.line(LogType::Notice, &format!("{listens} on {}", listener.local_addr()?));
    }
    let first_port = listeners[0].local_addr()?.port();
    log_admission(&mut log, &conf, first_port);
    for warning in translators.iter().flatten().filter_map(|translator| translator.warning()) {
        log.line(LogType::Warning, &warning);
    }
    let log: SharedLog = Arc::new(Mutex::new(log));
    let event_log = log.clone();
    let start = StartOptions {
        name: "broker".to_owned(),
        settings: conf.settings.clone(),
        stored_state,
        store,
        listeners,
        translators: translators.clone(),
        seed: seed(),
        clock,
        route: Box::new(|_, _| None),
        on_event: Box::new(move |_, event, from| event_log.lock().event(&event, from)),
        on_change: None,
        text_hold,
    };
    let handle = BrokerHandle::start(start).context("the broker cannot be started")?;
    let _membership = join_cluster(&conf, &handle, &log).await?;
    let save_time = || {
        if let Some(newest_time) = &newest_time
            && let Err(error) = newest_time.save(clock.now())
        {
            tracing::debug!(%error, "the newest time cannot be saved");
        }
    };
    let reload = |log: &mut Log| {
        reload(args, &conf, first_port, &handle, log);
        for error in translators.iter().flatten().filter_map(|translator| translator.reload().err())
        {
            log.line(LogType::Error, &format!("SIGHUP: the old certificate is used: {error}"));
        }
    };
    let was_asked_to_stop =
        handle_signals(&log, signals, reload, save_time, || handle.has_ended()).await;
    if !was_asked_to_stop {
        log.lock().line(LogType::Error, "the broker has ended because of a bug in Twinboard");
        // Other threads may wait for the broker, so nothing is cleaned up. The store is always
        // complete.
        std::process::exit(1);
    }
    let stopped = handle.stop().await;
    log.lock().summarize();
    Ok(stopped?)
}

/// Lets the broker find the other nodes, if it is one of a cluster.
async fn join_cluster(
    conf: &Config,
    handle: &BrokerHandle,
    log: &SharedLog,
) -> anyhow::Result<Option<Membership>> {
    let (Some(cluster), Some(discovery)) = (&conf.settings.cluster, &conf.discovery) else {
        return Ok(None);
    };
    let listen = listen_address(&discovery.listener).map_err(|error| anyhow!(error))?;
    let node_log = log.clone();
    let node_log = Arc::new(move |text: &str| node_log.lock().line(LogType::Notice, text));
    let nodes_file = if conf.settings.persistence {
        let mut file = store_path(conf).into_os_string();
        file.push(".nodes");
        Some(file.into())
    } else {
        None
    };
    let known_nodes = KnownNodes::read(nodes_file);
    let joined =
        net::join_cluster(cluster, listen, &discovery.seeds, known_nodes, handle, node_log).await;
    let joined = joined.with_context(|| format!("cannot listen on {listen} (UDP)"))?;
    let text = format!("the node {} listens for other nodes on {listen} (UDP)", cluster.node);
    log.lock().line(LogType::Notice, &text);
    Ok(Some(joined))
}

/// Carries out the requests of signals until one asks the broker to stop. Returns false if the
/// broker has ended by itself.
async fn handle_signals(
    log: &SharedLog,
    mut signals: Requests,
    reload: impl Fn(&mut Log),
    save_time: impl Fn(),
    has_ended: impl Fn() -> bool,
) -> bool {
    let mut housekeeping = tokio::time::interval(HOUSEKEEPING);
    loop {
        let request = tokio::select! {
            request = signals.next() => Some(request),
            _ = housekeeping.tick() => None,
        };
        if has_ended() {
            return false;
        }
        save_time();
        match request {
            None => log.lock().summarize(),
            Some(Request::Stop) => return true,
            Some(Request::Reload) => reload(&mut log.lock()),
            Some(Request::Save) => log.lock().line(
                LogType::Notice,
                "SIGUSR1 saves nothing: every change is saved before it is acknowledged",
            ),
            Some(Request::Dump) => log
                .lock()
                .line(LogType::Notice, "SIGUSR2 dumps nothing: read the store's file with sqlite3"),
        }
    }
}

/// The log, shared by the broker's task and the task that handles signals.
type SharedLog = Arc<Mutex<Log>>;

/// Reads the configuration again, and applies its limits and log options; `started` is the
/// configuration from the start. Always reopens the log's files.
fn reload(args: &Broker, started: &Config, first_port: u16, handle: &BrokerHandle, log: &mut Log) {
    let read = args.config_file.as_deref().map(load);
    let log_options = match &read {
        Some(Ok(conf)) => conf.log.clone(),
        Some(Err(_)) | None => log.options.clone(),
    };
    if let Err(error) = log.reopen(log_options) {
        log.line(LogType::Error, &format!("SIGHUP: the log options stay as they are: {error:#}"));
    }
    match read {
        None => log.line(LogType::Notice, "SIGHUP: there is no configuration file to read"),
        Some(Err(error)) => {
            log.line(LogType::Error, &format!("SIGHUP: the settings stay as they are\n{error}"));
        }
        Some(Ok(conf)) => apply_conf(started, conf, first_port, handle, log),
    }
}

/// Gives the running broker a reloaded configuration, unless a link that it has started without a
/// secret would pass by the new rules.
fn apply_conf(
    started: &Config,
    mut conf: Config,
    first_port: u16,
    handle: &BrokerHandle,
    log: &mut Log,
) {
    if let Some(link) = started.link_that_stays_open(&conf) {
        let text = format!(
            "SIGHUP: the settings stay as they are, because the broker has started without `{link}`: \
             restart it"
        );
        return log.line(LogType::Error, &text);
    }
    for option in needs_restart(started, &conf) {
        let text = format!("SIGHUP: the change of `{option}` needs a restart");
        log.line(LogType::Warning, &text);
    }
    conf.settings.trace = log.is_enabled(LogType::Debug);
    keep_listeners(started, &mut conf);
    log_admission(log, &conf, first_port);
    handle.reload(conf.settings);
    log.line(LogType::Notice, "SIGHUP: the configuration was read again");
}

/// Puts the listeners of the start into a new configuration, because they stay open until a
/// restart. A port for which the new file has no rules refuses every client: the rules of another
/// listener could open it.
fn keep_listeners(started: &Config, reloaded: &mut Config) {
    let has_common_rules =
        !reloaded.listeners.is_empty() && reloaded.settings.access.by_port.is_empty();
    let rules = Arc::make_mut(&mut reloaded.settings.access);
    if !has_common_rules {
        for listener in &started.listeners {
            let closed = Access { allow_anonymous: false, ..Access::default() };
            rules.by_port.entry(listener.port).or_insert(closed);
        }
    }
    reloaded.listeners.clone_from(&started.listeners);
    reloaded.text_listeners.clone_from(&started.text_listeners);
}

/// The changed options that only a restart applies.
fn needs_restart(started: &Config, reloaded: &Config) -> Vec<&'static str> {
    let ports = |conf: &Config| -> Vec<_> {
        let listeners = conf.listeners.iter().cloned();
        listeners.map(|listener| Listener { line: 0, ..listener }).collect()
    };
    let old = &started.settings;
    let new = &reloaded.settings;
    let differs = [
        ("listener", ports(started) != ports(reloaded)),
        ("cluster", old.cluster != new.cluster || started.discovery != reloaded.discovery),
        ("connection", old.bridges != new.bridges),
        ("persistence", old.persistence != new.persistence),
        ("persistence_location", store_path(started) != store_path(reloaded)),
        ("sys_interval", old.sys_interval != new.sys_interval),
        ("protocol", started.text_listeners != reloaded.text_listeners),
        ("hold_text_clients", started.holds_text_clients != reloaded.holds_text_clients),
        ("work_ms", old.work != new.work),
    ];
    differs.into_iter().filter(|(_, differs)| *differs).map(|(option, _)| option).collect()
}

/// Opens the listeners, each with the translator that it needs for TLS, WebSocket, HTTP or lines of
/// text. This reads the certificates.
fn open_listeners(
    args: &Broker,
    conf: &Config,
    text_hold: Option<&Arc<TextHold>>,
) -> anyhow::Result<Vec<(TcpListener, Option<Arc<Translator>>)>> {
    let transports: Vec<_> =
        conf.listeners.iter().map(|listener| (listener.port, &listener.transport)).collect();
    let translators = Translator::for_listeners(
        &transports,
        &conf.text_listeners,
        text_hold,
        &conf.settings,
        conf.is_disabled,
    );
    let translators = translators.map_err(|error| anyhow!("{}: {error}", conf.file))?;
    let listeners = conf.listeners.iter().zip(translators);
    let mut wanted: Vec<(Vec<SocketAddr>, Option<Arc<Translator>>)> = listeners
        .map(|(listener, translator)| Ok((all_listen_addresses(listener)?, translator)))
        .collect::<Result<_, String>>()
        .map_err(|error| anyhow!(error))?;
    if wanted.is_empty() {
        let port = args.port.unwrap_or(DEFAULT_PORT);
        let addresses = [(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()];
        wanted.push((addresses.to_vec(), None));
    }
    let mut bound = Vec::new();
    for (addresses, translator) in wanted {
        for (index, address) in addresses.into_iter().enumerate() {
            match net::bind(address) {
                Ok(listener) => bound.push((listener, translator.clone())),
                Err(error) if index == 0 => return Err(error.into()),
                Err(error @ net::BindError::Taken { .. }) => errln!("warning: {error}"),
                // The machine may have no IPv6.
                Err(error) => tracing::debug!(%address, %error, "no listener"),
            }
        }
    }
    Ok(bound)
}

/// The path of mosquitto's own persistence file with another ending, because neither broker can
/// read the other's file.
fn store_path(conf: &Config) -> PathBuf {
    let path = named_store(conf);
    // A store that `standby` has set aside is in Twinboard's format, so it keeps its name.
    let is_copy = path.extension().is_some_and(|end| end.to_string_lossy().starts_with("aside"));
    if is_copy { path } else { path.with_extension("sqlite3") }
}

/// The file in which mosquitto would save.
fn named_store(conf: &Config) -> PathBuf {
    conf.persistence_location.clone().unwrap_or_default().join(&conf.persistence_file)
}
