//! The SQL columns of a row table.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use tidewire_influxql::FieldType;
use tidewire_store::{Kind, TableView};

use crate::source::{Role, time_type};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ColumnSource {
    Time,
    Tag(Arc<str>),
    Field(Arc<str>),
}

/// The time, then the tags, then the fields, each sorted by name.
#[derive(Debug)]
pub(crate) struct RowSchema {
    pub(crate) schema: SchemaRef,
    /// One for each field of the schema.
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
        RowSchema::of(self.tags.iter().collect(), &self.schema.fields())
    }

    pub fn series_fields(&self) -> Vec<tidewire_influxql::Field> {
        self.schema.fields().iter().map(series_field).collect()
    }
}

impl RowSchema {
    pub(crate) fn new(view: Option<&TableView>) -> Self {
        let tags = view.into_iter().flat_map(|view| view.all_series().tags());
        Self::of(tags.collect(), view.map_or(&[], TableView::fields))
    }

    fn of(mut tags: Vec<&Arc<str>>, stored: &[tidewire_store::Field]) -> Self {
        let mut fields = vec![Field::new("time", time_type(), false)];
        let mut sources = vec![ColumnSource::Time];
        let mut taken = HashSet::from(["time".to_owned()]);
        let mut add = |name: &Arc<str>, ty: DataType, source: ColumnSource| {
            fields.push(Field::new(free(name, &mut taken), ty, true));
            sources.push(source);
        };
        tags.sort_unstable();
        tags.into_iter().for_each(|tag| add(tag, DataType::Utf8, ColumnSource::Tag(tag.clone())));
        for field in stored {
            add(&field.name, data_type(field.kind), ColumnSource::Field(field.name.clone()));
        }
        Self { schema: Arc::new(Schema::new(fields)), sources }
    }

    pub(crate) fn role(&self, column: usize) -> Role {
        match &self.sources[column] {
            ColumnSource::Time => Role::Time,
            ColumnSource::Tag(_) => Role::Tag,
            ColumnSource::Field(name) if **name == **self.schema.field(column).name() => {
                Role::Field
            }
            ColumnSource::Field(_) => Role::Derived,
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

pub(crate) fn data_type(kind: Kind) -> DataType {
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
