//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `EmittedRows`")]
pub type Answer = crate::EmittedRows;
