//! The dialog that exports the run: its packets, a report, its messages, and a picture of the map.
//!
//! A background job writes the first three. The picture is a screenshot, and takes several frames:
//! the dialog closes and fades, [`Export::take_picture`] orders it, and another job saves it.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crossbeam_channel::Receiver;
use egui::{Align2, ColorImage, Rect, Ui, vec2};
use lucide_icons::Icon;
use twinboard_configuration::conf::secrets::NOTICE;
use twinboard_execution::report::export;
use twinboard_execution::world::Snapshot;
use twinboard_messaging::text::joined;

use super::download;
use crate::gui::context::outbox::Outbox;
use crate::gui::style::tokens::{radius, space};
use crate::gui::style::{text, theme};
use crate::gui::widgets::button::{self, Button};
use crate::gui::widgets::job::{self, Job};
use crate::gui::widgets::{IN_BROWSER, controls, dialog};

/// The dialog has faded after this time, so that it is not in the picture; in seconds.
const FADE_TIME: f64 = 0.3;
/// A picture that has not come after this time will not come; in seconds.
const PICTURE_TIMEOUT: f64 = 30.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Capture,
    Report,
    Messages,
    Picture,
}

/// Each kind of file with its icon, its name in the dialog, and its extension.
const KINDS: [(Kind, Icon, &str, &str); 4] = [
    (Kind::Capture, Icon::Network, "Wireshark capture", "pcapng"),
    (Kind::Report, Icon::FileText, "Report", "html"),
    (Kind::Messages, Icon::Table, "Messages as a table", "csv"),
    (Kind::Picture, Icon::Image, "Picture of the map", "png"),
];

#[derive(Debug, Default)]
pub(crate) struct Export {
    is_open: bool,
    folder: String,
    error: Option<String>,
    /// The names of the files that the last click has written.
    saved: Vec<String>,
    /// The job that writes the files of the last click, except the picture, and returns their names.
    writing: Option<Job<Result<Vec<String>, String>>>,
    /// Whether the picture is taken after that.
    includes_picture: bool,
    picture: Option<Picture>,
    /// The job that encodes and writes the picture, and returns its name.
    writing_picture: Option<Job<Result<String, String>>>,
    /// The run before the last reset, and how many commands were sent when it ended.
    earlier: Option<(Arc<Snapshot>, u64)>,
    exports_earlier: bool,
}

/// A picture that was asked for.
#[derive(Debug)]
struct Picture {
    /// When the picture was asked for, in the time of egui.
    asked: f64,
    /// The picture of the whole window, once it is ordered, and the part that is wanted.
    ordered: Option<(Receiver<Arc<ColorImage>>, Rect)>,
}

impl Export {
    /// Keeps a run that is about to end, so that it can still be exported. Call this after the commands that end it.
    pub(crate) fn keep(&mut self, snapshot: &Snapshot, outbox: &Outbox) {
        self.earlier = Some((Arc::new(snapshot.clone()), outbox.sent()));
    }

    pub(crate) fn open(&mut self, outbox: &Outbox) {
        // If nothing was done since a reset, the user means the run before it.
        self.exports_earlier =
            self.earlier.as_ref().is_some_and(|(_, sent)| *sent == outbox.sent());
        if self.folder.is_empty() && !IN_BROWSER {
            self.folder = download::usual_folder().display().to_string();
        }
        self.is_open = true;
        self.error = None;
    }

    /// Whether the map must be visible.
    pub(crate) fn wants_picture(&self) -> bool {
        self.picture.is_some()
    }

    /// Shows the dialog while it is open. Returns what was saved, or why a picture was not.
    pub(crate) fn show(&mut self, ui: &Ui, snapshot: &Snapshot) -> Option<Result<String, String>> {
        if self.is_open {
            self.show_dialog(ui, snapshot);
        }
        if let Err(why) = self.receive_picture(ui, snapshot) {
            self.picture = None;
            return Some(Err(why));
        }
        match job::take_result(&mut self.writing_picture, ui.ctx()) {
            Some(Ok(name)) => self.saved.push(name),
            Some(Err(why)) => return Some(Err(why)),
            None => {}
        }
        if self.is_open
            || self.picture.is_some()
            || self.writing_picture.is_some()
            || self.saved.is_empty()
        {
            return None;
        }
        let place = if IN_BROWSER {
            "your downloads".to_owned()
        } else {
            self.folder().display().to_string()
        };
        Some(Ok(format!("Saved {} in {place}.", joined(self.saved.drain(..), "and"))))
    }

    fn show_dialog(&mut self, ui: &Ui, present: &Snapshot) {
        let earlier = match &self.earlier {
            Some((earlier, _)) if self.exports_earlier => Some(Arc::clone(earlier)),
            _ => None,
        };
        let snapshot = earlier.as_deref().unwrap_or(present);
        let shown = dialog::show(ui, "Export", dialog::SMALL, |ui| {
            dialog::scrolled(ui, 0.0, |ui| self.content(ui, snapshot))
        });
        if shown.is_closed {
            self.is_open = false;
            self.writing = None;
        } else if !shown.inner.is_empty() {
            self.error = None;
            self.includes_picture = shown.inner.contains(&Kind::Picture);
            self.writing = Some(Job::new(write_all(shown.inner, snapshot.clone(), self.folder())));
        }
        match job::take_result(&mut self.writing, ui.ctx()) {
            None => {}
            Some(Err(why)) => self.error = Some(why),
            Some(Ok(names)) => {
                self.saved = names;
                self.is_open = false;
                if self.includes_picture {
                    let asked = ui.input(|input| input.time);
                    self.picture = Some(Picture { asked, ordered: None });
                }
            }
        }
    }

    fn folder(&self) -> PathBuf {
        controls::typed_path(&self.folder)
    }

    /// Returns what the user wants to save.
    fn content(&mut self, ui: &mut Ui, snapshot: &Snapshot) -> Vec<Kind> {
        let mut chosen = Vec::new();
        if self.earlier.is_some() {
            ui.horizontal_wrapped(|ui| {
                button::choices(
                    ui,
                    &mut self.exports_earlier,
                    [(true, "The run before the reset"), (false, "This run")],
                )
            });
        }
        controls::remark(
            ui,
            format!(
                "The files cover {}. {NOTICE} The picture shows the present moment.",
                export::coverage(snapshot)
            ),
        );
        for (kind, icon, text, extension) in KINDS {
            if Button::item(text).icon(icon).remark(extension).clicked(ui) {
                chosen.push(kind);
            }
        }
        if Button::primary("Export all four").icon(Icon::Download).clicked(ui) {
            chosen = KINDS.map(|(kind, ..)| kind).into();
        }
        if !IN_BROWSER {
            ui.horizontal(|ui| {
                ui.label("Folder");
                controls::field(
                    ui,
                    &mut self.folder,
                    ui.available_width() - space::L,
                    "",
                    "Folder for the export",
                );
            });
        }
        if self.writing.is_some() {
            job::show_progress(ui, "Writing the files. Close this dialog to stop.");
            return Vec::new();
        }
        if let Some(why) = &self.error {
            dialog::error(ui, why);
        }
        chosen
    }

    /// If a picture is wanted, this writes its time on the map, and orders a picture of `rect`.
    pub(crate) fn take_picture(&mut self, ui: &Ui, rect: Rect, snapshot: &Snapshot) {
        let Some(picture) = &mut self.picture else { return };
        let palette = theme::palette(ui);
        let painter = ui.painter();
        let galley = text::line(
            painter,
            &export::moment(snapshot),
            theme::sizes(ui).small_font(),
            rect.width(),
        );
        let place = Align2::RIGHT_BOTTOM.anchor_size(rect.max - vec2(space::L, 1.0), galley.size());
        painter.rect_filled(place.expand2(vec2(space::XS, 0.0)), radius::S, palette.window);
        painter.galley(place.min, galley, palette.weak);
        if picture.ordered.is_none() && ui.input(|input| input.time) > picture.asked + FADE_TIME {
            let (sender, receiver) = crossbeam_channel::bounded(1);
            // Nobody listens if the picture comes too late.
            ui.ctx().request_screenshot(move |image| drop(sender.send(image)));
            picture.ordered = Some((receiver, rect));
        }
    }

    fn receive_picture(&mut self, ui: &Ui, snapshot: &Snapshot) -> Result<(), String> {
        let Some(Picture { asked, ordered }) = &self.picture else { return Ok(()) };
        ui.ctx().request_repaint_after_secs(0.1);
        match ordered.as_ref().and_then(|(receiver, rect)| Some((receiver.try_recv().ok()?, *rect)))
        {
            Some((image, rect)) => {
                self.picture = None;
                let pixels = rect * ui.pixels_per_point();
                let snapshot = snapshot.clone();
                let folder = self.folder();
                self.writing_picture = Some(Job::new(async move {
                    let bytes = encode(&image, pixels, &snapshot)
                        .map_err(|why| format!("the picture cannot be encoded: {why}"))?;
                    write(Kind::Picture, &snapshot, &folder, &bytes)
                }));
                Ok(())
            }
            None if ui.input(|input| input.time) > asked + PICTURE_TIMEOUT => {
                Err("the window gave no picture of itself".to_owned())
            }
            None => Ok(()),
        }
    }
}

/// Writes a file of each kind except the picture, and returns their names.
async fn write_all(
    kinds: Vec<Kind>,
    snapshot: Snapshot,
    folder: PathBuf,
) -> Result<Vec<String>, String> {
    let mut names = Vec::new();
    for kind in kinds {
        let bytes = match kind {
            Kind::Capture => export::capture(&snapshot).await,
            Kind::Report => export::report(&snapshot).await.into_bytes(),
            Kind::Messages => export::messages(&snapshot).await.into_bytes(),
            Kind::Picture => continue,
        };
        names.push(write(kind, &snapshot, &folder, &bytes)?);
    }
    Ok(names)
}

/// Returns the name of the new file.
fn write(kind: Kind, snapshot: &Snapshot, folder: &Path, bytes: &[u8]) -> Result<String, String> {
    let row = KINDS.iter().find(|(other, ..)| *other == kind);
    let extension = row.map_or("", |(.., extension)| extension);
    let name = snapshot.system.name.replace(|letter: char| !letter.is_alphanumeric(), "-");
    download::save(folder, &name, extension, bytes)
}

/// The pixels in `rect`, as a PNG file.
fn encode(
    image: &ColorImage,
    rect: Rect,
    snapshot: &Snapshot,
) -> Result<Vec<u8>, png::EncodingError> {
    let whole = Rect::from_min_size(
        egui::Pos2::ZERO,
        vec2(text::times(image.width()), text::times(image.height())),
    );
    let image = image.region(&rect.intersect(whole), None);
    let mut bytes = Vec::new();
    let [width, height] =
        image.resolution().map(|pixels| u32::try_from(pixels).unwrap_or_default());
    let mut encoder = png::Encoder::new(&mut bytes, width, height);
    encoder.set_color(png::ColorType::Rgb);
    encoder.set_compression(png::Compression::Fast);
    encoder.add_itxt_chunk(
        "Description".to_owned(),
        format!("{} at {}", snapshot.system.title, export::moment(snapshot)),
    )?;
    let pixels: Vec<_> =
        image.pixels().iter().flat_map(|pixel| [pixel.r(), pixel.g(), pixel.b()]).collect();
    encoder.write_header()?.write_image_data(&pixels)?;
    Ok(bytes)
}
