//! The numbers of a sequence as fields: `effort[knee]` if another sequence names them, and `effort[1]` otherwise.

use tidewire_idl::{Column, ColumnType, TypeHandle, Value};

use crate::elements::is_number;
use crate::slots::Slots;

/// A longer sequence is a scan or a picture, whose elements are no signals of their own.
const MAX_ELEMENTS: usize = 64;
/// The members that name the elements of the sequences beside them, as in ROS 2's `JointState`.
const NAME_LISTS: [&str; 3] = ["name", "names", "joint_names"];

pub(crate) struct NumberList {
    name: String,
    pub column: usize,
    names_column: Option<usize>,
    /// Those of the current sample, up to one more than the limit.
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
        let parent = &name[..name.rfind('.').map_or(0, |dot| dot + 1)];
        let names_column = [parent, ""].into_iter().find_map(|prefix| {
            columns.iter().position(|other| {
                let member = other.name.strip_prefix(prefix).unwrap_or_default();
                other.ty == ColumnType::Json && NAME_LISTS.contains(&member)
            })
        });
        Some(Self { name, column, names_column, values: Vec::new(), names: Vec::new() })
    }

    pub fn has_names(&self) -> bool {
        self.names_column.is_some()
    }

    pub fn clear(&mut self) {
        self.values.clear();
        self.names.clear();
    }

    /// Takes any column of the current sample.
    pub fn take(&mut self, column: usize, value: &Value) {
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
        if self.values.len() > MAX_ELEMENTS && slots.filter.is_some() {
            return slots.leave_out(&self.name);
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
