//! What a query reports beside its rows: the damaged data that it skipped, and warnings.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use datafusion::error::DataFusionError;
use tidewire_store::StoreError;
use tidewire_table::TableError;

use super::open_ends::OpenEnds;

#[derive(Debug, Default)]
pub(crate) struct Diagnostics {
    damaged: Mutex<BTreeSet<String>>,

    warnings: Mutex<BTreeSet<String>>,
    open_ends: Mutex<OpenEnds>,
    has_interleaved_sources: AtomicBool,
    /// Damage is an error.
    strict: bool,
    /// A file whose recorder or tier cannot be reached, and why. The query must be retried.
    unreachable: OnceLock<(PathBuf, String)>,
    /// Counts files that were moved while queries read them.
    moved: Arc<AtomicU64>,
}

impl Diagnostics {
    pub(crate) fn strict() -> Self {
        Self { strict: true, ..Self::default() }
    }

    pub(crate) fn counting(moved: Arc<AtomicU64>) -> Self {
        Self { moved, ..Self::default() }
    }

    /// Reports rows that could not be read. If their recorder is unreachable, the query is retried on a replica.
    pub(crate) fn report_read_error(&self, error: TableError) {
        match &error {
            TableError::Io { path, source } if source.kind() == io::ErrorKind::NotConnected => {
                self.unreachable.get_or_init(|| (path.clone(), source.to_string()));
            }
            _ => self.report(error),
        }
    }

    pub(crate) fn report(&self, what: impl Display) {
        self.damaged.lock().unwrap_or_else(PoisonError::into_inner).insert(what.to_string());
    }

    pub(crate) fn report_if_strict(&self, what: impl Display) {
        if self.strict {
            self.report(what);
        }
    }

    pub(crate) fn damaged(&self) -> Vec<String> {
        self.damaged.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }

    pub(crate) fn warn(&self, what: String) {
        self.warnings.lock().unwrap_or_else(PoisonError::into_inner).insert(what);
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        self.warnings.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }

    /// A total has taken a field for a state, which has turned out to name the source of each row.
    pub(crate) fn report_interleaved_sources(&self) {
        self.has_interleaved_sources.store(true, Ordering::Release);
    }

    pub(crate) fn has_interleaved_sources(&self) -> bool {
        self.has_interleaved_sources.load(Ordering::Acquire)
    }

    pub(crate) fn open_ends(&self) -> MutexGuard<'_, OpenEnds> {
        self.open_ends.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Fails if the result so far is not acceptable.
    pub(crate) fn check(&self) -> Result<(), DataFusionError> {
        if let Some((path, why)) = self.unreachable.get().cloned() {
            let source = io::Error::new(io::ErrorKind::NotConnected, why);
            let error = StoreError::Io { path, doing: "read", source };
            return Err(DataFusionError::External(error.into()));
        }
        match self.damaged().into_iter().next().filter(|_| self.strict) {
            Some(first) => Err(DataFusionError::Execution(first)),
            None => Ok(()),
        }
    }

    /// Reports damage and returns `None` for it. Other errors stay errors.
    pub(crate) fn skip_damaged<T>(
        &self,
        read: Result<T, StoreError>,
    ) -> Result<Option<T>, StoreError> {
        match read {
            Ok(read) => Ok(Some(read)),
            Err(error @ (StoreError::Damaged { .. } | StoreError::Away { .. })) => {
                self.report(error);
                Ok(None)
            }
            Err(error) => {
                if matches!(&error, StoreError::Io { source, .. } if source.kind() == io::ErrorKind::NotFound)
                {
                    self.moved.fetch_add(1, Ordering::AcqRel);
                }
                Err(error)
            }
        }
    }
}
