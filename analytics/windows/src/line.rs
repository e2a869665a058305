//! Fields of lines, by name.

use tidewire_idl::CdrError;
use tidewire_types::line::{RowRef, ScalarRef};

use crate::Extracted;
use crate::slots::Slots;

/// Reads chosen fields out of samples of `tidewire::line::Row`.
#[derive(Default)]
pub(crate) struct Line {
    values: Vec<f64>,
    point: String,
    tags: String,
}

impl Line {
    /// The series are the sets of tags.
    pub fn read(&mut self, slots: &mut Slots, payload: &[u8]) -> Result<Extracted<'_>, CdrError> {
        let row = RowRef::decode(payload)?;
        self.values.clear();
        self.values.resize(slots.names.len(), f64::NAN);
        let mut concerned = false;
        for (name, value) in &row.fields {
            let value = match value {
                ScalarRef::Number(value) => *value,
                ScalarRef::Integer(value) => *value as f64,
                ScalarRef::UnsignedInteger(value) => *value as f64,
                ScalarRef::Flag(value) => f64::from(u8::from(*value)),
                ScalarRef::Text(_) => continue,
            };
            concerned |= slots.set(&mut self.values, name, value);
        }
        self.point.clear();
        self.point.push_str(&row.point);
        self.tags.clear();
        self.tags.push_str(&row.tags);
        let (point, group) = (Some(&*self.point), &*self.tags);
        Ok(Extracted { point, group, values: &self.values, concerned })
    }
}
