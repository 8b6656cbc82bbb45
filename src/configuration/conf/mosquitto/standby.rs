//! Parses the config options of a [broker on two machines](twinboard_messaging::standby). Mosquitto does not know
//! these options.
//!
//! ```text
//! standby HOST:PORT             the other machine is this broker's standby
//! standby_of HOST:PORT          this broker is the standby of the other machine
//! standby_secret TEXT           the same at both machines
//! without_standby alone|refuse  whether clients are served while there is only one copy of the state
//! takeover_after SECONDS        how long the primary may be silent; default: 3
//! hold_text_clients true|false  whether text clients can connect to a standby, and wait for its takeover
//! ```

use twinboard_messaging::broker::{Address, Standby};

use super::address;
use super::line::Line;
use super::reader::{ConfReader, not_for_mosquitto};
use crate::conf::advice::correction::Correction;
use crate::conf::error::Mistake;

/// The options that name the other machine.
pub(crate) const ROLES: [&str; 2] = ["standby", "standby_of"];

/// The standby options that have been read so far.
#[derive(Default)]
pub(super) struct StandbyOptions<'a> {
    /// The other machine, and the `standby` or `standby_of` line that names it.
    other: Option<(Standby, Line<'a>)>,
    secret: String,
    refuse_alone: bool,
    takeover_after_s: Option<u32>,
    /// The first line with an option that needs a `standby` or `standby_of` line.
    first: Option<Line<'a>>,
}

/// Reads the line if it has one of this module's options, and returns whether it does.
pub(super) fn read<'a>(reader: &mut ConfReader<'a>, line: &Line<'a>) -> Result<bool, Mistake> {
    let options = &mut reader.standby;
    match line.option {
        "standby" | "standby_of" => {
            let standby = Standby {
                other: address::parse(line.value)?,
                is_standby: line.option == "standby_of",
                secret: String::new(),
                refuse_alone: false,
                takeover_after_s: 0,
                cable: String::new(),
            };
            if options.other.replace((standby, *line)).is_some() {
                return Err(Mistake::new(
                    "a broker can have only one standby, or be the standby of only one primary",
                )
                .with_help("keep one line with `standby` or `standby_of`"));
            }
        }
        "standby_secret" => {
            options.first.get_or_insert(*line);
            line.value.clone_into(&mut options.secret);
        }
        "without_standby" => {
            options.first.get_or_insert(*line);
            options.refuse_alone = line.value == "refuse";
        }
        "takeover_after" => {
            options.first.get_or_insert(*line);
            options.takeover_after_s = Some(line.number());
        }
        "hold_text_clients" => {
            options.first.get_or_insert(*line);
            reader.config.holds_text_clients = line.flag();
        }
        _ => return Ok(false),
    }
    Ok(true)
}

/// Checks that the collected options fit together, and moves them into the configuration.
pub(super) fn finish(reader: &mut ConfReader<'_>) {
    let options = std::mem::take(&mut reader.standby);
    if reader.for_mosquitto {
        for line in options.other.iter().map(|(_, line)| line).chain(&options.first) {
            reader.add_mistake(line, not_for_mosquitto(line.option));
        }
        return;
    }
    let Some((standby, line)) = options.other else {
        if let Some(line) = options.first {
            let what = format!("`{}` has an effect only with a standby", line.option);
            let help =
                "add `standby HOST:PORT` here, and `standby_of HOST:PORT` at the other machine";
            // A standby is started alone by removing that one line.
            let note = reader.mistake(&line, Mistake::misleading(what, help));
            reader.config.notes.push(note);
        }
        return;
    };
    if !reader.config.settings.persistence {
        let what =
            "a standby needs a copy of the saved data, but this broker does not save its data";
        let old = reader.config.lines.options.get("persistence");
        let correction = Correction::set(old, 0, "persistence true");
        reader.add_mistake(&line, reader.config.advise(Mistake::new(what), correction));
    }
    reader.config.settings.standby = Some(Standby {
        secret: options.secret,
        refuse_alone: options.refuse_alone,
        takeover_after_s: options.takeover_after_s.unwrap_or(3),
        ..standby
    });
}

/// The mistake in the file of the `partner` that a broker names: exactly one of the two must be the
/// standby, the partner's address must lead back, and both need the same secret.
pub(crate) fn misfit(
    (name, own): (&str, &Standby),
    (partner, back): (&str, Option<&Standby>),
    leads_back: impl Fn(&Address) -> bool,
) -> Option<Mistake> {
    let option = if own.is_standby { "standby" } else { "standby_of" };
    let (why, help) = match back.filter(|back| back.is_standby != own.is_standby) {
        Some(back) if !leads_back(&back.other) => (
            format!("{partner} has `{option} {}`, but {name} does not listen there", back.other),
            format!("write the address of {name}"),
        ),
        Some(back) if back.secret != own.secret => (
            "they have different secrets".to_owned(),
            "write the same `standby_secret` in both files".to_owned(),
        ),
        Some(_) => return None,
        None => (
            "one config file needs `standby HOST:PORT`, and the other one `standby_of HOST:PORT`"
                .to_owned(),
            format!("write `{option}` with the address of {name}"),
        ),
    };
    Some(Mistake::new(format!("{name} and {partner} do not fit together: {why}")).with_help(help))
}
