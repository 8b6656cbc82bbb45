//! Finds the gaps in a test subscriber's numbers that no message explains: a program has dropped
//! those numbers, or has published them where no rule leads to this subscriber.

use twinboard_configuration::system::NodeName;
use twinboard_messaging::program::state::MISSING;
use twinboard_messaging::text::counted;

use crate::verdict::account::{Account, Outcome};
use crate::world::snapshot::Snapshot;

pub struct UnpublishedNumbers {
    pub tally: NodeName,
    pub count: u64,
}

impl UnpublishedNumbers {
    pub fn sentence(&self) -> String {
        format!(
            "`{}` lacks {} that no broker had for it",
            self.tally,
            counted(self.count, "number")
        )
    }
}

impl Snapshot {
    pub fn unpublished_numbers(&self, account: &Account) -> Vec<UnpublishedNumbers> {
        let mut found = Vec::new();
        for (_, tally) in self.programs() {
            let Some(gaps @ 1..) = tally.state.shown.number(MISSING) else { continue };
            let own = account.of(|subscriber| subscriber.is_program(&tally.name));
            let explained = [Outcome::Missed, Outcome::Unknown, Outcome::OnItsWay];
            let count =
                gaps.saturating_sub(explained.map(|outcome| own.count(outcome)).iter().sum());
            if count > 0 && self.verdict.counts.missed == 0 {
                found.push(UnpublishedNumbers { tally: tally.name.clone(), count });
            }
        }
        found
    }
}
