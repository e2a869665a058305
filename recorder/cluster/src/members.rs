//! Polls the members of this recorder's group for their status, and removes one on an operator's
//! request.

use std::sync::Arc;

use openraft::{BasicNode, Membership};
use tidewire_store::replication::{Member, MembershipError};

use crate::recorder::Recorder;
use crate::rpc::{NodeStatus, Request, Response};

/// What a recorder reports of its own condition.
#[derive(Clone, Copy, Debug, Default)]
pub struct MemberHealth {
    pub damaged_files: u64,
    /// Some of its background work fails.
    pub is_failing: bool,
}

impl Recorder {
    /// Polls the status of all members, including this one.
    pub async fn members(&self) -> Vec<Member> {
        self.members_with_damage().await.into_iter().map(|(member, _)| member).collect()
    }

    /// Blocks on [`Self::members`]. The list is empty if the cluster stops meanwhile.
    pub fn members_blocking(self: &Arc<Self>) -> Vec<Member> {
        self.block_on(|recorder| async move { recorder.members().await }).unwrap_or_default()
    }

    /// Polls all members, and returns each with the number of its damaged files.
    pub async fn members_with_damage(&self) -> Vec<(Member, u64)> {
        let members = self.members_with_health().await.into_iter();
        members.map(|(member, health)| (member, health.damaged_files)).collect()
    }

    /// Polls all members at the same time. A recorder that has not joined yet lists only itself.
    pub async fn members_with_health(&self) -> Vec<(Member, MemberHealth)> {
        let metrics = self.raft.metrics().borrow().clone();
        let membership = metrics.membership_config.membership();
        if membership.nodes().next().is_none() {
            let member = Member {
                address: self.handshaker.address.clone(),
                http: self.handshaker.http.clone(),
                here: true,
                answers: true,
                ..Member::default()
            };
            return vec![(member, MemberHealth::default())];
        }
        let leaving = self.volumes.placement.read().leaving.clone();

        let mut polls = Vec::new();
        for (_, node) in membership.nodes() {
            let peer = self.peer(&node.addr);
            polls.push(tokio::spawn(async move { peer.status().await }));
        }
        let mut statuses = Vec::new();
        for poll in polls {
            statuses.push(poll.await.ok().flatten());
        }
        let highest_applied = statuses.iter().flatten().map(|status| status.applied).max();
        let last_index = highest_applied.max(metrics.last_log_index).unwrap_or(0);

        let mut members = Vec::new();
        for ((id, node), status) in membership.nodes().zip(statuses) {
            let member = Member {
                address: node.addr.clone(),
                here: *id == self.node_id,
                leads: Some(*id) == metrics.current_leader,
                votes: is_full_voter(membership, *id),
                leaves: leaving.contains(id),
                ..Member::default()
            };
            members.push(match status {
                Some(status) => with_status(member, status, last_index),
                None => (member, MemberHealth::default()),
            });
        }
        members
    }

    /// Removes a member that has stopped for good.
    pub async fn remove_member(&self, address: String) -> Result<(), MembershipError> {
        let members = self.members().await;
        let Some(member) = members.iter().find(|member| member.address == address) else {
            let known: Vec<&str> = members.iter().map(|member| member.address.as_str()).collect();
            return Err(MembershipError::Unknown { address, known: known.join(", ") });
        };
        if member.answers {
            return Err(MembershipError::Runs(address));
        }

        // IMPORTANT: a membership change takes effect before it is committed, so it must not be
        // proposed without a quorum.
        require_quorum(self.membership().membership(), &members)?;

        let Some(this_member) = members.iter().find(|member| member.here) else {
            return Err(MembershipError::Alone("this recorder has not joined yet".into()));
        };
        // This recorder's RPC handler forwards it to the leader.
        match self.peer(&this_member.address).request(Request::Leave { address }).await {
            Ok(Response::Left) => Ok(()),
            other => Err(MembershipError::Alone(Response::error_text(other))),
        }
    }
}

/// While Raft changes the voters, it needs a majority of both the old and the new ones. A recorder
/// that is only among the new ones cannot yet stand in for one that stops, so it is not counted.
fn is_full_voter(membership: &Membership<u64, BasicNode>, node: u64) -> bool {
    let voter_sets = membership.get_joint_config();
    !voter_sets.is_empty() && voter_sets.iter().all(|voters| voters.contains(&node))
}

/// Fails unless a majority of the voters responds. While they change, that goes for both the old
/// and the new ones.
fn require_quorum(
    membership: &Membership<u64, BasicNode>,
    members: &[Member],
) -> Result<(), MembershipError> {
    let responds = |node: &&BasicNode| {
        members.iter().any(|member| member.address == node.addr && member.answers)
    };
    for voters in membership.get_joint_config() {
        let nodes = voters.iter().filter_map(|id| membership.get_node(id));
        let responding = nodes.filter(responds).count();
        if 2 * responding <= voters.len() {
            return Err(MembershipError::Alone(format!("{responding} of {}", voters.len())));
        }
    }
    Ok(())
}

/// Adds what a member has reported about itself. Its lag is counted from `last_index`.
fn with_status(member: Member, status: NodeStatus, last_index: u64) -> (Member, MemberHealth) {
    let health = MemberHealth { damaged_files: status.damaged, is_failing: status.is_failing };
    let member = Member {
        answers: true,
        full: status.full,
        http: status.http,
        bytes_on_disk: status.bytes_on_disk,
        free_bytes: status.free,
        volumes: status.volumes,
        moving: status.moving,
        behind: last_index - status.applied,
        ..member
    };
    (member, health)
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    /// A group of the members 1 to 4, whose addresses are their ids.
    fn membership(voter_sets: &[&[u64]]) -> Membership<u64, BasicNode> {
        let voter_sets = voter_sets.iter().map(|ids| BTreeSet::from_iter(ids.iter().copied()));
        let nodes: BTreeMap<_, _> = (1..=4).map(|id| (id, BasicNode::new(id))).collect();
        Membership::new(voter_sets.collect(), nodes)
    }

    fn full_voters(voter_sets: &[&[u64]]) -> Vec<u64> {
        (1..=4).filter(|id| is_full_voter(&membership(voter_sets), *id)).collect()
    }

    fn has_quorum(voter_sets: &[&[u64]], responding: &[u64]) -> bool {
        let member = |id: u64| Member {
            address: id.to_string(),
            answers: responding.contains(&id),
            ..Member::default()
        };
        require_quorum(&membership(voter_sets), &[1, 2, 3, 4].map(member)).is_ok()
    }

    #[test]
    fn a_new_voter_counts_once_the_change_is_complete() {
        assert_eq!(full_voters(&[&[1, 2], &[1, 2, 3]]), [1, 2]);
        assert_eq!(full_voters(&[&[1, 2, 3]]), [1, 2, 3]);
    }

    #[test]
    fn a_voter_that_is_being_removed_does_not_count() {
        assert_eq!(full_voters(&[&[1, 2, 3], &[1, 2]]), [1, 2]);
    }

    #[test]
    fn a_change_of_voters_needs_a_majority_of_the_old_and_of_the_new() {
        assert!(has_quorum(&[&[1, 2, 3]], &[2, 3]));
        assert!(!has_quorum(&[&[1, 2, 3]], &[3, 4]), "a learner does not count");
        assert!(has_quorum(&[&[1, 2], &[1, 2, 3]], &[1, 2]));
        assert!(!has_quorum(&[&[1, 2], &[1, 2, 3]], &[2, 3]), "too few of the old");
        assert!(!has_quorum(&[&[1, 2, 3], &[1, 2, 3, 4]], &[1, 2]), "too few of the new");
    }
}
