//! Describes all tables and their columns from metadata alone, without reading rows.
//!
//! The *extent* of a table is its row count and its time range.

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
use crate::source::{Catalog, ColumnRole, ReadScope, TableId, TableSource};

/// The extent of a row table costs a look into its files, or a call to each group. Tables after
/// this time get none.
const EXTENTS_TIMEOUT: Duration = Duration::from_secs(1);

/// A topic or row table.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TableSchema {
    /// The name of the table in SQL.
    pub name: String,
    /// The type on the bus, if this is a topic.
    pub type_name: Option<String>,
    /// The full name, if this is a row table.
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
    /// `float`, `decimal`, `integer`, `boolean`, `string`, `bytes`, `time`, `list` or `other`.
    pub kind: &'static str,
    /// The unit that the topic's type declares with `@unit`.
    pub unit: Option<String>,
}

impl Engine {
    /// The tables within a read scope, without rollups, and what that list lacks.
    #[doc(hidden)]
    pub fn schema(&self, scope: &ReadScope) -> Result<(Vec<TableSchema>, Vec<String>), QueryError> {
        self.state.retrying(scope, |catalog| {
            let failed = |error| self.state.store_error(error);
            let topics = topic_summaries(&catalog).map_err(failed)?;

            let started = Instant::now();
            let mut schemas = Vec::new();
            for table in user_tables(&catalog) {
                let with_extent = started.elapsed() < EXTENTS_TIMEOUT;
                schemas.push(describe(&*table, &topics, with_extent).map_err(failed)?);
            }
            Ok((schemas, catalog.diagnostics.damaged()))
        })
    }
}

/// The summaries of the topics, by their names on the bus.
pub(super) type TopicSummaries = HashMap<String, TopicSummary>;

pub(super) fn topic_summaries(catalog: &Catalog) -> Result<TopicSummaries, StoreError> {
    catalog.require_all()?;
    Ok(catalog
        .topic_summaries()?
        .into_iter()
        .map(|topic| (topic.meta.name.clone(), topic))
        .collect())
}

/// All topics and row tables, except the rollups and the server's own state.
pub(super) fn user_tables(catalog: &Catalog) -> Vec<Arc<dyn TableSource>> {
    let mut tables = catalog.tables();
    tables.retain(|table| match table.id() {
        TableId::Topic(_) => true,
        TableId::Rows(name) => !Rollup::is_one(&name) && name.database != INTERNAL_DATABASE,
    });
    tables
}

fn describe(
    source: &dyn TableSource,
    topics: &TopicSummaries,
    with_extent: bool,
) -> Result<TableSchema, StoreError> {
    let mut schema = TableSchema {
        name: source.name().to_owned(),
        type_name: None,
        table: None,
        rows: None,
        times: None,
        tags: Vec::new(),
        fields: Vec::new(),
    };

    // The key members of a topic identify its series, so they are listed as tags.
    let mut keys = Vec::new();
    let mut has_fields = true;
    match source.id() {
        TableId::Rows(name) => {
            let extent = if with_extent { source.extent() } else { Default::default() };
            schema.table = Some(name);
            schema.rows = extent.rows;
            schema.times = extent.times;
        }
        TableId::Topic(name) => {
            keys = source.series(0)?.map(|reader| reader.tags().to_vec()).unwrap_or_default();
            let topic = topics.get(&name);
            schema.type_name =
                Some(topic.map(|topic| topic.meta.type_name.clone()).unwrap_or_default());
            schema.rows = topic.map(|topic| topic.alive);
            schema.times = topic.and_then(|topic| topic.first.zip(topic.last));

            // After `time` and `point`, these stand in for the members of an unknown type.
            let is_opaque = source.columns()[2..] == ["size", "payload"];
            has_fields = !is_opaque || topic.is_some_and(|topic| topic.meta.descriptor.is_some());
        }
    }

    for (index, column) in source.schema().fields().iter().enumerate() {
        let name = column.name().clone();
        match source.role_at(index) {
            ColumnRole::Time => {}
            role if role == ColumnRole::Tag || keys.contains(&name) => schema.tags.push(name),
            _ if has_fields => {
                let unit = column.metadata().get("unit").cloned();
                schema.fields.push(FieldSchema { name, kind: kind_name(column), unit });
            }
            _ => {}
        }
    }
    Ok(schema)
}

fn kind_name(column: &Field) -> &'static str {
    let is_json = column.metadata().contains_key(JSON_MARK);
    match column.data_type() {
        // The dashboard counts the elements of a "list" from 0.
        _ if is_json && list_type(column).is_some_and(|data_type| counts_from_zero(&data_type)) => {
            "list"
        }
        _ if is_json => "other",
        data_type if data_type.is_floating() => "float",
        data_type if data_type.is_decimal() => "decimal",
        data_type if data_type.is_integer() => "integer",
        data_type if data_type.is_string() => "string",
        DataType::Boolean => "boolean",
        DataType::Binary => "bytes",
        DataType::Timestamp(..) => "time",
        _ => "other",
    }
}
