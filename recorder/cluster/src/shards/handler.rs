//! Handles the RPCs of other groups.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_store::replication::shards::{GroupId, GroupStatus};
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::timeout;

use super::admin::NOT_LEADER;
use super::standby::Offer;
use crate::error::text;
use crate::proposer::{APPLY_TIMEOUT, Proposer};
use crate::rpc::{GroupRequest, GroupResponse, Request, Response};

/// Less than the client waits for a response.
const ROLLUP_TIMEOUT: Duration = Duration::from_secs(8);

/// After an error the client tries another recorder of the group.
pub async fn respond(
    proposer: &Arc<Proposer>,
    group: Option<GroupId>,
    request: GroupRequest,
    body: Bytes,
) -> Result<GroupResponse, String> {
    let share = proposer.share.get();
    match (group, &share) {
        (Some(_), None) => return Err("it is waiting for the shard map".into()),
        (Some(group), Some((own, _))) if group != *own => {
            return Err("it is in another group".into());
        }
        _ => {}
    }
    let refused = |error| GroupResponse::Refused(text(error));
    Ok(match request {
        GroupRequest::Find(newcomer) => proposer.find_group(newcomer).await?,
        GroupRequest::Map { version } => {
            let (_, applied) = share.ok_or("it has no shard map")?;
            let newest =
                Some(proposer.link.learn(applied.clone())).filter(|it| it.version > version);
            GroupResponse::Map { applied: applied.version, newer: newest.as_deref().cloned() }
        }
        GroupRequest::Status => GroupResponse::Status(proposer.group_status().await?),
        GroupRequest::Copy { version, starts } => proposer.poll_copy(version, starts).await,
        GroupRequest::Columns { table, fields } => {
            proposer.catch_up_briefly().await;
            let columns = proposer.open_store().map_err(text)?.columns_of(&table.into(), &fields);
            GroupResponse::Columns(
                columns.iter().map(|it| (it.name.to_string(), it.kind as u8)).collect(),
            )
        }
        GroupRequest::CheckCorrection(request) => {
            GroupResponse::Checked(proposer.poll_replicas(request).await)
        }
        _ if !proposer.is_leader() => return Err(NOT_LEADER.into()),
        GroupRequest::Problem => GroupResponse::Problem(proposer.coordinator_problem()),
        GroupRequest::Extents => {
            let store = proposer.open_store().map_err(text)?;
            block_in_place(|| store.extents()).map_or_else(refused, GroupResponse::Extents)
        }
        GroupRequest::PrepareDeletion(deletion) => {
            let store = proposer.open_store().map_err(text)?;
            match timeout(ROLLUP_TIMEOUT, spawn_blocking(move || store.prepare_deletion(&deletion)))
                .await
            {
                Ok(prepared) => {
                    prepared.map_err(text)?.map_or_else(refused, |()| GroupResponse::Done)
                }
                Err(_) => GroupResponse::Refused(
                    "the rollups lack some of these rows; try again later".into(),
                ),
            }
        }
        GroupRequest::Seen(all) => {
            let writers = proposer.writers.read();
            let seen = all.iter().map(|ids| {
                ids.spans.iter().all(|span| writers.has_span(span))
                    && ids.ends.iter().all(|end| writers.has(&end.info()))
            });
            GroupResponse::Seen(seen.collect())
        }
        GroupRequest::Unconfirmed { captor, age } => {
            if proposer.groups.standby.longest_wait(captor) > age {
                GroupResponse::Pending
            } else {
                GroupResponse::Done
            }
        }
        GroupRequest::Offer { from } => {
            let offer = Offer { payload: body, from, ..Offer::default() };
            block_in_place(|| proposer.capture_share(offer, false))
                .map_or_else(refused, |_| GroupResponse::Done)
        }
        GroupRequest::Stored { after } => {
            proposer.find_stored(body, after).await.map_or_else(refused, GroupResponse::Seen)
        }
        GroupRequest::Compare { request } => {
            let comparison = proposer.comparison_requests.poll(request);
            comparison.map_or(GroupResponse::Pending, GroupResponse::Compared)
        }
        GroupRequest::Add(newcomer) => proposer.add_group(newcomer).await?,
        GroupRequest::Report { group, nodes, records } => {
            proposer.take_report(group, nodes, records).await?
        }
        GroupRequest::Change(change) => proposer.change_group(change).await?,
    })
}

impl Proposer {
    /// One attempt at the leader of this recorder's group.
    pub(super) async fn ask_leader(&self, request: GroupRequest) -> Result<GroupResponse, String> {
        let (leader, address) = self.leader().ok_or("the cluster has no leader")?;
        let address = if leader == self.node_id { &self.handshaker.name } else { &address };
        match self
            .peer(address)
            .request(Request::Group { group: None, request: request.into() })
            .await
        {
            Ok(Response::Group(response)) => Ok(*response),
            other => Err(Response::error_text(other)),
        }
    }

    /// Waits a moment for this recorder to apply its leader's log.
    pub async fn catch_up_briefly(&self) {
        if let Some(last) = self.leader_last_index().await {
            self.wait_applied(last, APPLY_TIMEOUT).await;
        }
    }

    fn coordinator_problem(&self) -> Option<String> {
        self.coordinated_map().and_then(|_| self.groups.problem.lock().clone())
    }

    async fn group_status(&self) -> Result<GroupStatus, String> {
        let (id, map) = self.share.get().ok_or("it has no shard map")?;
        let problem = async {
            let response = timeout(APPLY_TIMEOUT, self.ask_leader(GroupRequest::Problem));
            match Some(response).filter(|_| id == map.coordinator())?.await {
                Ok(Ok(GroupResponse::Problem(problem))) => problem,
                _ => None,
            }
        };
        let (members, problem) = tokio::join!(self.members_with_damage(), problem);
        let store = self.open_store().map_err(text)?;
        let writes_per_s = self.groups.write_rate.per_second(store.written());
        Ok(GroupStatus {
            id,
            members,
            rows: block_in_place(|| store.stored()),
            writes_per_s,
            problem,
        })
    }
}
