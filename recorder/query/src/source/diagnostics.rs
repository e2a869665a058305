//! What a statement met that cannot be read: it is left out of the answer, and told.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use datafusion::error::DataFusionError;
use tidewire_store::StoreError;
use tidewire_table::TableError;

/// The damage that one statement met, each part once.
#[derive(Debug, Default)]
pub(crate) struct Diagnostics {
    damaged: Mutex<BTreeSet<String>>,
    /// What is no damage, and worth knowing.
    warnings: Mutex<BTreeSet<String>>,
    /// Nothing may be left out.
    strict: bool,
    /// Why the answer has to be made anew.
    fatal: OnceLock<String>,
    /// Counts files that have moved since the statement began.
    moved: Arc<AtomicU64>,
}

impl Diagnostics {
    /// For answers that have to be whole.
    pub(crate) fn strict() -> Self {
        Self { strict: true, ..Self::default() }
    }

    /// For a statement that is begun anew if a file has moved.
    pub(crate) fn counting(moved: Arc<AtomicU64>) -> Self {
        Self { moved, ..Self::default() }
    }

    /// Tells of rows that could not be read. Where a recorder is lost that has lent them, others have them, too.
    pub(crate) fn report_read_error(&self, error: TableError) {
        match &error {
            TableError::Io { source, .. } if source.kind() == io::ErrorKind::NotConnected => {
                self.fatal.get_or_init(|| error.to_string());
            }
            _ => self.report(error),
        }
    }

    pub(crate) fn report(&self, what: impl Display) {
        self.damaged.lock().unwrap_or_else(PoisonError::into_inner).insert(what.to_string());
    }

    /// The same for what is damage only where the answer has to be whole.
    pub(crate) fn report_if_strict(&self, what: impl Display) {
        if self.strict {
            self.report(what);
        }
    }

    pub(crate) fn damaged(&self) -> Vec<String> {
        self.damaged.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }

    /// Tells what whoever asked should know of an answer that lacks nothing.
    pub(crate) fn warn(&self, what: String) {
        self.warnings.lock().unwrap_or_else(PoisonError::into_inner).insert(what);
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        self.warnings.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }

    /// Whether an answer without what was met so far will do.
    pub(crate) fn check(&self) -> Result<(), DataFusionError> {
        let first = self.fatal.get().cloned();
        match first.or_else(|| self.damaged().into_iter().next().filter(|_| self.strict)) {
            Some(first) => Err(DataFusionError::Execution(first)),
            None => Ok(()),
        }
    }

    /// What was read, or `None` if it is damaged. Other errors stay errors.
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
