//! [`TableHandle`] describes one topic or row table, for tools that export or delete its data.

use std::collections::BTreeMap;
use std::sync::Arc;

use tidewire_influxql::Statement;
use tidewire_store::correction::Correction;
use tidewire_store::deletion::Deletion;
use tidewire_store::description::{self, Descriptions};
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
    /// The name of the table in SQL.
    pub fn name(&self) -> &str {
        self.table.name()
    }

    /// The name of the table without its database and retention policy.
    pub fn measurement(&self) -> String {
        let id = self.table.id();
        let (_database, measurement, _policy) = id.location();
        measurement.to_owned()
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

    /// The columns that identify a series, ascending. For a topic these are `point` and its key
    /// members.
    pub fn tags(&self) -> Result<Vec<String>, StoreError> {
        // No row is read, so the reader needs no memory for prefetching.
        let reader = self.table.series(0)?;
        Ok(reader.map(|reader| reader.tags().to_vec()).unwrap_or_default())
    }

    /// Applies the `WHERE` of an InfluxQL `DELETE` to this table, whatever its `FROM` names. Pass
    /// the result to [`Store::delete_where`].
    ///
    /// # Errors
    /// The condition names a field.
    pub fn deletion(
        &self,
        statement: &Statement,
    ) -> Result<Deletion, tidewire_influxql::QueryError> {
        deletion_in(&self.catalog, &self.table.id(), statement)
    }

    /// Applies a `WHERE` that tests fields, which [`Self::deletion`] rejects. Returns `None` if the
    /// condition names no field.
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
        let rollups = self.table.rollups()?;
        let rows = self.table.id().count_deleted(deletion, reader)?;
        let mut windows = 0;
        for rollup in rollups {
            windows += self.catalog.rollup(&rollup.table).id().count_deleted(deletion, reader)?;
        }
        Ok((rows, windows))
    }

    /// Deletes all its data, with its rollups. A topic stays registered.
    pub fn drop_from(&self, store: &Store) -> Result<(), StoreError> {
        let id = self.table.id();
        id.drop_from(store)?;
        let (database, name, _policy) = id.location();
        // A description that cannot be removed does no harm: it is of fields that are gone.
        let _ = description::forget(store.dir(), database, name);
        Ok(())
    }

    /// The unit of each field for which an import has found one.
    #[doc(hidden)]
    pub fn units(&self, descriptions: &Descriptions) -> BTreeMap<String, String> {
        let id = self.table.id();
        let (database, name, _policy) = id.location();
        descriptions.of(database, name).units
    }
}

impl std::fmt::Debug for TableHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("TableHandle").field(&self.name()).finish()
    }
}
