//! Lets a [relay](super) go on after a restart of its broker, as after a cut. Otherwise it would
//! subscribe anew, and bring retained messages that the other broker has already.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use twinboard_messaging::broker::BridgeSettings;

use super::end::End;

/// The relays that have ended in this lab, by the names of their bridges. All copies share them.
#[derive(Clone, Default)]
pub(crate) struct RelayMemory(Arc<Mutex<BTreeMap<String, EndedRelay>>>);

struct EndedRelay {
    bridge: BridgeSettings,
    ends: [End; 2],
}

impl RelayMemory {
    pub(super) fn keep(&self, bridge: BridgeSettings, ends: [End; 2]) {
        self.0.lock().insert(bridge.name.clone(), EndedRelay { bridge, ends });
    }

    /// Tells the ends of a new relay what the last one for this bridge has done.
    pub(super) fn recall(&self, bridge: &BridgeSettings, ends: &mut [End; 2]) {
        let Some(last) = self.0.lock().remove(&bridge.name) else { return };
        for (end, old) in ends.iter_mut().zip(last.ends) {
            let is_same = last.bridge == *bridge && old.kind == end.kind;
            end.is_subscribed = is_same && old.is_subscribed && !old.has_refused();
            // The session may still have such a filter from an even older rule. Then rumqttd sends
            // no retained messages for it.
            let has_new_filter = end
                .filters(bridge)
                .any(|(new, _)| old.filters(&last.bridge).all(|(filter, _)| filter != new));
            end.owes_retained = old.owes_retained || has_new_filter;
        }
    }

    /// Forgets all relays, because their brokers get other states.
    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}
