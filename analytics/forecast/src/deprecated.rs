//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `Predictor`")]
pub use crate::Predictor as Way;
