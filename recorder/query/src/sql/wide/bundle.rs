//! A *bundle* is a struct column that stands for several columns of a wide table, its *members*.
//!
//! DataFusion plans in quadratic time in the number of columns, so it is shown bundles in place of
//! the columns that a statement only passes on. This file builds their fields, recognises them by
//! their type, and restores the fields of their members.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields, Schema};
use datafusion::common::{DFSchema, Result, internal_err};

/// The first member has the name of its bundle under this key of its metadata. Unlike the metadata
/// of the bundle itself, that is part of the type, which every operator keeps.
const BUNDLE_MARK: &str = "tidewire:bundle";

#[derive(Clone, Debug)]
pub(crate) struct Bundle {
    /// Indices into the table's schema. There is at least one.
    pub members: Arc<[usize]>,
    pub field: FieldRef,
}

impl Bundle {
    pub(super) fn of(table: &Schema, members: &[usize]) -> Self {
        let mut fields: Vec<FieldRef> =
            members.iter().map(|index| Arc::clone(&table.fields()[*index])).collect();
        let name = bundle_name(fields.iter().map(|field| field.name()));
        Arc::make_mut(&mut fields[0]).metadata_mut().insert(BUNDLE_MARK.to_owned(), name.clone());
        Self { members: members.into(), field: Arc::new(Field::new_struct(name, fields, false)) }
    }
}

/// Two bundles have the same name if all their members do. The planner then numbers the second, as
/// it would each of its members.
pub(super) fn bundle_name<'a>(members: impl ExactSizeIterator<Item = &'a String>) -> String {
    let count = members.len();
    let mut hasher = DefaultHasher::new();
    for member in members {
        member.hash(&mut hasher);
    }
    format!("{count} columns #{:016x}", hasher.finish())
}

/// A column of a table as the planner sees it.
#[derive(Clone, Debug)]
pub(crate) enum ScanColumn {
    /// An index into the table's scan schema.
    Single(usize),
    Bundle(Bundle),
}

impl ScanColumn {
    pub fn field(&self, table: &Schema) -> FieldRef {
        match self {
            Self::Single(index) => Arc::clone(&table.fields()[*index]),
            Self::Bundle(bundle) => Arc::clone(&bundle.field),
        }
    }
}

pub(crate) fn is_bundle(data_type: &DataType) -> bool {
    members_of(data_type).is_some()
}

/// `None` unless the type is that of a bundle.
pub(super) fn members_of(data_type: &DataType) -> Option<&Fields> {
    let DataType::Struct(members) = data_type else { return None };
    members.first()?.metadata().contains_key(BUNDLE_MARK).then_some(members)
}

pub(super) fn has_bundle(fields: &Fields) -> bool {
    fields.iter().any(|field| is_bundle(field.data_type()))
}

/// The schema with the members of each bundle in its place.
pub(crate) fn unbundled_schema(schema: &Arc<DFSchema>) -> Result<Arc<DFSchema>> {
    if !has_bundle(schema.fields()) {
        return Ok(Arc::clone(schema));
    }
    let mut columns = Vec::new();
    for (table, field) in schema.iter() {
        columns.extend(unbundled(field)?.into_iter().map(|member| (table.cloned(), member)));
    }
    DFSchema::new_with_metadata(columns, schema.metadata().clone()).map(Arc::new)
}

/// The columns that a column stands for. Fails for a bundle that the statement has given a name of
/// its own.
pub(super) fn unbundled(column: &FieldRef) -> Result<Vec<FieldRef>> {
    let Some(members) = members_of(column.data_type()) else {
        return Ok(vec![Arc::clone(column)]);
    };
    // A subquery that has a name twice appends a number to the second.
    let Some(suffix) = column.name().strip_prefix(&members[0].metadata()[BUNDLE_MARK]) else {
        return internal_err!("several columns were renamed to {}", column.name());
    };
    let restored = members.iter().map(|member| {
        let mut field = Field::clone(member)
            .with_name(format!("{}{suffix}", member.name()))
            .with_nullable(member.is_nullable() || column.is_nullable());
        field.metadata_mut().remove(BUNDLE_MARK);
        Arc::new(field)
    });
    Ok(restored.collect())
}
