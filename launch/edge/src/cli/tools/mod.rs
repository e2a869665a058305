//! Diagnostics, shell completion and manual pages.

pub mod completion;
pub mod doctor;
pub mod health;
pub mod man;
