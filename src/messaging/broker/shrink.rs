//! Frees unused memory of collections. They keep their largest capacity until told to shrink.

use std::collections::VecDeque;
use std::hash::{BuildHasher, Hash};

/// Capacities up to this one are kept.
const MIN_CAPACITY: usize = 256;

/// A collection that can free unused memory.
pub(crate) trait Shrink {
    /// To be called after each removal. Acts only if more than three quarters of the capacity are
    /// unused, and then leaves half of the new capacity unused.
    fn shrink(&mut self);
}

/// The method for types with the interface of the standard library's collections.
macro_rules! shrink {
    () => {
        fn shrink(&mut self) {
            if self.capacity() > MIN_CAPACITY && self.len() < self.capacity() / 4 {
                self.shrink_to(self.len() * 2);
            }
        }
    };
}

impl<T> Shrink for VecDeque<T> {
    shrink!();
}

impl<K: Eq + Hash, V, S: BuildHasher> Shrink for std::collections::HashMap<K, V, S> {
    shrink!();
}

impl<K: Eq + Hash, V, S: BuildHasher> Shrink for hashbrown::HashMap<K, V, S> {
    shrink!();
}

impl<T: Eq + Hash, S: BuildHasher> Shrink for hashbrown::HashSet<T, S> {
    shrink!();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_emptied_queue_frees_its_memory() {
        let mut queue: VecDeque<_> = (0..100_000).collect();
        let mut shrinks = 0;
        for expected in 0..100_000 {
            assert_eq!(queue.pop_front(), Some(expected));
            let previous = queue.capacity();
            queue.shrink();
            shrinks += usize::from(queue.capacity() < previous);
        }
        assert!(queue.capacity() <= MIN_CAPACITY && shrinks < 20, "{} {shrinks}", queue.capacity());
    }
}
