//! Samples of topics: their buffers, their blocks and the immutable `.tws` files.
//!
//! A block holds samples of one series, and a file holds blocks of many series. `docs/format.md` has the bytes.

pub mod block;
pub mod buffer;
pub mod directory;
pub mod file;
pub mod merge;
pub mod packer;
pub mod remote;
pub mod topics;
