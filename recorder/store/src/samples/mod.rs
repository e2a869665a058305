//! Files of samples: blocks of many topics and points, written together and never changed.
//!
//! A block holds samples of one series. `docs/format.md` draws the bytes.

mod delete;
mod directory;
mod file;
mod join;
mod output;
mod write;

pub use directory::{Block, Named, Total};
pub use file::{SampleFile, image, mend};
pub use join::{join, select, unpack};
pub use output::Output;
