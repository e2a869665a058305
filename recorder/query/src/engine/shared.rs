//! The state that the queries of one engine share.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use tidewire_store::StoreError;

use crate::distributed::Coordinator;
use crate::error::QueryError;
use crate::rollup;
use crate::source::{Catalog, ReadScope, ReaderPool};
use crate::sql::{MemoryBudget, Sessions, Shortcut};

pub(super) struct Shared {
    pub dir: PathBuf,
    pub pool: Arc<ReaderPool>,
    pub memory: MemoryBudget,
    /// Set if the engine has peers.
    pub coordinator: OnceLock<Coordinator>,
    /// Set by tests.
    pub disabled: OnceLock<Vec<Shortcut>>,
    /// Built for the first SQL statement.
    pub sessions: OnceLock<Sessions>,
}

impl Shared {
    pub fn catalog(&self, scope: &ReadScope) -> Result<Catalog, QueryError> {
        self.pool.snapshot(scope).map(Catalog::new).map_err(|error| self.failed(error))
    }

    pub fn sessions(&self) -> datafusion::error::Result<&Sessions> {
        if let Some(sessions) = self.sessions.get() {
            return Ok(sessions);
        }
        let disabled = self.disabled.get().map_or(&[][..], Vec::as_slice);
        let mut sessions = Sessions::new(self.memory.runtime.clone(), disabled)?;
        rollup::register(&mut sessions.0)?;
        Ok(self.sessions.get_or_init(|| sessions))
    }

    pub fn failed(&self, source: StoreError) -> QueryError {
        QueryError::Store { dir: self.dir.clone(), source }
    }
}
