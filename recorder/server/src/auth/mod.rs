//! Authentication and authorization: API tokens, credentials and permissions.

mod authentication;
pub mod authorization;
pub mod credential;
pub mod tokens;

pub use authentication::{Authenticator, Caller};
pub use authorization::{
    Authorized, BoardAdmin, ClusterAdmin, PerRequest, Permission, QueryAdmin, Read, RestoreAdmin,
    Write,
};
