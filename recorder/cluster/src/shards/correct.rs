//! Commits a correction in all groups, once all their replicas have accepted it.
//!
//! A *correction* rewrites stored rows, for example to rename a field. A replica cannot refuse an
//! entry of the log, so all check it beforehand. This recorder polls one recorder of each group,
//! which polls the replicas of its own. A refusal outranks a pending check, and that outranks an
//! acceptance.

use std::sync::Arc;

use tidewire_store::StoreError;
use tidewire_store::correction::Correction;
use tidewire_store::replication::shards::{GroupId, ShardMap};
use tokio::task::JoinSet;

use super::link::{GroupLink, Recipient};
use crate::command::CommandHeader;
use crate::correction::{CheckRequest, CheckVerdict};
use crate::recorder::Recorder;
use crate::rpc::{GroupRequest, GroupResponse, Peer, Request, Response};

impl Recorder {
    /// Checks a correction everywhere, and then commits it.
    pub fn correct(self: &Arc<Self>, correction: &Correction) -> Result<(), StoreError> {
        let header =
            CommandHeader { correction: Some(correction.clone().into()), ..Default::default() };
        let unsharded = self.propose_unsharded(|| {
            self.await_acceptance(correction, None)?;
            Ok((header.clone(), Vec::new()))
        })?;
        if unsharded.is_some() {
            return Ok(());
        }

        self.remove_everywhere(&header, &(i64::MIN..=i64::MAX), |map| {
            self.await_acceptance(correction, Some(map))?;
            Ok(map.ids())
        })
    }

    /// Polls until all replicas have accepted the correction, or one refuses. The loop needs no
    /// pause, since each poll waits a moment for its verdict.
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
            let verdict = self.block_on(|recorder| async move {
                match groups {
                    Some(groups) => poll_groups(&recorder.link, groups, request).await,
                    None => recorder.poll_replicas(request).await,
                }
            });
            match verdict.ok_or(StoreError::Closed)? {
                CheckVerdict::Accepted => return Ok(()),
                CheckVerdict::Pending => {}
                CheckVerdict::Refused { what, remedy } => {
                    return Err(StoreError::Uncorrectable { what, remedy });
                }
            }
        }
    }

    /// The verdict of this recorder's group.
    pub(super) async fn poll_replicas(&self, request: CheckRequest) -> CheckVerdict {
        let mut polls = JoinSet::new();
        for (id, node) in self.membership().nodes() {
            let placement = self.volumes.placement.read();
            let mut volumes = placement.volumes.values();
            // Only a replica that lacks a volume finds out that it cannot judge the rows in it.
            let lacks_volume = volumes.any(|placed| !placed.lost && !placed.replicas.contains(id));
            let is_needed = lacks_volume || *id == self.node_id;
            polls.spawn(poll_replica(self.peer(&node.addr), request.clone(), is_needed));
        }

        let mut verdicts = Vec::new();
        while let Some(verdict) = polls.join_next().await {
            verdicts.push(verdict.unwrap_or(CheckVerdict::Pending));
        }
        verdicts.into_iter().max().unwrap_or_else(|| {
            CheckVerdict::refused(
                "this recorder is joining its cluster".into(),
                "try again in a moment",
            )
        })
    }
}

async fn poll_groups(
    link: &Arc<GroupLink>,
    groups: Vec<GroupId>,
    request: CheckRequest,
) -> CheckVerdict {
    let poll = move |link, group| poll_group(link, group, request.clone());
    let verdicts = link.in_parallel(groups, poll).await;
    verdicts.into_iter().max().unwrap_or(CheckVerdict::Accepted)
}

async fn poll_group(link: Arc<GroupLink>, group: GroupId, request: CheckRequest) -> CheckVerdict {
    let what = match link.ask(group, Recipient::Any, GroupRequest::CheckCorrection(request)).await {
        Ok(GroupResponse::Checked(verdict)) => return verdict,
        Ok(other) => other.into_error(),
        Err(error) => error.to_string(),
    };
    CheckVerdict::refused(what, "all groups must be running, and upgraded to this release")
}

/// Returns the verdict of one replica. `is_needed` says that the others cannot judge in its place.
///
/// An earlier release would skip the entry without a word. So a replica may be down only if it was
/// last seen with a release that applies corrections.
async fn poll_replica(peer: Arc<Peer>, request: CheckRequest, is_needed: bool) -> CheckVerdict {
    let address = &peer.address;
    let Some(status) = peer.status().await else {
        if peer.was_able_to_correct() && !is_needed {
            return CheckVerdict::Accepted;
        }
        return CheckVerdict::refused(
            format!("{address} does not respond, and may be unable to apply the statement"),
            "start it, or remove it with `tidewire cluster remove`",
        );
    };
    if !status.corrects {
        return CheckVerdict::refused(
            format!("{address} runs an earlier release, which would ignore the statement"),
            "upgrade all recorders first",
        );
    }
    match peer.request(Request::CheckCorrection(request.into())).await {
        Ok(Response::Checked(verdict)) => verdict,
        other => CheckVerdict::refused(
            format!("{address} cannot check the statement ({})", Response::error_text(other)),
            "try again in a moment",
        ),
    }
}
