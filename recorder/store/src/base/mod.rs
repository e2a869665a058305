//! What every layer uses: errors, options, the manifest, and the names in a recording's folder.

pub mod error;
pub mod json;
pub mod layout;
pub mod manifest;
pub mod mount;
pub mod options;
pub mod problem;
pub mod time;
pub mod worker;
