//! Commits a correction in all groups, once all their replicas have accepted it.
//!
//! A *correction* rewrites stored rows, for example to rename a field. A replica cannot refuse an
//! entry of the log, so all check it beforehand. This recorder polls one recorder of each group,
//! which polls the replicas of its own. A refusal outranks a pending check, and that outranks an
//! acceptance. If a group fails afterwards, [`tickets`](super::tickets) bring it the correction.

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

        self.under_still_map(&(i64::MIN..=i64::MAX), |map| {
            self.finish_earlier_statements(map, &map.ids())?;
            let verdict = self.await_acceptance(correction, Some(map))?;
            self.require_groups(map.ids())?;
            if verdict == CheckVerdict::AcceptedWithTicket && map.groups.len() > 1 {
                return self.commit_with_ticket(map, &header, map.ids());
            }
            self.commit_without_ticket(map, &header, map.ids())
        })
    }

    /// Polls until all replicas have accepted the correction, and returns how. The loop needs no
    /// pause, since each poll waits a moment for its verdict.
    fn await_acceptance(
        self: &Arc<Self>,
        correction: &Correction,
        map: Option<&ShardMap>,
    ) -> Result<CheckVerdict, StoreError> {
        let owners = map.map(|map| map.owners.clone());
        let request = CheckRequest {
            id: rand::random(),
            correction: correction.clone(),
            owners,
            offers_ticket: true,
        };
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
                accepted @ (CheckVerdict::AcceptedWithTicket | CheckVerdict::Accepted) => {
                    return Ok(accepted);
                }
                CheckVerdict::Pending => {}
                CheckVerdict::Refused { what, remedy } => {
                    return Err(StoreError::Uncorrectable { what, remedy });
                }
            }
        }
    }

    /// An earlier release would skip the entry without a word. So a replica may be down only if its
    /// release is known to apply corrections.
    fn verdict_in_absence(
        &self,
        node: u64,
        peer: &Peer,
        request: &CheckRequest,
    ) -> Option<CheckVerdict> {
        if node == self.node_id {
            return None;
        }
        if self.corrections.lock().able_members.contains(&node) {
            return Some(request.acceptance());
        }
        // Version 0.2 applies corrections, but does not announce that in the log.
        peer.was_able_to_correct().then_some(CheckVerdict::Accepted)
    }

    /// The verdict of this recorder's group.
    pub(super) async fn poll_replicas(&self, request: CheckRequest) -> CheckVerdict {
        let mut polls = JoinSet::new();
        for (id, node) in self.membership().nodes() {
            let peer = self.peer(&node.addr);
            let if_down = self.verdict_in_absence(*id, &peer, &request);
            polls.spawn(poll_replica(peer, request.clone(), if_down));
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

/// Returns the verdict of one replica. It is `if_down` if that does not respond and need not.
async fn poll_replica(
    peer: Arc<Peer>,
    request: CheckRequest,
    if_down: Option<CheckVerdict>,
) -> CheckVerdict {
    let address = &peer.address;
    let Some(status) = peer.status().await else {
        if let Some(verdict) = if_down {
            return verdict;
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
