//! Polls the members of this recorder's group for their status, and removes one on an operator's
//! request.

use std::sync::Arc;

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
                votes: membership.voter_ids().any(|voter| voter == *id),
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
        let voters = members.iter().filter(|member| member.votes).count();
        let responding = members.iter().filter(|member| member.votes && member.answers).count();
        if 2 * responding <= voters {
            return Err(MembershipError::Alone(format!("{responding} of {voters}")));
        }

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
