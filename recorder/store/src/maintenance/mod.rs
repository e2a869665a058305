//! Work on data files beside the write path: compaction, retention, verification, repair and
//! backup.
//!
//! `thread` runs `compaction` and `retention` in an open store, and `copy` duplicates one. `verify`
//! and `checkpoint` only read, so they work beside a writer in another process. `repair` needs the
//! recording closed.

pub mod checkpoint;
pub mod compaction;
mod companion;
mod copy;
pub mod repair;
mod retention;
pub mod thread;
pub mod verify;
