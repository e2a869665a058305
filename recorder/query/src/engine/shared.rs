//! The state that the queries of one engine share.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use tidewire_store::StoreError;
use tidewire_store::replication::shards::{self, Share};

use super::execute::MAX_RETRIES;
use crate::distributed::Coordinator;
use crate::error::QueryError;
use crate::rollup;
use crate::source::shards::{Attempt, Groups, Session};
use crate::source::{Catalog, ReadScope, ReaderPool, SqlNameCache};
use crate::sql::{MemoryBudget, Sessions, Shortcut};

pub(super) struct Shared {
    pub dir: PathBuf,
    pub pool: Arc<ReaderPool>,
    pub memory: MemoryBudget,
    /// Set if the engine has peers.
    pub coordinator: OnceLock<Coordinator>,
    /// Set if it reads the share in its folder alone.
    pub is_local: OnceLock<()>,
    /// Set by tests.
    pub disabled: OnceLock<Vec<Shortcut>>,
    /// Built for the first SQL statement.
    pub sessions: OnceLock<Sessions>,
    pub names: SqlNameCache,
}

impl Shared {
    /// The tables of the recording, or of all groups if it is a share of a cluster.
    pub fn catalog(
        &self,
        scope: &ReadScope,
        attempt: &Arc<Attempt>,
    ) -> Result<Catalog, QueryError> {
        if self.pool.is_replica() {
            let session =
                self.pool.groups.get().map(|it| Session::start(it, attempt, scope.is_partial()));
            return match session.transpose().map_err(|error| self.failed(error))?.flatten() {
                Some(session) => Ok(Catalog::of_groups(session, scope)),
                None => self.own_catalog(scope),
            };
        }
        let lacks = Share::lacks(&self.dir).filter(|_| self.is_local.get().is_none());
        let Some(lacks) = lacks else { return self.own_catalog(scope) };
        match self.find_cluster(scope, attempt) {
            Ok(session) => Ok(Catalog::of_groups(session, scope)),
            Err(why) => {
                let own = self.own_catalog(scope)?;
                own.diagnostics.report(format_args!("{lacks} ({why})"));
                Ok(own)
            }
        }
    }

    /// A session in the cluster of a folder, if any of its groups runs.
    fn find_cluster(
        &self,
        scope: &ReadScope,
        attempt: &Arc<Attempt>,
    ) -> Result<Arc<Session>, String> {
        let groups = match self.pool.groups.get() {
            Some(groups) => groups,
            None => {
                let found = shards::find(&self.dir)?;
                self.pool.groups.get_or_init(|| Groups::new(found))
            }
        };
        let session =
            Session::start(groups, attempt, scope.is_partial()).map_err(|it| it.to_string())?;
        let session = session.filter(|it| it.descriptions().next().is_some());
        session.ok_or_else(|| {
            "no recorder of the cluster responds, or they need TIDEWIRE_CLUSTER_SECRET".to_owned()
        })
    }

    /// Runs `query` again as long as another attempt may succeed.
    pub fn retrying<T>(
        &self,
        scope: &ReadScope,
        query: impl Fn(Catalog) -> Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        let mut attempt = Attempt::first();
        let mut retries = 0;
        loop {
            let lost = self.pool.lost_files();
            match self.catalog(scope, &attempt).and_then(&query) {
                Err(_) if let Some(next) = attempt.next() => attempt = next,
                Err(_) if self.pool.lost_files() != lost && retries < MAX_RETRIES => retries += 1,
                result => return result,
            }
        }
    }

    pub fn own_catalog(&self, scope: &ReadScope) -> Result<Catalog, QueryError> {
        self.pool.snapshot(scope).map(Catalog::new).map_err(|error| self.failed(error))
    }

    pub fn sessions(&self) -> datafusion::error::Result<&Sessions> {
        if let Some(sessions) = self.sessions.get() {
            return Ok(sessions);
        }
        let disabled = self.disabled.get().map_or(&[][..], Vec::as_slice);
        let mut sessions = Sessions::new(self.memory.runtime.clone(), disabled)?;
        rollup::register(sessions.state_mut())?;
        Ok(self.sessions.get_or_init(|| sessions))
    }

    pub fn failed(&self, source: StoreError) -> QueryError {
        QueryError::Store { dir: self.dir.clone(), source }
    }
}
