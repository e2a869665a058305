//! The rollup marks that travel ahead of data to another store, in a move or a restore.
//!
//! Marks record where the rows of a *source* (a table or topic) have expired, so that only its
//! rollups are left. Without them, the receiver would remove those windows for having no rows.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_table::TableName;

use super::map::INTERNAL_DATABASE;
use crate::base::StoreError;
use crate::catalog::Table;
use crate::engine::Shared;
use crate::index::marks::{add, unused_number};
use crate::index::{Marks, Ranges, Rolled, TableEntry};
use crate::rows::Tables;

/// Where the rollups of a table or topic stand for rows that have expired.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MovedMarks {
    pub(crate) source: Table,
    /// The columns of a table, since no row may be left that would create it. A topic has `None`.
    pub(crate) table: Option<TableEntry>,
    /// The window length and the marks of each rollup.
    pub(crate) rollups: Vec<(i64, Marks)>,
}

impl MovedMarks {
    /// The marks of a table or topic within some times. Returns `None` if no row has expired there.
    pub(crate) fn of(tables: &Tables, source: &TableName, times: &Ranges) -> Option<Self> {
        if source.database == INTERNAL_DATABASE {
            return None;
        }
        let rolled = tables.marks.get(source)?;

        let mut rollups = Vec::new();
        for (every, marks) in &rolled.rollups {
            let moved = Marks {
                expired: marks.expired.union(&tables.expired_without_marks()).within(times),
                lost: marks.lost.within(times),
                uncounted: marks.uncounted.within(times),
                ..Marks::default()
            };
            rollups.push((*every, moved));
        }
        if rollups.iter().all(|(_, marks)| marks.gone().is_empty()) {
            return None;
        }

        let table =
            if rolled.is_topic { None } else { Some(TableEntry::of(&*tables.table(source)?)) };
        Some(Self { source: source.into(), table, rollups })
    }

    /// The name of the source, if that is a topic.
    pub fn topic(&self) -> Option<&str> {
        self.table.is_none().then_some(&self.source.name)
    }

    /// Whether there is more than the columns of a table.
    pub fn has_rollups(&self) -> bool {
        !self.rollups.is_empty()
    }
}

impl Shared {
    /// Adds another store's marks to those of this one.
    pub(crate) fn apply_moved_marks(&self, moved: &MovedMarks) -> Result<(), StoreError> {
        let _deleting = self.begin_deletion();
        let _rewrite = self.rewrite_lock.foreground();
        let source = TableName::from(moved.source.clone());
        if let Some(columns) = &moved.table {
            self.declare_table(&source, columns)?;
        }
        if !moved.has_rollups() {
            return Ok(());
        }

        self.update_marks(|all_marks| {
            let number = unused_number(all_marks);
            let new = Rolled { number, is_topic: moved.table.is_none(), ..Rolled::default() };
            let rolled = all_marks.entry(source).or_insert(new);
            rolled.version += 1;
            for (every, theirs) in &moved.rollups {
                let ours = rolled
                    .rollups
                    .entry(*every)
                    .or_insert_with(|| Marks::unbuilt(Ranges::default()));
                add(&mut ours.expired, &theirs.expired);
                add(&mut ours.lost, &theirs.lost);
                add(&mut ours.uncounted, &theirs.uncounted);
            }
        })
    }

    /// Creates a table without rows, or adds the columns to an existing one.
    fn declare_table(&self, name: &TableName, columns: &TableEntry) -> Result<(), StoreError> {
        columns.register(&self.registry());
        let merged = TableEntry::of(&self.registry().table(name));
        self.publish(
            |listing| listing.add_tables([merged]),
            |tables| {
                let catalog = Arc::make_mut(&mut tables.catalog);
                catalog.databases.entry(name.database.clone()).or_default();
                catalog.tables.insert(name.clone());
            },
        )
    }
}
