//! Writes the report of a run as one HTML file without scripts, fonts or links to other files.
//! Pictures are inline SVG. It has a light and a dark style, and one for printing.

mod chart;
pub mod handout;
mod ladder;
mod svg;
mod timeline;
mod topology;

#[cfg(test)]
mod tests;

use time::UtcOffset;
use twinboard_configuration::conf::secrets::NOTICE;

pub use self::svg::escape;
use super::Report;
use super::detail::Detail;
use super::verdict::{VerdictReport, as_expected};
use crate::report::entry_text::date_time;
use crate::verdict::Ruling;
use crate::verdict::account::{Account, Outcome};

const STYLE: &str = include_str!("style.css");

/// The whole file. `offset` is the distance of local time from UTC.
pub fn page(report: &Report, offset: UtcOffset) -> String {
    page_with(report, if report.passed { "passed" } else { "failed" }, offset)
}

/// The [`page`], with `verdict` in place of the word "passed" or "failed".
pub(super) fn page_with(report: &Report, verdict: &str, offset: UtcOffset) -> String {
    let account = report.account.as_deref();
    let mut page = Page::default();
    let title =
        report.detail.as_ref().map_or(report.scenario.as_str(), |detail| detail.title.as_str());

    page.text += &format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta name=\"color-scheme\" content=\"light dark\">\n\
         <title>{title}: {verdict}</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n<main>\n",
        title = escape(title)
    );
    page.head(report, title, verdict, offset);
    page.answer(report, account.unwrap_or(&Account::default()));
    page.counts(&report.verdict, account);
    page.breaches(&report.verdict);
    page.expectations(report, account.is_some_and(|it| it.published > 0));
    if let Some(detail) = &report.detail {
        page.section("The system");
        page.figure(&topology::svg(&detail.topology));
        page.time_line(report, detail);
        page.numbers(detail);
        page.timings(detail);
    }
    page.steps(report);
    page.notes(report, account.unwrap_or(&Account::default()));
    page.text += &format!(
        "<footer>Twinboard {}. {NOTICE}</footer>\n</main>\n</body>\n</html>\n",
        env!("CARGO_PKG_VERSION")
    );
    page.text
}

#[derive(Default)]
struct Page {
    text: String,
}

impl Page {
    fn section(&mut self, title: &str) {
        self.text += &format!("<h2>{}</h2>\n", escape(title));
    }

    fn figure(&mut self, svg: &str) {
        self.text += &format!("<figure>{svg}</figure>\n");
    }

    fn head(&mut self, report: &Report, title: &str, verdict: &str, offset: UtcOffset) {
        let class = if report.passed { "passed" } else { "failed" };

        let when = report
            .detail
            .as_ref()
            .map(|detail| format!(" · {}", date_time(detail.began_s, offset)));
        self.text += &format!(
            "<header>\n<h1>{} <span class=\"badge {class}\">{}</span></h1>\n\
             <p class=\"quiet\">{}{} · {:.1} s</p>\n</header>\n",
            escape(title),
            verdict.to_uppercase(),
            escape(&report.scenario),
            escape(&when.unwrap_or_default()),
            report.seconds
        );
    }

    /// A tile for each count of messages. Without an account, the verdict's counts of single hops
    /// show the losses and duplicates that MQTT allows.
    fn counts(&mut self, verdict: &VerdictReport, account: Option<&Account>) {
        let counts = &verdict.counts;
        // The section about violations has them. Their number would be a sum over all receivers.
        let unless_in_account = |count, name| {
            let is_in_account = count > 0 && account.is_some_and(Account::covers_all_hops);
            (!is_in_account).then_some((count, name, "bad"))
        };
        let messages = account.map(|it| it.published).filter(|count| *count != counts.published);
        let always = [
            Some((counts.published, "published", "")),
            Some((counts.bridged, "bridged", "")),
            Some((counts.delivered, "delivered", "")),
            messages.map(|count| (count, "different messages", "")),
            unless_in_account(counts.lost, "deliveries lost against a promise"),
            unless_in_account(counts.doubled, "deliveries duplicated against a promise"),
            Some((counts.reordered, "reordered", "bad")),
            Some((counts.forgot, "sessions forgotten", "bad")),
            Some((counts.looped, "in a loop", "bad")),
        ];
        let warnings = account.map_or_default(Account::warnings);
        let headlines =
            account.map(|it| Outcome::ALL.map(|outcome| (outcome, it.headline(outcome))));
        let if_any = match &headlines {
            Some(headlines) => headlines.each_ref().map(|(outcome, (count, words))| {
                let class = if Outcome::WARNINGS.contains(outcome) && warnings.count(*outcome) > 0 {
                    "warn"
                } else {
                    ""
                };
                (*count, words.as_str(), class)
            }),
            None => [
                (counts.waiting, "waiting", ""),
                (counts.dropped, "dropped", ""),
                (counts.repeats, "duplicates with QoS 1", ""),
                (counts.sent_as_retained, "retained messages sent again", ""),
                (counts.lost_on_the_way, "lost with QoS 0", ""),
            ],
        };
        self.text += "<ul class=\"tiles\">\n";
        let if_any = if_any.into_iter().filter(|(count, ..)| *count > 0);
        // Beside a miss, "0 lost" would read as a denial.
        let shows_zeros = account.is_none_or(|it| it.exceptions(&Outcome::WARNINGS).is_empty());
        let always = always.into_iter().flatten().filter(|(count, ..)| *count > 0 || shows_zeros);
        for (count, name, class) in always.chain(if_any) {
            let class = if class == "bad" && count == 0 { "good" } else { class };
            self.text += &format!("<li class=\"{class}\"><b>{count}</b> {name}</li>\n");
        }
        self.text += "</ul>\n";
    }

    /// The causes, and what the subscribers have got.
    fn answer(&mut self, report: &Report, account: &Account) {
        let lines = report.verdict.answer_lines(account, &report.misses);
        if lines.is_empty() && account.subscribers.is_empty() {
            return;
        }
        self.section("What happened to the messages");
        if lines.is_empty() {
            let rest = account.uncounted_text().map_or_default(|it| format!("; {it}"));
            self.text += &format!("<p>Each subscriber got each of its messages once{rest}.</p>\n");
            return;
        }
        self.text += "<table>\n<tbody>\n";
        for (word, sentence) in lines {
            let sentence = escape(&sentence);
            self.text += &format!("<tr><td class=\"word\">{word}</td><td>{sentence}</td></tr>\n");
        }
        self.text += "</tbody>\n</table>\n";
    }

    fn breaches(&mut self, verdict: &VerdictReport) {
        if verdict.breaches.is_empty() {
            return;
        }
        self.section("Violations");
        for (index, breach) in verdict.breaches.iter().enumerate() {
            self.text += &format!(
                "<article>\n<h3><span class=\"kind\">{}{}</span> {}</h3>\n",
                breach.kind.name(),
                as_expected(breach.expected),
                escape(&breach.what)
            );
            if !breach.ladder.rows.is_empty() {
                let open = if index == 0 { " open" } else { "" };
                self.text += &format!("<details{open}><summary>Packets</summary>\n");
                self.figure(&ladder::svg(&breach.ladder));
                self.text += "</details>\n";
            }
            self.text += "</article>\n";
        }
        if let Some(more) = verdict.more_breaches(&verdict.breaches.iter().collect::<Vec<_>>()) {
            self.text += &format!("<p class=\"quiet\">{}.</p>\n", escape(&more));
        }
    }

    fn expectations(&mut self, report: &Report, has_messages: bool) {
        self.section("What was expected");
        self.text += "<table>\n<tbody>\n";
        for expectation in &report.expectations {
            let ruling = if expectation.kept { Ruling::Kept } else { Ruling::Broken };
            self.verdict_row(ruling, &expectation.what, expectation.why.as_deref());
        }
        let verdict = &report.verdict;
        let count = verdict.breaches.len();
        let expected = as_expected(verdict.as_expected);
        let why = match verdict.ruling {
            Ruling::Kept
                if verdict.counts.published + verdict.counts.delivered == 0 && !has_messages =>
            {
                Some("nothing was tried".to_owned())
            }
            Ruling::Kept => None,
            Ruling::Broken => Some(format!("{count} described above{expected}")),
            Ruling::Incomplete => Some("not every packet was seen".to_owned()),
        };
        self.verdict_row(verdict.ruling, "every guarantee of QoS and sessions", why.as_deref());
        self.text += "</tbody>\n</table>\n";
    }

    fn verdict_row(&mut self, ruling: Ruling, what: &str, why: Option<&str>) {
        let (class, word) = match ruling {
            Ruling::Kept => ("good", "kept"),
            Ruling::Broken => ("bad", "broken"),
            Ruling::Incomplete => ("quiet", "incomplete"),
        };
        let why = why.map(|why| format!("<br><span class=\"quiet\">{}</span>", escape(why)));
        self.text += &format!(
            "<tr><td class=\"word {class}\">{word}</td><td>{}{}</td></tr>\n",
            escape(what),
            why.unwrap_or_default()
        );
    }

    fn time_line(&mut self, report: &Report, detail: &Detail) {
        self.section("What happened when");
        self.figure(&timeline::svg(report, detail));
        if let Some(omissions) = timeline::omissions(detail) {
            self.text += &format!("<p class=\"quiet\">{omissions}</p>\n");
        }
        if detail.timeline.is_empty() {
            self.text += "<p class=\"quiet\">No faults were caused.</p>\n";
            return;
        }
        self.text += "<table class=\"marks\">\n<tbody>\n";
        for mark in detail.timeline.iter().take(timeline::LISTED) {
            self.text += &format!(
                "<tr><td class=\"number\">{:.2} s</td><td>{}</td><td>{}</td></tr>\n",
                mark.at_seconds,
                escape(&mark.who),
                escape(&mark.what)
            );
        }
        self.text += "</tbody>\n</table>\n";
        let listed = detail.timeline.len().min(timeline::LISTED);
        let more = detail.left_out + (detail.timeline.len() - listed) as u64;
        if more > 0 {
            self.text += &format!("<p class=\"quiet\">… and {more} more.</p>\n");
        }
    }

    /// A chart for each program whose numbered test messages have paused for a while.
    fn numbers(&mut self, detail: &Detail) {
        for numbers in detail.numbers.iter().filter(|numbers| numbers.gap.is_some()) {
            self.section(&format!("The numbers that {} received", numbers.program));
            self.figure(&chart::numbers(numbers));
        }
    }

    fn timings(&mut self, detail: &Detail) {
        if detail.ways.is_empty() {
            return;
        }
        self.section("How long deliveries took");
        self.text += "<p class=\"quiet\">From the publisher's PUBLISH at its broker to the PUBLISH that reached the \
             subscriber. This includes the time in a queue during a cut. Of a very long run, only the last messages are \
             measured.</p>\n<div \
             class=\"wide\">\n<table>\n<thead><tr><th>entered at</th><th>delivered by</th><th>to</th><th \
             class=\"number\">messages</th><th class=\"number\">median</th><th class=\"number\">99 %</th><th \
             class=\"number\">longest</th></tr></thead>\n<tbody>\n";
        for way in &detail.ways {
            self.text += &format!(
                "<tr><td>{}</td><td>{}</td><td>{}</td><td class=\"number\">{}</td>\
                 <td class=\"number\">{}</td><td class=\"number\">{}</td>\
                 <td class=\"number\">{}</td></tr>\n",
                escape(&way.from),
                escape(&way.by),
                escape(&way.to),
                way.count,
                chart::time(way.median_ms),
                chart::time(way.p99_ms),
                chart::time(way.longest_ms)
            );
        }
        self.text += "</tbody>\n</table>\n</div>\n";
        self.figure(&chart::svg(&detail.times));
    }

    fn steps(&mut self, report: &Report) {
        if report.steps.is_empty() {
            return;
        }
        self.section("Steps");
        self.text += "<table>\n<thead><tr><th class=\"number\">step</th><th class=\"number\">at</th>\
             <th class=\"number\">took</th><th>what</th></tr></thead>\n<tbody>\n";
        for (at, step) in report.steps.iter().enumerate() {
            let before = at.checked_sub(1).map_or(0.0, |before| report.steps[before].at_seconds);
            let why = step
                .failed
                .as_ref()
                .map(|why| format!("<br><span class=\"word bad\">failed</span> {}", escape(why)));
            self.text += &format!(
                "<tr><td class=\"number\">{}</td><td class=\"number\">{:.2} s</td>\
                 <td class=\"number\">{}</td><td>{}{}</td></tr>\n",
                step.number,
                step.at_seconds,
                chart::time((step.at_seconds - before).max(0.0) * 1_000.0),
                escape(&step.what),
                why.unwrap_or_default()
            );
        }
        self.text += "</tbody>\n</table>\n";
    }

    fn notes(&mut self, report: &Report, account: &Account) {
        let notes: Vec<_> = report.verdict.notes_beside(account).collect();
        if !notes.is_empty() {
            self.section("Notes");
            self.text += "<ul>\n";
            for note in &notes {
                self.text += &format!("<li>{}</li>\n", escape(&note.to_string()));
            }
            self.text += "</ul>\n";
        }
        if !report.findings.is_empty() {
            self.section("Findings in the config files");
            self.text += "<ul>\n";
            for finding in &report.findings {
                let line = finding.line.map_or_else(String::new, |line| format!(":{line}"));
                self.text += &format!(
                    "<li><b>{} {}</b> {}{line}: {}. <span class=\"quiet\">{}</span></li>\n",
                    finding.severity,
                    finding.id,
                    escape(&finding.file),
                    escape(&finding.message),
                    escape(&finding.fix)
                );
            }
            self.text += "</ul>\n";
        }
    }
}
