//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `ObjectStorage`")]
pub type Place = crate::ObjectStorage;
#[doc(hidden)]
#[deprecated(note = "use `Mover`")]
pub type Moving = crate::Mover;
#[doc(hidden)]
#[deprecated(note = "use `TieringPolicy`")]
pub type Wanted = crate::TieringPolicy;
#[doc(hidden)]
#[deprecated(note = "use `FailedObject`")]
pub type Wrong = crate::FailedObject;
#[doc(hidden)]
#[deprecated(note = "use `abandon_lost`")]
pub use crate::abandon_lost as give_up;
#[doc(hidden)]
#[deprecated(note = "use `offload`")]
pub use crate::offload as send;
#[doc(hidden)]
#[deprecated(note = "use `recall`")]
pub use crate::recall as bring_back;
#[doc(hidden)]
#[deprecated(note = "use `remote_volumes`")]
pub use crate::remote_volumes as lender;
