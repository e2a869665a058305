//! Old rows and samples in volumes, so that only some recorders of a cluster need to keep them.
//!
//! [`Store::begin_volume`](crate::Store::begin_volume) puts everything before some time that is in no volume yet into a new
//! one. From then on no file has anything of two volumes. Stores that take in the same in the same order have the same in
//! each volume, whatever their files look like. One that does not need to keep it gives it away
//! ([`Store::give_away`](crate::Store::give_away)), and borrows its files from then on when somebody asks for them
//! ([`Agree::borrow`](crate::agree::Agree::borrow)). A recording that is in no cluster can give volumes to somebody else: to
//! [who lends them](lend_by).

pub(crate) mod local;
mod offload;

pub use crate::index::remote::{Find, Lend, Removal, SampleTest, lend_by};
pub use crate::index::remote_file::{Heard, Item, Loan, Loans, TopicName};
pub use crate::index::volumes::{Content, Volume, VolumeState, Volumes, has_more};
pub use crate::samples::packer::SamplePacker;
pub use local::{Present, Topic};
pub use tidewire_table::part::ReadAt;
