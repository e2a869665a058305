//! The SQL columns of a row table.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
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

impl RowSchema {
    pub(crate) fn new(view: Option<&TableView>) -> Self {
        let mut fields = vec![Field::new("time", time_type(), false)];
        let mut sources = vec![ColumnSource::Time];
        let mut taken = HashSet::from(["time".to_owned()]);
        let mut add = |name: &Arc<str>, ty: DataType, source: ColumnSource| {
            fields.push(Field::new(free(name, &mut taken), ty, true));
            sources.push(source);
        };
        if let Some(view) = view {
            let mut tags: Vec<&Arc<str>> = view.all_series().tags().collect();
            tags.sort_unstable();
            tags.into_iter()
                .for_each(|tag| add(tag, DataType::Utf8, ColumnSource::Tag(tag.clone())));
            for field in view.fields() {
                add(&field.name, data_type(field.kind), ColumnSource::Field(field.name.clone()));
            }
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
