//! Damage as recovery, readers and verification report it.

use std::fmt;
use std::path::{Path, PathBuf};

/// The [`Problem::what`] of a data file that is newer than the index.
pub(crate) const UNLISTED: &str =
    "the index does not list this file, and the journal does not have its rows";

/// The [`Problem::remedy`] of an index that does not fit the files. It names the usual cause.
pub(crate) const LIVE_COPY: &str = "this seems to be a copy of a running recording, and its last moments may be missing: the next \
     writer lists the files that are there; `tidewire backup` makes consistent copies";

/// Damage at a byte offset of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub file: PathBuf,
    pub offset: u64,
    /// What is wrong, in words for the user.
    pub what: String,
    /// What happens next, or what the user can do.
    pub remedy: String,
}

impl Problem {
    pub(crate) fn new(
        file: &Path,
        offset: u64,
        what: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self { file: file.to_owned(), offset, what: what.into(), remedy: remedy.into() }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { file, offset, what, remedy } = self;
        write!(f, "{}, offset {offset}: {what}; {remedy}", file.display())
    }
}
