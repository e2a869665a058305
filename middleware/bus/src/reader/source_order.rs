//! DESTINATION_ORDER BY_SOURCE_TIMESTAMP (DDS 1.4, 2.2.3.17): a reader drops a change that is older
//! than the last of its instance, so that all readers end with the same value.

use std::collections::HashMap;

use tidewire_idl::{Guid, KeyHash};

use super::change::ChangeHeader;

#[derive(Default)]
pub(super) struct SourceOrderFilter {
    newest: HashMap<KeyHash, SourceStamp>,
}

/// Orders changes by their time. The writer's GUID breaks ties between equal timestamps.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SourceStamp {
    source_time: i64,
    writer: Guid,
}

impl SourceOrderFilter {
    /// Whether the change is delivered. If so, it becomes the newest of its instance.
    pub fn pass(&mut self, change: &ChangeHeader) -> bool {
        let stamp = SourceStamp { source_time: change.source_time, writer: change.writer };
        let newest = self.newest.entry(change.key).or_insert(stamp);
        if stamp < *newest {
            return false;
        }
        *newest = stamp;
        true
    }

    /// Adds what `past` has seen of earlier samples.
    pub fn merge_history(&mut self, past: Self) {
        for (key, stamp) in past.newest {
            let newest = self.newest.entry(key).or_insert(stamp);
            *newest = stamp.max(*newest);
        }
    }

    pub fn forget(&mut self, key: &KeyHash) {
        self.newest.remove(key);
    }

    #[cfg(test)]
    pub fn known(&self) -> usize {
        self.newest.len()
    }
}
