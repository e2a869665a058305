//! Tracks the parts of a recording that could not be read while it was converted for Rerun.
//!
//! A conversion goes on past such a gap. Afterwards its caller decides whether to use the result.

use std::error::Error;
use std::io;
use std::path::Path;

use tidewire_store::StoreError;

/// Logs each unreadable part, and remembers the first.
#[derive(Default)]
pub(crate) struct Gaps {
    first: Option<Box<dyn Error + Send + Sync>>,
}

impl Gaps {
    pub fn note(&mut self, error: impl Error + Send + Sync + 'static) {
        tracing::warn!(%error, "a part of the recording is not shown");
        let error: Box<dyn Error + Send + Sync> = Box::new(error);
        // A healthy recorder of a cluster has volumes elsewhere, and can still show its own.
        if !matches!(error.downcast_ref(), Some(StoreError::Away { .. })) {
            self.first.get_or_insert(error);
        }
    }

    /// Fails if a part of the recording in this folder was damaged or out of reach.
    pub fn require_none(self, folder: &Path) -> Result<(), StoreError> {
        let Some(first) = self.first else { return Ok(()) };
        let source = io::Error::other(first);
        Err(StoreError::Io { path: folder.to_owned(), doing: "show all of this range", source })
    }
}
