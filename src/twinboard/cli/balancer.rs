//! `twinboard balancer`: runs the load balancer of `net` in front of brokers that are already
//! running. [`EXAMPLE`] shows its TOML file.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use serde::Deserialize;
use tokio::sync::watch;
use tokio::time::timeout;
use twinboard_configuration::conf::mosquitto::address;
use twinboard_configuration::conf::text_file;
use twinboard_messaging::broker::transport::{Authorities, BridgeTls, ListenerTls};
use twinboard_messaging::broker::{Settings, Transport};
use twinboard_messaging::net::{
    self, BalancedBroker, BalancerOptions, CableConnector, Observer, SharedCable, Target,
    Translator,
};

use super::process::output::outln;
use super::process::signals::{Request, Requests};

/// Run one balancer until a signal stops it.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLE)]
pub(crate) struct Balancer {
    /// A TOML file with its addresses and its brokers
    #[arg(short, long, value_name = "FILE")]
    config_file: PathBuf,
}

const EXAMPLE: &str = "\
Example of a FILE:
  listen = \"127.0.0.1:8883\"       # for clients; this is the default
  http = \"127.0.0.1:8080\"         # for /health, /status and /metrics; the default
  round_robin = false             # clients go to the first healthy broker
  check_every = 10                # seconds; a check may take half of them
  certfile = \"server.crt\"         # with keyfile: the balancer terminates the clients' TLS
  keyfile = \"server.key\"          # without them, it passes all bytes on unchanged

  [[broker]]
  name = \"parent\"
  address = \"localhost:1883\"

  [[broker]]
  name = \"child1\"
  address = \"localhost:8884\"
  cafile = \"ca.crt\"               # this broker uses TLS, with a certificate from this authority";

/// The default of `check_every`, in seconds.
const CHECK_EVERY_S: f64 = 10.0;

fn listen_address<'de, D: serde::Deserializer<'de>>(
    from: D,
) -> Result<Option<SocketAddr>, D::Error> {
    super::open::socket_address(&String::deserialize(from)?)
        .map(Some)
        .map_err(serde::de::Error::custom)
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Config {
    #[serde(default, deserialize_with = "listen_address")]
    listen: Option<SocketAddr>,
    #[serde(default, deserialize_with = "listen_address")]
    http: Option<SocketAddr>,
    #[serde(default)]
    round_robin: bool,
    check_every: Option<f64>,
    certfile: Option<PathBuf>,
    keyfile: Option<PathBuf>,
    #[serde(default)]
    broker: Vec<Broker>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Broker {
    name: String,
    address: String,
    cafile: Option<PathBuf>,
}

pub(crate) fn balancer(args: &Balancer) -> anyhow::Result<ExitCode> {
    let config = read(&args.config_file)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(serve(config))?;
    Ok(ExitCode::SUCCESS)
}

fn read(path: &Path) -> anyhow::Result<Config> {
    let file = path.display();
    let text = text_file::read(path).with_context(|| format!("{file} cannot be read"))?;
    let config: Config = twinboard_configuration::conf::toml_error::parse(&file.to_string(), &text)
        .map_err(twinboard_configuration::conf::ConfError::from)?;
    ensure!(
        !config.broker.is_empty(),
        "{file} has no broker: add a [[broker]] with name and address"
    );
    let check_every = config.check_every.unwrap_or(CHECK_EVERY_S);
    ensure!(
        (0.1..=3600.0).contains(&check_every),
        "{file}: `check_every` must be from 0.1 to 3600 seconds, not {check_every}"
    );
    for (at, broker) in config.broker.iter().enumerate() {
        let fits = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
        ensure!(
            !broker.name.is_empty() && broker.name.chars().all(fits),
            "{file}: `{}` is not a valid name for a broker: use letters, digits, `_` and `-`",
            broker.name
        );
        if config.broker[..at].iter().any(|other| other.name == broker.name) {
            bail!("{file}: there are two brokers `{}`", broker.name);
        }
    }
    Ok(config)
}

/// How the balancer reaches a broker. It always connects through a cable, which here has no faults
/// and no observer.
fn balanced_broker(broker: Broker) -> anyhow::Result<BalancedBroker> {
    let name = broker.name;
    let address = address(&broker.address).map_err(|why| anyhow!("broker {name}: {why}"))?;
    let target = watch::Sender::new(Target::Host(address)).subscribe();
    let connector =
        CableConnector { cable: SharedCable::default(), target, observer: Observer::disabled() };
    let tls = broker.cafile.map(|file| {
        let authorities = Authorities { file: Some(file), folder: None, system: false };
        Arc::new(BridgeTls::new(authorities))
    });
    Ok(BalancedBroker { name, connector, tls })
}

/// The time between two checks whether the tasks of the balancer still run.
const CHECK_END_EVERY: Duration = Duration::from_secs(1);

async fn serve(config: Config) -> anyhow::Result<()> {
    // Before it listens: a process that sees the open port may send a signal at once.
    let mut signals = Requests::install()?;
    let brokers = config.broker.into_iter().map(balanced_broker).collect::<anyhow::Result<_>>()?;
    let transport = match (config.certfile, config.keyfile) {
        (Some(chain), Some(key)) => {
            Transport { tls: Some(ListenerTls::new(chain, key)), ..Transport::default() }
        }
        (None, None) => Transport::default(),
        _ => bail!("`certfile` and `keyfile` belong together: one of them is missing"),
    };
    let listen = config.listen.unwrap_or((Ipv4Addr::LOCALHOST, 8883).into());
    let http = config.http.unwrap_or((Ipv4Addr::LOCALHOST, 8080).into());
    let translator = Translator::for_listener(listen.port(), &transport, &Settings::default())
        .map_err(|error| anyhow!(error))?;
    let listener = net::bind(listen)?;
    let http = net::bind(http)?;
    outln!("listening on {}, HTTP on {}", listener.local_addr()?, http.local_addr()?);
    let options = BalancerOptions {
        brokers,
        translator,
        round_robin: config.round_robin,
        check_every: Duration::from_secs_f64(config.check_every.unwrap_or(CHECK_EVERY_S)),
        http: Some(http),
        on_change: Arc::new(|change| outln!("{change}")),
    };
    let balancer = net::Balancer::listen(listener, options)?;
    while timeout(CHECK_END_EVERY, signals.next()).await != Ok(Request::Stop) {
        ensure!(!balancer.has_ended(), "the balancer has ended because of a bug in Twinboard");
    }
    balancer.stop().await;
    Ok(())
}
