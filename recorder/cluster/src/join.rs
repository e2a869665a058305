//! Joins a cluster: finds or founds this recorder's group, and becomes a voter in it.
//!
//! A *seed* is any recorder of the cluster that the operator has named. The joining recorder asks
//! it for its group. If that group exists, the recorder asks the members to admit it. Otherwise the
//! cluster adds the group to the shard map, and the recorder *founds* it: it begins its Raft log.
//!
//! This runs at every start, since a member may have a new address, or may have been removed.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::BasicNode;
use openraft::error::{Fatal, InitializeError, RaftError};
use tidewire_store::StoreError;
use tidewire_store::replication::shards::{GroupId, ShardMap, Share};
use tokio::time::{Instant, sleep};

use crate::command::CommandHeader;
use crate::identity::{FIRST_GROUP, Identity};
use crate::proposer::PROPOSAL_TIMEOUT;
use crate::recorder::Recorder;
use crate::rpc::{
    Databases, GroupRequest, GroupResponse, HandshakeError, Newcomer, Peer, Request, Response,
};
use crate::shards::missing_changes;

const RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// Failed attempts to join are not logged for this long.
const WARN_DELAY: Duration = Duration::from_secs(5);

const GOSSIP_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Why one attempt to join has failed. In the texts, "it" is the seed.
#[derive(Debug, thiserror::Error)]
enum JoinError {
    #[error("connection refused: start that recorder, or join another one")]
    SeedStopped,
    #[error("it is joining a cluster itself")]
    SeedIsJoining,
    #[error("its release has no groups: upgrade all recorders first")]
    SeedHasNoGroups,
    #[error("no other group sends the cluster's tokens and settings")]
    NoGossip,
    /// The seed or the members of the group have given this reason.
    #[error("{0}")]
    Refused(String),
    #[error("{reason}; if all its disks are lost: tidewire cluster remove --group {group} --lost")]
    GroupMayBeLost { group: String, reason: String },
    #[error(transparent)]
    RaftStopped(#[from] Box<Fatal<u64>>),
    #[error(transparent)]
    Initialize(#[from] Box<RaftError<u64, InitializeError<u64, BasicNode>>>),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// This recorder's place in the Raft membership that it knows.
struct MembershipStanding {
    /// It is listed under its current address, and no other node id is.
    owns_address: bool,
    /// It is a voter, and no change of the membership is under way.
    is_settled_voter: bool,
    other_addresses: Vec<String>,
    member_count: usize,
}

impl MembershipStanding {
    fn of(recorder: &Recorder) -> Self {
        let stored = recorder.membership();
        let members = stored.membership();
        let ids_at_own_address = members
            .nodes()
            .filter(|(_, node)| node.addr == recorder.handshaker.address)
            .map(|(id, _)| *id);
        let is_voter = members.voter_ids().any(|id| id == recorder.node_id);
        let others = members.nodes().filter(|(id, _)| **id != recorder.node_id);
        Self {
            owns_address: ids_at_own_address.eq([recorder.node_id]),
            is_settled_voter: is_voter && members.get_joint_config().len() == 1,
            other_addresses: others.map(|(_, node)| node.addr.clone()).collect(),
            member_count: members.nodes().count(),
        }
    }

    fn is_alone(&self) -> bool {
        self.other_addresses.is_empty()
    }
}

/// The task that joins.
pub struct Joiner {
    pub recorder: Arc<Recorder>,
    pub identity: Identity,
    /// The group that the operator has named.
    pub wanted_group: Option<String>,
    pub seeds: Vec<String>,
    /// The folder's group and shard map, if it was restored from a backup.
    pub restored_share: Option<Share>,
}

impl Joiner {
    /// Retries until this recorder is a voter under its current address.
    pub async fn run(mut self) {
        let began = Instant::now();
        let mut last_warning = String::new();
        // The cluster may have removed this recorder without its knowledge. So its own log is not
        // enough, unless there is no other member to ask.
        let mut is_confirmed = false;
        loop {
            let standing = MembershipStanding::of(&self.recorder);
            is_confirmed |= standing.owns_address && standing.is_alone();
            let lacks_map = self.identity.sharded && self.recorder.share.get().is_none();
            if standing.owns_address && standing.is_settled_voter && is_confirmed && !lacks_map {
                return self.finish(&standing).await;
            }
            if lacks_map && self.seeds.is_empty() && self.found_restored_cluster().await {
                continue;
            }

            let mut pause = RETRY_INTERVAL;
            for seed in self.seeds.clone().iter().chain(&standing.other_addresses) {
                let Err(error) = self.join_through(seed, standing.is_alone()).await else {
                    is_confirmed = true;
                    // Only the new membership has yet to arrive through the log.
                    pause = RETRY_INTERVAL / 3;
                    break;
                };

                let reason = error.to_string();
                // The peers may still be starting.
                if last_warning != reason && began.elapsed() > WARN_DELAY {
                    tracing::warn!("cannot join through {seed}, retrying: {reason}");
                    last_warning.clone_from(&reason);
                }
                *self.recorder.join_problem.lock() = Some(format!("{seed}: {reason}"));
            }
            sleep(pause).await;
        }
    }

    async fn finish(&mut self, standing: &MembershipStanding) {
        self.identity.old_peer = None;
        let recorder = &self.recorder;
        *recorder.join_problem.lock() = None;
        if standing.is_alone() {
            *recorder.fatal_error.lock() = self.find_other_cluster().await;
        }
        if let Err(error) = self.identity.write(&recorder.dir) {
            tracing::error!(%error, "this recorder's address could not be saved");
        }
        let recorders = standing.member_count;
        tracing::info!(node = recorder.node_id, recorders, "in the cluster");
    }

    /// Starts a cluster from a restored folder, and returns whether it has. The other groups'
    /// folders then join it.
    async fn found_restored_cluster(&mut self) -> bool {
        let Some(Share { group, mut map }) = self.restored_share.clone() else { return false };
        map.version += 1;
        if let Some(own_group) = map.group_mut(group) {
            own_group.founder = self.recorder.node_id;
            own_group.nodes = vec![self.recorder.handshaker.address.clone()];
        }
        self.found_group(group, map, Databases::new()).await.is_ok()
    }

    /// Makes one attempt to join. `is_alone` says that this recorder knows no other member.
    async fn join_through(&mut self, seed: &str, is_alone: bool) -> Result<(), JoinError> {
        let peer = self.recorder.link.peer(seed);
        // IMPORTANT: the cluster's name is on disk first. A recorder that forgot it could join
        // another cluster with this log.
        self.save_cluster_name(&peer).await?;

        let newcomer = self.newcomer(is_alone);
        let needs_groups = newcomer.group.as_ref().is_some_and(|group| group != FIRST_GROUP);
        let find = Request::Group { group: None, request: GroupRequest::Find(newcomer).into() };
        let response = match peer.request(find).await? {
            Response::Group(response) => *response,
            response if response.is_unknown_request() => {
                if needs_groups {
                    return Err(JoinError::SeedHasNoGroups);
                }
                return self.join_group(FIRST_GROUP.to_owned(), vec![seed.to_owned()], seed).await;
            }
            other => return Err(other.into_error().into()),
        };

        match response {
            GroupResponse::Founded { group, map, databases } => {
                self.found_group(group, map, databases).await
            }
            GroupResponse::Members { group, nodes, map } => {
                if let Some(map) = map {
                    self.identity.sharded = true;
                    self.recorder.link.learn_map(map.into());
                }
                self.join_group(group, nodes, seed).await
            }
            other => Err(JoinError::Refused(other.into_error())),
        }
    }

    async fn save_cluster_name(&mut self, seed: &Peer) -> Result<(), JoinError> {
        // Any request will do, since the name comes with the handshake.
        seed.request(Request::Status).await.map_err(|error| match error.kind() {
            io::ErrorKind::ConnectionRefused => JoinError::SeedStopped,
            _ => JoinError::Io(error),
        })?;

        let cluster = self.recorder.handshaker.cluster.lock().clone();
        let cluster = cluster.ok_or(JoinError::SeedIsJoining)?;
        if self.identity.cluster.as_ref() != Some(&cluster) {
            self.identity.cluster = Some(cluster);
            self.identity.write(&self.recorder.dir)?;
        }
        Ok(())
    }

    /// Describes this recorder to a seed.
    fn newcomer(&self, is_alone: bool) -> Newcomer {
        let recorder = &self.recorder;
        let may_found = is_alone && recorder.share.get().is_none();
        let restored = match &self.restored_share {
            Some(share) if may_found => Some(share.map.owners.clone()),
            _ => None,
        };
        Newcomer {
            group: self.identity.group.clone().or(self.wanted_group.clone()),
            node: recorder.node_id,
            address: recorder.handshaker.address.clone(),
            records: recorder.shard_state.records,
            may_found,
            restored,
        }
    }

    /// Asks the members of an existing group in turn to admit this recorder.
    async fn join_group(
        &mut self,
        group: String,
        mut members: Vec<String>,
        seed: &str,
    ) -> Result<(), JoinError> {
        self.set_group(&group)?;

        let recorder = &self.recorder;
        let own_address = &recorder.handshaker.address;
        // Only the leader changes the membership, so this recorder asks itself only if it leads.
        members.retain(|member| member != own_address);
        if recorder.is_leader() {
            members.insert(0, own_address.clone());
        }

        let mut reason = format!("group {group} has no other recorder");
        for member in &members {
            let request = Request::Join { node: recorder.node_id, address: own_address.clone() };
            reason = match recorder.peer(member).request(request).await {
                Ok(Response::Joined) => return Ok(()),
                // The caller's message names the seed already.
                response if member == seed => Response::error_text(response),
                response => format!("{member}: {}", Response::error_text(response)),
            };
        }

        // The seed has responded, so its own group is not lost.
        if self.identity.sharded && !members.iter().any(|member| member == seed) {
            return Err(JoinError::GroupMayBeLost { group, reason });
        }
        Err(JoinError::Refused(reason))
    }

    fn set_group(&mut self, group: &str) -> io::Result<()> {
        self.identity.group = Some(group.to_owned());
        self.recorder.handshaker.group.lock().clone_from(&self.identity.group);
        self.identity.write(&self.recorder.dir)
    }

    /// Starts the Raft log of a new group. The shard map comes last, since the recorder is ready
    /// once it has that.
    async fn found_group(
        &mut self,
        group: GroupId,
        map: ShardMap,
        databases: Databases,
    ) -> Result<(), JoinError> {
        let recorder = self.recorder.clone();
        self.identity.sharded = true;
        self.set_group(&map.name(group))?;
        let map = recorder.link.learn_map(map.into());
        *recorder.join_problem.lock() = None;

        if !recorder.raft.is_initialized().await.map_err(Box::new)? {
            let node = BasicNode::new(&recorder.handshaker.address);
            let members = BTreeMap::from([(recorder.node_id, node)]);
            recorder.raft.initialize(members).await.map_err(Box::new)?;
        }

        let catalog = recorder.open_store()?.catalog();
        for change in missing_changes(&catalog.databases, &databases) {
            recorder.submit(CommandHeader::of_change(change, None), Vec::new()).await?;
        }
        self.await_gossip().await?;

        recorder.submit(CommandHeader::of_map(&map, group), Vec::new()).await?;
        Ok(())
    }

    /// Waits until this recorder has pulled the cluster's tokens and settings.
    async fn await_gossip(&self) -> Result<(), JoinError> {
        let deadline = Instant::now() + PROPOSAL_TIMEOUT;
        while self.recorder.unsynced_gossip.load(Ordering::Acquire) > 0 {
            if Instant::now() > deadline {
                return Err(JoinError::NoGossip);
            }
            sleep(GOSSIP_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Detects a single-node cluster whose seeds belong to another cluster: the operator meant it
    /// to join that one.
    async fn find_other_cluster(&self) -> Option<String> {
        for seed in &self.seeds {
            let response = self.recorder.link.peer(seed).request(Request::Status).await;
            if response.is_err_and(|error| HandshakeError::OtherCluster.is_cause_of(&error)) {
                return Some(format!(
                    "{seed} belongs to another cluster, and this folder to one of its own: to \
                     join, start with an empty folder"
                ));
            }
        }
        None
    }
}
