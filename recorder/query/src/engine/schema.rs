//! Describes all tables and their columns from metadata alone, without reading rows.
//!
//! The *extent* of a table is its row count and its time range.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use datafusion::arrow::datatypes::{DataType, Field};
use tidewire_store::description::{Descriptions, TableDescription};
use tidewire_store::machine::{POINT, identifies_machine, lasting_point};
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
    /// The tags that identify a machine. The others tell its version or its process, or the table
    /// has left them out of its declaration.
    pub machine: Vec<String>,
    /// Whether the table has declared what identifies its machines.
    #[doc(hidden)]
    pub has_declared_machine: bool,
    /// What lasts of those collection points of a topic that change with each start of a writer.
    #[doc(hidden)]
    pub lasting_points: Vec<String>,
    /// The other columns, without `time`.
    pub fields: Vec<FieldSchema>,
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct FieldSchema {
    pub name: String,
    /// `float`, `decimal`, `integer`, `boolean`, `string`, `bytes`, `time`, `list` or `other`.
    pub kind: &'static str,
    /// The unit that the topic's type declares with `@unit`, or that an imported file has named.
    pub unit: Option<String>,
}

impl Engine {
    /// The tables within a read scope, without rollups, and what that list lacks.
    #[doc(hidden)]
    pub fn schema(&self, scope: &ReadScope) -> Result<(Vec<TableSchema>, Vec<String>), QueryError> {
        self.state.retrying(scope, |catalog| {
            let failed = |error| self.state.store_error(error);
            let topics = topic_summaries(&catalog).map_err(failed)?;

            // The tables are listed even if the file with their descriptions is damaged.
            let descriptions = Descriptions::read(&self.state.dir).unwrap_or_default();

            let started = Instant::now();
            let mut schemas = Vec::new();
            for table in user_tables(&catalog) {
                let with_extent = started.elapsed() < EXTENTS_TIMEOUT;
                let mut schema = describe(&*table, &topics, with_extent).map_err(failed)?;
                add_description(&mut schema, &*table, &topics, &descriptions);
                schemas.push(schema);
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
        machine: Vec::new(),
        has_declared_machine: false,
        lasting_points: Vec::new(),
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

/// Adds what identifies the table's machines, and the units that were declared for it.
fn add_description(
    schema: &mut TableSchema,
    source: &dyn TableSource,
    topics: &TopicSummaries,
    descriptions: &Descriptions,
) {
    let id = source.id();
    let (database, name, _policy) = id.location();
    let TableDescription { machine: declared, mut units } = descriptions.of(database, name);
    for field in schema.fields.iter_mut().filter(|field| field.unit.is_none()) {
        field.unit = units.remove(&field.name);
    }

    schema.has_declared_machine = declared.is_some();
    schema.machine = schema.tags.clone();
    schema.machine.retain(|tag| identifies_machine(tag, declared.as_deref()));

    let Some(topic) = topics.get(name).filter(|_| source.has_points_of_writers()) else { return };
    let passing = topic.points.iter().filter(|point| lasting_point(point) != **point);
    let lasting: Vec<String> = passing.map(|point| lasting_point(point).into_owned()).collect();
    // Where one program has written all of a topic's instances, their keys alone name the machines.
    let has_one_program = lasting.len() == topic.points.len()
        && lasting.len() > 1
        && lasting.iter().all(|point| *point == lasting[0]);
    if declared.is_none() && has_one_program && schema.machine.len() > 1 {
        schema.machine.retain(|tag| tag != POINT);
    }
    schema.lasting_points = BTreeSet::from_iter(lasting).into_iter().collect();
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
