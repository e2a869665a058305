//! The file operations under the journal, which are those of [`tidewire_log::files`].

pub(crate) use tidewire_log::files::sync_names;
pub use tidewire_log::files::{make_root, replace};

#[doc(hidden)]
#[deprecated(note = "use `tidewire_log::files::Files`")]
pub use tidewire_log::files::Files;

#[doc(hidden)]
#[deprecated(note = "use `tidewire_log::files::LogFile`")]
pub use tidewire_log::files::LogFile;

#[doc(hidden)]
#[deprecated(note = "use `tidewire_log::files::OsFiles`")]
pub use tidewire_log::files::OsFiles;
