//! Commits a correction in all groups, once all their replicas have accepted it.

use std::sync::Arc;

use tidewire_store::StoreError;
use tidewire_store::correction::Correction;
use tidewire_store::replication::shards::{GroupId, ShardMap};
use tokio::task::JoinSet;

use super::link::{Link, Target};
use crate::command::CommandHeader;
use crate::correction::{CheckRequest, Verdict};
use crate::proposer::Proposer;
use crate::rpc::{GroupRequest, GroupResponse, Peer, Request, Response};

impl Proposer {
    pub fn correct(self: &Arc<Self>, correction: &Correction) -> Result<(), StoreError> {
        let head =
            CommandHeader { correction: Some(correction.clone().into()), ..Default::default() };
        let unsharded = self.propose_unsharded(|| {
            self.await_acceptance(correction, None)?;
            Ok((head.clone(), Vec::new()))
        })?;
        if unsharded.is_some() {
            return Ok(());
        }
        self.remove_everywhere(&head, &(i64::MIN..=i64::MAX), |map| {
            self.await_acceptance(correction, Some(map))?;
            Ok(map.ids())
        })
    }

    fn await_acceptance(
        self: &Arc<Self>,
        correction: &Correction,
        map: Option<&ShardMap>,
    ) -> Result<(), StoreError> {
        let owners = map.map(|map| map.owners.clone());
        let request = CheckRequest { id: rand::random(), correction: correction.clone(), owners };
        loop {
            let request = request.clone();
            let groups = map.map(ShardMap::ids);
            let verdict = self.wait(|own| async move {
                let Some(groups) = groups else { return own.poll_replicas(request).await };
                let poll = move |link, group| poll_group(link, group, request.clone());
                own.link.each(groups, poll).await.into_iter().fold(Verdict::Accepted, Verdict::max)
            });
            match verdict.ok_or(StoreError::Closed)? {
                Verdict::Accepted => return Ok(()),
                Verdict::Pending => {}
                Verdict::Refused { what, remedy } => {
                    return Err(StoreError::Uncorrectable { what, remedy });
                }
            }
        }
    }

    /// The verdict of this recorder's group.
    pub(super) async fn poll_replicas(&self, request: CheckRequest) -> Verdict {
        let mut polls = JoinSet::new();
        for (id, node) in self.membership().nodes() {
            let placement = self.volumes.placement.read();
            let mut volumes = placement.volumes.values();
            // Only a replica that lacks a volume finds out that it cannot judge the rows in it.
            let lacks_volume = volumes.any(|it| !it.lost && !it.replicas.contains(id));
            let is_needed = lacks_volume || *id == self.node_id;
            polls.spawn(poll_replica(self.peer(&node.addr), request.clone(), is_needed));
        }
        let mut verdicts = Vec::new();
        while let Some(verdict) = polls.join_next().await {
            verdicts.push(verdict.unwrap_or(Verdict::Pending));
        }
        verdicts.into_iter().max().unwrap_or_else(|| {
            Verdict::refused("this recorder is joining its cluster".into(), "try again in a moment")
        })
    }
}

async fn poll_group(link: Arc<Link>, group: GroupId, request: CheckRequest) -> Verdict {
    let what = match link.ask(group, Target::Any, GroupRequest::CheckCorrection(request)).await {
        Ok(GroupResponse::Checked(verdict)) => return verdict,
        Ok(other) => other.into_error(),
        Err(error) => error.to_string(),
    };
    Verdict::refused(what, "all groups must be running, and upgraded to this release")
}

/// An earlier release would skip the entry without a word. So a replica may be down only if it was last seen with this one.
async fn poll_replica(peer: Arc<Peer>, request: CheckRequest, is_needed: bool) -> Verdict {
    let address = &peer.address;
    let Some(status) = peer.status().await else {
        if peer.was_able_to_correct() && !is_needed {
            return Verdict::Accepted;
        }
        return Verdict::refused(
            format!("{address} does not respond, and may be unable to apply the statement"),
            "start it, or remove it with `tidewire cluster remove`",
        );
    };
    if !status.corrects {
        return Verdict::refused(
            format!("{address} runs an earlier release, which would ignore the statement"),
            "upgrade all recorders first",
        );
    }
    match peer.request(Request::CheckCorrection(request.into())).await {
        Ok(Response::Checked(verdict)) => verdict,
        other => Verdict::refused(
            format!("{address} cannot check the statement ({})", Response::error_text(other)),
            "try again in a moment",
        ),
    }
}
