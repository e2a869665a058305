//! The fields of an extractor, and the place of each in a row.

use std::collections::{BTreeSet, HashMap};

/// A source that invents names must not fill the memory.
const MAX_FIELDS: usize = 5000;
const MAX_LEFT_OUT: usize = 64;

/// Says whether a field is read, by its name.
pub type FieldFilter = fn(&str) -> bool;

#[derive(Default)]
pub(crate) struct Slots {
    pub names: Vec<String>,
    places: HashMap<String, usize>,
    /// If there is one, a field that passes it is added when a sample first has it.
    pub filter: Option<FieldFilter>,
    pub left_out: BTreeSet<String>,
}

impl Slots {
    /// Returns its place, also if it has one already.
    pub fn add(&mut self, name: &str) -> usize {
        *self.places.entry(name.to_owned()).or_insert_with(|| {
            self.names.push(name.to_owned());
            self.names.len() - 1
        })
    }

    /// Puts the value of a field into a row, and returns whether that field is read.
    pub fn set(&mut self, row: &mut Vec<f64>, name: &str, value: f64) -> bool {
        let place = match (self.places.get(name), self.filter) {
            (Some(place), _) => *place,
            (None, None) => return false,
            (None, Some(is_wanted)) if self.names.len() < MAX_FIELDS && is_wanted(name) => {
                self.add(name)
            }
            (None, Some(_)) => {
                self.leave_out(name);
                return false;
            }
        };
        row.resize(self.names.len(), f64::NAN);
        row[place] = value;
        true
    }

    pub fn leave_out(&mut self, name: &str) {
        if self.left_out.len() < MAX_LEFT_OUT && !self.left_out.contains(name) {
            self.left_out.insert(name.to_owned());
        }
    }
}
