//! Collects the columns of one decoded sample into a row, for an extractor.
//!
//! The decoder calls [`RowSink`] once for each flat column. The column's role says whether its
//! value is a number of the row, the collection point, or part of the *group*: the other key
//! fields, which tell apart the series of one collection point.

use std::fmt::{Display, Write};

use tidewire_idl::{Column, ColumnSink, ColumnType, Decimal, Value};

use crate::Extracted;
use crate::list::NumberList;
use crate::selection::{ElementPath, FieldSelection};
use crate::slots::Slots;

#[derive(Clone, Copy, PartialEq)]
enum ColumnRole {
    Skip,
    Point,
    Group,
    /// The column is the value at this index of the row.
    Value(usize),
}

impl ColumnRole {
    /// The role of a column that is not selected as a value.
    fn of_unselected(column: &Column) -> Self {
        if !column.key {
            Self::Skip
        } else if column.name == "point" && column.ty == ColumnType::Text {
            Self::Point
        } else {
            Self::Group
        }
    }
}

/// The row of the current sample. The buffers are reused for the next one.
#[derive(Default)]
pub(crate) struct RowSink {
    /// The role of each column.
    roles: Vec<ColumnRole>,
    elements: Vec<ElementPath>,
    lists: Vec<NumberList>,
    values: Vec<f64>,
    point: String,
    group: String,
}

impl RowSink {
    /// Creates a sink for the selected fields, and adds them to `slots`.
    pub fn new(columns: &[Column], selection: FieldSelection, slots: &mut Slots) -> Self {
        let mut roles: Vec<_> = columns.iter().map(ColumnRole::of_unselected).collect();
        for field in selection.fields {
            let slot = slots.add(&field.name);
            if let Some(column) = field.column {
                roles[column] = ColumnRole::Value(slot);
            }
        }
        Self { roles, elements: selection.elements, lists: selection.lists, ..Self::default() }
    }

    pub fn has_group(&self) -> bool {
        self.roles.contains(&ColumnRole::Group)
    }

    /// Starts a row of `width` missing values.
    pub fn begin_row(&mut self, width: usize) {
        self.point.clear();
        self.group.clear();
        self.values.clear();
        self.values.resize(width, f64::NAN);
        self.lists.iter_mut().for_each(NumberList::clear);
    }

    /// Returns the row, once all columns are decoded.
    pub fn finish_row(&mut self, slots: &mut Slots) -> Extracted<'_> {
        // The lists had to wait, since the names of their elements may be in a later column.
        for list in &self.lists {
            list.fill(slots, &mut self.values);
        }
        Extracted {
            point: self.roles.contains(&ColumnRole::Point).then_some(self.point.as_str()),
            group: &self.group,
            values: &self.values,
            concerned: !self.values.is_empty(),
        }
    }

    fn take_number(&mut self, column: usize, value: f64) {
        match self.roles[column] {
            ColumnRole::Value(slot) => self.values[slot] = value,
            ColumnRole::Group => self.append_to_group(&value),
            ColumnRole::Skip | ColumnRole::Point => {}
        }
    }

    fn append_to_group(&mut self, part: &dyn Display) {
        if !self.group.is_empty() {
            self.group.push('/');
        }
        // Writing to a String cannot fail.
        let _ = write!(self.group, "{part}");
    }
}

/// Integer and decimal keys do not pass through a float, whose rounding would merge their series.
impl ColumnSink for RowSink {
    fn null(&mut self, _column: usize) {}

    fn bool(&mut self, column: usize, value: bool) {
        self.take_number(column, f64::from(value));
    }

    fn i64(&mut self, column: usize, value: i64) {
        match self.roles[column] {
            ColumnRole::Group => self.append_to_group(&value),
            _ => self.take_number(column, value as f64),
        }
    }

    fn u64(&mut self, column: usize, value: u64) {
        match self.roles[column] {
            ColumnRole::Group => self.append_to_group(&value),
            _ => self.take_number(column, value as f64),
        }
    }

    fn f32(&mut self, column: usize, value: f32) {
        self.take_number(column, f64::from(value));
    }

    fn f64(&mut self, column: usize, value: f64) {
        self.take_number(column, value);
    }

    fn decimal(&mut self, column: usize, value: Decimal) {
        match self.roles[column] {
            ColumnRole::Group => self.append_to_group(&value),
            _ => self.take_number(column, value.to_f64()),
        }
    }

    fn text(&mut self, column: usize, value: &str) {
        match self.roles[column] {
            ColumnRole::Point => self.point.push_str(value),
            ColumnRole::Group => self.append_to_group(&value),
            ColumnRole::Skip | ColumnRole::Value(_) => {}
        }
    }

    fn bytes(&mut self, _column: usize, _value: &[u8]) {}

    fn nested(&mut self, column: usize, value: &Value) {
        if self.roles[column] == ColumnRole::Group {
            self.append_to_group(&value.to_json());
        }
        for list in &mut self.lists {
            list.offer_column(column, value);
        }
        for element in self.elements.iter().filter(|element| element.column == column) {
            let number = value.get(&element.path).and_then(Value::as_f64);
            self.values[element.slot] = number.unwrap_or(f64::NAN);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integer_keys_keep_all_their_digits() {
        let mut sink = RowSink { roles: vec![ColumnRole::Group; 3], ..RowSink::default() };
        sink.i64(0, 7);
        sink.i64(1, -9_007_199_254_740_993);
        sink.u64(2, u64::MAX);
        assert_eq!(sink.group, "7/-9007199254740993/18446744073709551615");
    }
}
