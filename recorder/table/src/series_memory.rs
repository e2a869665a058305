//! Counts the memory of the series of a registry's tables, so that writers can be refused new ones.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tidewire_memory::Share;

use crate::name::TableName;

/// The series indexes and schemas of all tables together. A flush or a query needs a multiple of that.
const LIMIT: Share = Share::one_in(16);

/// A table with a smaller index takes new series even if others have used up the limit.
const SMALL_TABLE_BYTES: usize = 32 << 10;

/// The limit for the first [`SMALL_TABLE_BYTES`] of all tables, or many small ones would have none.
const SMALL_TABLES_LIMIT: Share = Share::one_in(32);

/// What an empty table takes beside its name: its locks, its maps and its entry in the catalog.
const TABLE_BYTES: usize = 512;

/// Why a table [does not admit](crate::Table::admit) a writer's series.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SeriesRefusal {
    #[error("its table would have more than 1,024 different tags")]
    TooManyTags,
    #[error(
        "no more series fit into the memory limit: make what is unique to each row, such as an id, \
         the value of a field instead of a tag or a part of a name, or raise the limit"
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

    pub fn has_room_for_small_table(&self) -> bool {
        self.has_room() || self.small.load(Ordering::Relaxed) < SMALL_TABLES_LIMIT.bytes()
    }

    fn has_room(&self) -> bool {
        self.all.load(Ordering::Relaxed) < LIMIT.bytes()
    }
}

/// One table's part of a total, until it is dropped.
#[derive(Debug, Default)]
pub(crate) struct SeriesMemory {
    index: AtomicUsize,
    schema: AtomicUsize,
    /// The table itself, its index, its schema, and what others keep for each series.
    own: AtomicUsize,
    total: Arc<SeriesTotal>,
}

impl SeriesMemory {
    /// The part of a table that is still empty.
    pub fn part_of(total: &Arc<SeriesTotal>, name: &TableName) -> Self {
        let [index, schema, own] = [0; 3].map(AtomicUsize::new);
        let memory = Self { index, schema, own, total: total.clone() };
        // The registry has a second copy of the name as its key.
        memory.charge(TABLE_BYTES + 2 * name.name.len());
        memory
    }

    /// Notes the present size of the table's index, which never shrinks.
    pub fn grow_to(&self, index_bytes: usize) {
        let before = self.index.fetch_max(index_bytes, Ordering::Relaxed);
        self.charge(index_bytes.saturating_sub(before));
    }

    /// Notes the present size of the table's schema, which never shrinks.
    pub fn grow_schema_to(&self, schema_bytes: usize) {
        let before = self.schema.fetch_max(schema_bytes, Ordering::Relaxed);
        self.charge(schema_bytes.saturating_sub(before));
    }

    pub fn charge(&self, bytes: usize) {
        let before = self.own.fetch_add(bytes, Ordering::Relaxed);
        let small_bytes = bytes.min(SMALL_TABLE_BYTES.saturating_sub(before));
        self.total.all.fetch_add(bytes, Ordering::Relaxed);
        self.total.small.fetch_add(small_bytes, Ordering::Relaxed);
    }

    pub fn may_grow(&self) -> bool {
        if self.own.load(Ordering::Relaxed) < SMALL_TABLE_BYTES {
            self.total.has_room_for_small_table()
        } else {
            self.total.has_room()
        }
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
        let name = TableName::new("pump");
        let [first, second, small] = [(); 3].map(|()| SeriesMemory::part_of(&total, &name));
        first.grow_to(LIMIT.bytes() / 2);
        assert!(first.may_grow());

        second.grow_to(LIMIT.bytes() / 2 + 1);
        assert!(!first.may_grow() && small.may_grow());

        drop(second);
        assert!(first.may_grow());
    }
}
