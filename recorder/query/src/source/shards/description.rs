//! The names and columns that each replica group has, and those of all groups together.
//!
//! A group knows only the tables and columns of its own rows. It sends a [`GroupDescription`] of
//! them to the coordinator of a query, which merges the [`TableDefinition`]s of each table, so that
//! all groups read the table with the same columns.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_store::tables::{Catalog, Database};
use tidewire_store::{Kind, Tables, TopicMeta};
use tidewire_table::{Column, Table};

use crate::source::TableId;
use crate::source::rows::ClusterColumns;

/// What determines the columns of a table.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct TableDefinition {
    /// A row table's tags, ascending.
    pub tags: Vec<String>,
    /// A row table's columns in order of creation, each with its name and its [`Kind`].
    columns: Vec<(String, u8)>,
    /// A topic's history of types, each a [`TopicMeta`] as JSON. The present one is last.
    types: Vec<String>,
}

/// All that planning needs to know of a group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct GroupDescription {
    databases: BTreeMap<String, Database>,
    pub tables: BTreeMap<TableId, TableDefinition>,
    /// The longest window of any rollup in ns, or 0.
    pub longest_window: i64,
}

impl GroupDescription {
    /// `topics` has the history of types of each topic.
    pub fn new(tables: &Tables, topics: impl Iterator<Item = Vec<Arc<TopicMeta>>>) -> Self {
        let rows = tables.catalog().tables.iter().filter_map(|name| {
            let table = tables.table(name)?;
            Some((TableId::Rows(name.clone()), TableDefinition::of_row_table(table.as_ref())))
        });
        let topics = topics.filter_map(|types| {
            let id = TableId::Topic(types.last()?.name.clone());
            Some((id, TableDefinition::of_topic(&types)))
        });

        // A rollup that is no longer configured may still have windows.
        let configured = tables.rollups().iter().map(|rollup| rollup.every);
        let built = tables.marks().values().flat_map(|source| source.rollups.keys().copied());
        Self {
            databases: tables.catalog().databases.clone(),
            tables: rows.chain(topics).collect(),
            longest_window: configured.chain(built).max().unwrap_or(0),
        }
    }

    /// Adds its databases and row tables. A write creates a database only in the groups that get
    /// its rows.
    pub fn add_to(&self, catalog: &mut Catalog) {
        for (name, database) in &self.databases {
            let merged = catalog.databases.entry(name.clone()).or_insert_with(|| database.clone());
            for (name, policy) in &database.policies {
                merged.policies.entry(name.clone()).or_insert_with(|| policy.clone());
            }
        }

        for id in self.tables.keys() {
            if let TableId::Rows(name) = id
                && !catalog.tables.contains(name)
            {
                catalog.tables.insert(name.clone());
            }
        }
    }
}

impl TableDefinition {
    fn of_row_table(table: &Table) -> Self {
        let mut tags: Vec<_> = table.series.read().tags().map(|tag| tag.to_string()).collect();
        tags.sort_unstable();
        let name_and_kind = |column: &Column| (column.name.to_string(), column.kind as u8);
        let columns = table.schema.read().columns().iter().map(name_and_kind).collect();
        Self { tags, columns, types: Vec::new() }
    }

    fn of_topic(types: &[Arc<TopicMeta>]) -> Self {
        let types = types.iter().filter_map(|meta| serde_json::to_string(&**meta).ok()).collect();
        Self { types, ..Self::default() }
    }

    /// Unites the definitions of several groups. If a field has conflicting kinds, that of the
    /// first group keeps its name.
    pub fn merge(parts: &[&Self]) -> Self {
        let mut tags: Vec<String> = parts.iter().flat_map(|part| &part.tags).cloned().collect();
        tags.sort_unstable();
        tags.dedup();

        let mut seen = HashSet::new();
        let mut columns = Vec::new();
        for column in parts.iter().flat_map(|part| &part.columns) {
            if seen.insert(column) {
                columns.push(column.clone());
            }
        }
        Self { tags, columns, types: merge_types(parts) }
    }

    pub fn row_columns(&self) -> ClusterColumns {
        let mut columns = ClusterColumns::default();
        columns.tags.extend(self.tags.iter().map(|tag| Arc::from(&**tag)));
        for (name, kind) in &self.columns {
            if let Some(kind) = Kind::from_u8(*kind) {
                columns.schema.add(&Column { name: name.as_str().into(), kind });
            }
        }
        columns
    }

    pub fn types(&self) -> Vec<Arc<TopicMeta>> {
        self.types.iter().filter_map(|json| serde_json::from_str(json).ok().map(Arc::new)).collect()
    }
}

/// Merges the groups' histories of a topic's types into the longest one. A type that this lacks is
/// inserted before the type that follows it in its own group.
fn merge_types(parts: &[&TableDefinition]) -> Vec<String> {
    let mut histories: Vec<&Vec<String>> = parts.iter().map(|part| &part.types).collect();
    histories.sort_by_key(|types| std::cmp::Reverse(types.len()));

    let mut merged = histories.first().map(|longest| longest.to_vec()).unwrap_or_default();
    for history in histories.into_iter().skip(1) {
        let mut successor = merged.len();
        for json in history.iter().rev() {
            match merged.iter().position(|known| is_same_type(known, json)) {
                Some(position) => successor = position,
                None => merged.insert(successor, json.clone()),
            }
        }
    }
    merged
}

/// Compares two [`TopicMeta`]s in JSON by their type alone, since the QoS may differ.
fn is_same_type(one: &str, other: &str) -> bool {
    let ty = |json| {
        serde_json::from_str(json).ok().map(|meta: TopicMeta| (meta.type_name, meta.descriptor))
    };
    one == other || ty(one) == ty(other)
}
