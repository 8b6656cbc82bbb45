//! Tests that the options of a start reach the system that the user opens next.

use std::ffi::OsString;

use clap::{CommandFactory, Parser};

use super::user::User;
use crate::cli::Cli;
use crate::cli::windows::{SimWindows, one_window_variable};

#[test]
fn one_window_stays_in_simulated_time_and_back() {
    let sim = SimWindows { windows: true, one_window: false };
    for (words, expected) in [(&["twinboard", "--one-window"][..], true), (&["twinboard"], false)] {
        let variables = Cli::parse_from(words).windows.variables().into_iter();
        let variables = variables.map(|(name, value)| (OsString::from(name), value));
        assert_eq!(sim.is_one_window(variables), expected);
    }

    let (name, value) = one_window_variable(true).expect("a variable");
    let real_time = Cli::command();
    let mut options = real_time.get_arguments();
    let option = options.find(|option| option.get_env().is_some_and(|env| env == name));
    assert_eq!(option.and_then(clap::Arg::get_long), Some("one-window"));
    assert_eq!(value, "true");
}

#[test]
fn the_dual_board_opens_with_the_hint_for_the_chosen_step_of_the_plan() {
    let mut user = User::new();
    for (step, hint) in [(5, "To see what \"Retain\" saves"), (1, "Click a sensor")] {
        user.start(["counting"]);
        user.press(&["Lessons", &format!("Step {step} of the plan*")]);
        user.lab().app.expect(&[hint]);
        user.quit();
    }
}
