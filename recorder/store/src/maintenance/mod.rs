//! Work on data files beside the write path: compaction, retention, verification, repair and backup.

pub mod checkpoint;
pub mod compaction;
mod copy;
pub mod repair;
mod retention;
pub mod verify;
