//! The names and columns that each group has, and those of all groups together.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_store::tables::{Catalog, Database};
use tidewire_store::{Kind, Tables, TopicMeta};
use tidewire_table::Column;

use crate::source::TableId;
use crate::source::rows::RowColumns;

/// What determines the columns of a table.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Definition {
    /// Of a row table: its tags, ascending, and the names and kinds of its columns in order of creation.
    pub tags: Vec<String>,
    columns: Vec<(String, u8)>,
    /// Of a topic: its descriptions as JSON, the present one last.
    types: Vec<String>,
}

/// All that planning needs to know of a group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Description {
    databases: BTreeMap<String, Database>,
    pub tables: BTreeMap<TableId, Definition>,
    /// The longest window of any rollup in ns, or 0.
    pub longest_window: i64,
}

impl Description {
    /// `topics` has the descriptions of each topic.
    pub fn new(tables: &Tables, topics: impl Iterator<Item = Vec<Arc<TopicMeta>>>) -> Self {
        let rows = tables.catalog().tables.iter().filter_map(|name| {
            let table = tables.table(name)?;
            let mut tags: Vec<_> = table.series.read().tags().map(|it| it.to_string()).collect();
            tags.sort_unstable();
            let column = |it: &Column| (it.name.to_string(), it.kind as u8);
            let columns = table.schema.read().columns().iter().map(column).collect();
            Some((TableId::Rows(name.clone()), Definition { tags, columns, types: Vec::new() }))
        });
        let topics = topics.filter_map(|types| {
            let id = TableId::Topic(types.last()?.name.clone());
            let types = types.iter().filter_map(|it| serde_json::to_string(&**it).ok()).collect();
            Some((id, Definition { types, ..Definition::default() }))
        });
        let built = tables.marks().values().flat_map(|it| it.rollups.keys().copied());
        let windows = tables.rollups().iter().map(|it| it.every).chain(built);
        Self {
            databases: tables.catalog().databases.clone(),
            tables: rows.chain(topics).collect(),
            longest_window: windows.max().unwrap_or(0),
        }
    }

    /// Adds its databases and row tables. A write creates a database only in the groups that get its rows.
    pub fn add_to(&self, catalog: &mut Catalog) {
        for (name, own) in &self.databases {
            let all = catalog.databases.entry(name.clone()).or_insert_with(|| own.clone());
            for (name, policy) in &own.policies {
                all.policies.entry(name.clone()).or_insert_with(|| policy.clone());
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

impl Definition {
    /// The union. If a field has conflicting kinds, that of the first group keeps its name.
    pub fn merge(parts: &[&Self]) -> Self {
        let mut tags: Vec<String> = parts.iter().flat_map(|it| &it.tags).cloned().collect();
        tags.sort_unstable();
        tags.dedup();
        let mut seen = std::collections::HashSet::new();
        let columns = parts.iter().flat_map(|it| &it.columns).filter(|it| seen.insert(*it));
        Self { tags, columns: columns.cloned().collect(), types: merge_types(parts) }
    }

    pub fn row_columns(&self) -> RowColumns {
        let mut columns = RowColumns::default();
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

/// Extends the longest history of types. Any other type precedes those that follow it in its own group.
fn merge_types(parts: &[&Definition]) -> Vec<String> {
    let mut histories: Vec<&Vec<String>> = parts.iter().map(|it| &it.types).collect();
    histories.sort_by_key(|types| std::cmp::Reverse(types.len()));
    let mut all = histories.first().map(|it| (*it).clone()).unwrap_or_default();
    for own in histories.into_iter().skip(1) {
        let mut next = all.len();
        for json in own.iter().rev() {
            match all.iter().position(|known| is_same_type(known, json)) {
                Some(at) => next = at,
                None => all.insert(next, json.clone()),
            }
        }
    }
    all
}

/// The QoS may differ.
fn is_same_type(one: &str, other: &str) -> bool {
    let ty =
        |json| serde_json::from_str(json).ok().map(|it: TopicMeta| (it.type_name, it.descriptor));
    one == other || ty(one) == ty(other)
}
