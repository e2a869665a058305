//! Volumes: partitions of old data that can be offloaded to other recorders or to an object store.
//!
//! [`Store::begin_volume`](crate::Store::begin_volume) puts all data before some time that is in no
//! volume yet into a new one. From then on no file spans two volumes. Replicas have the same data
//! in each volume, whatever their files look like. A replica that need not hold a volume
//! [offloads](crate::Store::offload_volume) it, and reads it [from a
//! peer](super::ReplicaVolumes::open_remote_volume) when a query needs it. Outside a cluster, a
//! [`TierAccess`] provides the remote files.

pub(crate) mod local;
mod offload;
mod restore;
mod status;

#[doc(hidden)]
pub use crate::index::remote::find as find_tier;
pub use crate::index::remote::{
    Find, RemoteVolumes, Removal, SampleTest, TierAccess, set_remote_finder,
};
pub use crate::index::remote_file::{Item, RemoteFile, RemoteFiles, SeriesSummary, TopicName};
pub use crate::index::volumes::{Content, Volume, VolumeState, Volumes, has_more};
pub use crate::samples::packer::SamplePacker;
pub use local::{Present, Topic};
pub use tidewire_table::part::ReadAt;

#[doc(hidden)]
#[deprecated(note = "use `RemoteVolumes`")]
pub use RemoteVolumes as Lend;
#[doc(hidden)]
#[deprecated(note = "use `RemoteFile`")]
pub type Loan = RemoteFile;
#[doc(hidden)]
#[deprecated(note = "use `RemoteFiles`")]
pub type Loans = RemoteFiles;
#[doc(hidden)]
#[deprecated(note = "use `SeriesSummary`")]
pub type Heard = SeriesSummary;
#[doc(hidden)]
#[deprecated(note = "use `set_remote_finder`")]
pub use set_remote_finder as lend_by;
