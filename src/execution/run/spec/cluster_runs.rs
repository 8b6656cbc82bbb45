//! In a released run, the nodes of a cluster did not ask each other for sessions. Such a run lacks the
//! key `handover`, and stays the same run because its nodes get the line that turns that off.

use twinboard_configuration::conf::mosquitto::parse_lines;
use twinboard_configuration::conf::paths::is_conf;
use twinboard_configuration::files::save::origin::Texts;

const OPTION: &str = "cluster_share_sessions";

fn is_of_node(name: &str, text: &str) -> bool {
    is_conf(name.as_ref()) && parse_lines(text).any(|line| line.option.starts_with("cluster_"))
}

pub(crate) fn has_node(files: &Texts) -> bool {
    files.iter().any(|(name, text)| is_of_node(name, text))
}

/// The files with the line at the end of each node's config file, so that no line changes its number.
pub(crate) fn without_handover(mut files: Texts) -> Texts {
    for (name, text) in &mut files {
        if is_of_node(name, text) && parse_lines(text).all(|line| line.option != OPTION) {
            text.push_str(&format!("\n{OPTION} false\n"));
        }
    }
    files
}
