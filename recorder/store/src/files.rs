//! The file operations under the journal, behind a trait so that a test can make any one fail.

pub(crate) use tidewire_log::files::sync_names;
pub use tidewire_log::files::{Files, LogFile, OsFiles, make_root, replace};
