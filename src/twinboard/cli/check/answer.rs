//! Prints the result of `twinboard check` for people, with the worst problems first:
//!
//! 1. Findings about what does not start, never connects or loops, and other warnings.
//! 2. The table of ports (who can connect where), if a setting shuts out ordinary clients.
//! 3. The table of losses: which messages each simulated failure loses. It is left out while the
//!    system does not work even without a failure.
//! 4. Notes, open ports and absent files, and the table of ports if it was not printed before.
//! 5. What was found, assumed and not checked, and the summary.
//!
//! *Trade-offs* are the lines about what a crash or a full queue loses, which is not counted as a
//! problem. A single broker without problems gets only a few sentences. In a terminal, findings look
//! like the messages of a compiler; in a pipe, they are plain lines.

use std::collections::BTreeSet;

use annotate_snippets::{AnnotationKind, Level, Origin, Renderer, Snippet};
use twinboard_configuration::conf::mosquitto::{Config, Document};
use twinboard_configuration::conf::site::{Location, Site, Source};
use twinboard_configuration::lint::losses::Losses;
use twinboard_configuration::lint::{
    self, Advised, Edit, Finding, Fix, Harm, Node, Said, Severity,
};
use twinboard_execution::report::findings::{self, Entry, Family, Likeness};
use twinboard_execution::report::{losses, ports};
use twinboard_messaging::text::{SCREEN_LINE, brief, counted, listed, shortened, visible, wrapped};

use super::absent_files::AbsentFiles;
use super::read::Checked;
use super::review::Review;
use crate::cli::process::{output, terminal};

// The findings of a `Family` are printed as one entry, with one fix for all of them.
const OPEN_LISTENERS: Family = Family {
    noun: "listeners",
    fix: "keep each `listener`, change each `allow_anonymous` to `false`, and give each broker a \
          `password_file` (each listener, with `per_listener_settings`); then each client and \
          bridge needs a login",
};
const TLS_FILES: Family =
    Family { noun: "TLS files", fix: "correct the paths, or put the files there" };

/// More lines that Twinboard ignores are only counted.
const MAX_IGNORED: usize = 6;
const NO_TABLE: &str = "The table of losses is left out until the reported problems are solved; \
                        `--losses` shows it.\n";

/// A finding with its fix, if simulation has verified one.
type Found = (Finding, Option<Fix>);

/// Prints the whole answer. `allowed` is the number of findings that are silenced.
pub(super) fn print(mut found: Vec<Found>, advised: &Advised, allowed: usize, review: &Review<'_>) {
    let checked = review.checked;
    output::out_wrapped(&checked.public(&as_lines(checked.unfilled.clone())));
    let nodes: Vec<_> = checked.systems.iter().flat_map(|system| &system.nodes).collect();
    let ignored = take_ignored_lines(&mut found, &nodes);
    found.sort_by_key(|(finding, _)| finding.harm());
    let unreadable = found.iter().filter(|(finding, _)| finding.is_about_unreadable);
    let unreadable = unreadable.map(|(finding, _)| (finding.file.clone(), finding.line)).collect();
    let absent = AbsentFiles::take(&mut found, checked);
    let mut findings: Vec<_> = found.iter().map(|(finding, _)| finding.clone()).collect();
    findings.extend(absent.iter().map(|absent| absent.finding.clone()));
    let losses: Vec<_> = checked.systems.iter().map(Losses::of).collect();
    let loss_texts = texts_of_losses(&losses, &findings, advised, review);
    match nodes[..] {
        [broker] if findings.is_empty() && loss_texts.table.is_empty() => {
            output::out_wrapped(&checked.public(&short_facts(
                broker,
                &loss_texts.trade_offs,
                checked,
            )));
        }
        _ => {
            print_sections(&found, absent.as_ref(), &nodes, &loss_texts, checked);
            // The findings name the file of a single broker, and "Not checked" names a part of one.
            let is_named =
                |site: &Site| site.source == Source::File && !findings.is_empty() || site.is_part;
            let is_obvious = matches!(nodes[..], [only] if only.conf.site().is_some_and(is_named));
            let brokers = checked.found.iter().filter(|_| !is_obvious).cloned();
            let said = Said { unreadable, versions: loss_texts.has_rows };
            output::out_wrapped(&checked.public(&as_lines(brokers.chain(checked.facts(&said)))));
        }
    }
    output::out_wrapped(&checked.public(&as_lines(ignored)));

    let lossy: usize = losses.iter().map(Losses::count).sum();
    let mut more = String::new();
    if allowed > 0 {
        more += &format!(", apart from {}", counted(allowed, "allowed finding"));
    }
    if lossy > 0 && findings.is_empty() {
        more += &format!(", but messages are lost in {}", counted(lossy, "simulated failure"));
    }
    let sites = nodes.iter().filter_map(|node| node.conf.site());
    let unseen = sites.filter(|site| site.source == Source::Unseen).count();
    if unseen > 0 && findings.is_empty() {
        more += &format!("; the config of {} was not seen", counted(unseen, "broker"));
    }
    output::out_wrapped(&checked.public(&findings::summary(&findings, checked.file_count, &more)));
}

/// Takes out the notes on options that only Twinboard ignores, in the files of real mosquittos.
/// Returns a sentence with their lines. A plugin is listed as not checked anyway.
fn take_ignored_lines(found: &mut Vec<Found>, nodes: &[&Node]) -> Option<String> {
    let confs = nodes
        .iter()
        .map(|node| &node.conf)
        .filter(|conf| conf.site().is_some() && conf.settings.limits.like_mosquitto);
    let files: BTreeSet<_> = confs.clone().flat_map(Config::files).collect();
    let plugins: BTreeSet<_> =
        confs.flat_map(|conf| conf.plugins.iter().map(|plugin| conf.at(plugin.line))).collect();
    let ignored = found.extract_if(.., |(finding, _)| {
        finding.is_ignored_line() && files.contains(finding.file.as_str())
    });
    let places = ignored.filter_map(|(Finding { file, line, .. }, _)| {
        line.filter(|line| !plugins.contains(&(file.as_str(), *line)))
            .map(|line| format!("{file}:{line}"))
    });
    let places = listed(places, MAX_IGNORED);
    (!places.is_empty()).then(|| format!("Not checked: {places}: Twinboard ignores this option."))
}

/// Prints the findings and the tables. `found` is sorted by harm.
fn print_sections(
    found: &[Found],
    absent: Option<&AbsentFiles>,
    nodes: &[&Node],
    loss_texts: &LossTexts,
    checked: &Checked,
) {
    let LossTexts { table, trade_offs, .. } = loss_texts;
    // A scenario on the loopback needs no table of ports, unless a trade-off would then be the
    // first line.
    let has_only_trade_offs = found.is_empty() && table.is_empty() && !trade_offs.is_empty();
    let mut listed_nodes = nodes.iter().copied().filter(|Node { conf, .. }| {
        has_only_trade_offs
            || conf.site().is_some()
            || conf.reach().iter().any(|port| port.from_network)
    });
    let open = found.iter().filter(|(finding, _)| finding.harm() == Harm::OpenPort);
    let open: BTreeSet<_> =
        open.map(|(finding, _)| (finding.file.as_str(), finding.line)).collect();
    let ports =
        ports::text(listed_nodes.clone(), |(file, line)| open.contains(&(file, Some(line))));
    let shuts_out_clients = listed_nodes.any(|node| !node.conf.restrictions().is_empty());
    let early_ports = if shuts_out_clients { &ports } else { "" };
    let late_ports = if shuts_out_clients { "" } else { &ports };
    let is_serious = |(finding, _): &&Found| finding.harm() < Harm::Hint;
    let serious_fixes: BTreeSet<_> = found.iter().filter(is_serious).filter_map(edits_of).collect();
    let (serious, minor): (Vec<_>, Vec<_>) = found.iter().partition(|found| {
        is_serious(found) || edits_of(found).is_some_and(|edits| serious_fixes.contains(edits))
    });
    print_findings(&serious, checked);
    output::out_wrapped(&checked.public(&format!("{early_ports}{table}")));
    print_findings(&minor, checked);
    print_entries((absent.map(AbsentFiles::entry).into_iter().collect(), String::new()), checked);
    output::out_wrapped(&checked.public(&format!("{late_ports}{trade_offs}")));
}

/// What the answer says about lost messages. At most one of the two texts is not empty.
struct LossTexts {
    /// The table of losses with the lines below it, or the line that says why it is left out.
    table: String,
    /// Whether `table` has rows, and so names the simulated versions.
    has_rows: bool,
    /// The trade-offs, if there is no table for them to follow.
    trade_offs: String,
}

fn texts_of_losses(
    losses: &[Losses<'_>],
    findings: &[Finding],
    advised: &Advised,
    review: &Review<'_>,
) -> LossTexts {
    let systems = &review.checked.systems;
    let stands_still = systems.iter().any(|system| lint::stands_still(system, findings));
    let trade_offs: String = losses.iter().map(losses::trade_offs).collect();
    if stands_still && !review.check.losses {
        let has_any = !trade_offs.is_empty() || losses.iter().any(|losses| losses.count() > 0);
        let table = if has_any { NO_TABLE.to_owned() } else { String::new() };
        return LossTexts { table, has_rows: false, trade_offs: String::new() };
    }
    let mut table: String = losses.iter().map(|losses| table_of(losses, advised, review)).collect();
    let lacks_folder =
        systems.iter().flat_map(|system| &system.nodes).any(|Node { conf, .. }| {
            conf.settings.persistence
                && conf.site().is_some_and(|site| site.location == Location::NotFound)
        });
    let may_not_work = findings.iter().any(|finding| finding.harm() <= Harm::NeverConnectsOrLoops);
    if !table.is_empty() && (may_not_work || lacks_folder) {
        table += "  The table assumes that the reported problems are solved.\n";
    }
    if table.is_empty() {
        return LossTexts { table, has_rows: false, trade_offs };
    }
    if review.check.losses {
        // The table has rows for the crashes.
        table.extend(losses.iter().map(|losses| losses::queue_limits(losses, losses.rows.iter())));
    } else {
        table += &trade_offs;
    }
    LossTexts { table, has_rows: true, trade_offs: String::new() }
}

fn table_of(losses: &Losses<'_>, advised: &Advised, review: &Review<'_>) -> String {
    let rows: Vec<_> =
        if review.check.losses { losses.rows.iter().collect() } else { losses.faults().collect() };
    losses::text(losses, &rows, |row| losses.advice(row, advised, |fix| review.prove(fix, None)))
}

/// The answer for a single broker without problems, in at most four lines: who can connect, what a
/// crash loses, what was assumed, and what was left out.
fn short_facts(broker: &Node, trade_offs: &str, checked: &Checked) -> String {
    let mut assumed = Vec::new();
    let mut not_checked = Vec::new();
    for limits in checked.systems.iter().map(|system| lint::limits(system, &Said::default())) {
        assumed.extend(limits.assumed);
        not_checked.extend(limits.not_checked);
    }
    let mut left_out = checked.remarks.clone();
    if !not_checked.is_empty() {
        left_out.insert(0, format!("Not checked: {}.", not_checked.join("; ")));
    }
    let mut limits = Vec::new();
    if !assumed.is_empty() {
        limits.push(format!("Assumed: {}.", assumed.join("; ")));
    }
    if !left_out.is_empty() {
        limits.push(left_out.join(" "));
    }
    let trade_offs = trade_offs.replacen('\n', " ", trade_offs.lines().count().saturating_sub(1));
    as_lines(ports::sentence(broker)) + &trade_offs + &as_lines(limits)
}

fn as_lines(lines: impl IntoIterator<Item = String>) -> String {
    lines.into_iter().map(|line| visible(line) + "\n").collect()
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
        .filter(|mistake| mistake.is_about_unreadable && is_for_tls(&mistake.text))
        .map(|mistake| (&mistake.file, mistake.line))
        .collect()
}

/// The edits of a finding's simulated fix.
fn edits_of((_, fix): &Found) -> Option<&[Edit]> {
    fix.as_ref().filter(|fix| !fix.is_correction()).map(|fix| &fix.edits[..])
}

/// Prints findings. Those that are alike become one entry.
fn print_findings(found: &[&Found], checked: &Checked) {
    let missing = missing_tls_files(checked);
    let alike = found.iter().map(|found @ (finding, _)| {
        let likeness = match edits_of(found) {
            _ if finding.harm() == Harm::OpenPort => Likeness::Family(OPEN_LISTENERS),
            _ if missing.contains(&(&finding.file, finding.line)) => Likeness::Family(TLS_FILES),
            Some(edits) => Likeness::Fix(edits),
            None => Likeness::Words,
        };
        (finding, likeness)
    });
    print_entries(findings::entries(alike), checked);
}

fn print_entries((entries, rest): (Vec<Entry<'_>>, String), checked: &Checked) {
    let Some(width) = terminal::width() else {
        return output::out_lines(checked.public(&findings::list((entries, rest))));
    };
    let has_colours = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let renderer =
        if has_colours { Renderer::styled() } else { Renderer::plain() }.term_width(width);

    for entry in entries {
        let text = annotated(&entry, checked.quote(entry.finding), &renderer, width);
        // `annotated` escapes all texts, so the only control characters are those of the colours.
        output::out_data(&(checked.public(&text) + "\n\n"));
    }
    output::out_lines(checked.public(&rest));
}

/// A finding as a compiler shows it: one sentence, the line with a mark below it, and the fix.
fn annotated(
    Entry { finding, also, fix }: &Entry<'_>,
    line: Option<String>,
    renderer: &Renderer,
    width: usize,
) -> String {
    let level = match finding.severity {
        Severity::Error => Level::ERROR,
        Severity::Warning => Level::WARNING,
        Severity::Note => Level::NOTE,
    };
    // For piped output, a message can end with the line. Here the snippet shows it instead.
    let without_line = line
        .as_ref()
        .and_then(|line| finding.message.strip_suffix(&format!(": `{}`", line.trim_matches(' '))));
    let wrap_beside =
        |label: &str, text: &str| wrapped(text, width.saturating_sub(label.len())).join("\n");
    let label = format!("{}[{}]: ", finding.severity, finding.id);
    let message = brief(without_line.unwrap_or(&finding.message)) + also;
    let title = level.primary_title(wrap_beside(&label, &message)).id(finding.id);
    let file = visible(&finding.file);
    let line = line.map(|line| shortened(&visible(line), SCREEN_LINE));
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
    // The margin before the fix is as wide as the line number, for which four digits are assumed.
    let help = Level::HELP.with_name("fix").message(wrap_beside("1234 = fix: ", fix));
    renderer.render(&[group.element(help)])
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
            is_about_unreadable: false,
            stops_old_mosquitto: false,
        }];
        let text = annotated(
            &findings::entries([(&found[0], Likeness::Words)]).0[0],
            Some("adress \u{1b}[2J".to_owned()),
            &Renderer::plain(),
            80,
        );
        let expected = "error[mistake]: no such option\n --> a.conf:3:1\n  |\n3 | adress \\u{1b}[2J\n  | ^^^^^^^^^^^^^^^^\n  |\n  \
                        = fix: did you mean `address`?";
        assert_eq!(text, expected);
    }
}
