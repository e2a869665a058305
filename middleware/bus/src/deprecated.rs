//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `trim_writers`")]
pub use crate::trim_writers as tidy_writers;
