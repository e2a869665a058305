//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `catch_panic`")]
pub use crate::catch_panic as unharmed;
