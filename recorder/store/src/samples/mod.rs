//! Files of samples: blocks of many topics and points, written together and never changed.
//!
//! A block holds samples of one series. `docs/format.md` draws the bytes.

pub mod block;
pub mod buffer;
pub mod directory;
pub mod file;
pub mod merge;
pub mod packer;
pub mod remote;
pub mod topics;
