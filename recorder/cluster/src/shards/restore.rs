//! Commits the parts of a restore in the groups that own them.
//!
//! A restore adds another recording to a running cluster. Its client sends that in *parts*: rows,
//! samples, rollups, or *marks*, which say where rollups stand for rows that have expired. A part
//! may be sent twice. Rows overwrite themselves, but for samples and rollups the owner is first
//! asked what it has already.

use std::sync::Arc;

use bytes::Bytes;
use tidewire_store::replication::restore::{Description, Part, RestoredMarks, invalid};
use tidewire_store::replication::shards::{GroupId, ShardMap};
use tidewire_store::{StoreError, TopicId};
use tokio::task::block_in_place;

use super::link::Recipient;
use super::load::Load;
use super::router::write_deadline;
use super::slots::SlotCache;
use crate::command::{CommandHeader, Fence};
use crate::raft::share::Route;
use crate::recorder::{APPLY_TIMEOUT, Recorder};
use crate::rpc::{GroupRequest, GroupResponse};

impl Recorder {
    /// Commits one part. It fails if the owners change meanwhile, and the client then sends the
    /// part again.
    pub fn restore(self: &Arc<Self>, part: Part) -> Result<(), StoreError> {
        let store = self.open_store()?;
        let route = self.await_route(write_deadline(), |map| map.moving.is_some())?;

        // The part is decoded and split, and each group's share becomes a part of this kind again.
        let new_part: fn(Bytes) -> Part = match &part {
            Part::Rollups(_) | Part::RollupsOfTopic(_) => Part::Rollups,
            Part::Samples(_) => Part::Samples,
            Part::Description(_) | Part::Rows(_) => Part::Rows,
        };
        let (load, slots) = match part {
            Part::Description(Description::Marks(marks)) => {
                return self.restore_marks(*marks, route);
            }
            Part::Description(_) => return Ok(()),
            Part::Rows(batch) | Part::Rollups(batch) => {
                (Load::of_rows(&store, &batch)?, SlotCache::default())
            }
            Part::RollupsOfTopic(batch) => {
                (Load::of_rows(&store, &batch)?, SlotCache::for_topics())
            }
            Part::Samples(packed) => (Load::Samples(store.unpack(packed)?), SlotCache::default()),
        };
        if load.len() == 0 {
            return Ok(());
        }

        let Some(Route { own_group, map }) = route else {
            return self.restore_in_group(new_part(load.encode(&store)?.into()), None);
        };
        for (group, load) in load.split(&map.owners, own_group, &slots) {
            self.announce(group, &load.topics())?;
            self.restore_in_group(
                new_part(load.encode(&store)?.into()),
                Fence::at_version(group, &map),
            )?;
            self.check_membership(group)?;
        }
        Ok(())
    }

    /// Commits what one group lacks of a part.
    fn restore_in_group(
        self: &Arc<Self>,
        part: Part,
        fence: Option<Fence>,
    ) -> Result<(), StoreError> {
        let is_stored = match part {
            Part::Rows(_) => Vec::new(),
            _ => {
                let after = self.commit_barrier(fence)?;
                self.ask_stored(&part, fence.map(|fence| fence.group), after)?
            }
        };
        let missing = self.open_store()?.without_stored(&part, &is_stored)?;

        let samples = matches!(part, Part::Samples(_));
        let header = CommandHeader { fence, moved: true, samples, ..Default::default() };
        self.commit_restored(header, missing).map(drop)
    }

    /// Commits an empty command and returns its index. Earlier attempts that are committed and not
    /// applied yet precede it.
    pub(super) fn commit_barrier(
        self: &Arc<Self>,
        fence: Option<Fence>,
    ) -> Result<u64, StoreError> {
        self.commit_restored(CommandHeader { fence, moved: true, ..Default::default() }, Vec::new())
    }

    /// Commits the marks of a table or topic in every group that owns anything.
    fn restore_marks(
        self: &Arc<Self>,
        restored: RestoredMarks,
        route: Option<Route>,
    ) -> Result<(), StoreError> {
        let header = CommandHeader {
            marks: Some(restored.marks.clone().into()),
            moved: true,
            ..Default::default()
        };
        let Some(Route { map, .. }) = route else {
            return self.commit_restored(header, Vec::new()).map(drop);
        };
        if !restored.marks.has_rollups() {
            // The groups that get rows learn the columns from them, and the others have no use for
            // the table.
            return Ok(());
        }
        require_undivided(&restored, &map)?;

        let topics: Vec<TopicId> = (0..)
            .map(TopicId)
            .zip(self.open_store()?.topics_from(0))
            .filter(|(_, meta)| Some(&*meta.name) == restored.marks.topic())
            .map(|(id, _)| id)
            .collect();
        for group in map.ids().into_iter().filter(|group| map.owns_anything(*group)) {
            self.announce(group, &topics)?;
            let header = CommandHeader { fence: Fence::at_version(group, &map), ..header.clone() };
            self.commit_restored(header, Vec::new())?;
        }
        Ok(())
    }

    /// Commits a command and returns the index of its entry. It fails if the group has another map.
    fn commit_restored(
        self: &Arc<Self>,
        header: CommandHeader,
        payload: Vec<u8>,
    ) -> Result<u64, StoreError> {
        let applied = self.propose(header, payload)?;
        if applied.stale {
            return Err(StoreError::Alone { what: "the shard map has changed".into() });
        }
        Ok(applied.index)
    }

    /// Returns for each sample or window of a part whether a group has it, once that has applied
    /// the entry `after`. Without a group, this recorder looks itself.
    pub(super) fn ask_stored(
        self: &Arc<Self>,
        part: &Part,
        group: Option<GroupId>,
        after: u64,
    ) -> Result<Vec<bool>, StoreError> {
        let body = Bytes::from(part.encode());
        let response = self.block_on(|recorder| async move {
            let Some(group) = group else { return recorder.find_stored(body, after).await };
            let request = GroupRequest::Stored { after };
            match recorder.link.ask_with(group, Recipient::Leader, request, &body).await? {
                GroupResponse::Seen(is_stored) => Ok(is_stored),
                other => Err(recorder.link.unavailable(group, other.into_error())),
            }
        });
        response.ok_or(StoreError::Closed)?
    }

    /// What this recorder has of an encoded part, once it has applied an entry.
    pub(super) async fn find_stored(
        &self,
        part: Bytes,
        after: u64,
    ) -> Result<Vec<bool>, StoreError> {
        if self.wait_applied(after, APPLY_TIMEOUT).await.is_none() {
            return Err(StoreError::Alone { what: "this recorder lags behind its group".into() });
        }
        let store = self.open_store()?;
        block_in_place(|| store.find_stored(&Part::decode(&part)?))
    }
}

/// Fails if the owners change within a window that must stay whole. The later owner would roll up
/// the remaining rows of that window a second time.
fn require_undivided(restored: &RestoredMarks, map: &ShardMap) -> Result<(), StoreError> {
    let divides = |cut: &i64| restored.undivided.overlaps(&(*cut..cut.saturating_add(1)));
    let Some(cut) = map.cuts().into_iter().find(divides) else { return Ok(()) };
    let time = jiff::Timestamp::from_nanosecond(cut.into()).unwrap_or_default();
    Err(invalid(format!(
        "the owners of rows change at {time}, within a window of a rollup whose rows have partly \
         expired: restore it into a folder instead"
    )))
}
