//! `twinboard shell-files` (internal): generates the man pages and shell completions for the
//! release packages from the definition of the command line.

use std::path::Path;
use std::process::ExitCode;

use clap::Command;
use clap_complete::Shell;

/// Writes the folders `man` and `completions`.
pub(super) fn write(command: &Command, folder: &Path) -> anyhow::Result<ExitCode> {
    let man = folder.join("man");
    let completions = folder.join("completions");
    std::fs::create_dir_all(&man)?;
    std::fs::create_dir_all(&completions)?;
    clap_mangen::generate_to(command.clone(), man)?;
    // The completions would also offer hidden commands.
    let shown = command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set());
    let mut shown = Command::new("twinboard").args(command.get_arguments()).subcommands(shown);
    for shell in [Shell::Bash, Shell::Fish, Shell::PowerShell, Shell::Zsh] {
        clap_complete::generate_to(shell, &mut shown, "twinboard", &completions)?;
    }
    Ok(ExitCode::SUCCESS)
}
