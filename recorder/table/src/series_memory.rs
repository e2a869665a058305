//! Counts the memory of the series of a registry's tables, so that writers can be refused new ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tidewire_memory::Share;

/// The series indexes of all tables together. A flush or a query needs a multiple of that.
const LIMIT: Share = Share::one_in(16);

/// A table with a smaller index takes new series even if others have used up the limit.
const SMALL_TABLE_BYTES: usize = 32 << 10;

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
pub(crate) type SeriesTotal = Arc<AtomicUsize>;

/// A total as a fraction of the limit.
pub(crate) fn fill_of(total: &SeriesTotal) -> f64 {
    total.load(Ordering::Relaxed) as f64 / LIMIT.bytes() as f64
}

/// One table's part of a total, until it is dropped.
#[derive(Debug, Default)]
pub(crate) struct SeriesMemory {
    index: AtomicUsize,
    /// The index, and what others keep for each series.
    own: AtomicUsize,
    total: SeriesTotal,
}

impl SeriesMemory {
    pub fn part_of(total: &SeriesTotal) -> Self {
        Self { index: AtomicUsize::new(0), own: AtomicUsize::new(0), total: total.clone() }
    }

    /// Notes the present size of the table's index, which never shrinks.
    pub fn grow_to(&self, bytes: usize) {
        let before = self.index.fetch_max(bytes, Ordering::Relaxed);
        self.charge(bytes.saturating_sub(before));
    }

    pub fn charge(&self, bytes: usize) {
        self.own.fetch_add(bytes, Ordering::Relaxed);
        self.total.fetch_add(bytes, Ordering::Relaxed);
    }

    pub fn may_grow(&self) -> bool {
        self.total.load(Ordering::Relaxed) < LIMIT.bytes()
            || self.own.load(Ordering::Relaxed) < SMALL_TABLE_BYTES
    }
}

impl Drop for SeriesMemory {
    fn drop(&mut self) {
        self.total.fetch_sub(*self.own.get_mut(), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_tables_share_the_limit_and_a_small_one_is_exempt() {
        let total = SeriesTotal::default();
        let [first, second, small] = [(); 3].map(|()| SeriesMemory::part_of(&total));
        first.grow_to(LIMIT.bytes() / 2);
        assert!(first.may_grow());

        second.grow_to(LIMIT.bytes() / 2 + 1);
        assert!(!first.may_grow() && small.may_grow());

        drop(second);
        assert!(first.may_grow());
    }
}
