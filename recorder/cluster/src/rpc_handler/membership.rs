//! Admits recorders to this Raft group, and removes them.
//!
//! Only the leader changes the membership, so other members forward these requests to it. A new
//! member is first a *learner*, which gets the log but does not count for the quorum. The caller
//! repeats a request that has failed, so each step is skipped if it is done already.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use openraft::{BasicNode, ChangeMembers, RaftMetrics};

use super::{CATCH_UP_TIMEOUT, RequestError};
use crate::maintenance;
use crate::raft::Raft;
use crate::raft::log::MAX_CAUGHT_UP_LAG;
use crate::recorder::Recorder;
use crate::rpc::{AddressChange, Peer, Request, Response};

// These name openraft's `retain` argument: whether a voter that a change removes stays a learner.
const RETAIN_REMOVED: bool = true;
const FORGET_REMOVED: bool = false;

/// Makes the recorder with the id `node` a voter at `address`.
pub async fn join(
    recorder: &Recorder,
    node: u64,
    address: String,
) -> Result<Response, RequestError> {
    let raft = &recorder.raft;
    let members = raft.metrics().borrow().membership_config.clone();
    let old_address = members.membership().get_node(&node).map(|node| node.addr.clone());
    let resolved = resolve(&address).await;
    if let Some(old) = &old_address
        && *old != address
    {
        refuse_if_copy(recorder, node, old, &resolved).await?;
        // A member's new address must be used before it is committed: the quorum may need that
        // member.
        let change = AddressChange { old: old.clone(), new: address.clone() };
        recorder.handshaker.address_changes.lock().insert(node, change);
    }

    let leader = recorder.leader().ok_or(RequestError::NoLeader)?;
    if leader.node_id != recorder.node_id {
        return Ok(recorder.peer(&leader.address).request(Request::Join { node, address }).await?);
    }
    if maintenance::has_unlogged_rows(&recorder.dir) {
        return Err(RequestError::UnloggedRows);
    }

    let member = BasicNode::new(&address);
    match old_address {
        None => {
            let waits_for_catch_up = false;
            raft.add_learner(node, member, waits_for_catch_up).await?;
        }
        Some(old) if old != address => {
            let change = ChangeMembers::SetNodes([(node, member)].into());
            raft.change_membership(change, RETAIN_REMOVED).await?;
        }
        Some(_) => {}
    }
    if !members.voter_ids().any(|voter| voter == node) {
        promote(raft, node).await?;
    }

    // A recorder that has lost its disk returns with a new node id. Its old one is removed.
    remove_members_at(raft, &address, node).await?;
    finish_joint_consensus(raft).await?;
    Ok(Response::Joined)
}

/// Removes the member at an address.
pub async fn leave(recorder: &Recorder, address: String) -> Result<Response, RequestError> {
    let leader = recorder.leader().ok_or(RequestError::NoLeader)?;
    if leader.node_id != recorder.node_id {
        return Ok(recorder.peer(&leader.address).request(Request::Leave { address }).await?);
    }
    remove_members_at(&recorder.raft, &address, leader.node_id).await?;
    Ok(Response::Left)
}

/// Fails if a second recorder with the id `node` still responds at the old address.
async fn refuse_if_copy(
    recorder: &Recorder,
    node: u64,
    old_address: &str,
    new_sockets: &[SocketAddr],
) -> Result<(), RequestError> {
    // One host may have both a name and an IP address.
    let is_same_socket = resolve(old_address).await.iter().any(|old| new_sockets.contains(old));
    let peer = Peer::new(old_address.to_owned(), Some(node), recorder.handshaker.clone());
    if peer.probe(Request::Status).await.is_ok() && !is_same_socket {
        return Err(RequestError::CopiedFolder { original: old_address.to_owned() });
    }
    Ok(())
}

/// Makes a learner a voter once it has caught up.
async fn promote(raft: &Raft, node: u64) -> Result<(), RequestError> {
    let has_caught_up = |metrics: &RaftMetrics<u64, BasicNode>| {
        let matched = metrics.replication.as_ref().and_then(|followers| *followers.get(&node)?);
        let last = metrics.last_log_index.unwrap_or(0);
        matched.is_some_and(|matched| matched.index + MAX_CAUGHT_UP_LAG >= last)
    };
    let wait = raft.wait(Some(CATCH_UP_TIMEOUT));
    if wait.metrics(has_caught_up, "a learner is catching up").await.is_err() {
        return Err(RequestError::LearnerLags);
    }

    raft.change_membership(ChangeMembers::AddVoterIds([node].into()), RETAIN_REMOVED).await?;
    Ok(())
}

/// Removes all members at an address, except the one with the id `spared`.
async fn remove_members_at(raft: &Raft, address: &str, spared: u64) -> Result<(), RequestError> {
    let members = raft.metrics().borrow().membership_config.clone();
    let all_voters: BTreeSet<u64> = members.voter_ids().collect();
    let (voters, learners): (BTreeSet<u64>, BTreeSet<u64>) = members
        .nodes()
        .filter(|(id, node)| **id != spared && node.addr == address)
        .map(|(id, _)| *id)
        .partition(|id| all_voters.contains(id));

    if !voters.is_empty() {
        raft.change_membership(ChangeMembers::RemoveVoters(voters), FORGET_REMOVED).await?;
    }
    if !learners.is_empty() {
        raft.change_membership(ChangeMembers::RemoveNodes(learners), FORGET_REMOVED).await?;
    }
    Ok(())
}

/// Completes a change of the membership if an earlier leader died during its joint consensus.
async fn finish_joint_consensus(raft: &Raft) -> Result<(), RequestError> {
    let members = raft.metrics().borrow().membership_config.clone();
    if members.membership().get_joint_config().len() > 1 {
        let empty_change = ChangeMembers::AddVoterIds(BTreeSet::new());
        raft.change_membership(empty_change, FORGET_REMOVED).await?;
    }
    Ok(())
}

async fn resolve(address: &str) -> Vec<SocketAddr> {
    tokio::net::lookup_host(address).await.map(Iterator::collect).unwrap_or_default()
}
