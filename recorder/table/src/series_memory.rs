//! Counts the memory of the series of a registry's tables, so that writers can be refused new ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tidewire_memory::Share;

/// The series indexes of all tables together. A flush or a query needs a multiple of that.
const LIMIT: Share = Share::one_in(16);

/// A table with a smaller index takes new series even if others have used up the limit.
const SMALL_TABLE_BYTES: usize = 32 << 10;

/// The limit for the first [`SMALL_TABLE_BYTES`] of all tables, or many small ones would have none.
const SMALL_TABLES_LIMIT: Share = Share::one_in(32);

/// What a table takes beside its index: its name, its schema and its entry in the catalog.
const TABLE_BYTES: usize = 512;

/// Why a table [does not admit](crate::Table::admit) a writer's series.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SeriesRefusal {
    #[error("its table would have more than 1,024 different tags")]
    TooManyTags,
    #[error(
        "no more series fit into the memory limit: make what is unique to each row, such as an id, \
         a field instead of a tag, or raise the limit"
    )]
    TooManySeries,
}

/// The bytes of the series of several tables.
#[derive(Debug, Default)]
pub(crate) struct SeriesTotal {
    all: AtomicUsize,
    /// Of each table, this counts at most [`SMALL_TABLE_BYTES`].
    small: AtomicUsize,
}

impl SeriesTotal {
    /// The total as a fraction of the limit.
    pub fn fill(&self) -> f64 {
        self.all.load(Ordering::Relaxed) as f64 / LIMIT.bytes() as f64
    }
}

/// One table's part of a total, until it is dropped.
#[derive(Debug, Default)]
pub(crate) struct SeriesMemory {
    index: AtomicUsize,
    /// The index, and what others keep for each series.
    own: AtomicUsize,
    total: Arc<SeriesTotal>,
}

impl SeriesMemory {
    pub fn part_of(total: &Arc<SeriesTotal>) -> Self {
        Self { index: AtomicUsize::new(0), own: AtomicUsize::new(0), total: total.clone() }
    }

    /// Notes the present size of the table's index, which never shrinks.
    pub fn grow_to(&self, index_bytes: usize) {
        let bytes = TABLE_BYTES + index_bytes;
        let before = self.index.fetch_max(bytes, Ordering::Relaxed);
        self.charge(bytes.saturating_sub(before));
    }

    pub fn charge(&self, bytes: usize) {
        let before = self.own.fetch_add(bytes, Ordering::Relaxed);
        let small_bytes = bytes.min(SMALL_TABLE_BYTES.saturating_sub(before));
        self.total.all.fetch_add(bytes, Ordering::Relaxed);
        self.total.small.fetch_add(small_bytes, Ordering::Relaxed);
    }

    pub fn may_grow(&self) -> bool {
        self.total.all.load(Ordering::Relaxed) < LIMIT.bytes() || self.is_exempt()
    }

    fn is_exempt(&self) -> bool {
        self.own.load(Ordering::Relaxed) < SMALL_TABLE_BYTES
            && self.total.small.load(Ordering::Relaxed) < SMALL_TABLES_LIMIT.bytes()
    }
}

impl Drop for SeriesMemory {
    fn drop(&mut self) {
        let own = *self.own.get_mut();
        self.total.all.fetch_sub(own, Ordering::Relaxed);
        self.total.small.fetch_sub(own.min(SMALL_TABLE_BYTES), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_tables_share_the_limit_and_a_small_one_is_exempt() {
        let total = Arc::default();
        let [first, second, small] = [(); 3].map(|()| SeriesMemory::part_of(&total));
        first.grow_to(LIMIT.bytes() / 2);
        assert!(first.may_grow());

        second.grow_to(LIMIT.bytes() / 2 + 1);
        assert!(!first.may_grow() && small.may_grow());

        drop(second);
        assert!(first.may_grow());
    }
}
