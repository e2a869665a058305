//! `/api/v1/cluster`: reports and changes the cluster.
//!
//! *Recorders* that replicate the same data form a *group*, and a sharded cluster has several
//! groups. A *volume* is a time range of old data, which only some recorders of its group keep. To
//! *drain* a recorder or a group is to move its data to the others, and `stay` cancels that.

use std::time::{Duration, Instant};

use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use serde_json::{Value, json};
use tidewire_store::replication::shards::GroupChange;
use tidewire_store::replication::{ClusterServices, MembershipError, Placement, PlacementChange};

use crate::api_error::ApiError;
use crate::auth::{Authorized, ClusterAdmin, Read};
use crate::context::ServerContext;
use crate::groups::{Groups, Recorder};
use crate::request::Parameters;
use crate::response;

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
pub async fn get(Authorized { context, .. }: Authorized<Read>) -> Result<Response, ApiError> {
    let Some(cluster) = context.cluster() else {
        return Ok(response::json(&json!({ "recorders": [] })));
    };
    let report = call_cluster(cluster, move |cluster| cluster_report(&context, cluster)).await?;
    Ok(response::json(&report))
}

fn cluster_report(context: &ServerContext, cluster: &ClusterServices) -> Value {
    let recorders: Vec<Recorder> =
        cluster.membership.members_with_damage().into_iter().map(Into::into).collect();
    let Placement { copies, after_s, volumes } = cluster.placement.placement();
    let mut report = sharding_report(context);

    let mut warnings = context.store.activity().failures();
    if let Some(condition) = cluster.membership.condition() {
        warnings.extend(condition.failing_peers);
    }
    report["warnings"] = warnings.into();
    report["recorders"] = json!(recorders);
    report["copies"] = copies.into();
    report["after_s"] = after_s.into();
    report["volumes"] = json!(volumes);
    report
}

/// An object with the name of this recorder's `group`, and the state of all groups if there is a
/// shard map.
fn sharding_report(context: &ServerContext) -> Value {
    let mut report = json!({});
    let mut group = context.embedding.group.as_ref().and_then(|name| name.0());
    if let Some(shards) = context.store.shards() {
        // The groups are polled first, since that may bring a newer map.
        let polled = shards.status();
        match shards.map() {
            Ok(Some(map)) => {
                report = json!(Groups::new(&map, &polled));
                group = shards.own_group().map(|id| map.name(id));
            }
            Ok(None) => {}
            Err(error) => report["problem"] = error.to_string().into(),
        }
    }
    report["group"] = group.into();
    report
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
    Authorized { context, .. }: Authorized<ClusterAdmin>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let cluster = require_cluster(&context)?;
    for (parameter, stays) in [("drain_group", false), ("stay_group", true)] {
        if let Some(name) = parameters.get(parameter).map(str::to_owned) {
            return change_groups(&context, GroupChange::Drain { name, stays }).await;
        }
    }

    let change = placement_change(&parameters)?;
    change_response(
        call_cluster(cluster, move |cluster| cluster.placement.change_placement(change)).await?,
    )
}

fn placement_change(parameters: &Parameters) -> Result<PlacementChange, ApiError> {
    let text = |name: &str| parameters.get(name).map(str::to_owned);
    let copies = parameters.integer("copies")?.map(|copies| copies as usize);
    let after_s = parameters.integer("after")?;
    if let Some(volume) = parameters.integer("lost")? {
        return Ok(PlacementChange::GiveUp { volume });
    }

    // The parameters of different changes must not be mixed.
    let volume = parameters.integer("volume")?;
    match (text("drain"), text("stay"), volume, text("from"), text("to")) {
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
            "specify exactly one of: ?copies=2&after=604800, ?drain=ADDRESS, ?stay=ADDRESS, \
             ?drain_group=NAME, ?stay_group=NAME, ?lost=12, or \
             ?volume=12&from=ADDRESS&to=ADDRESS",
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
    Authorized { context, .. }: Authorized<ClusterAdmin>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let cluster = require_cluster(&context)?;
    let Some(address) = parameters.get("address").map(str::to_owned) else {
        return Err(ApiError::new(400, "specify the recorder: ?address=127.0.0.1:9003"));
    };
    change_response(
        call_cluster(cluster, move |cluster| cluster.membership.remove_member(&address)).await?,
    )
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
    Authorized { context, .. }: Authorized<ClusterAdmin>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let name = parameters.get("name").map(str::to_owned);
    let name = name.ok_or_else(|| ApiError::new(400, "specify the group: ?name=b"))?;
    change_groups(&context, GroupChange::Remove { name, is_lost: parameters.is_on("lost") }).await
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
    Authorized { context, .. }: Authorized<ClusterAdmin>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let cluster = require_cluster(&context)?;
    // A new id has 53 bits, which every JSON parser keeps exact.
    let id = parameters.integer("id")?.unwrap_or_else(|| rand::random::<u64>() >> 11);
    let began = Instant::now();
    while began.elapsed() < VERIFY_TIMEOUT {
        let polled =
            call_cluster(cluster.clone(), move |cluster| cluster.membership.compare_groups(id))
                .await?;
        if let Some(groups) = polled {
            let is_ok = groups.iter().all(|group| group.comparison.is_ok());
            return Ok(response::json(&json!({ "ok": is_ok, "groups": groups })));
        }
        tokio::time::sleep(VERIFY_POLL_INTERVAL).await;
    }
    Ok((StatusCode::ACCEPTED, response::json(&json!({ "id": id }))).into_response())
}

async fn change_groups(context: &ServerContext, change: GroupChange) -> Result<Response, ApiError> {
    let Some(shards) = context.store.shards() else {
        let text =
            "the cluster has only one group: a recorder with --join and --group adds another";
        return Err(ApiError::new(409, text));
    };
    change_response(call_cluster(require_cluster(context)?, move |_| shards.change(change)).await?)
}

fn require_cluster(context: &ServerContext) -> Result<ClusterServices, ApiError> {
    context.cluster().ok_or_else(|| ApiError::new(409, "this server is not in a cluster"))
}

fn change_response(changed: Result<(), MembershipError>) -> Result<Response, ApiError> {
    let Err(error) = changed else { return Ok(response::no_content()) };
    let status = match error {
        MembershipError::Unknown { .. } => 404,
        MembershipError::Runs(_) | MembershipError::Impossible(_) => 409,
        _ => 503,
    };
    Err(ApiError::new(status, error.to_string()))
}

/// Runs on a blocking thread: the peers may be slow to respond.
async fn call_cluster<T: Send + 'static>(
    cluster: ClusterServices,
    call: impl FnOnce(&ClusterServices) -> T + Send + 'static,
) -> Result<T, ApiError> {
    let task = tokio::task::spawn_blocking(move || call(&cluster));
    task.await.map_err(ApiError::internal)
}
