//! Numbers inside sequences, by their paths.

use tidewire_idl::TypeHandle;
use tidewire_idl::cdr::{FieldStep, FieldType, Fields};

/// Whether a path such as `poses[0].position.x` or `ranges[-1]` leads to a number.
pub(crate) fn is_number(ty: &TypeHandle, path: &str) -> bool {
    leaf(ty, path)
        .is_some_and(|ty| !matches!(ty, FieldType::Char | FieldType::Text | FieldType::Enum { .. }))
}

/// Whether it leads to a number, a text or another single value.
pub(crate) fn is_scalar(ty: &TypeHandle, path: &str) -> bool {
    leaf(ty, path).is_some()
}

fn leaf(ty: &TypeHandle, path: &str) -> Option<FieldType> {
    let step = |part: &str| match part.strip_suffix(']') {
        // An index from the end has the same bounds as its counterpart from the start.
        Some(index) => index.parse().ok().map(|it: isize| FieldStep::Index(it.max(!it) as usize)),
        None => Some(FieldStep::Member(part.to_owned())),
    };

    let steps: Vec<FieldStep> = path.split(['.', '[']).map(step).collect::<Option<_>>()?;
    let mut fields = Fields::new(ty).ok()?;
    let field = fields.add(&steps).ok()?;
    Some(fields.get(field)?.ty.clone())
}
