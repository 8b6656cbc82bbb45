//! Builds the text of a `scenario.toml` from typed parts, for the scenarios that Twinboard makes
//! itself.

use serde::Serialize;

use super::{Condition, Step, StepAction};

/// The content of the file. Fill in the fields, and call [`Self::text`].
#[derive(Debug, Default, Serialize)]
pub struct ScenarioBuilder {
    pub title: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub windows: bool,
    #[serde(rename = "board")]
    pub boards: Vec<NewBoard>,
    #[serde(skip)]
    pub steps: Vec<StepAction>,
    #[serde(skip)]
    pub expectations: Vec<Condition>,
}

/// A `[[board]]`.
#[derive(Debug, Serialize)]
pub struct NewBoard {
    pub name: String,
    pub title: Option<String>,
    pub conf: String,
    #[serde(rename = "program", skip_serializing_if = "Vec::is_empty")]
    pub programs: Vec<NewProgram>,
}

/// A `[[board.program]]`. A field that is `None` is left out, and so has its default.
#[derive(Debug, Clone, Default, Serialize)]
pub struct NewProgram {
    pub name: String,
    pub kind: &'static str,
    pub rate: Option<u32>,
    pub topic: Option<String>,
    pub qos: Option<u8>,
    pub username: Option<String>,
    pub password: Option<&'static str>,
}

impl NewBoard {
    /// A board whose config file has its name.
    pub fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            title: None,
            conf: format!("{name}.conf"),
            programs: Vec::new(),
        }
    }
}

impl NewProgram {
    pub fn new(name: &str, kind: &'static twinboard_messaging::program::Kind) -> Self {
        Self { name: name.to_owned(), kind: kind.name, ..Self::default() }
    }
}

impl ScenarioBuilder {
    /// # Panics
    /// If a step publishes a message that TOML cannot contain.
    pub fn text(&self) -> String {
        const IS_TOML: &str = "TOML can contain it";
        let mut text = toml::to_string(self).expect(IS_TOML);
        for action in self.steps.iter().cloned() {
            text += &format!("\n[[step]]\n{}", Step::from(action).to_toml().expect(IS_TOML));
        }
        for condition in &self.expectations {
            let keys = toml::Table::try_from(condition).expect(IS_TOML);
            text += "\n[[expect]]\n";
            text.extend(keys.iter().map(|(key, value)| format!("{key} = {value}\n")));
        }
        text
    }
}
