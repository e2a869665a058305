//! The fields of an extractor, each with its *slot*: its index among the values of a row.
//!
//! Lines and sequences bring new fields while samples are read. These get slots at the end, so a
//! field never moves and rows only get longer.

use std::collections::{BTreeSet, HashMap};

/// A source that invents names must not fill the memory.
const MAX_FIELDS: usize = 5000;
const MAX_LEFT_OUT: usize = 64;

/// Says whether a field is read, by its name.
pub type FieldFilter = fn(&str) -> bool;

#[derive(Default)]
pub(crate) struct Slots {
    /// The name of the field in each slot.
    pub names: Vec<String>,
    by_name: HashMap<String, usize>,
    /// A field that passes this is added when a sample first has it. Without a filter, unknown
    /// fields are ignored.
    pub filter: Option<FieldFilter>,
    /// Names that were met and are not read, so that the user can be told.
    pub left_out: BTreeSet<String>,
}

impl Slots {
    /// Returns the slot of a field, which is added if it is new.
    pub fn add(&mut self, name: &str) -> usize {
        *self.by_name.entry(name.to_owned()).or_insert_with(|| {
            self.names.push(name.to_owned());
            self.names.len() - 1
        })
    }

    /// Puts the value of a field into a row, and returns whether that field is read.
    pub fn set(&mut self, row: &mut Vec<f64>, name: &str, value: f64) -> bool {
        let Some(slot) = self.find_or_admit(name) else { return false };
        row.resize(self.names.len(), f64::NAN);
        row[slot] = value;
        true
    }

    fn find_or_admit(&mut self, name: &str) -> Option<usize> {
        if let Some(slot) = self.by_name.get(name) {
            return Some(*slot);
        }

        let is_wanted = self.filter?;
        if self.names.len() < MAX_FIELDS && is_wanted(name) {
            Some(self.add(name))
        } else {
            self.leave_out(name);
            None
        }
    }

    pub fn leave_out(&mut self, name: &str) {
        if self.left_out.len() < MAX_LEFT_OUT && !self.left_out.contains(name) {
            self.left_out.insert(name.to_owned());
        }
    }
}
