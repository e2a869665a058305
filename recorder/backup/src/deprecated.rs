//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `BackupReport`")]
pub type Made = crate::BackupReport;
