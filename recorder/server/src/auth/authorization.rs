//! Authorization: the one check of what a caller may do.
//!
//! The router has no state. A handler reaches the store only through [`Authorized`], so it does not compile until it names the
//! permission that it needs.

use std::marker::PhantomData;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::response::Response;
use hyper::http::request::Parts;
use tidewire_store::DATABASE;
use tidewire_store::tables::names_database;

use super::Caller;
use super::tokens::Scope;
use crate::response::ApiError;
use crate::routes::Shared;

/// What a request would do.
#[derive(Clone, Copy, Debug)]
pub enum Permission<'a> {
    /// Query. The caller's [read scope](Caller::sight) determines which tables.
    Read,
    /// Write. The caller's [`batch`](Caller::batch) determines which tables.
    Write,
    /// Write into this database.
    WriteInto(&'a str),
    /// Create this database, with the default retention.
    CreateDatabase(&'a str),
    /// Delete, drop, change retention or change the cluster. Holds the action, for the error message.
    Admin(&'a str),
}

impl Scope {
    pub(super) fn check(&self, permission: Permission<'_>) -> Result<(), ApiError> {
        let refusal = match permission {
            _ if self.admin => return Ok(()),
            Permission::Read if !self.read.is_empty() => return Ok(()),
            Permission::Read => "this token may only write".to_owned(),
            Permission::Write if !self.write.is_empty() => return Ok(()),
            Permission::Write => "this token may only read".to_owned(),
            Permission::WriteInto(name) if self.write.iter().any(|it| reaches(it, name)) => {
                return Ok(());
            }
            Permission::WriteInto(name) => {
                format!(
                    "this token may not write into {name:?}: that requires one with --write '{name}.*'"
                )
            }
            Permission::CreateDatabase(name)
                if self.write.iter().any(|it| names_database(it, name)) =>
            {
                return Ok(());
            }
            Permission::CreateDatabase(name) => format!(
                "this token may not CREATE DATABASE {name:?}: that requires one with admin, or with --write '{name}.*'"
            ),
            Permission::Admin(what) => {
                format!("this token may not {what}: that requires one with admin")
            }
        };
        Err(ApiError::new(403, refusal))
    }
}

/// Whether a pattern can match a table of a database.
fn reaches(pattern: &str, database: &str) -> bool {
    let prefix = format!("{database}.");
    let fits_prefix = pattern.split_once('*').is_some_and(|(head, _)| prefix.starts_with(head));
    database == DATABASE || fits_prefix || pattern.starts_with(&prefix)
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
/// It depends on the request: the handler calls [`Caller::authorize`].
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
pub struct Authenticated(Arc<Shared>, Caller);

impl Authenticated {
    pub fn new(shared: Arc<Shared>, caller: Caller) -> Self {
        Self(shared, caller)
    }
}

/// The server's state, for a caller that meets a requirement.
pub struct Authorized<R> {
    pub shared: Arc<Shared>,
    pub caller: Caller,
    requirement: PhantomData<R>,
}

impl<R: Requirement> FromRequestParts<()> for Authorized<R> {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, (): &()) -> Result<Self, Response> {
        let known = parts
            .extensions
            .remove()
            .ok_or_else(|| ApiError::unauthorized("the sender is not known"));
        let checked = known.and_then(|Authenticated(shared, caller)| {
            R::PERMISSION.map_or(Ok(()), |permission| caller.authorize(permission))?;
            Ok(Self { shared, caller, requirement: PhantomData })
        });
        checked.map_err(|problem| problem.refuse(parts.uri.path(), &parts.headers))
    }
}
