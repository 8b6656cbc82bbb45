//! Makes the shell scripts in a machine's folder, from those in `templates`. They install its
//! broker's files, run its programs as services, and undo both.

use super::Files;

/// Where the service of mosquitto's packages finds its `mosquitto.conf`.
pub(super) const SERVICE_FOLDER: &str = "/etc/mosquitto/";

const INSTALL_BROKER: &str = include_str!("templates/install-broker.sh");
const UNINSTALL: &str = include_str!("templates/uninstall.sh");
const INSTALL_SERVICES: &str = include_str!("templates/install-services.sh");
const RUN_PROGRAM: &str = include_str!("templates/run-program.sh");

/// How the files of a broker get to their places on its machine.
#[derive(Debug)]
pub(super) struct Installation {
    pub board: String,
    /// The folder that its `mosquitto.conf` names for the other files. It ends with a slash.
    pub folder: String,
    /// Whether the machine has another broker, so that the one service cannot run them all.
    pub is_shared: bool,
    /// None if its config file keeps a `persistence_file` with another name.
    pub store: Option<DefaultStore>,
    /// The lines for an ACL that is not among the files.
    pub missing_rights: String,
}

/// The `mosquitto.db` of a machine. It may hold the state of the broker that runs there now, so it
/// gets a backup.
#[derive(Debug)]
pub(super) struct DefaultStore {
    pub path: String,
    /// The store that an earlier release's files have used, if that had another name.
    pub earlier_path: Option<String>,
}

impl Installation {
    /// The scripts of a machine whose broker has these files.
    pub(super) fn scripts(&self, files: &[String], has_programs: bool) -> Files {
        let install_broker = INSTALL_BROKER.replace("# SETTINGS", &self.settings(files));
        let mut scripts =
            vec![("install-broker.sh", install_broker.as_str()), ("uninstall.sh", UNINSTALL)];
        if has_programs {
            scripts.extend([
                ("install-services.sh", INSTALL_SERVICES),
                ("run-program.sh", RUN_PROGRAM),
            ]);
        }
        scripts.into_iter().map(|(name, text)| (name.to_owned(), text.to_owned())).collect()
    }

    /// The variables at the top of `install-broker.sh`.
    fn settings(&self, files: &[String]) -> String {
        let files: Vec<_> = files.iter().map(|name| quoted(name)).collect();
        let config_folder = if self.is_shared { &self.folder } else { SERVICE_FOLDER };
        let store = self.store.as_ref();
        let earlier_store = store.and_then(|store| store.earlier_path.as_deref());
        [
            format!("board={}", quoted(&self.board)),
            format!("files=({})", files.join(" ")),
            format!("folder={}", quoted(&self.folder)),
            format!("config={}", quoted(&format!("{config_folder}mosquitto.conf"))),
            format!("store={}", quoted(store.map_or("", |store| &store.path))),
            format!("lab_store={}", quoted(earlier_store.unwrap_or_default())),
            format!("has_other_brokers={}", self.is_shared),
        ]
        .join("\n")
    }
}

fn quoted(word: &str) -> String {
    shlex::try_quote(word).unwrap_or_default().into_owned()
}
