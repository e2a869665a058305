//! Authentication and authorization: API tokens, credentials and permissions.
//!
//! `credential` finds the secret in a request. `authentication` looks it up among the `tokens`,
//! applies the `rate_limit`, and yields a [`Caller`]. `authorization` checks what that caller may
//! do.

mod authentication;
pub mod authorization;
mod caller;
pub mod credential;
mod rate_limit;
pub mod tokens;

pub use authentication::Authenticator;
pub use authorization::{
    Authorized, BoardAdmin, ClusterAdmin, PerRequest, Permission, QueryAdmin, Read, RestoreAdmin,
    Write,
};
pub use caller::Caller;
