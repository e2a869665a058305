//! Commits the parts of a restore in the groups that own them.

use std::sync::Arc;

use bytes::Bytes;
use tidewire_store::replication::restore::{Description, Part, RestoredMarks, invalid};
use tidewire_store::replication::shards::{GroupId, ShardMap};
use tidewire_store::{StoreError, TopicId};
use tokio::task::block_in_place;

use super::link::Target;
use super::load::Load;
use super::router::{Route, deadline};
use super::slots::SlotCache;
use crate::command::{CommandHeader, Fence};
use crate::proposer::{APPLY_TIMEOUT, Proposer};
use crate::rpc::{GroupRequest, GroupResponse};

impl Proposer {
    /// It fails if the owners change meanwhile. The client then sends the part again.
    pub fn restore(self: &Arc<Self>, part: Part) -> Result<(), StoreError> {
        let store = self.open_store()?;
        let route = self.await_route(deadline(), |map| map.moving.is_some())?;
        let kind: fn(Bytes) -> Part = match &part {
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
        let Some((own, map)) = route else {
            return self.restore_in_group(kind(load.encode(&store)?.into()), None);
        };
        for (group, load) in load.split(&map.owners, own, &slots) {
            self.announce(group, &load.topics())?;
            self.restore_in_group(kind(load.encode(&store)?.into()), Fence::at(group, &map))?;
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
        let head = CommandHeader { fence, moved: true, ..Default::default() };
        let is_stored = match part {
            Part::Rows(_) => Vec::new(),
            _ => {
                let after = self.commit_barrier(fence)?;
                self.ask_stored(&part, fence.map(|fence| fence.group), after)?
            }
        };
        let missing = self.open_store()?.without_stored(&part, &is_stored)?;
        let head = CommandHeader { samples: matches!(part, Part::Samples(_)), ..head };
        self.commit_restored(head, missing).map(drop)
    }

    /// Commits an empty command and returns its index. Earlier attempts that are committed and not applied yet precede it.
    pub(super) fn commit_barrier(
        self: &Arc<Self>,
        fence: Option<Fence>,
    ) -> Result<u64, StoreError> {
        self.commit_restored(CommandHeader { fence, moved: true, ..Default::default() }, Vec::new())
    }

    fn restore_marks(
        self: &Arc<Self>,
        restored: RestoredMarks,
        route: Option<Route>,
    ) -> Result<(), StoreError> {
        let head = CommandHeader {
            marks: Some(restored.marks.clone().into()),
            moved: true,
            ..Default::default()
        };
        let Some((_, map)) = route else { return self.commit_restored(head, Vec::new()).map(drop) };
        if !restored.marks.has_rollups() {
            // The groups that get rows learn the columns from them, and the others have no use for the table.
            return Ok(());
        }
        require_undivided(&restored, &map)?;
        let topics = (0..).map(TopicId).zip(self.open_store()?.topics_from(0));
        let topics = topics.filter(|(_, meta)| Some(&*meta.name) == restored.marks.topic());
        let topics: Vec<TopicId> = topics.map(|(id, _)| id).collect();
        for group in map.ids().into_iter().filter(|group| map.owns_anything(*group)) {
            self.announce(group, &topics)?;
            let head = CommandHeader { fence: Fence::at(group, &map), ..head.clone() };
            self.commit_restored(head, Vec::new())?;
        }
        Ok(())
    }

    /// Returns the index of its entry.
    fn commit_restored(
        self: &Arc<Self>,
        head: CommandHeader,
        payload: Vec<u8>,
    ) -> Result<u64, StoreError> {
        let done = self.propose(head, payload)?;
        if done.stale {
            return Err(StoreError::Alone { what: "the shard map has changed".into() });
        }
        Ok(done.index)
    }

    /// For each sample or window of a part, whether a group has it once it has applied an entry.
    pub(super) fn ask_stored(
        self: &Arc<Self>,
        part: &Part,
        group: Option<GroupId>,
        after: u64,
    ) -> Result<Vec<bool>, StoreError> {
        let body = Bytes::from(part.encode());
        let response = self.wait(|own| async move {
            let Some(group) = group else { return own.find_stored(body, after).await };
            let request = GroupRequest::Stored { after };
            match own.link.ask_with(group, Target::Leader, request, &body).await? {
                GroupResponse::Seen(is_stored) => Ok(is_stored),
                other => Err(own.link.unavailable(group, other.into_error())),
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

/// The group after a change of owners would roll up the remaining rows of a window a second time.
fn require_undivided(restored: &RestoredMarks, map: &ShardMap) -> Result<(), StoreError> {
    let divides = |cut: &i64| restored.undivided.overlaps(&(*cut..cut.saturating_add(1)));
    let Some(cut) = map.cuts().into_iter().find(divides) else { return Ok(()) };
    let time = jiff::Timestamp::from_nanosecond(cut.into()).unwrap_or_default();
    Err(invalid(format!(
        "the owners of rows change at {time}, within a window of a rollup whose rows have partly expired: restore it into a folder instead"
    )))
}
