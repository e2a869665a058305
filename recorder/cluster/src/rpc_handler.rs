//! Handles the RPCs of other recorders: Raft, membership changes, snapshots and volumes.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use openraft::raft::AppendEntriesRequest;
use openraft::{BasicNode, ChangeMembers, CommittedLeaderId, RaftMetrics};
use tidewire_store::Store;
use tidewire_store::replication::shards::Service;
use tidewire_store::volumes::VolumeState;
use tokio::sync::Mutex;
use tokio::task::block_in_place;
use tokio::time::timeout;

use crate::correction::Checks;
use crate::error::text;
use crate::gossip::{self, States};
use crate::heal::Transfers;
use crate::proposer::{PROPOSAL_TIMEOUT, Proposer};
use crate::raft::applied::AppliedState;
use crate::raft::log::{Log, MAX_CAUGHT_UP_LAG};
use crate::raft::{Vote, entry};
use crate::rpc::{Handler, NodeStatus, PROBE_TIMEOUT, Peer, Request, Response};
use crate::snapshot::{Incoming, Purpose};
use crate::volumes::serve::ServedFiles;
use crate::{maintenance, shards};

/// How long a request waits for a learner, or for this recorder, to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

pub struct RpcHandler {
    proposer: Arc<Proposer>,
    store: Arc<Store>,
    log: Log,
    /// Held while entries are appended. Further ones would only pile up in memory while the disk is full.
    writing: Mutex<()>,
    /// The snapshot that is being received.
    incoming: Mutex<Option<Incoming>>,
    /// A snapshot is about to be installed: nothing more may be acknowledged.
    closed: AtomicBool,
    /// Files that peers read.
    served: ServedFiles,
    transfers: Transfers,
    gossip: States,
    checks: Checks,
}

impl RpcHandler {
    pub fn new(proposer: Arc<Proposer>, store: Arc<Store>, log: Log, gossip: States) -> Self {
        let (writing, incoming, closed, served, transfers, checks) = Default::default();
        Self { proposer, store, log, writing, incoming, closed, served, transfers, gossip, checks }
    }

    /// Returns the response and its payload.
    async fn respond(&self, call: Request, body: Bytes) -> Result<(Response, Bytes), String> {
        let bytes = match call {
            Request::Read { volume, file, offset, length } => {
                block_in_place(|| self.served.read(&self.store, volume, file, offset, length))
            }
            Request::Gossip { name, known } => {
                block_in_place(|| gossip::serve(&self.gossip, &name, &known))
            }
            call => return Ok((self.dispatch(call, body).await?, Bytes::new())),
        };
        Ok((Response::Bytes, bytes?))
    }

    async fn dispatch(&self, call: Request, mut body: Bytes) -> Result<Response, String> {
        let Self { proposer, store, .. } = self;
        let raft = &proposer.raft;
        if self.closed.load(Ordering::Acquire) {
            return Err("this recorder is about to restart".into());
        }
        match call {
            Request::Append { vote, before: prev_log_id, commit: leader_commit } => {
                let turn = self.writing.try_lock();
                let _turn = turn.map_err(|_| "it is still appending earlier entries")?;
                let mut entries = Vec::new();
                while !body.is_empty() {
                    entries.push(entry::get(&mut body).ok_or("entries were damaged in transit")??);
                }
                let request = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit };
                raft.append_entries(request).await.map(Response::Append).map_err(text)
            }
            Request::Vote(request) => {
                if proposer.repair.lock().as_ref().is_some_and(|it| !it.admits(request.last_log_id))
                {
                    return Err("this recorder does not vote until its log is repaired".into());
                }
                raft.vote(request).await.map(Response::Vote).map_err(text)
            }
            Request::Propose => {
                // After this the proposer has given up.
                let done = timeout(PROPOSAL_TIMEOUT, proposer.batcher.submit(body)).await;
                Ok(Response::Applied(done.ok().flatten().ok_or("this recorder is not the leader")?))
            }
            Request::Join { node, address } => self.join(node, address).await,
            Request::Leave { address } => self.leave(address).await,
            Request::Status => Ok(Response::Status(block_in_place(|| self.status()))),
            Request::Heartbeat => {
                let bus_id = proposer.bus_id.lock().as_ref().map(|(bus_id, _)| bus_id.clone());
                let dead_peers = proposer.dead_peers.lock().iter().cloned().collect();
                Ok(Response::Alive { bus_id: bus_id.unwrap_or_default(), dead_peers })
            }
            Request::ListVolume { volume, applied_index } => {
                let applied = proposer.wait_applied(applied_index, PROBE_TIMEOUT).await;
                let applied_index = applied.ok_or("it has not applied the log that far yet")?;
                let items = block_in_place(|| self.served.list(&self.store, volume))?;
                Ok(Response::VolumeFiles { items, applied_index })
            }
            Request::Has { volumes } => {
                Ok(Response::Has { volumes: block_in_place(|| proposer.has(store, &volumes)) })
            }
            Request::ShipFiles(shipment) => {
                proposer.shipping.accept(proposer, store, *shipment, body).await
            }
            Request::Heal { node, address } => {
                self.transfers.poll(proposer, store, &self.log, node, address).await?;
                Ok(Response::Bytes)
            }
            Request::Checksum { round, step } => {
                block_in_place(|| proposer.checksums.respond(store, round, step))
                    .map(Response::Checksum)
            }
            Request::CheckCorrection(request) => {
                proposer.catch_up_briefly().await;
                Ok(Response::Checked(self.checks.poll(store, *request).await))
            }
            Request::Flush => {
                let last = proposer.leader_last_index().await.ok_or("the cluster has no leader")?;
                let there = self.proposer.wait_applied(last, CATCH_UP_TIMEOUT).await.is_some();
                block_in_place(|| self.store.sync()).map_err(text)?;
                there.then_some(Response::Bytes).ok_or_else(|| "it lags behind the leader".into())
            }
            Request::Read { .. } | Request::Gossip { .. } => Err("it has a payload".into()),
            Request::Group { group, request } => {
                Ok(Response::Group(shards::respond(proposer, group, *request, body).await?.into()))
            }
            Request::Upgrade | Request::UpgradeTo { .. } => {
                Err("only a new connection can be upgraded".into())
            }
            Request::BeginSnapshot { vote, number, bytes } => {
                let own = raft.with_raft_state(|state| *state.vote_ref()).await.map_err(text)?;
                if own > vote {
                    return Ok(Response::Accepted { vote: own });
                }
                // IMPORTANT: drop an earlier transfer first, so that its clean-up does not remove this one's folder.
                let mut incoming = self.incoming.lock().await;
                *incoming = None;
                if let Some(free) = self.store.free_bytes().filter(|free| *free < bytes) {
                    let what = format!(
                        "the disk has no space for a snapshot: {bytes} bytes are needed, {free} are free"
                    );
                    let known = self.proposer.refused.lock().replace(what.clone());
                    if known.as_ref() != Some(&what) {
                        tracing::warn!("this recorder cannot catch up: {what}");
                    }
                    return Err(what);
                }
                let begun = block_in_place(|| Incoming::begin(&proposer.dir, vote, number));
                *incoming = Some(begun.map_err(text)?);
                Ok(Response::Accepted { vote })
            }
            Request::SnapshotChunk { vote, number, file } => {
                let mut slot = self.incoming.lock().await;
                let incoming = slot.as_mut().filter(|incoming| incoming.number == number);
                let incoming = incoming.ok_or("another snapshot is being received")?;
                // An error drops the transfer, which frees its disk space.
                let written = block_in_place(|| incoming.append(file, &body));
                written.inspect_err(|_| *slot = None).map_err(text)?;
                Ok(Response::Accepted { vote })
            }
            Request::EndSnapshot { vote, number, saved, purpose } => {
                if purpose == Purpose::Heal {
                    proposer.wait_applied(saved.applied_index(), CATCH_UP_TIMEOUT).await;
                }
                let mut incoming = self.incoming.lock().await;
                let incoming = incoming.take_if(|incoming| incoming.number == number);
                let incoming = incoming.ok_or("another snapshot is being received")?;
                self.closed.store(true, Ordering::Release);
                // Waits for appends that were admitted before.
                let _turn = self.writing.lock().await;
                let taken = self.stage_snapshot(vote, incoming, *saved, purpose).await;
                if !matches!(taken, Ok(None)) {
                    self.closed.store(false, Ordering::Release);
                }
                Ok(Response::Accepted { vote: taken?.unwrap_or(vote) })
            }
        }
    }

    fn status(&self) -> NodeStatus {
        let Self { proposer, store, .. } = self;
        self.served.close_idle();
        let (stats, full, own) = (store.stats(), store.refusal().is_some(), store.volumes());
        let keeps = |own: &&VolumeState| proposer.is_replica(own.volume.id);
        let moving = own.iter().filter(|own| proposer.is_moving(own));
        let known = proposer.raft.metrics().borrow().clone();
        NodeStatus {
            applied: known.last_applied.map_or(0, |id| id.index),
            last: known.last_log_index.unwrap_or(0),
            full,
            http: proposer.handshaker.http.clone(),
            bytes_on_disk: stats.bytes_on_disk,
            free: store.free_bytes(),
            volumes: Some(own.iter().filter(keeps).count() as u64),
            moving: moving.count() as u64,
            damaged: store.damage().len() as u64,
            is_failing: !store.activity().failures().is_empty(),
            records: Some(proposer.groups.records),
            time: Some(store.steady_now()),
            corrects: true,
        }
    }

    /// Stages a snapshot for installation, unless it lacks something that this recorder has acknowledged. In that case the
    /// recording stays, and this recorder's vote is returned.
    async fn stage_snapshot(
        &self,
        vote: Vote,
        incoming: Incoming,
        saved: AppliedState,
        purpose: Purpose,
    ) -> Result<Option<Vote>, String> {
        let raft = &self.proposer.raft;
        // Earlier requests are done, so this state is final.
        let own = raft.with_raft_state(|state| *state.vote_ref()).await.map_err(text)?;
        let applied = raft.metrics().borrow().last_applied;
        // Entries from the same leader may go beyond the snapshot.
        let more = self.log.last().filter(|last| last.leader_id == CommittedLeaderId::from(vote));
        let fits = match purpose {
            Purpose::CatchUp => own <= vote && applied.max(more) < saved.applied,
            // This recorder's log covers everything after the snapshot.
            Purpose::Heal => {
                (self.log.purged()..=self.log.last()).contains(&saved.applied)
                    && saved.applied_index() <= *self.proposer.applied_index.borrow()
            }
        };
        if !fits {
            return Ok(Some(own));
        }
        block_in_place(|| incoming.end(saved, purpose)).map_err(text)?;
        self.proposer.is_replaced.store(true, Ordering::Release);
        let raft = raft.clone();
        tokio::spawn(async move { raft.shutdown().await });
        Ok(None)
    }

    /// Removes the member at an address, by way of the leader.
    async fn leave(&self, address: String) -> Result<Response, String> {
        let (leader, leader_address) = self.proposer.leader().ok_or("the cluster has no leader")?;
        if leader != self.proposer.node_id {
            let leader = self.proposer.peer(&leader_address);
            return leader.request(Request::Leave { address }).await.map_err(text);
        }
        self.remove_members(&address, leader).await?;
        Ok(Response::Left)
    }

    /// Removes all members at an address except one.
    async fn remove_members(&self, address: &str, but: u64) -> Result<(), String> {
        let raft = &self.proposer.raft;
        let known = raft.metrics().borrow().membership_config.clone();
        let known = known.membership();
        let there = known.nodes().filter(|(id, node)| **id != but && node.addr == address);
        let voters: BTreeSet<u64> = known.voter_ids().collect();
        let (gone, learners): (BTreeSet<u64>, BTreeSet<u64>) =
            there.map(|(id, _)| *id).partition(|id| voters.contains(id));
        if !gone.is_empty() {
            let change = ChangeMembers::RemoveVoters(gone);
            raft.change_membership(change, false).await.map_err(text)?;
        }
        if !learners.is_empty() {
            let change = ChangeMembers::RemoveNodes(learners);
            raft.change_membership(change, false).await.map_err(text)?;
        }
        Ok(())
    }

    /// Adds a recorder as a learner, and promotes it to a voter once it has caught up.
    async fn join(&self, node: u64, address: String) -> Result<Response, String> {
        let raft = &self.proposer.raft;
        let known = raft.metrics().borrow().membership_config.clone();
        let there = known.membership().get_node(&node).map(|node| node.addr.clone());
        let known_as = resolve(&address).await;
        // A member's new address must be used before it is committed: the quorum may need that member.
        if let Some(there) = there.clone().filter(|there| *there != address) {
            // One host may have both a name and an IP address.
            let same = resolve(&there).await.iter().any(|it| known_as.contains(it));
            let peer = Peer::new(there.clone(), Some(node), self.proposer.handshaker.clone());
            if peer.probe(Request::Status).await.is_ok() && !same {
                return Err(format!(
                    "its folder is a copy of that of the recorder at {there}: join with a new one"
                ));
            }
            self.proposer.handshaker.moved.lock().insert(node, (there, address.clone()));
        }
        let (leader, leader_address) = self.proposer.leader().ok_or("the cluster has no leader")?;
        if leader != self.proposer.node_id {
            let leader = self.proposer.peer(&leader_address);
            return leader.request(Request::Join { node, address }).await.map_err(text);
        }
        if maintenance::has_unlogged_rows(&self.proposer.dir) {
            return Err("it has rows from before the cluster, and is about to share them".into());
        }
        let new = BasicNode::new(&address);
        match there {
            None => drop(raft.add_learner(node, new, false).await.map_err(text)?),
            Some(there) if there != address => {
                let change = ChangeMembers::SetNodes([(node, new)].into());
                raft.change_membership(change, true).await.map_err(text)?;
            }
            Some(_) => {}
        }
        if !known.membership().voter_ids().any(|voter| voter == node) {
            let has_caught_up = |now: &RaftMetrics<u64, BasicNode>| {
                let matched = now.replication.as_ref().and_then(|all| *all.get(&node)?);
                let last = now.last_log_index.unwrap_or(0);
                matched.is_some_and(|matched| matched.index + MAX_CAUGHT_UP_LAG >= last)
            };
            let wait = raft.wait(Some(CATCH_UP_TIMEOUT));
            let near = wait.metrics(has_caught_up, "a learner is catching up");
            near.await.map_err(|_| "it is still catching up")?;
            let change = ChangeMembers::AddVoterIds([node].into());
            raft.change_membership(change, true).await.map_err(text)?;
        }
        // A recorder that has lost its disk returns with a new node id. Its old one is removed.
        self.remove_members(&address, node).await?;
        let now = raft.metrics().borrow().membership_config.clone();
        if now.membership().get_joint_config().len() > 1 {
            // An earlier leader died during joint consensus.
            let rest = ChangeMembers::AddVoterIds(BTreeSet::new());
            raft.change_membership(rest, false).await.map_err(text)?;
        }
        Ok(Response::Joined)
    }
}

async fn resolve(address: &str) -> Vec<SocketAddr> {
    tokio::net::lookup_host(address).await.map(Iterator::collect).unwrap_or_default()
}

impl Handler for RpcHandler {
    async fn handle(&self, call: Request, body: Bytes) -> (Response, Bytes) {
        let plain = |what: String| match what.contains("undergoing a configuration change") {
            true => "another recorder is about to join or leave".into(),
            false => what,
        };
        let failed = |what| (Response::Failed { what: plain(what) }, Bytes::new());
        self.respond(call, body).await.unwrap_or_else(failed)
    }

    fn upgrade(&self, service: Service, stream: std::net::TcpStream) {
        if let Some(on_upgrade) = self.proposer.on_upgrade.lock().get(&service) {
            on_upgrade(stream);
        }
    }
}
