//! Numbers inside sequences, by their paths.

use tidewire_idl::cdr::{FieldStep, FieldType, FieldValue, Fields};
use tidewire_idl::{CdrError, TypeHandle};

pub(crate) struct Elements {
    fields: Fields,
    /// The index of each field, and its place among the values of a row.
    slots: Vec<(usize, usize)>,
}

impl Elements {
    /// Adds a path such as `poses[0].position.x`. `None` if it leads to no number.
    pub fn add(this: &mut Option<Self>, ty: &TypeHandle, path: &str, slot: usize) -> Option<()> {
        let this = match this {
            Some(this) => this,
            None => this.insert(Self { fields: Fields::new(ty).ok()?, slots: Vec::new() }),
        };
        let step = |part: &str| match part.strip_suffix(']') {
            Some(index) => index.parse().ok().map(FieldStep::Index),
            None => Some(FieldStep::Member(part.to_owned())),
        };
        let steps: Vec<FieldStep> = path.split(['.', '[']).map(step).collect::<Option<_>>()?;
        let field = this.fields.add(&steps).ok()?;
        let ty = &this.fields.get(field)?.ty;
        let is_number = !matches!(ty, FieldType::Char | FieldType::Text | FieldType::Enum { .. });
        is_number.then(|| this.slots.push((field, slot)))
    }

    /// An element beyond the end of its sequence is NaN.
    pub fn read(&self, payload: &[u8], values: &mut [f64]) -> Result<(), CdrError> {
        let mut found = vec![FieldValue::Null; self.fields.len()];
        self.fields.read(payload, &mut found)?;
        for (field, slot) in &self.slots {
            values[*slot] = match found[*field] {
                FieldValue::Bool(value) => f64::from(u8::from(value)),
                FieldValue::I64(value) => value as f64,
                FieldValue::U64(value) => value as f64,
                FieldValue::F32(value) => value.into(),
                FieldValue::F64(value) => value,
                _ => f64::NAN,
            };
        }
        Ok(())
    }
}
