//! What a query reports beside its rows: the damaged data that it skipped, and warnings.
//!
//! All scans of a query share one [`Diagnostics`]. A scan that meets damage reports it here and
//! goes on, and calls [`Diagnostics::check`] at its end to learn whether the query must fail.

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
use crate::error::MissingData;

/// What the rows of a total have shown to be wrong with the series that its plan assumed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SeriesFindings {
    /// A field that was taken for the state of one source names which of several sources each row is
    /// from.
    pub fields_name_sources: bool,
    /// Series that were taken for the versions or processes of one machine report at the same time.
    pub sources_run_side_by_side: bool,
}

impl SeriesFindings {
    pub fn union(self, other: Self) -> Self {
        Self {
            fields_name_sources: self.fields_name_sources || other.fields_name_sources,
            sources_run_side_by_side: self.sources_run_side_by_side
                || other.sources_run_side_by_side,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Diagnostics {
    /// A message for each part of the data that was skipped.
    damaged: Mutex<BTreeSet<String>>,
    /// Whether any of these parts is damaged, and not merely on other recorders.
    has_damage: AtomicBool,
    warnings: Mutex<BTreeSet<String>>,
    /// The readings without a successor, to which a continuous query has to come back.
    open_ends: Mutex<OpenEnds>,
    findings: Mutex<SeriesFindings>,
    /// Whether damage fails the query.
    is_strict: bool,
    /// A file whose recorder or tier cannot be reached, and why. The query must be retried.
    unreachable: OnceLock<(PathBuf, String)>,
    /// Counts files that were moved while queries read them.
    moved_files: Arc<AtomicU64>,
}

impl Diagnostics {
    /// Makes damage an error. A replica does so when it runs part of another's query, since that
    /// one may have an intact copy. The worker of a shard only reports damage.
    pub(crate) fn strict() -> Self {
        Self { is_strict: true, ..Self::default() }
    }

    /// Tolerates damage, and adds each file that has gone missing to `moved_files`.
    pub(crate) fn counting(moved_files: Arc<AtomicU64>) -> Self {
        Self { moved_files, ..Self::default() }
    }

    /// Reports rows that could not be read. If their recorder is unreachable, the query is retried
    /// on a replica.
    pub(crate) fn report_read_error(&self, error: TableError) {
        match &error {
            TableError::Io { path, source } if source.kind() == io::ErrorKind::NotConnected => {
                self.unreachable.get_or_init(|| (path.clone(), source.to_string()));
            }
            _ => self.report_damage(error),
        }
    }

    /// Records that the data which an error names is missing from the result.
    pub(crate) fn report(&self, error: StoreError) {
        match error {
            StoreError::Away { .. } | StoreError::GroupUnavailable { .. } => {
                self.report_remote(error)
            }
            _ => self.report_damage(error),
        }
    }

    /// Records that some data is missing because it cannot be read.
    pub(crate) fn report_damage(&self, message: impl Display) {
        self.has_damage.store(true, Ordering::Release);
        lock(&self.damaged).insert(message.to_string());
    }

    /// Records that some data is missing because it is on other recorders.
    pub(crate) fn report_remote(&self, message: impl Display) {
        lock(&self.damaged).insert(message.to_string());
    }

    pub(crate) fn report_if_strict(&self, message: impl Display) {
        if self.is_strict {
            self.report_damage(message);
        }
    }

    pub(crate) fn damaged(&self) -> Vec<String> {
        lock(&self.damaged).iter().cloned().collect()
    }

    pub(crate) fn missing_data(&self) -> MissingData {
        MissingData { reports: self.damaged(), has_damage: self.has_damage.load(Ordering::Acquire) }
    }

    pub(crate) fn warn(&self, message: String) {
        lock(&self.warnings).insert(message);
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        lock(&self.warnings).iter().cloned().collect()
    }

    /// Asks the engine to plan the query again, with what `record` adds to the findings.
    pub(crate) fn report_finding(&self, record: impl FnOnce(&mut SeriesFindings)) {
        record(&mut lock(&self.findings));
    }

    pub(crate) fn findings(&self) -> SeriesFindings {
        *lock(&self.findings)
    }

    pub(crate) fn open_ends(&self) -> MutexGuard<'_, OpenEnds> {
        lock(&self.open_ends)
    }

    /// Fails if a file was unreachable, or if damage was reported in strict mode.
    pub(crate) fn check(&self) -> Result<(), DataFusionError> {
        if let Some((path, reason)) = self.unreachable.get().cloned() {
            let source = io::Error::new(io::ErrorKind::NotConnected, reason);
            let error = StoreError::Io { path, doing: "read", source };
            return Err(DataFusionError::External(error.into()));
        }
        if self.is_strict
            && let Some(first) = self.damaged().into_iter().next()
        {
            return Err(DataFusionError::Execution(first));
        }
        Ok(())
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
                // The engine retries a failed query if this count has grown.
                if let StoreError::Io { source, .. } = &error
                    && source.kind() == io::ErrorKind::NotFound
                {
                    self.moved_files.fetch_add(1, Ordering::AcqRel);
                }
                Err(error)
            }
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
