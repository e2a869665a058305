//! The SQL columns of a row table.
//!
//! A table stores tags, which identify a series, and fields. [`RowSchema`] gives each a unique name
//! and an Arrow type. It adds *hidden* columns, which a scan can read but `SELECT *` does not show.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use tidewire_influxql::FieldType;
use tidewire_store::{Kind, LogicalType, TableView};

use super::{decimals, lists};
use crate::source::lists::{column_of, with_list_type};
use crate::source::{ColumnRole, time_type};

/// What a SQL column is read from. The names are the stored ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RowColumn {
    Time,
    Tag(Arc<str>),
    Field(Arc<str>),
    /// The hidden column with the lists of a field, which itself is JSON text.
    List(Arc<str>),
    /// The hidden column that orders the rows of equal time in an event table.
    Arrival,
}

/// The hidden column of an event table, unless a tag or field has this name.
pub(crate) const ARRIVAL_COLUMN: &str = "_arrival";

/// The layout of a row table in SQL.
#[derive(Debug)]
pub(crate) struct RowSchema {
    /// The visible columns: the time, then the tags, then the fields, each sorted by name.
    pub(crate) schema: SchemaRef,
    /// The visible columns, then the lists of list fields, then an event table's arrival numbers.
    pub(crate) scan_schema: SchemaRef,
    /// The source of each column of the scan schema.
    pub(crate) sources: Vec<RowColumn>,
}

/// The tags and columns of a row table in all groups of a cluster.
#[derive(Debug, Default)]
pub(crate) struct ClusterColumns {
    /// The names of the tags, ascending.
    pub tags: Vec<Arc<str>>,
    pub schema: tidewire_table::Schema,
}

impl ClusterColumns {
    /// Gives a view the columns of the cluster, if the table is sharded.
    pub fn apply(columns: Option<&Self>, view: TableView) -> TableView {
        match columns {
            Some(columns) => view.with_schema(&columns.schema),
            None => view,
        }
    }

    pub fn layout(&self) -> RowSchema {
        let fields = self.schema.fields();
        let logical_type = |index: usize| self.schema.logical_type(&fields[index].name);
        RowSchema::from_columns(
            self.tags.iter().collect(),
            &fields,
            &logical_type,
            self.schema.arrival().is_some(),
        )
    }

    pub fn series_fields(&self) -> Vec<tidewire_influxql::Field> {
        self.schema.fields().iter().map(series_field).collect()
    }
}

impl RowSchema {
    /// Without a view, the only column is the time.
    pub(crate) fn new(view: Option<&TableView>) -> Self {
        let tags = view.into_iter().flat_map(|view| view.all_series().tags());
        let is_event_table = view.and_then(TableView::arrival).is_some();
        Self::from_columns(
            tags.collect(),
            view.map_or(&[], TableView::fields),
            &|index| view?.logical_type(index).cloned(),
            is_event_table,
        )
    }

    /// `logical_type` tells whether the field at an index of `stored` is a decimal, timestamp or
    /// list.
    fn from_columns(
        mut tags: Vec<&Arc<str>>,
        stored: &[tidewire_store::Field],
        logical_type: &dyn Fn(usize) -> Option<LogicalType>,
        is_event_table: bool,
    ) -> Self {
        let mut fields = vec![Field::new("time", time_type(), false)];
        let mut sources = vec![RowColumn::Time];
        let mut taken = HashSet::from(["time".to_owned()]);

        tags.sort_unstable();
        for tag in tags {
            fields.push(Field::new(claim_name(tag, &mut taken), DataType::Utf8, true));
            sources.push(RowColumn::Tag(tag.clone()));
        }

        let mut hidden = Vec::new();
        for (index, field) in stored.iter().enumerate() {
            let logical_type = logical_type(index);
            let ty = data_type(field.kind, logical_type.as_ref());
            let mut column = Field::new(claim_name(&field.name, &mut taken), ty, true);
            if let Some(LogicalType::List(types)) = &logical_type {
                column = with_list_type(column, &lists::data_type(types));
                let source = RowColumn::List(field.name.clone());
                hidden.extend(column_of(&column).map(|lists| (lists, source)));
            }
            fields.push(column);
            sources.push(RowColumn::Field(field.name.clone()));
        }
        let schema = Arc::new(Schema::new(fields.clone()));

        // A visible column keeps its name, at the cost of a hidden list of the same name.
        hidden.retain(|(lists, _)| !taken.contains(lists.name()));
        if is_event_table {
            let arrival =
                Field::new(claim_name(ARRIVAL_COLUMN, &mut taken), DataType::Int64, false);
            hidden.push((arrival, RowColumn::Arrival));
        }
        if hidden.is_empty() {
            return Self { scan_schema: schema.clone(), schema, sources };
        }
        for (column, source) in hidden {
            fields.push(column);
            sources.push(source);
        }
        Self { schema, scan_schema: Arc::new(Schema::new(fields)), sources }
    }

    pub(crate) fn role(&self, column: usize) -> ColumnRole {
        match &self.sources[column] {
            RowColumn::Time => ColumnRole::Time,
            RowColumn::Tag(_) => ColumnRole::Tag,
            RowColumn::Field(name) if **name == **self.schema.field(column).name() => {
                ColumnRole::Field
            }
            RowColumn::Field(_) | RowColumn::List(_) => ColumnRole::Derived,
            RowColumn::Arrival => ColumnRole::Arrival,
        }
    }

    pub(crate) fn source(&self, column: &str) -> Option<&RowColumn> {
        self.schema.index_of(column).ok().map(|index| &self.sources[index])
    }
}

/// Returns a name that is not taken, and takes it. It appends a number if necessary, as InfluxDB
/// does: `host_1`.
fn claim_name(name: &str, taken: &mut HashSet<String>) -> String {
    let mut candidate = name.to_owned();
    let mut number = 0;
    while !taken.insert(candidate.clone()) {
        number += 1;
        candidate = format!("{name}_{number}");
    }
    candidate
}

/// The type of a field in SQL.
pub(super) fn data_type(kind: Kind, logical_type: Option<&LogicalType>) -> DataType {
    match logical_type {
        Some(LogicalType::Decimal(ty)) => decimals::data_type(*ty),
        Some(LogicalType::Timestamp) => time_type(),
        _ => plain_type(kind),
    }
}

fn plain_type(kind: Kind) -> DataType {
    match kind {
        Kind::Float => DataType::Float64,
        Kind::Integer => DataType::Int64,
        Kind::Unsigned => DataType::UInt64,
        Kind::Boolean => DataType::Boolean,
        Kind::Text => DataType::Utf8,
    }
}

/// A field as InfluxQL sees it.
pub(super) fn series_field(field: &tidewire_store::Field) -> tidewire_influxql::Field {
    let kind = match field.kind {
        Kind::Float => FieldType::Float,
        Kind::Integer => FieldType::Integer,
        Kind::Unsigned => FieldType::Unsigned,
        Kind::Boolean => FieldType::Boolean,
        Kind::Text => FieldType::String,
    };
    tidewire_influxql::Field::new(&*field.name, kind)
}
