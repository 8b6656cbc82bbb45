//! Analyses the files in the editor, even while they have mistakes. [`Reading::update`] is quick
//! and runs after each keystroke: it finds the bridges and the mistakes. [`Reading::simulate`] runs
//! in the background after a pause: it adds the linter's findings, where each topic is forwarded,
//! and what each failure would lose.

use twinboard_configuration::conf::ConfError;
use twinboard_configuration::conf::scenario::SCENARIO_FILE;
use twinboard_configuration::experiment::{Failure, Outcome};
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::lint::losses::{Losses, Row};
use twinboard_configuration::lint::{self, Finding, Route};
use twinboard_configuration::system::BridgeName;
use twinboard_execution::run::slices::end_slice;
use twinboard_messaging::mqtt::Topic;

use crate::gui::editor::Source;

/// All that the editor knows about the edited texts.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reading {
    /// The conf files in the order of the boards, then `scenario.toml`.
    pub files: Vec<File>,
    /// The mistakes, and what the linter found; the worst first.
    pub findings: Vec<Finding>,
    /// The findings whose fixes the editor can apply.
    pub fixes: Vec<(Finding, lint::Fix)>,
    losses: Vec<Loss>,
    pub has_mistakes: bool,
    pub routes: Vec<Route>,
}

/// Where a bridge is in a [`Reading`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BridgeIndex {
    /// The index in [`Reading::files`].
    pub file: usize,
    /// The index in that file's bridges. It is 0 for a file without bridges.
    pub bridge: usize,
}

impl BridgeIndex {
    pub(crate) fn first_in(file: usize) -> Self {
        Self { file, bridge: 0 }
    }
}

/// What a failure loses in the lab.
#[derive(Debug, Clone)]
pub(crate) struct Loss {
    /// The failure and its outcome: one row of the linter's table of losses.
    pub row: Row,
    /// Why messages are lost, and what prevents it.
    pub advice: Vec<String>,
    /// The outcome with the files that are saved for real machines, if that is worse.
    pub on_mosquitto: Option<Outcome>,
}

/// A file that can be edited: the config file of a board, or `scenario.toml`.
#[derive(Debug, Clone)]
pub(crate) struct File {
    /// The name of its board; `None` for `scenario.toml`.
    pub board: Option<String>,
    /// For each bridge, the board that it leads to.
    remotes: Vec<Option<String>>,
    /// The name in the scenario's folder.
    pub name: String,
    /// The name in findings.
    pub shown_name: String,
    /// What it is about: the title of its board, or "Programs".
    pub title: String,
    /// The bridges, with the numbers of their `connection` lines.
    pub bridges: Vec<(BridgeName, usize)>,
}

impl File {
    pub(crate) fn is_of_board(&self, name: &str) -> bool {
        self.board.as_deref() == Some(name)
    }

    /// How the list of files names this one if it has no bridge.
    pub(crate) fn title_without_bridge(&self) -> String {
        if self.board.is_none() {
            format!("{} ({SCENARIO_FILE})", self.title)
        } else {
            format!("{}, no bridge", self.title)
        }
    }
}

impl Reading {
    /// Reads all files again, and finds their mistakes.
    pub(crate) fn update(&mut self, source: &Source) {
        self.fixes.clear();
        self.losses.clear();
        let Source { folder, engines, host, .. } = source;
        let partial = match folder.open_partial(host, engines) {
            Ok(partial) => partial,
            Err(ConfError { mistakes }) => {
                // Without a valid `scenario.toml`, the boards are not known. The old list stays.
                self.findings = lint::check(&lint::System { nodes: Vec::new(), mistakes });
                self.has_mistakes = true;
                self.routes = Vec::new();
                return;
            }
        };
        let mut files = Vec::new();
        for ((board, conf), text) in
            partial.scenario.boards.iter().zip(&partial.confs).zip(&partial.texts)
        {
            let (Some(name), Some(conf)) = (&board.conf, conf) else { continue };
            let bridges = conf.settings.bridges.iter().zip(&conf.lines.bridges);
            files.push(File {
                board: Some(board.name.clone()),
                remotes: Vec::new(),
                name: name.clone(),
                shown_name: text.file.clone(),
                title: board.title.clone(),
                bridges: bridges
                    .map(|(bridge, lines)| (BridgeName::new(&bridge.name), lines.connection))
                    .collect(),
            });
        }
        files.push(File {
            board: None,
            remotes: Vec::new(),
            name: SCENARIO_FILE.to_owned(),
            shown_name: folder.shown_name(SCENARIO_FILE),
            title: "Programs".to_owned(),
            bridges: Vec::new(),
        });
        self.files = files;
        self.has_mistakes = !partial.mistakes.is_empty();
        // The new mistakes replace the old ones. The other findings stay until the next simulation.
        self.findings.retain(|finding| !finding.is_about_a_line());
        let mistakes = lint::System { nodes: Vec::new(), mistakes: partial.mistakes };
        self.findings.splice(0..0, lint::check(&mistakes));
    }

    /// Adds all that takes time to find out about the files of the last [`Self::update`]. The routes include those of a
    /// message on `topic`.
    pub(crate) async fn simulate(&mut self, source: &Source, topic: Option<&Topic>) {
        let Source { folder, engines, host, .. } = source;
        let Ok(partial) = folder.open_partial(host, engines) else { return };
        self.routes = lint::routes(&partial, topic);
        let system = lint::partial_system(partial);
        end_slice().await;
        let found = lint::check_for_lab(&system, lint::Depth::Fixes).found;
        self.findings = found.iter().map(|(finding, _)| finding.clone()).collect();
        let advised = lint::Advised::of(&found);
        // A fix is offered only if the editor has all the files that it changes.
        let is_here =
            |edit: &lint::Edit| self.files.iter().any(|file| file.shown_name == edit.file);
        let fixed = found.into_iter().filter_map(|(finding, fix)| Some((finding, fix?)));
        self.fixes = fixed.filter(|(_, fix)| fix.edits.iter().all(is_here)).collect();
        self.files.iter_mut().for_each(|file| file.remotes.clear());
        for link in system.links() {
            let board = &system.nodes[link.local_node].name;
            if let Some(file) = self.files.iter_mut().find(|file| file.is_of_board(board)) {
                file.remotes.push(system.remote_node(&link).map(|node| node.name.clone()));
            }
        }
        if !self.has_mistakes {
            self.losses = losses(&system, folder, &advised).await;
        }
    }

    pub(crate) fn has_losses(&self) -> bool {
        !self.losses.is_empty()
    }

    /// The losses of a file's broker, of its bridge with this index, and of the broker at the other end.
    pub(crate) fn losses_around(&self, file: &File, bridge: usize) -> Vec<&Loss> {
        let name = file.bridges.get(bridge);
        let remote = file.remotes.get(bridge).and_then(Option::as_ref);
        let is_near = |Loss { row, .. }: &&Loss| match &row.failure {
            Failure::Cut(cut) => name.is_some_and(|(name, _)| name.as_str() == cut),
            _ => file.is_of_board(&row.broker) || Some(&row.broker) == remote,
        };
        let mut near: Vec<_> = self.losses.iter().filter(is_near).collect();
        near.sort_by_key(|loss| !matches!(loss.row.failure, Failure::Cut(_)));
        near
    }

    /// The index of a bridge's file, and of the bridge in it.
    pub(crate) fn find(&self, name: &BridgeName) -> Option<BridgeIndex> {
        self.files.iter().enumerate().find_map(|(index, file)| {
            let bridge = file.bridges.iter().position(|(bridge, _)| bridge == name)?;
            Some(BridgeIndex { file: index, bridge })
        })
    }
}

/// The losses of the lab's system, compared with those of the files that are saved for it.
async fn losses(system: &lint::System, folder: &Folder, advised: &lint::Advised) -> Vec<Loss> {
    end_slice().await;
    // Brokers that behave like mosquitto already need no second simulation.
    let is_mosquitto = system.nodes.iter().all(|node| node.conf.settings.limits.like_mosquitto);
    let saved_rows = if is_mosquitto {
        Vec::new()
    } else {
        Losses::of(&lint::System::of_project(&folder.machine_project())).rows
    };
    end_slice().await;
    let losses = Losses::of(system);
    let mut all = Vec::new();
    for row in &losses.rows {
        end_slice().await;
        let advice = losses.advice(row, advised, |_| lint::Proof::Verified);
        let same_failure = saved_rows.iter().filter(|saved| saved.failure == row.failure);
        let worst = same_failure.filter_map(|saved| saved.outcome).max();
        all.push(Loss {
            advice: advice.iter().map(ToString::to_string).collect(),
            on_mosquitto: worst.filter(|worst| worst.is_loss() && Some(*worst) > row.outcome),
            row: row.clone(),
        });
    }
    all
}
