//! The columns of all tables, from metadata alone.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use datafusion::arrow::datatypes::{DataType, Field};
use tidewire_store::replication::shards::INTERNAL_DATABASE;
use tidewire_store::{Rollup, StoreError, TableName, TopicSummary};

use super::Engine;
use crate::error::QueryError;
use crate::output::JSON_MARK;
use crate::source::lists::{counts_from_zero, list_type};
use crate::source::{Catalog, ReadScope, Role, TableId, TableSource};

/// The extent of a row table costs a look into its files, or a call to each group. Tables after this time get none.
const EXTENTS_TIMEOUT: Duration = Duration::from_secs(1);

/// A topic or row table.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TableSchema {
    /// Its name in SQL.
    pub name: String,
    /// Of a topic: its type on the bus.
    pub type_name: Option<String>,
    /// Of a row table: its full name.
    pub table: Option<TableName>,
    pub rows: Option<u64>,
    /// The first and last time, in ns.
    pub times: Option<(i64, i64)>,
    /// The columns that identify a series.
    pub tags: Vec<String>,
    /// The other columns, without `time`.
    pub fields: Vec<FieldSchema>,
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FieldSchema {
    pub name: String,
    /// `float`, `integer`, `boolean`, `string`, `bytes`, `time`, `list` or `other`.
    pub kind: &'static str,
    /// From `@unit`.
    pub unit: Option<String>,
}

impl Engine {
    /// The tables within a read scope, without rollups, and what that list lacks.
    #[doc(hidden)]
    pub fn schema(&self, scope: &ReadScope) -> Result<(Vec<TableSchema>, Vec<String>), QueryError> {
        self.shared.retrying(scope, |catalog| {
            let failed = |error| self.shared.failed(error);
            let (topics, started) = (topics(&catalog).map_err(failed)?, Instant::now());
            let describe = |table: &Arc<dyn TableSource>| {
                describe(&**table, &topics, started.elapsed() < EXTENTS_TIMEOUT)
            };
            let all: Result<Vec<_>, _> = user_tables(&catalog).iter().map(describe).collect();
            Ok((all.map_err(failed)?, catalog.diagnostics.damaged()))
        })
    }
}

/// The summaries of the topics, by identity.
pub(super) type Topics = HashMap<String, TopicSummary>;

pub(super) fn topics(catalog: &Catalog) -> Result<Topics, StoreError> {
    catalog.require_all()?;
    Ok(catalog.topic_summaries()?.into_iter().map(|it| (it.meta.name.clone(), it)).collect())
}

/// All but the rollups and the server's own state.
pub(super) fn user_tables(catalog: &Catalog) -> Vec<Arc<dyn TableSource>> {
    let mut all = catalog.tables();
    all.retain(|table| match table.id() {
        TableId::Topic(_) => true,
        TableId::Rows(name) => !Rollup::is_one(&name) && name.database != INTERNAL_DATABASE,
    });
    all
}

fn describe(
    source: &dyn TableSource,
    topics: &Topics,
    with_extent: bool,
) -> Result<TableSchema, StoreError> {
    let mut all = TableSchema {
        name: source.name().to_owned(),
        type_name: None,
        table: None,
        rows: None,
        times: None,
        tags: Vec::new(),
        fields: Vec::new(),
    };
    let (mut keys, mut has_fields) = (Vec::new(), true);
    match source.id() {
        TableId::Rows(name) => {
            let extent = if with_extent { source.extent() } else { Default::default() };
            (all.table, all.rows, all.times) = (Some(name), extent.rows, extent.times);
        }
        TableId::Topic(name) => {
            keys = source.series(0)?.map(|it| it.tags().to_vec()).unwrap_or_default();
            let topic = topics.get(&name);
            all.type_name = Some(topic.map(|it| it.meta.type_name.clone()).unwrap_or_default());
            all.rows = topic.map(|it| it.alive);
            all.times = topic.and_then(|it| it.first.zip(it.last));
            // These stand in for the members of an unknown type.
            let is_opaque = source.columns()[2..] == ["size", "payload"];
            has_fields = !is_opaque || topic.is_some_and(|it| it.meta.descriptor.is_some());
        }
    }
    for (at, column) in source.schema().fields().iter().enumerate() {
        let name = column.name().clone();
        match source.role_at(at) {
            Role::Time => {}
            role if role == Role::Tag || keys.contains(&name) => all.tags.push(name),
            _ if has_fields => {
                let unit = column.metadata().get("unit").cloned();
                all.fields.push(FieldSchema { name, kind: kind(column), unit });
            }
            _ => {}
        }
    }
    Ok(all)
}

fn kind(column: &Field) -> &'static str {
    let is_json = column.metadata().contains_key(JSON_MARK);
    match column.data_type() {
        // The dashboard counts the elements of a "list" from 0.
        _ if is_json && list_type(column).is_some_and(|ty| counts_from_zero(&ty)) => "list",
        _ if is_json => "other",
        ty if ty.is_floating() => "float",
        ty if ty.is_decimal() => "decimal",
        ty if ty.is_integer() => "integer",
        ty if ty.is_string() => "string",
        DataType::Boolean => "boolean",
        DataType::Binary => "bytes",
        DataType::Timestamp(..) => "time",
        _ => "other",
    }
}
