//! Refuses a command line that would write to one of its own input files, or twice to one file.
//! Each command says which files it has, and this check runs before any command begins.

use std::path::{Path, PathBuf};

use anyhow::bail;
use same_file::{Handle, is_same_file};
use twinboard_configuration::files::folder::transaction::real;
use twinboard_messaging::text::visible;

use super::open::Scenario;

/// An option that names a file to write, such as `--trace`, and its value if it is given.
pub(super) type Output<'a> = (&'static str, Option<&'a Path>);

#[derive(Default)]
pub(super) struct CommandFiles<'a> {
    pub inputs: Inputs<'a>,
    pub outputs: Vec<Output<'a>>,
}

/// What a command reads besides its standard input.
#[derive(Default)]
pub(super) enum Inputs<'a> {
    #[default]
    None,
    /// Arguments that may be the paths of files.
    Arguments(Vec<&'a Path>),
    Scenario(&'a Scenario),
}

impl Inputs<'_> {
    fn paths(&self) -> Vec<PathBuf> {
        match self {
            Self::None => Vec::new(),
            Self::Arguments(paths) => paths.iter().map(PathBuf::from).collect(),
            Self::Scenario(scenario) => scenario.input_files(),
        }
    }
}

impl CommandFiles<'_> {
    pub(super) fn check(&self) -> anyhow::Result<()> {
        let mut earlier: Vec<(&str, &Path)> = Vec::new();
        for &(option, output) in &self.outputs {
            // Writing destroys nothing in a device or a pipe, such as `/dev/null`.
            let Some(output) = output.filter(|path| path.is_file() || !path.exists()) else {
                continue;
            };
            let shown = visible(output.display());
            if let Some(input) = self.input_at(output) {
                bail!(
                    "`{option} {shown}` would overwrite {input}, which this command reads; choose another file"
                );
            }
            if let Some((other, _)) = earlier.iter().find(|(_, path)| is_one_file(path, output)) {
                bail!("`{other}` and `{option}` would both write {shown}; choose two files");
            }
            earlier.push((option, output));
        }
        Ok(())
    }

    /// The name of the input that is the same file as `output`.
    fn input_at(&self, output: &Path) -> Option<String> {
        if !output.exists() {
            return None;
        }
        if let (Ok(stdin), Ok(file)) = (Handle::stdin(), Handle::from_path(output))
            && stdin == file
        {
            return Some("the standard input".to_owned());
        }
        let input = self.inputs.paths().into_iter().find(|input| is_one_file(input, output))?;
        Some(visible(input.display()))
    }
}

/// Whether two paths lead to one file, which need not exist yet.
fn is_one_file(one: &Path, other: &Path) -> bool {
    // This opens both files, and so would wait at a pipe. A file that cannot be opened is no input.
    let are_linked =
        || one.is_file() && other.is_file() && is_same_file(one, other).unwrap_or(false);
    real(one) == real(other) || are_linked()
}
