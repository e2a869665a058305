//! The state that the queries of one engine share, and how a query gets its *catalog*: a snapshot
//! of the tables that it can read.
//!
//! In a sharded cluster, each replica group stores a *share* of the rows. The catalog then covers
//! all groups, whether the engine runs inside a recorder or has only opened a recorder's folder.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use tidewire_influxql::SourceError;
use tidewire_store::StoreError;
use tidewire_store::replication::shards::{ShardAccess, Share};

use super::options::EngineOptions;
use crate::distributed::Coordinator;
use crate::error::QueryError;
use crate::rollup;
use crate::source::shards::{Attempt, ClusterSession, GroupConnections};
use crate::source::{Catalog, ReadScope, ReaderPool, SqlNameCache};
use crate::sql::{MemoryBudget, Sessions, Shortcut, default_memory};

/// How often a query starts again after a file has moved or its recorder has failed.
const MAX_FILE_RETRIES: usize = 3;

pub(super) struct EngineState {
    pub dir: PathBuf,
    pub pool: Arc<ReaderPool>,
    shards: ShardAccess,
    pub memory: MemoryBudget,
    /// This is set if the engine has peers that store the same rows.
    pub coordinator: OnceLock<Coordinator>,
    /// This is set if the engine must not ask the other groups of a sharded cluster.
    pub reads_own_share_only: OnceLock<()>,
    /// The optimisations that a test has turned off.
    pub disabled_shortcuts: OnceLock<Vec<Shortcut>>,
    /// The template for DataFusion's sessions. The first SQL statement builds it.
    pub sessions: OnceLock<Sessions>,
    pub names: SqlNameCache,
}

/// Why the cluster that a folder belongs to cannot be read.
#[derive(Debug, thiserror::Error)]
enum ClusterUnreachable {
    #[error("{0}")]
    NotFound(std::io::Error),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("no recorder of the cluster responds, or they need TIDEWIRE_CLUSTER_SECRET")]
    NoResponse,
}

impl EngineState {
    pub fn new(dir: &Path, options: EngineOptions) -> Result<Self, QueryError> {
        Ok(Self {
            dir: dir.to_owned(),
            pool: Arc::new(ReaderPool::new(dir.to_owned(), options.tier)),
            shards: options.shards,
            memory: MemoryBudget::new(options.memory.unwrap_or_else(default_memory))?,
            coordinator: OnceLock::new(),
            reads_own_share_only: OnceLock::new(),
            disabled_shortcuts: OnceLock::new(),
            sessions: OnceLock::new(),
            names: SqlNameCache::default(),
        })
    }

    /// The tables of the recording, or of all groups if it is a share of a cluster.
    pub fn catalog(
        &self,
        scope: &ReadScope,
        attempt: &Arc<Attempt>,
    ) -> Result<Catalog, QueryError> {
        if self.pool.is_replica() {
            self.catalog_of_recorder(scope, attempt)
        } else {
            self.catalog_of_folder(scope, attempt)
        }
    }

    /// The engine runs inside a recorder of a cluster, which may or may not be sharded.
    fn catalog_of_recorder(
        &self,
        scope: &ReadScope,
        attempt: &Arc<Attempt>,
    ) -> Result<Catalog, QueryError> {
        let Some(groups) = self.pool.groups.get() else { return self.local_catalog(scope) };
        match ClusterSession::start(groups, attempt, scope.is_partial()) {
            Ok(Some(session)) => Ok(Catalog::of_groups(session, scope)),
            Ok(None) => self.local_catalog(scope),
            Err(error) => Err(self.store_error(error)),
        }
    }

    /// If the folder is a share of a cluster that cannot be reached, the catalog has this share and
    /// reports what it lacks.
    fn catalog_of_folder(
        &self,
        scope: &ReadScope,
        attempt: &Arc<Attempt>,
    ) -> Result<Catalog, QueryError> {
        let Some(missing) = Share::lacks(&self.dir) else { return self.local_catalog(scope) };
        if self.reads_own_share_only.get().is_some() {
            return self.local_catalog(scope);
        }
        match self.find_cluster(scope, attempt) {
            Ok(session) => Ok(Catalog::of_groups(session, scope)),
            Err(reason) => {
                let catalog = self.local_catalog(scope)?;
                catalog.diagnostics.report_remote(format_args!("{missing} ({reason})"));
                Ok(catalog)
            }
        }
    }

    /// A session in the cluster of a folder, if any of its groups runs.
    fn find_cluster(
        &self,
        scope: &ReadScope,
        attempt: &Arc<Attempt>,
    ) -> Result<Arc<ClusterSession>, ClusterUnreachable> {
        let groups = match self.pool.groups.get() {
            Some(groups) => groups,
            None => {
                let found = self.shards.connect(&self.dir).map_err(ClusterUnreachable::NotFound)?;
                self.pool.groups.get_or_init(|| GroupConnections::new(found))
            }
        };
        match ClusterSession::start(groups, attempt, scope.is_partial())? {
            // Only a group that responds has described its tables.
            Some(session) if session.descriptions().next().is_some() => Ok(session),
            _ => Err(ClusterUnreachable::NoResponse),
        }
    }

    /// Runs `query` on a fresh catalog, and again as long as another attempt may succeed.
    pub fn retrying<T>(
        &self,
        scope: &ReadScope,
        query: impl Fn(Catalog) -> Result<T, QueryError>,
    ) -> Result<T, QueryError> {
        let mut retries = Retries::new(&self.pool);
        loop {
            let attempt = retries.begin_attempt();
            match self.catalog(scope, attempt).and_then(&query) {
                Ok(result) => return Ok(result),
                Err(error) => retries.retry_or_fail(error)?,
            }
        }
    }

    /// The tables in the engine's folder alone.
    pub fn local_catalog(&self, scope: &ReadScope) -> Result<Catalog, QueryError> {
        self.pool.snapshot(scope).map(Catalog::new).map_err(|error| self.store_error(error))
    }

    pub fn sessions(&self) -> datafusion::error::Result<&Sessions> {
        if let Some(sessions) = self.sessions.get() {
            return Ok(sessions);
        }
        let disabled_shortcuts = self.disabled_shortcuts.get().map_or(&[][..], Vec::as_slice);
        let mut sessions = Sessions::new(self.memory.runtime.clone(), disabled_shortcuts)?;
        rollup::register(sessions.state_mut())?;
        Ok(self.sessions.get_or_init(|| sessions))
    }

    pub fn store_error(&self, source: StoreError) -> QueryError {
        QueryError::Store { dir: self.dir.clone(), source }
    }

    /// Converts the error of reading a table, which may wrap one of the store.
    pub fn source_error(&self, error: SourceError) -> QueryError {
        match error.downcast::<StoreError>() {
            Ok(error) => self.store_error(*error),
            Err(error) => QueryError::Plan(error.to_string()),
        }
    }
}

/// Decides whether a failed query starts again.
pub(super) struct Retries<'a> {
    pool: &'a ReaderPool,
    attempt: Arc<Attempt>,
    /// The pool's count of lost files when the current attempt began.
    lost_files_before: u64,
    file_retries: usize,
}

impl<'a> Retries<'a> {
    pub fn new(pool: &'a ReaderPool) -> Self {
        Self { pool, attempt: Attempt::first(), lost_files_before: 0, file_retries: 0 }
    }

    pub fn begin_attempt(&mut self) -> &Arc<Attempt> {
        self.lost_files_before = self.pool.lost_files();
        &self.attempt
    }

    /// Gives a query that starts over with another plan all of its attempts in the cluster again.
    pub fn reset_attempts(&mut self) {
        self.attempt = Attempt::first();
    }

    /// Prepares the next attempt, or returns the error of this one if it is final.
    pub fn retry_or_fail(&mut self, error: QueryError) -> Result<(), QueryError> {
        // There is a next attempt if a sharded cluster may have changed under this one.
        if let Some(next) = self.attempt.next() {
            self.attempt = next;
            return Ok(());
        }
        // A lost file has moved, or other recorders have replicas of it.
        let has_lost_files = self.pool.lost_files() != self.lost_files_before;
        if has_lost_files && self.file_retries < MAX_FILE_RETRIES {
            self.file_retries += 1;
            return Ok(());
        }
        Err(error)
    }
}
