//! The *value columns* of a topic: one for each member of any type that the topic has had.
//!
//! A member whose type has changed keeps its column if one type can hold the old and the new
//! values. Otherwise the old values get a column of their own.

use std::collections::{HashMap, HashSet};
use std::ops::Deref;

use datafusion::arrow::datatypes::{DataType, Field};
use tidewire_idl::cdr::{Column, ColumnType, Columns};

use crate::output::JSON_MARK;
use crate::source::column::Digits;

/// A decoder's column, whose type may have been widened to hold earlier types too.
pub(crate) struct ValueColumn {
    column: Column,
    /// This is set for exact decimals. The column's type is then `F64`, as InfluxQL sees it.
    digits: Option<Digits>,
}

impl Deref for ValueColumn {
    type Target = Column;

    fn deref(&self) -> &Column {
        &self.column
    }
}

impl ValueColumn {
    /// The value columns of a single type.
    pub(super) fn of_type(decoder: &Columns) -> impl Iterator<Item = Self> {
        decoder.columns().iter().enumerate().map(|(index, column)| Self {
            column: column.clone(),
            digits: decoder.fixed(index).map(Digits::from),
        })
    }

    /// The digits of a decimal type that holds all values. Only decimals and integers have one.
    fn exact_digits(&self) -> Option<Digits> {
        self.digits.or(is_integer(self.ty).then_some(Digits::INTEGER))
    }

    pub(crate) fn is_decimal(&self) -> bool {
        self.digits.is_some()
    }

    /// The type that holds the values of both. Integers keep their present type, and values that do
    /// not fit are NULL. Integers and floats together become floats, as in row tables. Decimals are
    /// never rounded, so they share a column only with integers.
    fn union(&self, other: &Self) -> Option<(ColumnType, Option<Digits>)> {
        if self.is_decimal() || other.is_decimal() {
            let digits = self.exact_digits()?.union(other.exact_digits()?)?;
            Some((ColumnType::F64, Some(digits)))
        } else if self.ty == other.ty || is_integer(self.ty) && is_integer(other.ty) {
            Some((self.ty, None))
        } else {
            (is_number(self.ty) && is_number(other.ty)).then_some((ColumnType::F64, None))
        }
    }
}

/// Adds the columns of an earlier type. Those that have no common type with the present one get
/// columns of their own.
pub(super) fn add_earlier_type(values: &mut Vec<ValueColumn>, decoder: &Columns) {
    for earlier in ValueColumn::of_type(decoder) {
        if let Some(index) = find_compatible(values, &earlier)
            && let Some((ty, digits)) = values[index].union(&earlier)
        {
            values[index].column.ty = ty;
            values[index].digits = digits;
        } else {
            values.push(earlier);
        }
    }
}

/// The first of `values` that has a member's name and can share a type with it.
pub(super) fn find_compatible(values: &[ValueColumn], member: &ValueColumn) -> Option<usize> {
    values.iter().position(|column| column.name == member.name && column.union(member).is_some())
}

fn is_number(ty: ColumnType) -> bool {
    is_integer(ty) || matches!(ty, ColumnType::F32 | ColumnType::F64)
}

pub(super) fn is_integer(ty: ColumnType) -> bool {
    matches!(ty, ColumnType::I64 | ColumnType::U64)
}

/// The Arrow field of a value column, under a name that it adds to `taken`.
///
/// A name that is taken gets an underscore: `time_`. A column `is_superseded` if its member has
/// since changed to an incompatible type. It then gets a suffix, as in row tables: `level_string`.
pub(super) fn sql_field(
    column: &ValueColumn,
    is_superseded: bool,
    taken: &mut HashSet<String>,
) -> Field {
    let mut name = column.name.clone();
    if is_superseded {
        name.push_str(match column.ty {
            _ if column.is_decimal() => "_decimal",
            ColumnType::Bool => "_boolean",
            ColumnType::Text => "_string",
            ColumnType::Json => "_json",
            ColumnType::Bytes => "_bytes",
            _ => "_number",
        });
    }
    while !taken.insert(name.clone()) {
        name.push('_');
    }

    let ty = match column.ty {
        _ if let Some(digits) = column.digits => digits.data_type(),
        ColumnType::Bool => DataType::Boolean,
        ColumnType::I64 => DataType::Int64,
        ColumnType::U64 => DataType::UInt64,
        ColumnType::F32 => DataType::Float32,
        ColumnType::F64 => DataType::Float64,
        ColumnType::Text | ColumnType::Json => DataType::Utf8,
        ColumnType::Bytes => DataType::Binary,
    };

    let mut metadata = HashMap::new();
    if column.ty == ColumnType::Json {
        metadata.insert(JSON_MARK.to_owned(), String::new());
    }
    if let Some(unit) = &column.unit {
        metadata.insert("unit".to_owned(), unit.clone());
    }
    // Nullable: an optional member, or a sample that does not decode.
    Field::new(name, ty, true).with_metadata(metadata)
}
