//! The answer of `check` for people: the worst first, and at the end what the answer does not know.
//!
//! ```text
//! what does not start, never connects, or loops; other warnings
//! the table of what each failure loses
//! notes; open ports; the table of ports
//! what was found, assumed and not checked; the summary
//! ```

use std::fmt::Write;

use annotate_snippets::{AnnotationKind, Level, Origin, Renderer, Snippet};

use super::read::Checked;
use crate::cli::process::{output, terminal};
use crate::conf::site::Location;
use crate::lint::losses::Losses;
use crate::lint::{self, Advised, Finding, Harm, Severity};
use crate::report::findings::{self, Entry};
use crate::report::{losses, ports};
use crate::text::{SCREEN_LINE, brief, counted, shortened, visible};

/// `allowed` is the number of findings that are silenced.
pub(super) fn print(mut found: Vec<Finding>, advised: &Advised, allowed: usize, checked: &Checked) {
    found.sort_by_key(Finding::harm);
    let (first, later) =
        found.split_at(found.partition_point(|finding| finding.harm() < Harm::Hint));
    print_findings(first, checked);
    let (mut lossy, mut has_table) = (0, false);
    for system in &checked.systems {
        let losses = Losses::of(system);
        lossy += losses.count();
        output::out_lines(losses::text(&losses, Some(advised)));
        has_table |= !losses.rows.is_empty();
    }
    let mut confs = checked.systems.iter().flat_map(|system| &system.nodes).map(|node| &node.conf);
    let lacks_folder = confs.any(|conf| {
        conf.settings.persistence
            && conf.site().is_some_and(|site| site.location == Location::NotFound)
    });
    let is_broken = first.iter().any(|finding| finding.harm() <= Harm::NeverConnectsOrLoops);
    if has_table && (is_broken || lacks_folder) {
        output::outln!("  The table assumes that the problems above are solved.");
    }
    print_findings(later, checked);
    let nodes = checked.systems.iter().flat_map(|system| &system.nodes);
    // A scenario on the loopback needs no table of ports.
    let nodes = nodes.filter(|node| {
        node.conf.site().is_some() || node.conf.reach().iter().any(|port| port.from_network)
    });
    let mut text = ports::text(nodes);
    let limits: Vec<_> = checked.systems.iter().flat_map(lint::limits).collect();
    text.extend(checked.summary.iter().chain(&limits).map(|line| visible(line) + "\n"));
    let mut more = String::new();
    if allowed > 0 {
        write!(more, ", apart from {}", counted(allowed, "allowed finding")).expect("a string");
    }
    if lossy > 0 {
        let but = if found.is_empty() { ", but" } else { ", and" };
        write!(more, "{but} messages are lost in {}", counted(lossy, "simulated failure"))
            .expect("a string");
    }
    output::out_lines(text + &findings::summary(&found, checked.files, &more));
}

fn print_findings(found: &[Finding], checked: &Checked) {
    let Some(width) = terminal::width() else {
        return output::out_lines(findings::list(found));
    };
    let has_colours = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let renderer =
        if has_colours { Renderer::styled() } else { Renderer::plain() }.term_width(width);
    let (entries, rest) = findings::entries(found);
    for entry in entries {
        // Each text in it is escaped, so the only control characters are those of the colours.
        output::out_data(&(annotated(&entry, checked.quote(entry.finding), &renderer) + "\n\n"));
    }
    output::out_lines(rest);
}

/// A finding as a compiler shows it: one sentence, the line with a mark below it, and the fix.
fn annotated(
    Entry { finding, also, fix }: &Entry<'_>,
    line: Option<String>,
    renderer: &Renderer,
) -> String {
    let level = match finding.severity {
        Severity::Error => Level::ERROR,
        Severity::Warning => Level::WARNING,
        Severity::Note => Level::NOTE,
    };
    // Piped output has the line at the end of the message.
    let quoted = line
        .as_ref()
        .and_then(|line| finding.message.strip_suffix(&format!(": `{}`", line.trim_matches(' '))));
    let title =
        level.primary_title(brief(quoted.unwrap_or(&finding.message)) + also).id(finding.id);
    let (file, line) =
        (visible(&finding.file), line.map(|line| shortened(&visible(line), SCREEN_LINE)));
    let group = match (line, finding.line) {
        (Some(line), Some(number)) => {
            let marked = line.len() - line.trim_start().len()..line.len();
            title.element(
                Snippet::source(line)
                    .line_start(number)
                    .path(file)
                    .annotation(AnnotationKind::Primary.span(marked)),
            )
        }
        (None, Some(number)) => title.element(Origin::path(file).line(number)),
        (_, None) => title.element(Origin::path(file)),
    };
    renderer.render(&[group.element(Level::HELP.with_name("fix").message(fix.clone()))])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_gets_the_line_with_a_mark_and_no_control_character() {
        let [file, message, fix] =
            ["a.conf", "no such option: `adress \u{1b}[2J`", "did you mean `address`?"]
                .map(str::to_owned);
        let found = [Finding {
            id: "mistake",
            severity: Severity::Error,
            file,
            line: Some(3),
            message,
            why: "",
            fix,
        }];
        let text = annotated(
            &findings::entries(&found).0[0],
            Some("adress \u{1b}[2J".to_owned()),
            &Renderer::plain(),
        );
        let expected = "error[mistake]: no such option\n --> a.conf:3:1\n  |\n3 | adress \\u{1b}[2J\n  | ^^^^^^^^^^^^^^^^\n  |\n  \
                        = fix: did you mean `address`?";
        assert_eq!(text, expected);
    }
}
