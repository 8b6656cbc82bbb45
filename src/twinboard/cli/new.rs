//! `twinboard new`: copies a built-in scenario into a new folder, for the user to change.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{anyhow, bail};
use clap::Args;
use time::OffsetDateTime;
use twinboard_configuration::conf::builtin;
use twinboard_configuration::conf::nearest::suggestion;
use twinboard_configuration::files::folder::Folder;
use twinboard_messaging::program::KINDS;
use twinboard_messaging::text::{path_argument, visible};

use super::data::DataRoot;
use super::process::output::{errln, outln};

/// Write a small scenario with comments to a folder, for you to change.
#[derive(Debug, Args)]
#[command(after_help = program_kinds_help())]
pub(crate) struct New {
    /// The new folder
    folder: PathBuf,
    /// Write a copy of this built-in scenario instead; `own-program` is an exercise with a Python script
    #[arg(long, value_name = "SCENARIO", default_value = builtin::TEMPLATE, hide_default_value = true)]
    like: String,
}

pub(crate) fn new(args: &New) -> anyhow::Result<ExitCode> {
    let Some(folder) = Folder::builtin(&args.like) else {
        let names = [builtin::NAMES, &[builtin::OWN_PROGRAM]].concat();
        bail!(
            "there is no built-in scenario `{}`; {}",
            visible(&args.like),
            suggestion(&args.like, &names)
        );
    };
    folder.save_as(&args.folder).map_err(|error| anyhow!(visible(error)))?;
    let path = visible(args.folder.display());
    outln!("{path} has {}.", folder.files.keys().cloned().collect::<Vec<_>>().join(", "));
    // Without a data folder, nothing is left from an earlier system.
    if let Ok(root) = DataRoot::from_environment() {
        match root.vacate(&args.folder, OffsetDateTime::now_utc()) {
            Ok(false) => {}
            Ok(true) => errln!(
                "The data of an earlier {path} is archived; \"Stored data…\" in the Lab restores it."
            ),
            Err(error) => errln!(
                "It keeps the data of an earlier {path}, unless you start it with --fresh: {error}"
            ),
        }
    }
    outln!("Open its windows with: twinboard {}", path_argument(&args.folder));
    Ok(ExitCode::SUCCESS)
}

/// The end of `--help`: the kinds of client programs that a scenario can have, and their keys.
fn program_kinds_help() -> String {
    let kinds = KINDS.iter().map(|kind| {
        let keys = if kind.keys.is_empty() { "no keys".to_owned() } else { kind.keys.join(", ") };
        format!("\n  {:8} {}\n           {keys}", kind.name, kind.about)
    });
    format!("Kinds of programs for scenario.toml, and their keys:{}", kinds.collect::<String>())
}
