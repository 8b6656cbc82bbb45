//! Finds the mosquitto that is installed on this machine, and starts it for a board, with a conf
//! that [`mosquitto_conf`](crate::engine::mosquitto_conf) derives.
//!
//! ```text
//! STATE/mosquitto.conf    derived from the board's conf
//! STATE/…                 mosquitto's persistence, under the file name that the conf sets
//! ```

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::SystemTime;

use twinboard_configuration::conf::ConfText;
use twinboard_configuration::conf::mosquitto::Document;
use twinboard_configuration::files::folder::transaction::{Contents, Transaction};
use twinboard_messaging::mqtt::{ClientId, Filter, QoS};

use super::process::{Process, ProcessEventHandler, ProcessOptions};
use super::{EngineError, find_program, free_ports, io_error, output_of};
use crate::engine::mosquitto_conf::{Replacements, derive_conf};

/// Folders that may be missing in a user's `PATH`. Debian keeps daemons in `/usr/sbin`.
const EXTRA_FOLDERS: &[&str] = &[
    "/usr/sbin",
    "/usr/local/sbin",
    "/opt/homebrew/sbin",
    "C:\\Program Files\\mosquitto",
    "C:\\Program Files (x86)\\mosquitto",
];

/// The start of the log line about a client whose queue is full. [mosquitto 2.0, `src/database.c`]
const DROP_PREFIX: &str = "Outgoing messages are being dropped for client ";

const CONF_FILE: &str = "mosquitto.conf";

/// What [`start`] needs to start a mosquitto.
pub struct StartOptions<'a> {
    pub conf: &'a ConfText,
    /// How many listeners the conf has; 1 if it names none.
    pub listeners: usize,
    /// The address to dial in place of each address of each bridge.
    pub bridges: &'a [Vec<SocketAddr>],
    /// The folder for this broker's state alone. It is created if it is missing.
    pub state: &'a Path,
    /// The file of this program, see [`die_with_parent`](super::die_with_parent).
    pub own_executable: &'a Path,
    pub on_event: ProcessEventHandler,
}

/// Finds mosquitto's executable file.
///
/// # Errors
/// When mosquitto is not installed.
pub fn find() -> Result<PathBuf, EngineError> {
    find_program("mosquitto", EXTRA_FOLDERS).ok_or(EngineError::NoMosquitto)
}

/// The name and version, "mosquitto 2.0.11"; only the name if the version is not known.
pub fn version() -> &'static str {
    static VERSION: OnceLock<String> = OnceLock::new();
    VERSION.get_or_init(|| {
        let help = output_of(find(), "-h");
        match help.lines().next().unwrap_or_default().strip_prefix("mosquitto version ") {
            Some(version) => format!("mosquitto {}", version.trim()),
            None => "mosquitto".to_owned(),
        }
    })
}

/// Starts mosquitto. Returns the addresses where it listens, in the order of the conf's listeners.
///
/// # Errors
/// When mosquitto is not installed or does not start; the error has the last lines of its log.
pub async fn start(options: StartOptions<'_>) -> Result<(Process, Vec<SocketAddr>), EngineError> {
    let program = find()?;
    let state = std::path::absolute(options.state)
        .map_err(io_error("cannot find the absolute path of the state folder"))?;
    twinboard_messaging::os::private::create_folder(&state)
        .map_err(io_error(format!("cannot make the folder {}", state.display())))?;
    let ports = free_ports(options.listeners)?;
    let replacements =
        Replacements { ports: &ports, bridges: options.bridges, folder: &state, root: is_root() };
    let conf = state.join(CONF_FILE);
    let mut document = Document::new(&options.conf.text);
    let mut files = Contents::new();
    // Mosquitto reads only files, so a password or ACL file that is not saved yet gets a copy here.
    document.edit(|entry| {
        if !matches!(entry.name(), "password_file" | "acl_file") {
            return None;
        }
        let text = options.conf.unsaved_files.get(entry.text())?;
        let file = state.join(format!("{}.{}", entry.name(), files.len()));
        files.insert(file.clone(), text.clone());
        Some(vec![entry.with_value(&file.display().to_string())])
    });
    files.insert(conf.clone(), derive_conf(&document.to_string(), &replacements));
    Transaction { folder: state.clone(), old: Contents::new(), new: files }
        .write()
        .map_err(std::io::Error::other)
        .map_err(io_error(format!("cannot write {}", conf.display())))?;
    let addresses: Vec<_> =
        ports.iter().map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, *port))).collect();
    let process = ProcessOptions {
        stdio: std::process::Stdio::null,
        engine: "mosquitto",
        program: &program,
        arguments: vec!["-c".into(), conf.into()],
        folder: options.conf.folder.as_deref().unwrap_or(&state),
        own_executable: options.own_executable,
        addresses: addresses.clone(),
        on_event: options.on_event,
    };
    Ok((Process::start(process).await.map_err(name_apparmor)?, addresses))
}

/// Explains why mosquitto may not read a file that this process has just written. Only its log
/// tells that from other failures. [mosquitto 2.0 and 2.1, `src/conf.c`]
fn name_apparmor(error: EngineError) -> EngineError {
    match error {
        EngineError::Failed(log)
            if cfg!(target_os = "linux") && log.contains("Unable to open config file") =>
        {
            EngineError::Failed(format!(
                "{log}\n    AppArmor may forbid that: Ubuntu's profile lets mosquitto read only \
                 the config files in /etc/mosquitto. Allow Twinboard's data folder in \
                 /etc/apparmor.d/local/mosquitto, or choose another engine"
            ))
        }
        other => other,
    }
}

/// When a mosquitto was last started with this state folder. Each start writes its conf.
pub(crate) fn last_start(state: &Path) -> Option<SystemTime> {
    std::fs::metadata(state.join(CONF_FILE)).and_then(|conf| conf.modified()).ok()
}

/// The bytes of a mosquitto's persistence file.
pub(crate) struct SavedState(Vec<u8>);

impl SavedState {
    /// Reads the file in this state folder. One that cannot be read counts as empty.
    pub(crate) fn read(state: &Path) -> Self {
        let conf = std::fs::read_to_string(state.join(CONF_FILE)).unwrap_or_default();
        let conf = Document::without_marks(&conf);
        let named = conf.all("persistence_file").last();
        let file = state.join(named.map_or("mosquitto.db", |entry| entry.text()));
        Self(std::fs::read(file).unwrap_or_default())
    }

    /// A subscription is saved as the lengths of the client id and the filter, the QoS, three more
    /// bytes, and the two texts, as in the files of mosquitto 2.0.11. Another format has no match.
    pub(crate) fn has_subscription(&self, client: &ClientId, filter: &Filter, qos: QoS) -> bool {
        let texts = [client.as_str(), filter.as_str()];
        let lengths = texts.map(|text| u16::try_from(text.len()).unwrap_or(0).to_be_bytes());
        let head = [lengths.as_flattened(), &[qos.level()]].concat();
        let tail = texts.concat().into_bytes();
        let mut records = self.0.windows(head.len() + 3 + tail.len());
        records.any(|record| record.starts_with(&head) && record.ends_with(&tail))
    }
}

/// The client of a log line that says that the client's queue is full and its messages are dropped.
pub fn dropped_client(line: &str) -> Option<&str> {
    line.strip_prefix(DROP_PREFIX)?.strip_suffix('.')
}

/// Whether a line of mosquitto's log says that it has refused a connection for `max_connections`.
pub(crate) fn is_connection_limit(line: &str) -> bool {
    line.starts_with("Client connection from") && line.ends_with("max_connections exceeded.")
}

/// Whether this process, and so each mosquitto that it starts, runs as root.
pub fn is_root() -> bool {
    #[cfg(unix)]
    return rustix::process::geteuid().is_root();
    #[cfg(not(unix))]
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_client_is_read_from_a_log_line() {
        let line = "Outgoing messages are being dropped for client lab.b.";
        assert_eq!(dropped_client(line), Some("lab.b"));
        assert_eq!(dropped_client("Client lab disconnected."), None);
        assert_eq!(dropped_client(DROP_PREFIX), None);
    }

    /// Exports the config files of two bridged boards with passwords and TLS, and runs them in real
    /// mosquittos. A message must cross the bridge, and broker b must refuse a login of broker a.
    #[test]
    #[ignore = "needs mosquitto"]
    fn saved_files_with_passwords_and_tls_run_in_mosquitto() {
        use std::process::{Command, Stdio};

        use twinboard_configuration::conf::builtin;
        use twinboard_configuration::files::edit::Template;
        use twinboard_configuration::files::folder::Folder;
        use twinboard_configuration::files::folder::security::{Security, Tls};

        for program in [find().expect("mosquitto")]
            .into_iter()
            .chain(std::env::var_os("TWINBOARD_MOSQUITTO").map(PathBuf::from))
        {
            let root = tempfile::tempdir().expect("a folder");
            let ports = free_ports(2).expect("ports");
            let mut folder = Folder::builtin(builtin::EMPTY).expect("a scenario");
            for (board, port) in ["a", "b"].into_iter().zip(&ports) {
                folder
                    .add_board(Template::Sensors, board)
                    .and_then(|_| folder.set_machine(board, &format!("127.0.0.1:{port}")))
                    .expect("a board");
            }
            let mut security = Security::default();
            security.has_passwords = true;
            security.tls = Tls::New;
            security.folder = "{board}".to_owned();
            folder
                .add_bridge("a", "b", None)
                .and_then(|_| folder.secure(security))
                .expect("a system");
            let mut files = folder.machine_files();
            for (board, port) in ["a", "b"].into_iter().zip(&ports) {
                let conf =
                    files.get_mut(&format!("machines/{board}/mosquitto.conf")).expect("a file");
                *conf = conf
                    .replace(
                        &format!("listener {port}"),
                        &format!("user root\nlistener {port} 127.0.0.1"),
                    )
                    .replace("/var/lib/mosquitto", board);
            }
            Folder::of("", files.clone()).save_as(root.path()).expect("the files");
            let here = root.path().join("machines");
            let brokers = ["b", "a"].map(|board| {
                Command::new(&program)
                    .args(["-c", &format!("{board}/mosquitto.conf")])
                    .current_dir(&here)
                    .stderr(Stdio::null())
                    .spawn()
                    .expect("mosquitto")
            });
            let client = |tool: &str, port: u16, user: &str, more: &str| {
                let password = files["machines/logins.txt"]
                    .lines()
                    .find_map(|line| line.split_once(&format!("\t{user}\t")))
                    .expect("a login")
                    .1;
                let arguments = format!(
                    "-h 127.0.0.1 -p {port} --cafile a/ca.crt -u {user} -P {password} -t a/sensor1 {more}"
                );
                Command::new(tool)
                    .args(arguments.split(' '))
                    .current_dir(&here)
                    .output()
                    .expect("a client")
                    .status
                    .success()
            };
            let mut tries =
                (0..100).inspect(|_| std::thread::sleep(std::time::Duration::from_millis(100)));
            let arrives = tries.any(|_| {
                client("mosquitto_pub", ports[0], "a_sensors", "-q 1 -r -m 1")
                    && client("mosquitto_sub", ports[1], "b_reader", "-C 1 -W 1")
            });
            let accepts_foreign_login = client("mosquitto_pub", ports[1], "a_sensors", "-q 1 -m 1");
            for mut broker in brokers {
                broker.kill().and_then(|()| broker.wait()).expect("it ends");
            }
            assert!(arrives && !accepts_foreign_login, "{}", program.display());
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn only_an_unreadable_config_file_is_blamed_on_apparmor() {
        let names = |log: &str| {
            name_apparmor(EngineError::Failed(log.to_owned())).to_string().contains("AppArmor")
        };
        assert!(names("Error: Unable to open config file /home/a/mosquitto.conf."));
        assert!(!names("Error: Address already in use"));
    }
}
