//! The client behind a request, once it is authenticated. Its *scope* says which topics and tables
//! it may read and write.

use std::sync::Arc;

use tidewire_query::ReadScope;
use tidewire_store::{Batch, Store};
use tokio::sync::watch;

use super::Permission;
use super::authentication::TokenCache;
use super::tokens::{Scope, Token};
use crate::api_error::ApiError;

/// An authenticated client and its scope.
#[derive(Clone, Debug)]
pub struct Caller {
    scope: Arc<Scope>,
    /// This is `None` for a caller that has sent no token.
    token: Option<WatchedToken>,
}

/// Lets a long request notice that its token is no longer valid.
#[derive(Clone, Debug)]
struct WatchedToken {
    token: Arc<Token>,
    valid_tokens: watch::Receiver<TokenCache>,
}

impl Caller {
    /// A caller without any permission.
    pub fn anonymous() -> Self {
        Self { scope: Arc::default(), token: None }
    }

    pub(super) fn without_token(scope: Arc<Scope>) -> Self {
        Self { scope, token: None }
    }

    pub(super) fn with_token(token: Token, valid_tokens: watch::Receiver<TokenCache>) -> Self {
        Self {
            scope: Arc::new(token.scope.clone()),
            token: Some(WatchedToken { token: Arc::new(token), valid_tokens }),
        }
    }

    /// A caller with every permission, for tests and fuzzing.
    pub(crate) fn admin() -> Self {
        Self { scope: Arc::new(Scope::all()), token: None }
    }

    /// Fails with status 403 unless the caller has the permission.
    pub fn authorize(&self, permission: Permission<'_>) -> Result<(), ApiError> {
        self.scope.check(permission)
    }

    /// The tables that the caller's queries may read.
    pub fn read_scope(&self) -> ReadScope {
        if self.reads_all() { ReadScope::all() } else { ReadScope::only(self.scope.read.clone()) }
    }

    pub fn may_read(&self, table: &str) -> bool {
        self.scope.may_read(table)
    }

    pub fn may_write(&self, table: &str) -> bool {
        self.scope.may_write(table)
    }

    pub fn may_silence(&self) -> bool {
        self.token.as_ref().map_or(self.scope.admin, |watched| watched.token.may_silence())
    }

    /// Whether it may read every topic and table.
    pub fn reads_all(&self) -> bool {
        self.scope.admin || self.scope.read.iter().any(|pattern| pattern == "*")
    }

    /// Whether it may write every topic and table.
    pub fn writes_all(&self) -> bool {
        self.scope.admin || self.scope.write.iter().any(|pattern| pattern == "*")
    }

    /// A batch that accepts rows only for the tables that the caller may write.
    pub fn batch(&self, store: &Store) -> Batch {
        if self.writes_all() {
            return store.routed_batch();
        }
        let scope = self.scope.clone();
        let catalog = store.catalog();
        store.routed_batch().restrict(move |table| scope.may_write(&catalog.title(table)))
    }

    /// Waits until the caller's token is revoked or changed, and returns the error to end its
    /// request with. Without a token it waits for ever.
    pub async fn revoked(&self) -> ApiError {
        if let Some(WatchedToken { token, mut valid_tokens }) = self.token.clone()
            && valid_tokens.wait_for(|cache| !cache.list.tokens.contains(&token)).await.is_ok()
        {
            return ApiError::unauthorized("this token was revoked");
        }
        std::future::pending().await
    }
}
