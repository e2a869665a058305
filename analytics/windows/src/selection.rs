//! Resolves the fields that an extractor is asked for against the flat columns of a type.
//!
//! A field is read in one of three ways: from a numeric column of its own (`rate`), by a path into
//! a sequence (`poses[0].position.x`), or from a list of numbers whose elements get their names
//! from each sample (`effort[knee]`). A whole sequence is one column, of the type `Json`.

use tidewire_idl::{Column, ColumnType, TypeHandle};

use crate::StreamError;
use crate::elements::{is_number, is_scalar};
use crate::list::NumberList;
use crate::slots::FieldFilter;

/// The fields that are read out of the samples of one type.
#[derive(Default)]
pub(crate) struct FieldSelection {
    /// The fields that are known before the first sample, in the order of a row's values.
    pub fields: Vec<SelectedField>,
    pub elements: Vec<ElementPath>,
    pub lists: Vec<NumberList>,
    /// The columns that may hold numbers but are not read.
    pub left_out: Vec<String>,
}

pub(crate) struct SelectedField {
    pub name: String,
    /// The index of the field's numeric column, if it has one of its own.
    pub column: Option<usize>,
}

/// Where to find one number inside a sequence.
pub(crate) struct ElementPath {
    pub column: usize,
    /// The path from the column on, such as `[0].position.x`.
    pub path: String,
    /// The index of the number among a row's values.
    pub slot: usize,
}

impl FieldSelection {
    /// Selects every numeric column outside the key.
    pub fn numeric(columns: &[Column]) -> Self {
        let mut selection = Self::default();
        for (index, column) in numeric_columns(columns) {
            selection.add(&column.name, Some(index));
        }
        selection
    }

    /// Selects what `names` stand for. A name that adds no field is an error.
    pub fn named(
        ty: &TypeHandle,
        columns: &[Column],
        names: &[String],
    ) -> Result<Self, StreamError> {
        let mut selection = Self::default();
        for name in names {
            let fields_before = selection.fields.len();
            selection.add_columns_at_or_below(columns, name);
            selection.add_sequence_element(ty, columns, name);
            if selection.fields.len() == fields_before {
                return Err(StreamError::UnknownField {
                    type_name: ty.name.clone(),
                    field: name.clone(),
                    known: suggested_fields(ty, columns),
                });
            }
        }
        Ok(selection)
    }

    /// Selects the numeric columns and the lists of numbers whose names pass a filter.
    pub fn filtered(
        ty: &TypeHandle,
        columns: &[Column],
        is_wanted: FieldFilter,
    ) -> Result<Self, StreamError> {
        let mut selection = Self::default();
        for (index, column) in columns.iter().enumerate().filter(|(_, column)| !column.key) {
            let list = NumberList::of(ty, columns, index);
            if !is_numeric(column.ty) && list.is_none() {
                // A sequence of structs may hold numbers that the user wants. One of texts cannot.
                if column.ty == ColumnType::Json && !is_scalar(ty, &first_element(column)) {
                    selection.left_out.push(column.name.clone());
                }
            } else if !is_wanted(&column.name) {
                selection.left_out.push(column.name.clone());
            } else if let Some(list) = list {
                selection.lists.push(list);
            } else {
                selection.add(&column.name, Some(index));
            }
        }

        if selection.fields.is_empty() && selection.lists.is_empty() {
            if numeric_columns(columns).next().is_none() {
                return Err(StreamError::NoNumericField { type_name: ty.name.clone() });
            }
            // A message with nothing but a stamp, such as a compressed image, can still fall
            // silent. It gets one field that never has a value.
            selection.add("samples", None);
        }
        Ok(selection)
    }

    fn add(&mut self, name: &str, column: Option<usize>) {
        self.fields.push(SelectedField { name: name.to_owned(), column });
    }

    fn add_columns_at_or_below(&mut self, columns: &[Column], name: &str) {
        for (index, column) in numeric_columns(columns) {
            if is_at_or_below(&column.name, name)
                && self.fields.iter().all(|field| field.column != Some(index))
            {
                self.add(&column.name, Some(index));
            }
        }
    }

    /// Adds `name` if it stands for a number inside a sequence.
    fn add_sequence_element(&mut self, ty: &TypeHandle, columns: &[Column], name: &str) {
        let holds_field = |column: &Column| is_nested(column) && is_at_or_below(name, &column.name);
        let Some(column) = columns.iter().position(holds_field) else { return };
        if self.fields.iter().any(|field| field.name == name) {
            return;
        }

        if is_number(ty, name) {
            let path = name[columns[column].name.len()..].to_owned();
            self.elements.push(ElementPath { column, path, slot: self.fields.len() });
            self.add(name, None);
        } else if let Some(list) = NumberList::of(ty, columns, column)
            && list.has_names()
            && name.ends_with(']')
        {
            // Only the samples tell which names the elements have, so any name is accepted. All
            // fields of a column share one list.
            self.lists.retain(|other| other.column != column);
            self.lists.push(list);
            self.add(name, None);
        }
    }
}

/// Whether `path` is `ancestor` itself, or a member or element of it at any depth.
pub(crate) fn is_at_or_below(path: &str, ancestor: &str) -> bool {
    path.strip_prefix(ancestor).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

/// The names that an error offers: the numeric columns, and the first element of each list.
fn suggested_fields(ty: &TypeHandle, columns: &[Column]) -> Vec<String> {
    let numbers = numeric_columns(columns).map(|(_, column)| column.name.clone());
    let elements = columns.iter().filter(|column| is_nested(column)).map(first_element);
    numbers.chain(elements.filter(|path| is_number(ty, path))).collect()
}

fn first_element(column: &Column) -> String {
    format!("{}[0]", column.name)
}

/// The numeric columns outside the key, with their indexes.
fn numeric_columns(columns: &[Column]) -> impl Iterator<Item = (usize, &Column)> {
    columns.iter().enumerate().filter(|(_, column)| !column.key && is_numeric(column.ty))
}

/// Whether a column is outside the key and holds a nested value, such as a sequence.
fn is_nested(column: &Column) -> bool {
    column.ty == ColumnType::Json && !column.key
}

fn is_numeric(ty: ColumnType) -> bool {
    matches!(
        ty,
        ColumnType::Bool | ColumnType::I64 | ColumnType::U64 | ColumnType::F32 | ColumnType::F64
    )
}
