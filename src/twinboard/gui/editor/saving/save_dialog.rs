//! The dialog of *Save as…* and *Real machines…*. It asks for a new folder, and for the addresses,
//! passwords and TLS of the real machines, and shows the findings in the resulting files. It writes
//! nothing: `mod.rs` does that.

use egui::{Key, Label, Ui};
use lucide_icons::Icon;
use twinboard_configuration::files::discover::listed;
use twinboard_configuration::files::folder::Folder;
use twinboard_configuration::files::folder::security::{BOARD, Security, Tls};
use twinboard_configuration::files::save::origin::Texts;
use twinboard_configuration::lint::Severity;
use twinboard_messaging::text::counted;

use super::save_check::{self, Checked};
use crate::gui::texts::event_text::Level;
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::findings::{fix_button, show_findings};
use crate::gui::widgets::job::{self, Job};
use crate::gui::widgets::{IN_BROWSER, controls, dialog};

/// The user's answers so far.
#[derive(Debug)]
pub(crate) struct Dialog {
    /// The new folder; none if the system stays in its own.
    pub path: Option<String>,
    /// Whether the field for that has got the focus once.
    was_focused: bool,
    /// Each board with its title and the address of its real machine.
    pub machines: Vec<(String, String, String)>,
    pub security: Security,
    /// Whether passwords and TLS can be chosen: only for brokers that do not exist on real machines yet.
    can_secure: bool,
    /// Whether the questions about the real machines are shown. Only then do their answers count.
    pub(super) is_about_machines: bool,
    /// What a check finds in the files of the machines.
    pub(super) findings: Vec<Checked>,
    /// The job that checks the files. While it runs, `findings` are those of the earlier answers.
    check: Option<Job<Vec<Checked>>>,
    /// The files to which the user has applied fixes.
    fixed: Texts,
    pub error: Option<String>,
}

impl Dialog {
    pub(crate) fn new(folder: &Folder, asks_for_path: bool) -> Self {
        let mut security = folder.home.security.clone();
        let can_secure = folder.has_new_brokers();
        // Passwords are preselected only for the first files for machines. Machines that may run
        // already get nothing that the user has not asked for.
        security.has_passwords |= can_secure && folder.machine_files().is_empty();
        let path = asks_for_path.then(|| format!("my-{}", folder.name));
        let mut dialog = Self {
            path,
            was_focused: false,
            machines: folder.machines(),
            security,
            can_secure,
            is_about_machines: !asks_for_path || folder.has_machine_confs(),
            findings: Vec::new(),
            check: None,
            fixed: Texts::new(),
            error: None,
        };
        dialog.check(folder);
        dialog
    }

    /// Suggests the addresses and the security of the `saved` system.
    pub(crate) fn use_answers_of(&mut self, saved: &Folder, folder: &Folder) {
        self.security = saved.home.security.clone();
        let known = saved.machines();
        for (board, _, address) in &mut self.machines {
            if let Some((.., old)) = known.iter().find(|(name, ..)| name == board) {
                address.clone_from(old);
            }
        }
        self.check(folder);
    }

    /// The folder with what the user has chosen for the real machines.
    pub(crate) fn apply(&mut self, folder: &Folder) -> Result<Folder, String> {
        let mut folder = folder.clone();
        folder.files.extend(self.fixed.clone());
        for (board, title, address) in &self.machines {
            folder.set_machine(board, address).map_err(|why| format!("{title}: {why}"))?;
        }
        folder.secure(self.security.clone())?;
        self.security = folder.home.security.clone();
        Ok(folder)
    }

    /// Begins to lint the files that the present answers would give, or notes why these are
    /// invalid.
    fn check(&mut self, folder: &Folder) {
        match self.apply(folder) {
            Ok(chosen) => {
                self.error = None;
                self.check = Some(Job::new(async move { save_check::check(&chosen) }));
            }
            Err(why) => {
                self.error = Some(why);
                self.check = None;
                self.findings.clear();
            }
        }
    }

    /// Takes the findings of the check, if that has ended.
    pub(super) fn take_findings(&mut self, ctx: &egui::Context) {
        if let Some(findings) = job::take_result(&mut self.check, ctx) {
            self.findings = findings;
        }
    }

    /// Applies the fix of a finding to the files that will be saved.
    pub(super) fn fix(&mut self, index: usize, folder: &Folder) {
        self.fixed.extend(self.findings[index].fixed.take().into_iter().flatten());
        self.check(folder);
    }

    pub(crate) fn title(&self) -> &'static str {
        if self.path.is_some() { "Save this system" } else { "The real machines" }
    }

    /// Shows the folder, the questions about the machines with their findings, and *Save*. Returns
    /// whether the user saves.
    pub(crate) fn show(&mut self, ui: &mut Ui, folder: &Folder) -> bool {
        let is_entered = self.path.as_mut().is_some_and(|path| {
            let hint = "A path, or a name in the folder where Twinboard was started";
            let field = row(ui, "New folder", "New folder", path).on_hover_text(hint);
            // A new dialog is first measured, and can take no focus then.
            if !self.was_focused && ui.is_visible() {
                self.was_focused = true;
                field.request_focus();
            }
            field.lost_focus() && ui.input(|input| input.key_pressed(Key::Enter))
        });
        let mut is_changed = false;
        let mut fix = None;
        dialog::scrolled(ui, if self.error.is_some() { 2.0 } else { 1.0 }, |ui| {
            if self.path.is_some() && !self.machines.is_empty() {
                let more = Button::choice(
                    "For real machines: addresses, passwords and TLS",
                    self.is_about_machines,
                );
                if more.icon(Icon::Server).clicked(ui) {
                    self.is_about_machines ^= true;
                    self.error = None;
                }
            }
            if !self.is_about_machines {
                if folder.has_machine_confs() {
                    let text = "The new folder still gets the files for the real machines, with \
                                their passwords. \"Copy link\" shares a system without them.";
                    controls::remark(ui, text);
                }
                return;
            }
            self.take_findings(ui.ctx());
            is_changed = self.can_secure && self.show_security(ui);
            if !self.fixed.is_empty() {
                let files = listed(self.fixed.keys().cloned());
                controls::status(ui, Level::Good, &format!("The fixes will be saved in {files}."));
            }
            fix = self.show_findings(ui, true);
            if !self.machines.is_empty() {
                controls::remark(
                    ui,
                    "Each broker gets a mosquitto.conf for its real machine. Enter the machines' addresses:",
                );
            }
            for (board, title, address) in &mut self.machines {
                let label = format!("Machine of {title}");
                is_changed |=
                    ui.push_id(&*board, |ui| row(ui, title, &label, address)).inner.lost_focus();
            }
            let notes =
                self.findings.iter().filter(|checked| checked.finding.severity == Severity::Note);
            if let count @ 1.. = notes.count() {
                let title = format!("Good to know: {}", counted(count, "note"));
                let shown = ui.collapsing(title, |ui| self.show_findings(ui, false));
                fix = shown.body_returned.flatten().or(fix);
            }
        });
        match fix {
            Some(index) => self.fix(index, folder),
            None if is_changed => self.check(folder),
            None => {}
        }
        if let Some(error) = &self.error {
            dialog::error(ui, error);
        }
        let can_save = self.path.as_ref().is_none_or(|path| !path.trim().is_empty());
        let row = ui.horizontal(|ui| {
            let is_clicked = Button::primary("Save").icon(Icon::Save).enabled(can_save).clicked(ui);
            if self.is_about_machines && self.check.is_some() {
                job::show_progress(ui, "Checking the files for the machines…");
            }
            is_clicked
        });
        row.inner || can_save && is_entered
    }

    /// Shows the warnings and errors if `are_serious`, or else the notes. Returns the index of the
    /// finding whose fix the user applies.
    fn show_findings(&self, ui: &mut Ui, are_serious: bool) -> Option<usize> {
        let mut clicked = None;
        ui.push_id(are_serious, |ui| {
            for (index, Checked { finding, fixed }) in self.findings.iter().enumerate() {
                let is_serious = finding.severity > Severity::Note;
                if is_serious != are_serious {
                    continue;
                }
                show_findings(ui, [finding].into_iter());
                if fixed.is_some()
                    && ui.add_enabled_ui(self.check.is_none(), |ui| fix_button(ui, finding)).inner
                {
                    clicked = Some(index);
                }
            }
        });
        clicked
    }

    /// Returns whether the user has chosen something else.
    fn show_security(&mut self, ui: &mut Ui) -> bool {
        let security = &mut self.security;
        let before = (security.has_passwords, security.tls);
        ui.checkbox(
            &mut security.has_passwords,
            "A user with a password for each bridge and device",
        );
        ui.horizontal_wrapped(|ui| {
            let all = [
                (Tls::None, "No TLS"),
                (Tls::New, "TLS, new certificates"),
                (Tls::Own, "TLS, my certificates"),
            ];
            button::choices(
                ui,
                &mut security.tls,
                all.into_iter().filter(|(tls, _)| *tls != Tls::New || !IN_BROWSER),
            );
        });
        if security.has_passwords || security.tls != Tls::None {
            let text = format!(
                "Where the files will be on the real machines. In a path, you can write {BOARD} for the name of \
                 each board."
            );
            controls::remark(ui, text);
            row(ui, "Config folder", "Folder on the machines", &mut security.folder);
        }
        if security.tls == Tls::Own {
            for (name, path) in
                ["Authority", "Certificate", "Key"].into_iter().zip(&mut security.own)
            {
                row(ui, name, &format!("{name} on the machines"), path);
            }
        }
        before != (security.has_passwords, security.tls)
    }
}

/// A title and a field. `label` is for screen readers.
fn row(ui: &mut Ui, title: &str, label: &str, text: &mut String) -> egui::Response {
    let row = ui.horizontal(|ui| {
        ui.scope(|ui| {
            ui.set_width(110.0);
            ui.add(Label::new(title).truncate());
        });
        let width = ui.available_width();
        ui.push_id(label, |ui| controls::field(ui, text, width, "", label)).inner
    });
    row.inner
}
