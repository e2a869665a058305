//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `result`")]
pub use crate::result as answer;
