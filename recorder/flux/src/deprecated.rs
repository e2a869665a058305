//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `Request`")]
pub type Question = crate::Request;
#[doc(hidden)]
#[deprecated(note = "use `execute`")]
pub use crate::execute as answer;
#[doc(hidden)]
#[deprecated(note = "use `StatementRunner`")]
pub type Ask<'a> = crate::StatementRunner<'a>;
