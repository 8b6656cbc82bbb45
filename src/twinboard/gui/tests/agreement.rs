//! Checks that all numbers and causes on one screen and in one report agree with each other, and
//! with what the subscribers have missed. The judge and the table share it.

use twinboard_execution::report::VerdictReport;
use twinboard_execution::run::story::{Fate, Tone};
use twinboard_execution::trace::names::unquoted;
use twinboard_execution::verdict::Cause;
use twinboard_execution::verdict::account::Outcome;
use twinboard_execution::verdict::journey::HopState;

use crate::gui::context::view::ViewContext;
use crate::gui::lab::verdict::Verdict as Header;
use crate::gui::map::statements::statements;

/// The phrases in which a text could count lost messages beside the account.
const OTHER_COUNTS: [&str; 7] = [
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

/// Returns the first text that disagrees. `missed` has a count for each subscriber with a miss.
pub(super) fn check_numbers(cx: &ViewContext, missed: &[u64]) -> Result<(), String> {
    let ensure =
        |holds: bool, text: &str| if holds { Ok(()) } else { Err(format!("{missed:?}: {text}")) };
    let account = &cx.lab.account;
    let header = Header::of(cx, account, &[], &[], |_, holds| holds).text;
    let messages = sum(&header, &["missed # of", "# message missed", "# messages missed"]);
    ensure(messages == 0 || missed.contains(&messages), &header)?;
    let subscribers = sum(&header, &["# subscribers missed"]);
    ensure(subscribers <= missed.len() as u64, &header)?;
    ensure(sum(&header, &OTHER_COUNTS) == 0, &header)?;
    ensure(missed.is_empty() || !denies_loss(&header), &header)?;

    for card in statements(cx) {
        let text = card.texts.join(", ");
        let count = sum(&text, &["# missed"]);
        ensure(count == 0 || missed.contains(&count), &text)?;
    }

    let report = VerdictReport::from(&*cx.verdict).text_with(account, None);
    let is_cut_short = report.contains("which the JSON report has");
    ensure(is_cut_short || sum(&report, &["missed # of"]) == missed.iter().sum::<u64>(), &report)?;
    let has_older_messages = report.contains("from an earlier start");
    ensure(missed.is_empty() || has_older_messages || sum(&report, &OTHER_COUNTS) == 0, &report)?;

    let of_miss = [Cause::CleanSession, Cause::Qos0Subscription, Cause::Qos0Message];
    for mistake in cx.lab.mistakes.iter().filter(|it| of_miss.contains(&it.cause)) {
        ensure(!denies_loss(&header), &mistake.what)?;
    }
    Ok(())
}

/// The label of a message that only one cause has kept from its subscribers names that cause.
pub(super) fn check_cause(cx: &ViewContext, fate: &Fate) -> Result<(), String> {
    let Some(key) = fate.journey else { return Ok(()) };
    let all: Vec<_> = cx.lab.journeys.exceptions(key, &cx.lab.account).map(|(_, it)| it).collect();
    let is_at_hop = matches!(fate.state, Some(HopState::Lost(_) | HopState::Dropped(_)));
    let Some(miss) = all.first().filter(|first| {
        first.outcome() == Outcome::Missed && all.iter().all(|it| it.cause == first.cause)
    }) else {
        return Ok(());
    };
    let why = fate.caption.why.to_lowercase();
    let cause = unquoted(&cx.system, &miss.why()).to_lowercase();
    let has_cause = cause.split("the subscriber").all(|part| why.contains(part));
    if is_at_hop && fate.caption.tone == Tone::Lost && !has_cause {
        return Err(format!("the label says `{why}`, and the report `{cause}`"));
    }
    Ok(())
}
