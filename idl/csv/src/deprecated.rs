//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `RowError`")]
pub type Misfit = crate::RowError;
