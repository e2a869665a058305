//! Stores samples in place of a captor that was removed.
//!
//! A *captor* is the group whose job it is to take a sample from the bus, and to *relay* it to its
//! owner. Captors change only for the future, so the shard map may still name a removed group.
//!
//! A group that lags meets samples which that captor has stored before its drain. Their new owners
//! got them in a move, and so do not know their sequence numbers. They are therefore asked what
//! they have.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_store::StoreError;
use tidewire_store::replication::restore::Part;
use tidewire_store::replication::shards::GroupId;

use super::load::Load;
use super::router::write_deadline;
use super::standby::Offer;
use crate::command::Fence;
use crate::raft::share::Route;
use crate::recorder::Recorder;

/// How much later than its captor this recorder may receive a sample. Asking about all would slow
/// down a replay of old times.
const MAX_RECEPTION_LAG_NS: i64 = 60_000_000_000;

/// When this recorder first stood in for each removed captor, in ns since the Unix epoch.
pub type StandInTimes = Mutex<BTreeMap<GroupId, i64>>;

impl Recorder {
    /// Relays in place of a captor that was removed. All groups do, and the owners drop the
    /// duplicates.
    pub(super) fn relay_for(
        self: &Arc<Self>,
        captor: GroupId,
        load: Load,
    ) -> Result<(), StoreError> {
        let Route { own_group, map } = self.await_any_map(write_deadline())?;
        let now = self.open_store()?.now();
        self.shard_state.stands_in_since.lock().entry(captor).or_insert(now);

        for (owner, load) in load.split(&map.owners, own_group, &self.shard_state.slots) {
            self.shard_state.standby.relay(self, owner, captor, load);
        }
        Ok(())
    }

    /// Relays a captor's part of a batch that was kept for it, and that it had not confirmed when
    /// it was removed.
    pub(super) fn relay_offer(
        self: &Arc<Self>,
        captor: GroupId,
        offer: &Offer,
    ) -> Result<(), StoreError> {
        let store = self.open_store()?;
        let Route { own_group, map } = self.await_any_map(write_deadline())?;

        let captors = &offer.map.as_ref().unwrap_or(&map).captors;
        let part = offer
            .decode(&store)?
            .split(captors, own_group, &self.shard_state.slots)
            .remove(&captor);
        match part {
            Some(part) => self.relay_for(captor, part),
            None => Ok(()),
        }
    }

    /// Removes the samples that their captor has stored before its removal, if it was removed.
    pub(super) fn drop_stored_by_removed(
        self: &Arc<Self>,
        captor: GroupId,
        load: &mut Load,
    ) -> Result<(), StoreError> {
        let since = self.shard_state.stands_in_since.lock().get(&captor).copied();
        let Some(since) = since else { return Ok(()) };
        let Load::Samples(samples) = &*load else { return Ok(()) };
        let surely_new_from = since.saturating_add(MAX_RECEPTION_LAG_NS);
        if samples.iter().all(|(_, sample)| sample.info.reception_time >= surely_new_from) {
            return Ok(());
        }

        let store = self.open_store()?;
        let Route { own_group, map } =
            self.await_map(write_deadline(), |map| load.is_frozen(map))?;
        let by_owner =
            Load::Samples(samples.clone()).split(&map.owners, own_group, &self.shard_state.slots);
        let mut missing = Vec::new();
        for (owner, share) in by_owner {
            self.announce(owner, &share.topics())?;
            let part = Part::Samples(share.encode(&store)?.into());
            let after = self.commit_barrier(Fence::at_version(owner, &map))?;
            // An owner with an earlier release or a damaged file cannot tell. A duplicate is better
            // than a loss.
            let is_stored = self.ask_stored(&part, Some(owner), after).unwrap_or_else(|error| {
                tracing::warn!("up to {} samples may be stored twice: {error}", share.len());
                Vec::new()
            });
            let packed = store.without_stored(&part, &is_stored)?;
            missing.extend(store.unpack(packed.into())?);
        }
        *load = Load::Samples(missing);
        Ok(())
    }
}
