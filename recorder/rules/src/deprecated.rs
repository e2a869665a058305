//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `RuleEngine`")]
pub type Keeper = crate::RuleEngine;
