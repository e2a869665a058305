//! Names of earlier releases.

#[doc(hidden)]
#[deprecated(note = "use `Listener`")]
pub type Door = crate::Listener;
