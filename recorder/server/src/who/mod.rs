//! Who may do what: tokens on disk, and what a request says of itself.

mod caller;
pub mod credential;
pub mod permission;
pub mod tokens;

pub use caller::{Caller, Guard};
pub use permission::{Authorized, ClusterAdmin, PerRequest, Permission, Read, Write};
