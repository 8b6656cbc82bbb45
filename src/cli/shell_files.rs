//! The man pages and the shell completions of the packages.

use std::path::Path;
use std::process::ExitCode;

use clap::Command;
use clap_complete::Shell;

/// Writes the folders `man` and `completions`.
pub(super) fn write(command: &Command, folder: &Path) -> anyhow::Result<ExitCode> {
    let [man, completions] = ["man", "completions"].map(|name| folder.join(name));
    [&man, &completions].into_iter().try_for_each(std::fs::create_dir_all)?;
    clap_mangen::generate_to(command.clone(), man)?;
    // The completions would also offer hidden commands.
    let shown = command.get_subcommands().filter(|own| !own.is_hide_set());
    let mut shown = Command::new("twinboard").args(command.get_arguments()).subcommands(shown);
    for shell in [Shell::Bash, Shell::Fish, Shell::PowerShell, Shell::Zsh] {
        clap_complete::generate_to(shell, &mut shown, "twinboard", &completions)?;
    }
    Ok(ExitCode::SUCCESS)
}
