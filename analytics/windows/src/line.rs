//! Reads a line of line protocol into a row, for an extractor.
//!
//! Unlike a typed sample, each line names its own fields, and may have only some of its table's.

use tidewire_idl::CdrError;
use tidewire_types::line::{RowRef, ScalarRef};

use crate::Extracted;
use crate::slots::Slots;

/// Reads samples of `tidewire::line::Row` into buffers that it reuses.
#[derive(Default)]
pub(crate) struct LineReader {
    values: Vec<f64>,
    point: String,
    tags: String,
}

impl LineReader {
    /// Reads the numeric fields that `slots` accepts. The tags become the row's group, so each set
    /// of tags is a series.
    pub fn read(&mut self, slots: &mut Slots, payload: &[u8]) -> Result<Extracted<'_>, CdrError> {
        let line = RowRef::decode(payload)?;

        self.values.clear();
        self.values.resize(slots.names.len(), f64::NAN);
        let mut concerned = false;
        for (name, value) in &line.fields {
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
        self.point.push_str(&line.point);
        self.tags.clear();
        self.tags.push_str(&line.tags);
        Ok(Extracted {
            point: Some(&self.point),
            group: &self.tags,
            values: &self.values,
            concerned,
        })
    }
}
