//! Tables by name, for tools that export or delete them.

use std::sync::Arc;

use tidewire_influxql::Statement;
use tidewire_store::correction::Correction;
use tidewire_store::deletion::Deletion;
use tidewire_store::{Store, StoreError, StoreReader};

use crate::influxql::{deletion_by_value, deletion_in};
use crate::source::{Catalog, TableId, TableSource};

/// A topic or row table, as of the moment when [`Engine::table`](crate::Engine::table) returned it.
#[derive(Clone)]
pub struct TableHandle {
    pub(super) table: Arc<dyn TableSource>,
    pub(super) catalog: Arc<Catalog>,
}

impl TableHandle {
    /// Its name in SQL.
    pub fn name(&self) -> &str {
        self.table.name()
    }

    /// Its name without database and retention policy.
    pub fn measurement(&self) -> String {
        self.table.id().location().1.to_owned()
    }

    /// What messages call one of its rows: "sample" or "row".
    pub fn row_noun(&self) -> &'static str {
        self.table.row_noun()
    }

    /// `false` for a topic that a recorder has discovered, but of which it has no sample.
    pub fn was_written(&self) -> bool {
        self.table.was_written()
    }

    /// Whether it has the samples of a topic, and not the rows of a table.
    pub fn is_topic(&self) -> bool {
        matches!(self.table.id(), TableId::Topic(_))
    }

    /// Whether it is an event table, which keeps every row of one series and time.
    pub fn is_events(&self) -> bool {
        self.table.arrival_column().is_some()
    }

    /// The columns that identify a series, ascending. For a topic these are `point` and its key members.
    pub fn tags(&self) -> Result<Vec<String>, StoreError> {
        Ok(self.table.series(0)?.map(|reader| reader.tags().to_vec()).unwrap_or_default())
    }

    /// Applies the `WHERE` of an InfluxQL `DELETE` to this table, whatever its `FROM` names. Pass the result to [`Store::delete_where`].
    ///
    /// # Errors
    /// The condition names a field.
    pub fn deletion(
        &self,
        statement: &Statement,
    ) -> Result<Deletion, tidewire_influxql::QueryError> {
        deletion_in(&self.catalog, &self.table.id(), statement)
    }

    /// As [`Self::deletion`], for a condition on fields. `None` if it names none.
    #[doc(hidden)]
    pub fn deletion_by_value(
        &self,
        statement: &Statement,
    ) -> Result<Option<Correction>, tidewire_influxql::QueryError> {
        deletion_by_value(&*self.table, statement)
    }

    /// How many of its rows, and how many windows of its rollups, a deletion would remove.
    pub fn count_deleted(
        &self,
        deletion: &Deletion,
        reader: &StoreReader,
    ) -> Result<(u64, u64), StoreError> {
        let rollups = self.table.rollups()?.into_iter().map(|it| self.catalog.rollup(&it.table));
        let windows = rollups.map(|rollup| rollup.id().count_deleted(deletion, reader));
        Ok((self.table.id().count_deleted(deletion, reader)?, windows.sum::<Result<_, _>>()?))
    }

    /// Deletes all its data, with its rollups. A topic stays registered.
    pub fn drop_from(&self, store: &Store) -> Result<(), StoreError> {
        self.table.id().drop_from(store)
    }
}

impl std::fmt::Debug for TableHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("TableHandle").field(&self.name()).finish()
    }
}
