//! Names of earlier releases.

#[doc(hidden)]
#[deprecated(note = "use `LineError`")]
pub type Mistake = crate::LineError;

#[doc(hidden)]
#[deprecated(note = "use `Outage`")]
pub type Away = crate::Outage;

#[doc(hidden)]
#[deprecated(note = "use `QueryResult`")]
pub type Answered = crate::QueryResult;

#[doc(hidden)]
#[deprecated(note = "use `Compression`")]
pub use crate::Compression as Packing;
