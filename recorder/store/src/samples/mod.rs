//! Samples of topics: their buffers, their blocks and the immutable `.tws` files.
//!
//! A *series* is the samples of one topic from one collection point. A *block* holds samples of one
//! series, and a file holds blocks of many series. `docs/development/file-formats.md` has the bytes.

pub mod block;
mod buffer;
mod deferred;
mod directory;
pub mod file;
mod merge;
pub mod packer;
mod remote;
mod topics;
mod unpack;

pub(crate) use block::by_instance::{BlockLimit, encode_searchable};
pub(crate) use block::encode::Sealed;
pub(crate) use block::framed::{Encoded, Framed, FramedSample};
pub(crate) use block::header::{BlockHeader, Encoding, Stats};
pub(crate) use block::plan::Plan;
pub(crate) use block::rows::{MAX_BLOCK_SAMPLES, OpenBlock};
pub(crate) use buffer::{BLOCK_PERIOD_NS, EncodedCut, SampleBuffers, rows_cost};
pub(crate) use deferred::DeferredFiles;
pub(crate) use directory::{BlockEntry, Directory};
pub(crate) use file::{SampleFile, image, salvage};
pub(crate) use merge::{MergeSizes, merge_blocks};
pub(crate) use remote::{RemoteSampleFile, SampleSource};
pub(crate) use topics::Topics;
pub(crate) use unpack::{select, unpack};
