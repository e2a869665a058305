//! The old names of public items that were renamed after a release. Each forwards to the new name,
//! so that existing programs still compile.

use std::sync::Arc;

use tidewire_idl::Sample;
use tidewire_table::Batch;

use crate::base::StoreError;
use crate::catalog::{Retention, TopicId};
use crate::deletion::Deletion;
use crate::maintenance::repair::Damage;
use crate::replication::volumes::{Content, Item, Present, RemoteFiles};
use crate::replication::{Change, ClusterServices, Replicator};
use crate::rows::{OnPacked, ShippedFile};
use crate::store::write_hook::WriteHook;
use crate::store::{Feed, Store};

#[doc(hidden)]
#[deprecated(note = "use `FeedEvent`")]
pub use crate::store::FeedEvent as News;
#[doc(hidden)]
#[deprecated(note = "use `WriteHook`")]
pub use crate::store::write_hook::WriteHook as Gate;
#[doc(hidden)]
#[deprecated(note = "use `ReadRequest`")]
pub use tidewire_table::ReadRequest as Want;

#[doc(hidden)]
#[deprecated(note = "use `tidewire_store::replication`")]
pub mod agree {
    pub use crate::replication::*;

    #[doc(hidden)]
    #[deprecated(note = "use `tidewire_store::replication::ReplicatedLog`")]
    pub use crate::replication::Replicator as Agree;
    #[doc(hidden)]
    #[deprecated(note = "use `tidewire_store::replication::WriteOutcome`")]
    pub use crate::replication::WriteOutcome as Told;
    #[doc(hidden)]
    #[deprecated(note = "use `tidewire_store::replication::IdempotencyKey`")]
    pub type Key = crate::replication::IdempotencyKey;
    #[doc(hidden)]
    #[deprecated(note = "use `tidewire_store::replication::SeenSamples`")]
    pub type Heard = crate::replication::SeenSamples;
    #[doc(hidden)]
    #[deprecated(note = "use `tidewire_store::replication::OnPeerDown`")]
    pub type Mourn = crate::replication::OnPeerDown;
    #[doc(hidden)]
    #[deprecated(note = "use `tidewire_store::replication::ConnectionHandler`")]
    pub type Host = crate::replication::ConnectionHandler;
    #[doc(hidden)]
    #[deprecated(note = "use `tidewire_store::replication::MembershipError`")]
    pub use crate::replication::MembershipError as StaysError;
    #[doc(hidden)]
    #[deprecated(note = "use `tidewire_store::replication::PlacementChange`")]
    pub use crate::replication::PlacementChange as Arrange;
    #[doc(hidden)]
    #[deprecated(note = "use `tidewire_store::replication::Placement`")]
    pub type Shares = crate::replication::Placement;
    #[doc(hidden)]
    #[deprecated(note = "use `tidewire_store::replication::VolumePlacement`")]
    pub type Share = crate::replication::VolumePlacement;
}

impl Store {
    #[doc(hidden)]
    pub fn set_replicator(&self, replicator: Option<Arc<dyn Replicator>>) {
        self.set_cluster(replicator.map(ClusterServices::from_replicator))
    }

    #[doc(hidden)]
    pub fn replicator(&self) -> Option<Arc<dyn Replicator>> {
        self.attached_cluster().map(ClusterServices::into_replicator)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `set_cluster`")]
    pub fn agree(&self, replicator: Option<Arc<dyn Replicator>>) {
        self.set_replicator(replicator)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `is_replicated`")]
    pub fn is_agreed(&self) -> bool {
        self.is_replicated()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `replication`")]
    pub fn others(&self) -> Option<Arc<dyn Replicator>> {
        self.replicator()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `apply_rows`")]
    pub fn take_rows(&self, batch: &[u8]) -> Result<u64, StoreError> {
        self.apply_rows(batch)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `apply_batch`")]
    pub fn take_batch(&self, batch: Batch) -> Result<u64, StoreError> {
        self.apply_batch(batch)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `apply_local`")]
    pub fn take_own(&self, batch: Batch) -> Result<u64, StoreError> {
        self.apply_local(batch)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `apply_sample`")]
    pub fn take_sample(&self, topic: TopicId, sample: &Sample) -> Result<u64, StoreError> {
        self.apply_sample(topic, sample)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `apply_change`")]
    pub fn take_change(&self, change: Change) -> Result<(), StoreError> {
        self.apply_change(change)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `apply_deletion`")]
    pub fn take_deletion(&self, deletion: &Deletion) -> Result<(), StoreError> {
        self.apply_deletion(deletion)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `sync_for_readers`")]
    pub fn show(&self) -> Result<(), StoreError> {
        self.sync_for_readers()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `offload_volume`")]
    pub fn give_away(&self, id: u64) -> Result<bool, StoreError> {
        self.offload_volume(id)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `offload_volume_as`")]
    pub fn give_away_as(&self, known: &Present, content: Content) -> Result<bool, StoreError> {
        self.offload_volume_as(known, content)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `restore_volume`")]
    pub fn take_back(
        &self,
        id: u64,
        remote_files: &RemoteFiles,
        changed: u64,
    ) -> Result<bool, StoreError> {
        self.restore_volume(id, remote_files, changed)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `serve_volume`")]
    pub fn lend(&self, id: u64) -> Result<Option<Vec<(Item, std::fs::File)>>, StoreError> {
        self.serve_volume(id)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `discard_volume`")]
    pub fn give_up(&self, id: u64) -> Result<(), StoreError> {
        self.discard_volume(id)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `prune_volume`")]
    pub fn thin_out<E: From<StoreError>>(
        &self,
        id: u64,
        remove: impl FnOnce() -> Result<Content, E>,
    ) -> Result<(), E> {
        self.prune_volume(id, remove)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `set_write_hook`")]
    pub fn guard(&self, hook: Arc<dyn WriteHook>) {
        self.set_write_hook(hook)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `run_write_hook`")]
    pub fn let_in(&self, batch: Batch) -> Result<Batch, StoreError> {
        self.run_write_hook(batch)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `subscribe`")]
    pub fn follow(&self) -> Feed {
        self.subscribe()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `set_retention`")]
    pub fn keep(&self, retention: Retention) {
        self.set_retention(retention)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `on_flush`")]
    pub fn on_packed(&self, callback: Option<OnPacked>) {
        self.on_flush(callback)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `expect_shipped_files`")]
    pub fn expect_packed(&self, expected: bool) {
        self.expect_shipped_files(expected)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `install_shipped_files`")]
    pub fn take_packed(
        &self,
        after: Option<u64>,
        through: u64,
        files: Vec<ShippedFile>,
    ) -> Result<bool, StoreError> {
        self.install_shipped_files(after, through, files)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `shipped_rows`")]
    pub fn taken_rows(&self) -> u64 {
        self.shipped_rows()
    }

    #[doc(hidden)]
    #[deprecated(note = "use `change_count`")]
    pub fn changed(&self) -> u64 {
        self.change_count()
    }
}

impl Damage {
    #[doc(hidden)]
    #[deprecated(note = "use `is_lossless`")]
    pub fn is_mended(&self) -> bool {
        self.is_lossless()
    }
}
