//! Blocks whose payloads are ordered by instance, so that one instance is read without the others.
//!
//! ```text
//! index | timeline | page | page | … | disposes
//! ```
//!
//! The *timeline* has the times, sequence numbers and writers of all samples, by source time and
//! arrival as in any block. A *page* is a columnar block with the data samples of some instances.
//! In place of its time, each has its *position* in the timeline. So the samples come back in
//! exactly their order, and only SQL has to know of this layout. See
//! `docs/decisions/0036-blocks-by-instance.md`.

pub mod decode;
mod encode;
mod index;
mod limit;

pub use encode::{encode_by_instance, encode_searchable};
pub use index::{
    BlockPart, INDEX_PREFIX_BYTES, InstanceIndex, InstancePage, index_len, is_by_instance,
};
pub use limit::{
    BlockLimit, is_fast, is_worth_recording_by_instance, mixes_instances, suits_instances,
};
