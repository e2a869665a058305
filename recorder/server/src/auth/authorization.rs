//! Authorization: the one check of what a caller may do.
//!
//! The router has no state. A handler reaches the store only through [`Authorized`], so it does not
//! compile until it names the permission that it needs.

use std::marker::PhantomData;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::response::Response;
use hyper::http::request::Parts;
use tidewire_store::DATABASE;
use tidewire_store::tables::names_database;

use super::Caller;
use super::tokens::Scope;
use crate::api_error::ApiError;
use crate::context::ServerContext;

/// What a request would do.
#[derive(Clone, Copy, Debug)]
pub enum Permission<'a> {
    /// Query. The caller's [read scope](Caller::read_scope) determines which tables.
    Read,
    /// Write. The caller's [`batch`](Caller::batch) determines which tables.
    Write,
    /// Write into this database.
    WriteInto(&'a str),
    /// Create this database, with the default retention.
    CreateDatabase(&'a str),
    /// Delete, drop, change retention or change the cluster. Holds the action, for the error
    /// message.
    Admin(&'a str),
}

impl Permission<'_> {
    /// The message for a caller that lacks this permission.
    fn refusal(self) -> String {
        match self {
            Self::Read => "this token may only write".to_owned(),
            Self::Write => "this token may only read".to_owned(),
            Self::WriteInto(name) => format!(
                "this token may not write into {name:?}: that requires one with --write '{name}.*'"
            ),
            Self::CreateDatabase(name) => format!(
                "this token may not CREATE DATABASE {name:?}: that requires one with admin, \
                 or with --write '{name}.*'"
            ),
            Self::Admin(action) => {
                format!("this token may not {action}: that requires one with admin")
            }
        }
    }
}

impl Scope {
    pub(super) fn check(&self, permission: Permission<'_>) -> Result<(), ApiError> {
        if self.allows(permission) {
            return Ok(());
        }
        Err(ApiError::new(403, permission.refusal()))
    }

    fn allows(&self, permission: Permission<'_>) -> bool {
        if self.admin {
            return true;
        }
        match permission {
            Permission::Read => !self.read.is_empty(),
            Permission::Write => !self.write.is_empty(),
            Permission::WriteInto(name) => {
                self.write.iter().any(|pattern| can_match_in(pattern, name))
            }
            Permission::CreateDatabase(name) => {
                self.write.iter().any(|pattern| names_database(pattern, name))
            }
            Permission::Admin(_) => false,
        }
    }
}

/// Whether a token's pattern can match any table of a database. Tables are named `DATABASE.TABLE`,
/// except in the default database, where any pattern may match.
fn can_match_in(pattern: &str, database: &str) -> bool {
    let prefix = format!("{database}.");
    let wildcard_covers_prefix =
        pattern.split_once('*').is_some_and(|(head, _)| prefix.starts_with(head));
    database == DATABASE || wildcard_covers_prefix || pattern.starts_with(&prefix)
}

/// What a route needs before its handler runs.
pub trait Requirement {
    const PERMISSION: Option<Permission<'static>>;
}

pub struct Read;
pub struct Write;
pub struct ClusterAdmin;
pub struct AlertAdmin;
pub struct BoardAdmin;
pub struct QueryAdmin;
pub struct RestoreAdmin;
/// The permission depends on the request, so the handler calls [`Caller::authorize`].
pub struct PerRequest;

impl Requirement for Read {
    const PERMISSION: Option<Permission<'static>> = Some(Permission::Read);
}

impl Requirement for Write {
    const PERMISSION: Option<Permission<'static>> = Some(Permission::Write);
}

impl Requirement for ClusterAdmin {
    const PERMISSION: Option<Permission<'static>> = Some(Permission::Admin("change the cluster"));
}

impl Requirement for AlertAdmin {
    const PERMISSION: Option<Permission<'static>> =
        Some(Permission::Admin("change or test alert rules"));
}

impl Requirement for BoardAdmin {
    const PERMISSION: Option<Permission<'static>> = Some(Permission::Admin("change boards"));
}

impl Requirement for QueryAdmin {
    const PERMISSION: Option<Permission<'static>> =
        Some(Permission::Admin("list or cancel queries"));
}

impl Requirement for RestoreAdmin {
    const PERMISSION: Option<Permission<'static>> = Some(Permission::Admin("restore a backup"));
}

impl Requirement for PerRequest {
    const PERMISSION: Option<Permission<'static>> = None;
}

/// Marks a request as authenticated. Only [`Authorized`] can unwrap it.
#[derive(Clone)]
pub struct Authenticated(Arc<ServerContext>, Caller);

impl Authenticated {
    pub fn new(context: Arc<ServerContext>, caller: Caller) -> Self {
        Self(context, caller)
    }

    fn authorize<R: Requirement>(self) -> Result<Authorized<R>, ApiError> {
        let Self(context, caller) = self;
        if let Some(permission) = R::PERMISSION {
            caller.authorize(permission)?;
        }
        Ok(Authorized { context, caller, requirement: PhantomData })
    }
}

/// The server's state, for a caller that meets a requirement.
pub struct Authorized<R> {
    pub context: Arc<ServerContext>,
    pub caller: Caller,
    requirement: PhantomData<R>,
}

impl<R: Requirement> FromRequestParts<()> for Authorized<R> {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, (): &()) -> Result<Self, Response> {
        let authorized = match parts.extensions.remove::<Authenticated>() {
            Some(authenticated) => authenticated.authorize(),
            None => Err(ApiError::unauthorized("the sender is not known")),
        };
        authorized.map_err(|error| error.into_response_for(parts.uri.path(), &parts.headers))
    }
}
