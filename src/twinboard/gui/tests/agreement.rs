//! Checks that all numbers and causes on one screen and in one report agree with each other, and
//! with what the subscribers have missed. The judge and the table share it.

use twinboard_configuration::system::NodeName;
use twinboard_execution::report::{VerdictReport, export};
use twinboard_execution::run::slices::finish;
use twinboard_execution::run::story::{Fate, Tone};
use twinboard_execution::trace::names::unquoted;
use twinboard_execution::verdict::Cause;
use twinboard_execution::verdict::account::{Outcome, SubscriberAccount};
use twinboard_execution::verdict::journey::HopState;

use crate::gui::context::view::ViewContext;
use crate::gui::lab::verdict::Verdict as Header;
use crate::gui::map::Selection;
use crate::gui::map::statements::statements;

/// The phrases in which a text could count lost messages beside the account.
const OTHER_COUNTS: [&str; 9] = [
    "# delivery lost",
    "# deliveries lost",
    "# lost",
    "# message lost",
    "# messages lost",
    "# QoS 0 message was lost",
    "# QoS 0 messages were lost",
    "# delivery was dropped",
    "# deliveries were dropped",
];

/// The sum of the numbers that a text has in the place of `#` in these phrases.
pub(super) fn sum(text: &str, phrases: &[&str]) -> u64 {
    let words: Vec<_> = text.split([' ', ',', ';', ':', '.', '<', '>', '\n']).collect();
    let mut sum = 0;
    for phrase in phrases {
        let phrase: Vec<_> = phrase.split(' ').collect();
        for found in words.windows(phrase.len()) {
            if phrase.iter().zip(found).all(|(wanted, word)| *wanted == "#" || wanted == word) {
                sum += found.iter().filter_map(|word| word.parse::<u64>().ok()).sum::<u64>();
            }
        }
    }
    sum
}

pub(super) fn denies_loss(text: &str) -> bool {
    ["none lost", "nothing is lost", "message once"]
        .iter()
        .any(|it| text.to_lowercase().contains(it))
}

/// How many messages each subscriber with a miss has missed. A program is known by its name.
pub(super) type Misses = Vec<(Option<NodeName>, u64)>;

/// Returns the first text of the screen or of the text report that disagrees.
pub(super) fn check_numbers(cx: &ViewContext, missed: &Misses) -> Result<(), String> {
    let ensure =
        |holds: bool, text: &str| if holds { Ok(()) } else { Err(format!("{missed:?}: {text}")) };
    let account = &cx.lab.account;
    let header = Header::of(cx, account, &[], &[], |_, holds| holds).text;
    // A viewer that has left properly is not a warning, so the header leaves it out beside others.
    let is_warned = |it: &SubscriberAccount| {
        it.exceptions
            .iter()
            .any(|it| Outcome::WARNINGS.contains(&it.outcome()) && !it.is_voluntary())
    };
    let unwarned = account.of(|it| it.count(Outcome::Missed) > 0 && !is_warned(it));
    let warned = missed.len().saturating_sub(unwarned.subscribers.len());
    let told = if warned == 0 { missed.len() } else { warned };
    let messages =
        sum(&header, &["missed # of", "missed # message", "# message missed", "# messages missed"]);
    let is_of_one = told == 1 && missed.iter().any(|(_, count)| *count == messages);
    ensure(messages == 0 || is_of_one, &header)?;
    let subscribers = sum(&header, &["# subscribers missed"]);
    ensure(subscribers == 0 || subscribers == told as u64, &header)?;
    ensure(sum(&header, &OTHER_COUNTS) == 0, &header)?;
    ensure(missed.is_empty() || !denies_loss(&header), &header)?;

    for card in statements(cx) {
        let text = card.texts.join(", ");
        let own = missed.iter().filter(|(program, _)| {
            program.clone().is_some_and(|name| card.part == Selection::Node(name))
        });
        let shown = sum(&text, &["# message missed", "# messages missed"]);
        ensure(shown == own.map(|(_, count)| count).sum::<u64>(), &text)?;
    }
    check_report(&VerdictReport::from(&*cx.verdict).text_within(account, None), missed)?;

    let of_miss = [Cause::CleanSession, Cause::Qos0Subscription, Cause::Qos0Message];
    for mistake in cx.lab.mistakes.iter().filter(|it| of_miss.contains(&it.cause)) {
        ensure(!denies_loss(&header), &mistake.what)?;
    }
    Ok(())
}

/// The same for the exported HTML report, which takes too long for each step of the judge.
pub(super) fn check_html(cx: &ViewContext, missed: &Misses) -> Result<(), String> {
    let report = finish(export::report(cx)).replace("</b>", "");
    let tiles = (
        sum(&report, &["# message missed", "# messages missed"]),
        sum(&report, &["# subscribers missed"]),
    );
    let expected = match missed[..] {
        [(_, count)] => (count, 0),
        _ => (0, missed.len() as u64),
    };
    if tiles != expected {
        return Err(format!("{missed:?}: the tiles of the report have {tiles:?}"));
    }
    check_report(&report, missed)
}

fn check_report(report: &str, missed: &Misses) -> Result<(), String> {
    let is_cut_short = report.contains("which the JSON report has");
    let has_all = sum(report, &["missed # of"]) == missed.iter().map(|(_, it)| it).sum::<u64>();
    let has_older_messages = report.contains("from an earlier start");
    let has_no_other_count =
        missed.is_empty() || has_older_messages || sum(report, &OTHER_COUNTS) == 0;
    if (is_cut_short || has_all) && has_no_other_count {
        return Ok(());
    }
    Err(format!("{missed:?}: {report}"))
}

/// A label that calls a message lost at a hop names the cause that the account has for that hop's
/// receiver. If the account has no exception for it, as for a bridge, the label names the cause of
/// all subscribers with an exception, if they have the same.
pub(super) fn check_cause(cx: &ViewContext, fate: &Fate) -> Result<(), String> {
    let (Some(HopState::Lost(_) | HopState::Dropped(_)), Some((key, receiver)), Tone::Lost) =
        (&fate.state, &fate.blocked_hop, fate.caption.tone)
    else {
        return Ok(());
    };
    let mut all: Vec<_> = cx.lab.journeys.exceptions(*key, &cx.lab.account).collect();
    let is_receiver = |it: &SubscriberAccount| Some(&it.session.client) == receiver.session();
    if all.iter().any(|(subscriber, _)| is_receiver(subscriber)) {
        all.retain(|(subscriber, _)| is_receiver(subscriber));
    }
    let Some((_, miss)) = all.first().filter(|(_, first)| {
        first.outcome() == Outcome::Missed && all.iter().all(|(_, it)| it.cause == first.cause)
    }) else {
        return Ok(());
    };
    let why = fate.caption.why.to_lowercase();
    let cause = unquoted(&cx.system, &miss.why()).to_lowercase();
    if cause.split("the subscriber").all(|part| why.contains(part)) {
        return Ok(());
    }
    Err(format!("the label says `{why}`, and the report `{cause}`"))
}
