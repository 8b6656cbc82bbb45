//! Asks the user what a folder of config files leaves open, before its system can run. The desktop
//! and the web version both show this form.

use egui::Ui;
use twinboard_configuration::files::discover::{Choices, KnownAddress, UnclearAddress};
use twinboard_configuration::files::folder::Folder;

use crate::gui::style::tokens::space;
use crate::gui::widgets::button::Button;
use crate::gui::widgets::dialog;

/// Asks either where the unclear addresses of bridges lead, or which variant of its config file
/// each broker uses.
#[derive(Clone)]
pub(crate) struct Question {
    unclear: Vec<UnclearAddress>,
    variants: Vec<Vec<String>>,
    pub answers: Choices,
    pub is_answered: bool,
}

impl Question {
    pub(crate) fn new(unclear: &[UnclearAddress]) -> Self {
        let answer = |unclear: &UnclearAddress| KnownAddress {
            address: unclear.address.clone(),
            broker: None,
        };
        let answers =
            Choices { addresses: unclear.iter().map(answer).collect(), variants: Vec::new() };
        Self { unclear: unclear.to_vec(), variants: Vec::new(), answers, is_answered: false }
    }

    /// The next question about a folder that was read with these choices; `None` if all is clear.
    /// The variants come first, because the addresses depend on them.
    pub(crate) fn about(folder: &Folder, chosen: &Choices) -> Option<Self> {
        let project = folder.project.as_ref()?;
        if project.variants.is_empty() || !chosen.variants.is_empty() {
            let mut question = Self::new(&project.unclear());
            question.answers.variants.clone_from(&chosen.variants);
            return if question.unclear.is_empty() { None } else { Some(question) };
        }
        let answers = Choices {
            addresses: Vec::new(),
            variants: project.variants.iter().map(|files| files[0].clone()).collect(),
        };
        Some(Self {
            unclear: Vec::new(),
            variants: project.variants.clone(),
            answers,
            is_answered: false,
        })
    }

    pub(crate) fn title(&self) -> &'static str {
        if self.variants.is_empty() {
            "Where do these bridges lead?"
        } else {
            "Which config file does the broker use?"
        }
    }

    pub(crate) fn show(&mut self, ui: &mut Ui) {
        dialog::scrolled(ui, 1.0, |ui| {
            for (files, answer) in self.variants.iter().zip(&mut self.answers.variants) {
                for file in files {
                    ui.radio_value(answer, file.clone(), file);
                }
                ui.separator();
            }
            for (unclear, answer) in self.unclear.iter().zip(&mut self.answers.addresses) {
                let UnclearAddress { address, bridge, brokers } = unclear;
                ui.label(format!("{address}, for the bridge {bridge}:"));
                for broker in brokers {
                    ui.radio_value(&mut answer.broker, Some(broker.clone()), broker);
                }
                ui.radio_value(&mut answer.broker, None, "another broker (simulated)");
                ui.add_space(space::S);
            }
        });
        self.is_answered |= Button::primary("Open").clicked(ui);
    }
}

#[cfg(test)]
mod tests {
    use egui_kittest::kittest::Queryable as _;

    use super::*;

    #[test]
    fn the_user_says_which_broker_is_meant() {
        let known = |text: &str| text.parse::<KnownAddress>().expect("an address");
        let unclear = |host: &str| UnclearAddress {
            address: known(&format!("{host}=simulated")).address,
            bridge: "`up` of a.conf".to_owned(),
            brokers: vec![format!("{host}-b"), format!("{host}-c")],
        };
        let question = Question::new(&[unclear("one"), unclear("two")]);
        let mut harness = crate::gui::fixtures::harness(egui::vec2(800.0, 600.0))
            .build_ui_state(|ui, question: &mut Question| question.show(ui), question);
        harness.get_by_label("two-c").click();
        harness.run();
        assert!(!harness.state().is_answered);
        harness.get_by_label("Open").click();
        harness.step();
        harness.step();
        assert!(harness.state().is_answered);
        assert_eq!(harness.state().answers.addresses, [known("one=simulated"), known("two=two-c")]);
    }
}
