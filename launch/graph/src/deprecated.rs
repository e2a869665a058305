//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `Placement`")]
pub type Wishes = crate::Placement;
