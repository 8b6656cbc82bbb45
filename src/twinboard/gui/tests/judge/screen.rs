//! The part of the [judge](super) that reads the header, the cards, the tiles and the callouts as a
//! user does, and compares them with each other.

use std::time::Duration;

use twinboard_execution::run::story::{Fate, Subject, Tone};
use twinboard_execution::verdict::account::{Outcome, SubscriberName};
use twinboard_execution::verdict::journey::{HopState, Loss, Refusal};
use twinboard_execution::world::history::ChangeKind;
use twinboard_execution::world::reading::truth::{Tile, tiles};
use twinboard_messaging::broker::event::DropReason;
use twinboard_messaging::program::Origin;

use super::cards::says;
use super::claims::{Falsehood, ensure};
use crate::gui::context::view::ViewContext;
use crate::gui::lab::verdict::Verdict as Header;
use crate::gui::map::statements::{Statement, statements};
use crate::gui::tests::agreement::{self, denies_loss};
use crate::gui::texts::event_text::Level;

pub(super) fn check(cx: &ViewContext) -> Result<(), Falsehood> {
    // `account.rs` compares these messages with what the programs have got.
    let counts = cx.lab.account.subscribers.iter().map(|it| match &it.name {
        SubscriberName::Program(name) => (Some(name.clone()), it.count(Outcome::Missed)),
        _ => (None, it.count(Outcome::Missed)),
    });
    let missed = counts.filter(|(_, count)| *count > 0).collect();
    agreement::check_numbers(cx, &missed)
        .map_err(|details| Falsehood { kind: "two numbers for one miss", details })?;
    let cards = statements(cx);
    let wrong: Vec<_> = tiles(cx).into_iter().filter(Tile::is_wrong).collect();
    let losses: Vec<_> = cx.lost_states().iter().collect();
    let header = Header::of(cx, &cx.lab.account, &wrong, &losses, |_, holds| holds);
    let is_green = header.level == Level::Good;
    ensure(wrong.is_empty() || !is_green, "a wrong tile under a green header", &header)?;
    let short_card = cards.iter().find(|card| says(card, "missing") || says(card, "missed"));
    let agree = short_card.is_none() || !denies_loss(&header.text);
    ensure(agree, "a card misses what the header does not", (&header.text, short_card))?;

    for subject in subjects(cx) {
        let Some(fate) = Fate::of(cx.follower(), cx.tiles(), &subject) else { continue };
        // A subscriber has not missed what the ACL forbids it, or what came before it.
        let is_no_miss = has_later_subscriber(cx, &fate)
            || matches!(
                fate.state,
                Some(
                    HopState::Dropped(DropReason::NotAllowed)
                        | HopState::Refused(Refusal::Reported(DropReason::NotAllowed))
                        | HopState::Lost(Loss::NoSession { is_clean: false })
                )
            );
        let agree = fate.caption.tone != Tone::Lost || is_no_miss || !denies_loss(&header.text);
        ensure(agree, "a callout has a loss that the header denies", (&header.text, &fate))?;
        let has_wrong_tile = wrong.iter().any(|tile| Subject::of(tile) == subject);
        let agree = fate.caption.tone != Tone::Delivered || !has_wrong_tile;
        ensure(agree, "delivered to a wrong tile", &fate)?;
        let agree =
            fate.caption.words != ": not delivered" || has_wrong_tile || !is_read(cx, &fate);
        ensure(agree, "a reader shows what is not delivered", &fate)?;
        check_queue(&fate, &cards)?;
        agreement::check_cause(cx, &fate)
            .map_err(|details| Falsehood { kind: "two causes for one miss", details })?;
    }
    Ok(())
}

/// Whether a subscribing program had never connected when the message of a fate was published.
fn has_later_subscriber(cx: &ViewContext, fate: &Fate) -> bool {
    // Its SUBACK follows within this time.
    const SUBSCRIBING: Duration = Duration::from_millis(10);
    cx.programs()
        .filter(|(_, it)| {
            !it.setup.facts.subscribes.is_empty()
                && it.setup.is_built_in()
                && !cx.system.is_spare(&it.name)
        })
        .any(|(_, program)| {
            let mut changes = cx.lab.history.part(program.name.as_str()).iter();
            !changes.any(|it| {
                matches!(it.what, ChangeKind::Connected(_)) && it.at + SUBSCRIBING < fate.began
            })
        })
}

/// All that the user may have clicked or published last.
fn subjects(cx: &ViewContext) -> Vec<Subject> {
    let mut all = Vec::new();
    for (_, program) in cx.programs() {
        if program.setup.can("publish") {
            all.push(Subject::Message(program.name.clone()));
        }
        for sensor in &program.state.own_sensors {
            if matches!(sensor.origin, Some((Origin::Clicked, _))) {
                all.push(Subject::Sensor(program.name.clone(), sensor.name.clone()));
            }
        }
    }
    all
}

/// Whether a program lists the fate's message among those that it has received.
fn is_read(cx: &ViewContext, fate: &Fate) -> bool {
    let Some(journey) = fate.journey.and_then(|key| cx.follower().journey(key)) else {
        return false;
    };
    let mut listed = cx.programs().flat_map(|(_, program)| &program.state.shown.messages);
    listed.any(|message| {
        message.at >= fate.began
            && message.topic == journey.topic
            && message.payload == journey.payload
    })
}

/// A broker at which a callout says "queued" must have a queue on its card.
fn check_queue(fate: &Fate, cards: &[Statement]) -> Result<(), Falsehood> {
    let mut brokers = cards.iter().filter(|card| card.holdings.is_some());
    let Some(card) = brokers.find(|card| card.part.name() == fate.caption.place.id()) else {
        return Ok(());
    };
    let agree = !fate.caption.words.starts_with(": queued")
        || says(card, "queued")
        || says(card, "pending");
    ensure(agree, "queued at a broker without a queue", (fate, card))
}
