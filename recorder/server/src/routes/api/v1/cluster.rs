//! `/api/v1/cluster`: membership, groups, and the placement of volumes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use serde_json::json;
use tidewire_store::replication::shards::GroupChange;
use tidewire_store::replication::{MembershipError, Placement, PlacementChange, Replicator};

use crate::auth::{Authorized, ClusterAdmin, Read};
use crate::groups::{Groups, Recorder};
use crate::request::Parameters;
use crate::response::{self, ApiError, done};
use crate::routes::Shared;

/// How long one request waits for a comparison of the replicas, and how often it asks.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(3);
const VERIFY_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Lists the members of the cluster and their state.
#[utoipa::path(
    get, path = "/api/v1/cluster", tag = "server", operation_id = "cluster",
    responses(
        (status = 200, description = "`recorders` has an object for each in this server's `group`, none if it is alone; `volumes` has the placement of old rows and samples. A sharded cluster adds `groups`, `map`, `skew` and `problem`.", content_type = "application/json"),
        ApiError,
    )
)]
pub async fn get(Authorized { shared, .. }: Authorized<Read>) -> Result<Response, ApiError> {
    let Some(peers) = shared.store.replicator() else {
        return Ok(response::value(&json!({ "recorders": [] })));
    };
    let report = move |peers: &dyn Replicator| {
        let recorders: Vec<Recorder> =
            peers.members_with_damage().into_iter().map(Into::into).collect();
        let Placement { copies, after_s, volumes } = peers.shares();
        let mut all = json!({});
        let mut group = shared.embedding.group.as_ref().and_then(|name| name.0());
        if let Some(shards) = shared.store.shards() {
            // Polling may bring a newer map.
            let polled = shards.status();
            match shards.map() {
                Ok(Some(map)) => {
                    all = json!(Groups::new(&map, &polled));
                    group = shards.own_group().map(|own| map.name(own));
                }
                Ok(None) => {}
                Err(error) => all["problem"] = error.to_string().into(),
            }
        }
        all["group"] = group.into();
        let mut warnings = shared.store.activity().failures();
        warnings.extend(peers.condition().into_iter().flat_map(|it| it.failing_peers));
        all["warnings"] = warnings.into();
        all["recorders"] = json!(recorders);
        (all["copies"], all["after_s"]) = (copies.into(), after_s.into());
        all["volumes"] = json!(volumes);
        all
    };
    Ok(response::value(&call_cluster(peers, report).await?))
}

/// Changes the placement of volumes, or drains a group. The data moves in the background.
#[utoipa::path(
    post, path = "/api/v1/cluster", tag = "server", operation_id = "arrange_cluster",
    params(
        ("copies" = Option<usize>, Query, description = "Number of replicas of each volume."),
        ("after" = Option<u64>, Query, description = "Age in seconds after which only those replicas keep it."),
        ("drain" = Option<String>, Query, description = "Address of a recorder to drain: others take over its volumes."),
        ("stay" = Option<String>, Query, description = "Address of a recorder whose draining is cancelled."),
        ("drain_group" = Option<String>, Query, description = "Name of a group to drain: the other groups take over its data."),
        ("stay_group" = Option<String>, Query, description = "Name of a group whose draining is cancelled."),
        ("lost" = Option<u64>, Query, description = "A volume without any replica, to be declared lost."),
        ("volume" = Option<u64>, Query, description = "A volume to move, with `from` and `to`."),
        ("from" = Option<String>, Query, description = "Address of the source recorder."),
        ("to" = Option<String>, Query, description = "Address of the target recorder."),
    ),
    responses(
        (status = 204, description = "The change is committed."),
        (status = "4XX", description = "`error` describes the problem.", content_type = "application/json"),
        (status = "5XX", description = "No quorum of recorders is reachable.", content_type = "application/json"),
    )
)]
pub async fn post(
    Authorized { shared, .. }: Authorized<ClusterAdmin>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let peers = cluster(&shared)?;
    for (parameter, stays) in [("drain_group", false), ("stay_group", true)] {
        if let Some(name) = parameters.get(parameter).map(str::to_owned) {
            return change_groups(&shared, GroupChange::Drain { name, stays }).await;
        }
    }
    let change = arrange(&parameters)?;
    settle(call_cluster(peers, move |peers| peers.arrange(change)).await?)
}

fn arrange(parameters: &Parameters) -> Result<PlacementChange, ApiError> {
    let text = |name: &str| parameters.get(name).map(str::to_owned);
    let copies = parameters.integer("copies")?.map(|copies| copies as usize);
    let after_s = parameters.integer("after")?;
    if let Some(volume) = parameters.integer("lost")? {
        return Ok(PlacementChange::GiveUp { volume });
    }
    match (text("drain"), text("stay"), parameters.integer("volume")?, text("from"), text("to")) {
        (None, None, None, None, None) if copies.is_some() || after_s.is_some() => {
            Ok(PlacementChange::All { copies, after_s })
        }
        (Some(address), None, None, None, None) => {
            Ok(PlacementChange::Drain { address, stays: false })
        }
        (None, Some(address), None, None, None) => {
            Ok(PlacementChange::Drain { address, stays: true })
        }
        (None, None, Some(volume), Some(from), Some(to)) => {
            Ok(PlacementChange::Move { volume, from, to })
        }
        _ => Err(ApiError::new(
            400,
            "specify exactly one of: ?copies=2&after=604800, ?drain=ADDRESS, ?stay=ADDRESS, ?drain_group=NAME, ?stay_group=NAME, ?lost=12, or ?volume=12&from=ADDRESS&to=ADDRESS",
        )),
    }
}

/// Removes a recorder that has stopped permanently.
#[utoipa::path(
    delete, path = "/api/v1/cluster", tag = "server", operation_id = "remove_recorder",
    params(("address" = String, Query, description = "Its cluster address, as listed by `GET`.")),
    responses(
        (status = 204, description = "The recorder is removed."),
        (status = "4XX", description = "`error` describes the problem.", content_type = "application/json"),
        (status = "5XX", description = "No quorum of recorders is reachable.", content_type = "application/json"),
    )
)]
pub async fn delete(
    Authorized { shared, .. }: Authorized<ClusterAdmin>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let peers = cluster(&shared)?;
    let Some(address) = parameters.get("address").map(str::to_owned) else {
        return Err(ApiError::new(400, "specify the recorder: ?address=127.0.0.1:9003"));
    };
    settle(call_cluster(peers, move |peers| peers.remove(&address)).await?)
}

/// Removes a group of a sharded cluster.
#[utoipa::path(
    delete, path = "/api/v1/cluster/groups", tag = "server", operation_id = "remove_group",
    params(
        ("name" = String, Query, description = "Name of a drained group."),
        ("lost" = Option<bool>, Query, description = "The group is not drained and will never return: its data is abandoned."),
    ),
    responses(
        (status = 204, description = "The group is removed."),
        (status = "4XX", description = "`error` describes the problem.", content_type = "application/json"),
        (status = "5XX", description = "The coordinating group is unavailable.", content_type = "application/json"),
    )
)]
pub async fn delete_group(
    Authorized { shared, .. }: Authorized<ClusterAdmin>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let name = parameters.get("name").map(str::to_owned);
    let name = name.ok_or_else(|| ApiError::new(400, "specify the group: ?name=b"))?;
    change_groups(&shared, GroupChange::Remove { name, is_lost: parameters.is_on("lost") }).await
}

/// Has the replicas of each group compare checksums of their rows.
#[utoipa::path(
    post, path = "/api/v1/cluster/verify", tag = "server", operation_id = "verify_cluster",
    params(("id" = Option<u64>, Query, description = "The comparison to wait for, from a response with status 202.")),
    responses(
        (status = 200, description = "`ok`, and the result of each of the `groups`.", content_type = "application/json"),
        (status = 202, description = "It is still running: repeat the request with this `id`.", content_type = "application/json"),
        ApiError,
    )
)]
pub async fn verify(
    Authorized { shared, .. }: Authorized<ClusterAdmin>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let peers = cluster(&shared)?;
    // It has 53 bits, which every JSON parser keeps exact.
    let id = parameters.integer("id")?.unwrap_or_else(|| rand::random::<u64>() >> 11);
    let began = Instant::now();
    while began.elapsed() < VERIFY_TIMEOUT {
        let polled = call_cluster(peers.clone(), move |peers| peers.compare_replicas(id)).await?;
        if let Some(groups) = polled {
            let is_ok = groups.iter().all(|group| group.is_ok());
            return Ok(response::value(&json!({ "ok": is_ok, "groups": groups })));
        }
        tokio::time::sleep(VERIFY_POLL_INTERVAL).await;
    }
    Ok((StatusCode::ACCEPTED, response::value(&json!({ "id": id }))).into_response())
}

async fn change_groups(shared: &Shared, change: GroupChange) -> Result<Response, ApiError> {
    let Some(shards) = shared.store.shards() else {
        let text =
            "the cluster has only one group: a recorder with --join and --group adds another";
        return Err(ApiError::new(409, text));
    };
    settle(call_cluster(cluster(shared)?, move |_| shards.change(change)).await?)
}

fn cluster(shared: &Shared) -> Result<Arc<dyn Replicator>, ApiError> {
    shared.store.replicator().ok_or_else(|| ApiError::new(409, "this server is not in a cluster"))
}

fn settle(changed: Result<(), MembershipError>) -> Result<Response, ApiError> {
    match changed {
        Ok(()) => Ok(done()),
        Err(error) => {
            let status = match error {
                MembershipError::Unknown { .. } => 404,
                MembershipError::Runs(_) | MembershipError::Impossible(_) => 409,
                _ => 503,
            };
            Err(ApiError::new(status, error.to_string()))
        }
    }
}

/// Runs on a blocking thread: the peers may be slow to respond.
async fn call_cluster<T: Send + 'static>(
    peers: Arc<dyn Replicator>,
    ask: impl FnOnce(&dyn Replicator) -> T + Send + 'static,
) -> Result<T, ApiError> {
    let asked = tokio::task::spawn_blocking(move || ask(&*peers));
    asked.await.map_err(|error| ApiError::new(500, error.to_string()))
}
