//! Responds to the RPCs of other groups.
//!
//! A request can go wrong in two ways. After an `Err` the client tries another recorder of the
//! group, which is also how it finds the leader. [`GroupResponse::Refused`] is final.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_store::StoreError;
use tidewire_store::deletion::Deletion;
use tidewire_store::replication::shards::{GroupId, GroupStatus};
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::timeout;

use super::GroupError;
use super::capture::BatchSource;
use super::standby::Offer;
use crate::raft::share::Route;
use crate::recorder::{APPLY_TIMEOUT, Recorder};
use crate::rpc::{GroupRequest, GroupResponse, Request, Response, SampleIds};

/// How long a deletion waits for its rollups. This is less than the client waits for a response.
const ROLLUP_TIMEOUT: Duration = Duration::from_secs(8);

/// Responds to one request. If `group` is set, this recorder must be in that group.
pub async fn respond(
    recorder: &Arc<Recorder>,
    group: Option<GroupId>,
    request: GroupRequest,
    body: Bytes,
) -> Result<GroupResponse, GroupError> {
    let share = recorder.share.get();
    if let Some(group) = group {
        let own_group = share.as_ref().ok_or(GroupError::WaitingForMap)?.own_group;
        if group != own_group {
            return Err(GroupError::OtherGroup);
        }
    }

    Ok(match request {
        GroupRequest::Find(newcomer) => recorder.find_group(newcomer).await?,
        GroupRequest::Map { version } => {
            let applied = share.ok_or(GroupError::NoMap)?.map;
            let newest = recorder.link.learn_map(applied.clone());
            let newer = (newest.version > version).then(|| (*newest).clone());
            let applies_tickets = recorder.applies_tickets();
            GroupResponse::Map { applied: applied.version, newer, applies_tickets }
        }
        GroupRequest::Status => GroupResponse::Status(recorder.group_status().await?),
        GroupRequest::Copy { version, starts } => recorder.poll_copy(version, starts).await,
        GroupRequest::Columns { table, fields } => {
            recorder.catch_up_briefly().await;
            let columns = recorder.open_store()?.columns_of(&table.into(), &fields);
            GroupResponse::Columns(
                columns.iter().map(|column| (column.name.to_string(), column.kind as u8)).collect(),
            )
        }
        GroupRequest::CheckCorrection(request) => {
            GroupResponse::Checked(recorder.poll_replicas(request).await)
        }

        // Only the leader responds to the requests below.
        _ if !recorder.is_leader() => return Err(GroupError::NotLeader),
        GroupRequest::Problem => GroupResponse::Problem(recorder.coordinator_problem()),
        GroupRequest::UnfinishedStatements => {
            // A new leader may have yet to apply the entries of its predecessor.
            recorder.catch_up_briefly().await;
            let unfinished = recorder.corrections.lock().tickets.unfinished.clone();
            GroupResponse::UnfinishedStatements(unfinished)
        }
        GroupRequest::Extents => {
            let store = recorder.open_store()?;
            block_in_place(|| store.extents()).map_or_else(refused, GroupResponse::Extents)
        }
        GroupRequest::PrepareDeletion(deletion) => build_kept_rollups(recorder, deletion).await?,
        GroupRequest::Seen(batches) => GroupResponse::Seen(are_in_log(recorder, &batches)),
        GroupRequest::Unconfirmed { captor, age } => {
            if recorder.shard_state.standby.longest_wait(captor) > age {
                GroupResponse::Pending
            } else {
                GroupResponse::Done
            }
        }
        GroupRequest::Offer { from } => {
            let offer = Offer { payload: body, from, ..Offer::default() };
            block_in_place(|| recorder.capture_share(offer, BatchSource::OtherGroup))
                .map_or_else(refused, |_| GroupResponse::Done)
        }
        GroupRequest::Stored { after } => {
            recorder.find_stored(body, after).await.map_or_else(refused, GroupResponse::Seen)
        }
        GroupRequest::Compare { request } => {
            let comparison = recorder.comparison_requests.poll(request);
            comparison.map_or(GroupResponse::Pending, GroupResponse::Compared)
        }
        GroupRequest::Add(newcomer) => recorder.add_group(newcomer).await?,
        GroupRequest::Report { group, nodes, records } => {
            recorder.take_report(group, nodes, records).await?
        }
        GroupRequest::Change(change) => recorder.change_group(change).await?,
    })
}

fn refused(error: StoreError) -> GroupResponse {
    GroupResponse::Refused(error.to_string())
}

/// Builds the rollups that are to outlast the rows of a deletion.
async fn build_kept_rollups(
    recorder: &Recorder,
    deletion: Deletion,
) -> Result<GroupResponse, GroupError> {
    let store = recorder.open_store()?;
    let building = spawn_blocking(move || store.prepare_deletion(&deletion));
    let Ok(built) = timeout(ROLLUP_TIMEOUT, building).await else {
        let what = "the rollups lack some of these rows; try again later";
        return Ok(GroupResponse::Refused(what.into()));
    };
    Ok(built?.map_or_else(refused, |()| GroupResponse::Done))
}

/// Returns for each batch whether this group's log has carried all its samples.
fn are_in_log(recorder: &Recorder, batches: &[SampleIds]) -> Vec<bool> {
    let writers = recorder.writers.read();
    let is_in_log = |ids: &SampleIds| {
        ids.spans.iter().all(|span| writers.has_span(span))
            && ids.ends.iter().all(|end| writers.has(&end.info()))
    };
    batches.iter().map(is_in_log).collect()
}

impl Recorder {
    /// Sends a request to the leader of this recorder's group, without a retry.
    pub(super) async fn ask_leader(
        &self,
        request: GroupRequest,
    ) -> Result<GroupResponse, GroupError> {
        let leader = self.leader().ok_or(GroupError::NoLeader)?;
        // The membership may still have an earlier address of this recorder.
        let address =
            if leader.node_id == self.node_id { &self.handshaker.address } else { &leader.address };

        let request = Request::Group { group: None, request: request.into() };
        match self.peer(address).request(request).await {
            Ok(Response::Group(response)) => Ok(*response),
            other => Err(Response::error_of(other).into()),
        }
    }

    /// Returns why the map does not change as it should, if this recorder is the coordinator.
    fn coordinator_problem(&self) -> Option<String> {
        self.coordinated_map()?;
        self.shard_state.coordinator_problem.lock().clone()
    }

    async fn group_status(&self) -> Result<GroupStatus, GroupError> {
        let Route { own_group: id, map } = self.share.get().ok_or(GroupError::NoMap)?;
        let problem = async {
            if id != map.coordinator() {
                return None;
            }
            match timeout(APPLY_TIMEOUT, self.ask_leader(GroupRequest::Problem)).await {
                Ok(Ok(GroupResponse::Problem(problem))) => problem,
                _ => None,
            }
        };
        let (members, problem) = tokio::join!(self.members_with_damage(), problem);

        let store = self.open_store()?;
        let writes_per_s = self.shard_state.write_rate.per_second(store.written());
        Ok(GroupStatus {
            id,
            members,
            rows: block_in_place(|| store.stored()),
            writes_per_s,
            problem,
        })
    }
}
