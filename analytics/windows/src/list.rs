//! Reads the numbers of a sequence as fields of a row, for an extractor.
//!
//! An element is called `effort[knee]` if another sequence of the sample names it, and `effort[1]`
//! otherwise. A named joint thus keeps its field when the order of the joints changes.

use tidewire_idl::{Column, ColumnType, TypeHandle, Value};

use crate::elements::is_number;
use crate::slots::Slots;

/// A longer sequence is a scan or a picture, whose elements are no signals of their own.
const MAX_ELEMENTS: usize = 64;
/// The members that name the elements of the sequences beside them, as in ROS 2's `JointState`.
const NAME_LISTS: [&str; 3] = ["name", "names", "joint_names"];

/// A column that is a sequence of numbers, and its content in the current sample.
pub(crate) struct NumberList {
    /// The name and the index of the column.
    name: String,
    pub column: usize,
    /// The index of the column that names the elements.
    names_column: Option<usize>,
    /// The elements. One more than [`MAX_ELEMENTS`] is kept, to show that there are too many.
    values: Vec<f64>,
    names: Vec<String>,
}

impl NumberList {
    /// `None` unless the column is a sequence of numbers.
    pub fn of(ty: &TypeHandle, columns: &[Column], column: usize) -> Option<Self> {
        let name = columns[column].name.clone();
        if columns[column].ty != ColumnType::Json || !is_number(ty, &format!("{name}[0]")) {
            return None;
        }

        // Names in the same struct win over those at the top of the message.
        let parent = &name[..name.rfind('.').map_or(0, |dot| dot + 1)];
        let names_column = find_names(columns, parent).or_else(|| find_names(columns, ""));
        Some(Self { name, column, names_column, values: Vec::new(), names: Vec::new() })
    }

    pub fn has_names(&self) -> bool {
        self.names_column.is_some()
    }

    pub fn clear(&mut self) {
        self.values.clear();
        self.names.clear();
    }

    /// Keeps a column of the current sample if it holds this list's numbers or their names.
    pub fn offer_column(&mut self, column: usize, value: &Value) {
        let Value::Sequence(elements) = value else { return };
        let elements = elements.iter().take(MAX_ELEMENTS + 1);
        if column == self.column {
            self.values.extend(elements.map(|element| element.as_f64().unwrap_or(f64::NAN)));
        } else if Some(column) == self.names_column {
            self.names
                .extend(elements.map(|element| element.as_str().unwrap_or_default().to_owned()));
        }
    }

    /// Puts the numbers of the current sample into its row.
    pub fn fill(&self, slots: &mut Slots, row: &mut Vec<f64>) {
        // Without a filter the user has named the elements, so the length is no reason to skip
        // them.
        if self.values.len() > MAX_ELEMENTS && slots.filter.is_some() {
            slots.leave_out(&self.name);
            return;
        }

        for (index, value) in self.values.iter().enumerate() {
            let field = match self.names.get(index) {
                // A name that is a number would be read as an index.
                Some(name) if !name.is_empty() && name.parse::<i64>().is_err() => {
                    format!("{}[{name}]", self.name)
                }
                _ => format!("{}[{index}]", self.name),
            };
            slots.set(row, &field, *value);
        }
    }
}

/// The index of the first list of names among the members of the struct at `prefix`.
fn find_names(columns: &[Column], prefix: &str) -> Option<usize> {
    columns.iter().position(|column| {
        let member = column.name.strip_prefix(prefix).unwrap_or_default();
        column.ty == ColumnType::Json && NAME_LISTS.contains(&member)
    })
}
