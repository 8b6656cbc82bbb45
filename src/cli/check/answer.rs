//! The answer of `check` for people: the worst first, and at the end what the answer does not know.
//!
//! ```text
//! what does not start, never connects, or loops; other warnings
//! the table of ports, if a setting shuts out ordinary clients
//! the table of what each failure loses, unless the system stands still anyway
//! notes; open ports; otherwise, the table of ports
//! what was found, assumed and not checked; the summary
//! ```

use std::collections::BTreeSet;

use annotate_snippets::{AnnotationKind, Level, Origin, Renderer, Snippet};

use super::read::Checked;
use super::review::Review;
use crate::cli::process::{output, terminal};
use crate::compat::markers::is_about_unreadable;
use crate::conf::mosquitto::Document;
use crate::conf::site::Location;
use crate::lint::losses::Losses;
use crate::lint::{self, Advised, Finding, Fix, Harm, Limits, Node, Severity};
use crate::report::findings::{self, Entry, Family, Likeness};
use crate::report::{losses, ports};
use crate::text::{SCREEN_LINE, brief, counted, shortened, visible, wrapped};

const OPEN_LISTENERS: Family = Family {
    noun: "listeners",
    fix: "keep each `listener`, change each `allow_anonymous` to `false`, and give each broker a `password_file` (each \
          listener, with `per_listener_settings`); then each client and bridge needs a login",
};
const TLS_FILES: Family =
    Family { noun: "TLS files", fix: "correct the paths, or put the files there" };

const NO_TABLE: &str =
    "The table of losses is left out until the problems above are solved; `--losses` shows it.\n";

/// A finding with its fix, if simulation has verified one.
type Found = (Finding, Option<Fix>);

/// `allowed` is the number of findings that are silenced.
pub(super) fn print(mut found: Vec<Found>, advised: &Advised, allowed: usize, review: &Review<'_>) {
    let checked = review.checked;
    found.sort_by_key(|(finding, _)| finding.harm());
    let findings: Vec<_> = found.iter().map(|(finding, _)| finding.clone()).collect();
    let losses: Vec<_> = checked.systems.iter().map(Losses::of).collect();
    let (table, trade_offs) = texts_of_losses(&losses, &findings, advised, review);
    let nodes: Vec<_> = checked.systems.iter().flat_map(|system| &system.nodes).collect();
    match nodes[..] {
        [only] if found.is_empty() && table.is_empty() => {
            output::out_wrapped(&short_facts(only, &trade_offs, checked));
        }
        _ => {
            // A scenario on the loopback needs no table of ports, unless a trade-off would then be the first line.
            let has_only_trade_offs =
                found.is_empty() && table.is_empty() && !trade_offs.is_empty();
            let nodes = nodes.into_iter().filter(|Node { conf, .. }| {
                has_only_trade_offs
                    || conf.site().is_some()
                    || conf.reach().iter().any(|port| port.from_network)
            });
            let ports = ports::text(nodes.clone());
            let is_urgent = nodes.into_iter().any(|node| !node.conf.restrictions().is_empty());
            let (early, late) = if is_urgent { (&*ports, "") } else { ("", &*ports) };
            let (first, later) =
                found.split_at(findings.partition_point(|finding| finding.harm() < Harm::Hint));
            print_findings(first, checked);
            output::out_wrapped(&format!("{early}{table}"));
            print_findings(later, checked);
            output::out_wrapped(&format!("{late}{trade_offs}{}", as_lines(checked.facts())));
        }
    }

    let lossy: usize = losses.iter().map(Losses::count).sum();
    let mut more = String::new();
    if allowed > 0 {
        more += &format!(", apart from {}", counted(allowed, "allowed finding"));
    }
    if lossy > 0 && found.is_empty() {
        more += &format!(", but messages are lost in {}", counted(lossy, "simulated failure"));
    }
    output::out_wrapped(&findings::summary(&findings, checked.files, &more));
}

/// The table of losses or the line in its place, and the lines about what a crash loses if there is no table above them.
fn texts_of_losses(
    losses: &[Losses<'_>],
    findings: &[Finding],
    advised: &Advised,
    review: &Review<'_>,
) -> (String, String) {
    let systems = &review.checked.systems;
    let stands_still = systems.iter().any(|system| lint::stands_still(system, findings));
    let trade_offs: String = losses.iter().map(losses::trade_offs).collect();
    if stands_still && !review.check.losses {
        let has_any = !trade_offs.is_empty() || losses.iter().any(|losses| losses.count() > 0);
        return (if has_any { NO_TABLE.to_owned() } else { String::new() }, String::new());
    }
    let mut table: String = losses.iter().map(|losses| table_of(losses, advised, review)).collect();
    let lacks_folder =
        systems.iter().flat_map(|system| &system.nodes).any(|Node { conf, .. }| {
            conf.settings.persistence
                && conf.site().is_some_and(|site| site.location == Location::NotFound)
        });
    let may_not_work = findings.iter().any(|finding| finding.harm() <= Harm::NeverConnectsOrLoops);
    if !table.is_empty() && (may_not_work || lacks_folder) {
        table += "  The table assumes that the problems above are solved.\n";
    }
    if review.check.losses {
        // The table has rows for the crashes.
        (table, String::new())
    } else if table.is_empty() {
        (table, trade_offs)
    } else {
        (table + &trade_offs, String::new())
    }
}

fn table_of(losses: &Losses<'_>, advised: &Advised, review: &Review<'_>) -> String {
    let rows: Vec<_> =
        if review.check.losses { losses.rows.iter().collect() } else { losses.faults().collect() };
    losses::text(losses, &rows, |row| losses.advice(row, advised, |fix| review.prove(fix)))
}

/// At most four lines: who can connect, what a crash loses, what was assumed, and what was left out.
fn short_facts(broker: &Node, trade_offs: &str, checked: &Checked) -> String {
    let (assumed, not_checked): (Vec<_>, Vec<_>) = checked
        .systems
        .iter()
        .map(lint::limits)
        .map(|Limits { assumed, not_checked }| (assumed, not_checked))
        .unzip();
    let sentence = |title, parts: Vec<String>| {
        (!parts.is_empty()).then(|| format!("{title}: {}.", parts.join("; ")))
    };
    let left_out = sentence("Not checked", not_checked.concat())
        .into_iter()
        .chain(checked.remarks.iter().cloned());
    let limits = [
        sentence("Assumed", assumed.concat()),
        left_out.reduce(|one, other| format!("{one} {other}")),
    ];
    as_lines(ports::sentence(broker).into_iter())
        + trade_offs
        + &as_lines(limits.into_iter().flatten())
}

fn as_lines(lines: impl Iterator<Item = String>) -> String {
    lines.map(|line| visible(line) + "\n").collect()
}

/// The lines that name a certificate or a key that cannot be read.
fn missing_tls_files(checked: &Checked) -> BTreeSet<(&String, Option<usize>)> {
    let mistakes = checked.systems.iter().flat_map(|system| {
        system.nodes.iter().flat_map(|node| &node.conf.notes).chain(&system.mistakes)
    });
    let is_for_tls = |line| {
        Document::new(line)
            .entries()
            .any(|entry| entry.option.is_some_and(|option| option.is_for_tls))
    };
    mistakes
        .filter(|own| is_about_unreadable(&own.message) && is_for_tls(&own.text))
        .map(|own| (&own.file, own.line))
        .collect()
}

fn print_findings(found: &[Found], checked: &Checked) {
    let missing = missing_tls_files(checked);
    let alike = found.iter().map(|(finding, fix)| {
        let likeness = match fix {
            _ if finding.harm() == Harm::OpenPort => Likeness::Family(OPEN_LISTENERS),
            _ if missing.contains(&(&finding.file, finding.line)) => Likeness::Family(TLS_FILES),
            Some(fix) => Likeness::Fix(&fix.edits),
            None => Likeness::Words,
        };
        (finding, likeness)
    });
    let (entries, rest) = findings::entries(alike);
    let Some(width) = terminal::width() else {
        return output::out_lines(findings::list((entries, rest)));
    };
    let has_colours = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let renderer =
        if has_colours { Renderer::styled() } else { Renderer::plain() }.term_width(width);

    for entry in entries {
        // Each text in it is escaped, so the only control characters are those of the colours.
        output::out_data(
            &(annotated(&entry, checked.quote(entry.finding), (&renderer, width)) + "\n\n"),
        );
    }
    output::out_lines(rest);
}

/// A finding as a compiler shows it: one sentence, the line with a mark below it, and the fix.
fn annotated(
    Entry { finding, also, fix }: &Entry<'_>,
    line: Option<String>,
    (renderer, width): (&Renderer, usize),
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
    let beside =
        |label: &str, text: &str| wrapped(text, width.saturating_sub(label.len())).join("\n");
    let label = format!("{}[{}]: ", finding.severity, finding.id);
    let title = level
        .primary_title(beside(&label, &(brief(quoted.unwrap_or(&finding.message)) + also)))
        .id(finding.id);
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
    renderer
        .render(&[group.element(Level::HELP.with_name("fix").message(beside("1234 = fix: ", fix)))])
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
            &findings::entries([(&found[0], Likeness::Words)]).0[0],
            Some("adress \u{1b}[2J".to_owned()),
            (&Renderer::plain(), 80),
        );
        let expected = "error[mistake]: no such option\n --> a.conf:3:1\n  |\n3 | adress \\u{1b}[2J\n  | ^^^^^^^^^^^^^^^^\n  |\n  \
                        = fix: did you mean `address`?";
        assert_eq!(text, expected);
    }
}
