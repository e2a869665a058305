//! The SQL columns of a row table.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use tidewire_influxql::FieldType;
use tidewire_store::{Kind, LogicalType, TableView};

use super::{decimals, lists};
use crate::source::lists::{column_of, with_list_type};
use crate::source::{Role, time_type};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ColumnSource {
    Time,
    Tag(Arc<str>),
    Field(Arc<str>),
    /// The hidden column with the lists of a field, which itself is JSON text.
    List(Arc<str>),
    Arrival,
}

/// The hidden column of an event table, unless a tag or field has this name.
pub(crate) const ARRIVAL_COLUMN: &str = "_arrival";

/// The time, then the tags, then the fields, each sorted by name.
#[derive(Debug)]
pub(crate) struct RowSchema {
    pub(crate) schema: SchemaRef,
    /// The same, then the lists of list fields, and the arrival numbers of an event table.
    pub(crate) scan_schema: SchemaRef,
    /// One for each field of the scan schema.
    pub(crate) sources: Vec<ColumnSource>,
}

/// The tags and columns of a row table in all groups of a cluster.
#[derive(Debug, Default)]
pub(crate) struct RowColumns {
    /// Ascending.
    pub tags: Vec<Arc<str>>,
    pub schema: tidewire_table::Schema,
}

impl RowColumns {
    /// Gives a view these columns, if there are any.
    pub fn apply(columns: Option<&Self>, view: TableView) -> TableView {
        match columns {
            Some(columns) => view.with_schema(&columns.schema),
            None => view,
        }
    }

    pub fn layout(&self) -> RowSchema {
        let fields = self.schema.fields();
        let logical_type = |at: usize| self.schema.logical_type(&fields[at].name);
        RowSchema::of(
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
    pub(crate) fn new(view: Option<&TableView>) -> Self {
        let tags = view.into_iter().flat_map(|view| view.all_series().tags());
        let is_events = view.and_then(TableView::arrival).is_some();
        Self::of(
            tags.collect(),
            view.map_or(&[], TableView::fields),
            &|at| view?.logical_type(at).cloned(),
            is_events,
        )
    }

    fn of(
        mut tags: Vec<&Arc<str>>,
        stored: &[tidewire_store::Field],
        logical_type: &dyn Fn(usize) -> Option<LogicalType>,
        is_events: bool,
    ) -> Self {
        let mut fields = vec![Field::new("time", time_type(), false)];
        let mut sources = vec![ColumnSource::Time];
        let mut taken = HashSet::from(["time".to_owned()]);
        tags.sort_unstable();
        for tag in tags {
            fields.push(Field::new(free(tag, &mut taken), DataType::Utf8, true));
            sources.push(ColumnSource::Tag(tag.clone()));
        }
        let mut hidden = Vec::new();
        for (at, field) in stored.iter().enumerate() {
            let logical_type = logical_type(at);
            let ty = data_type(field.kind, logical_type.as_ref());
            let mut column = Field::new(free(&field.name, &mut taken), ty, true);
            if let Some(LogicalType::List(types)) = &logical_type {
                column = with_list_type(column, &lists::data_type(types));
                let source = ColumnSource::List(field.name.clone());
                hidden.extend(column_of(&column).map(|lists| (lists, source)));
            }
            fields.push(column);
            sources.push(ColumnSource::Field(field.name.clone()));
        }
        let schema = Arc::new(Schema::new(fields.clone()));
        hidden.retain(|(lists, _)| !taken.contains(lists.name()));
        if is_events {
            let arrival = Field::new(free(ARRIVAL_COLUMN, &mut taken), DataType::Int64, false);
            hidden.push((arrival, ColumnSource::Arrival));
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

    pub(crate) fn role(&self, column: usize) -> Role {
        match &self.sources[column] {
            ColumnSource::Time => Role::Time,
            ColumnSource::Tag(_) => Role::Tag,
            ColumnSource::Field(name) if **name == **self.schema.field(column).name() => {
                Role::Field
            }
            ColumnSource::Field(_) | ColumnSource::List(_) => Role::Derived,
            ColumnSource::Arrival => Role::Arrival,
        }
    }

    pub(crate) fn source(&self, column: &str) -> Option<&ColumnSource> {
        self.schema.index_of(column).ok().map(|at| &self.sources[at])
    }
}

/// Appends a number to a name that is taken, as InfluxDB does: `host_1`.
fn free(name: &str, taken: &mut HashSet<String>) -> String {
    let numbered = (1..).map(|number| format!("{name}_{number}"));
    let mut names = std::iter::once(name.to_owned()).chain(numbered);
    names.find(|name| taken.insert(name.clone())).unwrap_or_default()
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
