//! An ordered map from numbers to values that is cheap to clone.
//!
//! The ledger keeps thousands of messages, and each snapshot for a window needs its own view of
//! them. So the map is split into blocks behind `Arc`s, and a block is copied only when it is
//! changed while shared.

use std::collections::BTreeMap;
use std::sync::Arc;

/// This many consecutive numbers are in one block.
const BLOCK: u64 = 256;

/// A copy stays cheap if only the newest values change.
#[derive(Debug, Clone)]
pub(super) struct SharedMap<V> {
    blocks: BTreeMap<u64, Arc<BTreeMap<u64, V>>>,
    len: usize,
}

impl<V> Default for SharedMap<V> {
    fn default() -> Self {
        Self { blocks: BTreeMap::new(), len: 0 }
    }
}

impl<V: Clone> SharedMap<V> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn get(&self, key: u64) -> Option<&V> {
        self.blocks.get(&(key / BLOCK))?.get(&key)
    }

    pub(super) fn get_mut(&mut self, key: u64) -> Option<&mut V> {
        Arc::make_mut(self.blocks.get_mut(&(key / BLOCK))?).get_mut(&key)
    }

    pub(super) fn insert(&mut self, key: u64, value: V) {
        let old = Arc::make_mut(self.blocks.entry(key / BLOCK).or_default()).insert(key, value);
        self.len += usize::from(old.is_none());
    }

    pub(super) fn remove(&mut self, key: u64) -> Option<V> {
        let block = Arc::make_mut(self.blocks.get_mut(&(key / BLOCK))?);
        let value = block.remove(&key)?;
        if block.is_empty() {
            self.blocks.remove(&(key / BLOCK));
        }
        self.len -= 1;
        Some(value)
    }

    /// Removes the blocks that have only smaller keys.
    pub(super) fn forget_before(&mut self, key: u64) {
        while let Some(block) = self.blocks.first_entry()
            && *block.key() < key / BLOCK
        {
            self.len -= block.remove().len();
        }
    }

    /// The keys from `first` on, in their order.
    pub(super) fn since(&self, first: u64) -> impl DoubleEndedIterator<Item = (u64, &V)> {
        let blocks = self.blocks.range(first / BLOCK..);
        blocks.flat_map(move |(_, block)| block.range(first..)).map(|(key, value)| (*key, value))
    }

    pub(super) fn values(&self) -> impl DoubleEndedIterator<Item = &V> {
        self.blocks.values().flat_map(|block| block.values())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_keeps_its_values() {
        let mut map = SharedMap::default();
        (1..=3 * BLOCK).for_each(|key| map.insert(key, key));
        let copy = map.clone();
        *map.get_mut(BLOCK + 1).expect("a value") = 0;
        assert_eq!((map.remove(3 * BLOCK), map.remove(3 * BLOCK)), (Some(3 * BLOCK), None));
        map.forget_before(BLOCK + 5);
        assert!(copy.values().copied().eq(1..=3 * BLOCK));
        assert_eq!((map.len(), map.get(BLOCK - 1)), (map.values().count(), None));
        let keys: Vec<_> = map.since(BLOCK + 1).take(2).collect();
        assert_eq!(keys, [(BLOCK + 1, &0), (BLOCK + 2, &(BLOCK + 2))]);
    }
}
