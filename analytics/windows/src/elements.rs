//! Looks up what a path such as `poses[0].position.x` leads to in a type.
//!
//! A type's flat columns end at each sequence. These functions look inside, so that an extractor
//! can tell whether an element is a number. A negative index counts from the end.

use tidewire_idl::TypeHandle;
use tidewire_idl::cdr::{FieldStep, FieldType, Fields};

/// Whether a path such as `poses[0].position.x` or `ranges[-1]` leads to a number.
pub(crate) fn is_number(ty: &TypeHandle, path: &str) -> bool {
    scalar_type(ty, path)
        .is_some_and(|ty| !matches!(ty, FieldType::Char | FieldType::Text | FieldType::Enum { .. }))
}

/// Whether a path leads to a number, a text or another single value.
pub(crate) fn is_scalar(ty: &TypeHandle, path: &str) -> bool {
    scalar_type(ty, path).is_some()
}

/// The type of the single value at `path`, or `None` if the path leads to no such value.
fn scalar_type(ty: &TypeHandle, path: &str) -> Option<FieldType> {
    let steps: Vec<FieldStep> = path.split(['.', '[']).map(parse_step).collect::<Option<_>>()?;
    let mut fields = Fields::new(ty).ok()?;
    let field = fields.add(&steps).ok()?;
    Some(fields.get(field)?.ty.clone())
}

/// Parses a member's name, or an index with its closing bracket, such as `3]`.
fn parse_step(part: &str) -> Option<FieldStep> {
    let Some(index) = part.strip_suffix(']') else {
        return Some(FieldStep::Member(part.to_owned()));
    };
    let index: isize = index.parse().ok()?;

    // Only the bounds matter here, and -1 is within them exactly if 0 is, -2 if 1 is, and so on.
    let from_start = if index < 0 { -(index + 1) } else { index };
    Some(FieldStep::Index(from_start as usize))
}
