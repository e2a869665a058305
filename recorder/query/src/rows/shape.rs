//! Which columns a table of rows has in SQL.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use tidewire_store::{Kind, TableView};

use crate::topic::time_type;

/// Where a column comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Time,
    /// A tag by its name.
    Tag(Arc<str>),
    /// A field by its name.
    Field(Arc<str>),
}

/// The time, then the tags, then the fields, each by name.
#[derive(Debug)]
pub(crate) struct Shape {
    pub(crate) schema: SchemaRef,
    /// One for each field of the schema.
    pub(crate) sources: Vec<Source>,
}

impl Shape {
    pub(crate) fn new(view: Option<&TableView>) -> Self {
        let mut fields = vec![Field::new("time", time_type(), false)];
        let mut sources = vec![Source::Time];
        let mut taken = HashSet::from(["time".to_owned()]);
        let mut add = |name: &Arc<str>, ty: DataType, source: Source| {
            fields.push(Field::new(free(name, &mut taken), ty, true));
            sources.push(source);
        };
        if let Some(view) = view {
            let mut tags: Vec<&Arc<str>> = view.all_series().tags().collect();
            tags.sort_unstable();
            tags.into_iter().for_each(|tag| add(tag, DataType::Utf8, Source::Tag(tag.clone())));
            for field in view.fields() {
                add(&field.name, data_type(field.kind), Source::Field(field.name.clone()));
            }
        }
        Self { schema: Arc::new(Schema::new(fields)), sources }
    }

    /// The names of the tags' columns.
    pub(crate) fn tags(&self) -> impl Iterator<Item = &str> {
        let columns = self.schema.fields().iter().zip(&self.sources);
        columns
            .filter(|(_, source)| matches!(source, Source::Tag(_)))
            .map(|(field, _)| &**field.name())
    }

    /// Whether a field has another name here, since a tag has its own.
    pub(crate) fn renames_a_field(&self) -> bool {
        let mut columns = self.schema.fields().iter().zip(&self.sources);
        columns.any(
            |(column, source)| matches!(source, Source::Field(name) if **name != **column.name()),
        )
    }

    /// Whether a column is a numeric field of this name.
    pub(crate) fn is_number(&self, column: &str) -> bool {
        self.schema.index_of(column).is_ok_and(|at| {
            self.sources[at] == Source::Field(column.into())
                && self.schema.field(at).data_type().is_numeric()
        })
    }

    /// Whether a column is a tag: all rows of a series have one value.
    pub(crate) fn is_tag(&self, column: &str) -> bool {
        let place = self.schema.index_of(column);
        place.is_ok_and(|place| matches!(self.sources[place], Source::Tag(_)))
    }
}

/// A name that a tag has already gets a number, as in InfluxDB's answers: `host_1`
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
