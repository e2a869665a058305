//! `/api/v1/cluster`: membership, and the placement of volumes.

use std::sync::Arc;

use axum::response::Response;
use serde_json::json;
use tidewire_store::replication::{
    Member, MembershipError, Placement, PlacementChange, Replicator,
};

use crate::auth::{Authorized, ClusterAdmin, Read};
use crate::request::Parameters;
use crate::response::{self, ApiError, done};
use crate::routes::Shared;

/// Lists the members of the cluster and their state.
#[utoipa::path(
    get, path = "/api/v1/cluster", tag = "server", operation_id = "cluster",
    responses(
        (status = 200, description = "`recorders` has an object for each, none if the server is alone; `volumes` has the placement of old rows and samples.", content_type = "application/json"),
        ApiError,
    )
)]
pub async fn get(Authorized { shared, .. }: Authorized<Read>) -> Result<Response, ApiError> {
    let Some(peers) = shared.store.replicator() else {
        return Ok(response::value(&json!({ "recorders": [] })));
    };
    let (members, shares) =
        call_cluster(peers, |peers| (peers.members_with_damage(), peers.shares())).await?;
    let recorder = |(member, damaged): (Member, u64)| {
        let mut member = json!(member);
        member["damaged_files"] = damaged.into();
        member
    };
    let members: Vec<_> = members.into_iter().map(recorder).collect();
    let Placement { copies, after_s, volumes } = shares;
    let all =
        json!({ "recorders": members, "copies": copies, "after_s": after_s, "volumes": volumes });
    Ok(response::value(&all))
}

/// Changes the placement of volumes. The files move in the background.
#[utoipa::path(
    post, path = "/api/v1/cluster", tag = "server", operation_id = "arrange_cluster",
    params(
        ("copies" = Option<usize>, Query, description = "Number of replicas of each volume."),
        ("after" = Option<u64>, Query, description = "Age in seconds after which only those replicas keep it."),
        ("drain" = Option<String>, Query, description = "Address of a recorder to drain: others take over its volumes."),
        ("stay" = Option<String>, Query, description = "Address of a recorder whose draining is cancelled."),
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
    let change = arrange(&parameters).map_err(|what| ApiError::new(400, what))?;
    settle(call_cluster(peers, move |peers| peers.arrange(change)).await?)
}

fn arrange(parameters: &Parameters) -> Result<PlacementChange, String> {
    let text = |name: &str| parameters.get(name).map(str::to_owned);
    let number = |name: &str| {
        let invalid = |value: &str| format!("{name}={value} is not an integer");
        text(name).map(|value| value.parse::<u64>().map_err(|_| invalid(&value))).transpose()
    };
    let (copies, after_s) = (number("copies")?.map(|copies| copies as usize), number("after")?);
    if let Some(volume) = number("lost")? {
        return Ok(PlacementChange::GiveUp { volume });
    }
    match (text("drain"), text("stay"), number("volume")?, text("from"), text("to")) {
        (None, None, None, None, None) if copies.is_some() || after_s.is_some() => {
            Ok(PlacementChange::All { copies, after_s })
        }
        (Some(address), None, None, None, None) => Ok(PlacementChange::Drain { address, stays: false }),
        (None, Some(address), None, None, None) => Ok(PlacementChange::Drain { address, stays: true }),
        (None, None, Some(volume), Some(from), Some(to)) => Ok(PlacementChange::Move { volume, from, to }),
        _ => Err("specify exactly one of: ?copies=2&after=604800, ?drain=ADDRESS, ?stay=ADDRESS, ?lost=12, or ?volume=12&from=ADDRESS&to=ADDRESS".into()),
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
