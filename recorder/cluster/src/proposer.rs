//! Sends this recorder's commands to a leader, and retries until they are committed.
//!
//! A retry is safe, since a command keeps the number that its session gave it, and is applied once.
//! The `submit` methods are for async tasks. The `propose` methods block, and are for other
//! threads.
//!
//! In a sharded cluster, a command's *fence* names its group and the version of the shard map by
//! which it was routed. A group with another version reports it as *stale* instead of applying it.
//! The caller then has to route it again.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use bytes::Bytes;
use tidewire_store::StoreError;
use tidewire_store::replication::shards::GroupId;
use tokio::time::{Instant, sleep, sleep_until};

use crate::command::{Applied, CommandHeader};
use crate::raft::share::Route;
use crate::recorder::{APPLY_TIMEOUT, NO_QUORUM, Recorder};
use crate::rpc::{Request, Response};
use crate::session::InFlight;
use crate::volumes::PlacementCommand;

/// How long a write waits for a quorum.
pub const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(10);

const RETRY_INTERVAL: Duration = Duration::from_millis(20);

impl Recorder {
    /// Commits a command in the group that its fence names, else in this one.
    pub async fn submit(
        &self,
        header: CommandHeader,
        payload: Vec<u8>,
    ) -> Result<Applied, StoreError> {
        let group = header.fence.map(|fence| fence.group);
        self.submit_to(group, self.link.session.begin(header, payload)).await
    }

    /// Blocks on [`Self::submit`].
    pub fn propose(
        self: &Arc<Self>,
        header: CommandHeader,
        payload: Vec<u8>,
    ) -> Result<Applied, StoreError> {
        self.propose_all(vec![(header, payload)]).remove(0)
    }

    /// Commits several commands at the same time, and returns the result of each.
    pub fn propose_all(
        self: &Arc<Self>,
        commands: Vec<(CommandHeader, Vec<u8>)>,
    ) -> Vec<Result<Applied, StoreError>> {
        let pending: Vec<_> = commands
            .into_iter()
            .map(|(header, payload)| self.start_proposal(header, payload))
            .collect();
        let stopped = |_| Err(StoreError::Alone { what: "this recorder is stopping".into() });
        pending.into_iter().map(|result| result.recv().unwrap_or_else(stopped)).collect()
    }

    /// Proposes a change of placement; `false` without a quorum.
    pub fn propose_placement(self: &Arc<Self>, command: PlacementCommand) -> bool {
        let header = CommandHeader { placement_command: Some(command), ..Default::default() };
        self.propose(header, Vec::new()).is_ok()
    }

    /// Submits a command in the background, and returns the channel for its result.
    fn start_proposal(
        self: &Arc<Self>,
        header: CommandHeader,
        payload: Vec<u8>,
    ) -> Receiver<Result<Applied, StoreError>> {
        let group = header.fence.map(|fence| fence.group);
        // A client's later queries on this recorder must see its write.
        let must_be_read = header.is_from_client() && self.other_group(group).is_none();
        let command = self.link.session.begin(header, payload);

        let recorder = self.clone();
        self.link.start(async move {
            let applied = recorder.submit_to(group, command).await?;
            if must_be_read {
                recorder.acknowledged_index.fetch_max(applied.index, Ordering::AcqRel);
            }
            Ok(applied)
        })
    }

    /// Commits a command in `group`, or in this recorder's if that is `None`. After a stale command
    /// both sides have the newer shard map.
    async fn submit_to(
        &self,
        group: Option<GroupId>,
        command: InFlight,
    ) -> Result<Applied, StoreError> {
        let applied = match self.other_group(group) {
            Some(other) => self.link.commit(other, &command).await?,
            None => self.commit_in_own_group(&command).await?,
        };
        if applied.stale
            && let Some(group) = group
        {
            self.sync_map(group).await?;
        }
        Ok(applied)
    }

    /// Returns `group` unless it is this recorder's own.
    fn other_group(&self, group: Option<GroupId>) -> Option<GroupId> {
        let own_group = self.share.group()?;
        group.filter(|group| *group != own_group)
    }

    /// Brings this recorder and a group to the newer of their shard maps.
    pub async fn sync_map(&self, group: GroupId) -> Result<(), StoreError> {
        let Some(Route { own_group, map: applied }) = self.share.get() else { return Ok(()) };
        let newest = self.link.learn_map(applied.clone());
        if group != own_group {
            self.link.sync(group).await?;
        } else if newest.version > applied.version {
            let header = CommandHeader::of_map(&newest, own_group);
            self.commit_in_own_group(&self.link.session.begin(header, Vec::new())).await?;
        }
        Ok(())
    }

    async fn commit_in_own_group(&self, command: &InFlight) -> Result<Applied, StoreError> {
        if !self.is_outside()
            && self.old_peer_of_founder().is_none()
            && let Some(applied) = self.commit_with_retries(&command.bytes).await
        {
            return Ok(applied);
        }
        Err(StoreError::Alone { what: self.why_unwritable().unwrap_or_else(|| NO_QUORUM.into()) })
    }

    /// Whether this recorder's join was refused, so that no leader accepts its commands.
    fn is_outside(&self) -> bool {
        self.membership().nodes().next().is_none() && self.join_problem.lock().is_some()
    }

    /// Returns `None` after [`PROPOSAL_TIMEOUT`]. The command may be committed all the same.
    async fn commit_with_retries(&self, command: &Bytes) -> Option<Applied> {
        let deadline = Instant::now() + PROPOSAL_TIMEOUT;
        let mut metrics = self.raft.server_metrics();
        while Instant::now() < deadline {
            let leader = metrics.borrow_and_update().current_leader;
            let applied = tokio::select! {
                applied = self.send_to_leader(command) => applied,
                // The leader may have died without closing the connection.
                _ = metrics.wait_for(|now| now.current_leader != leader) => None,
                () = sleep_until(deadline) => None,
            };
            if let Some(applied) = applied {
                self.wait_applied(applied.index, APPLY_TIMEOUT).await;
                return Some(applied);
            }
            sleep(RETRY_INTERVAL).await;
        }
        None
    }

    /// Appends a command to the log. `None` if this recorder is not the leader, or the outcome is
    /// unknown.
    pub async fn submit_as_leader(&self, command: Bytes) -> Option<Applied> {
        self.commit_missed_statements().await?;
        self.batcher.submit(command).await
    }

    async fn send_to_leader(&self, command: &Bytes) -> Option<Applied> {
        let leader = self.leader()?;
        if leader.node_id == self.node_id {
            return self.submit_as_leader(command.clone()).await;
        }
        match self.peer(&leader.address).call(Request::Propose, command.clone()).await {
            Ok(Response::Applied(applied)) => Some(applied),
            _ => None,
        }
    }
}
