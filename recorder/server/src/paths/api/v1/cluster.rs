//! The recorders that keep the same rows, and who of them keeps the old ones.

use std::sync::Arc;

use axum::response::Response;
use serde_json::json;
use tidewire_store::agree::{Agree, Arrange, Member, Shares, StaysError};

use crate::paths::Shared;
use crate::reply::{self, Problem, done};
use crate::request::Parameters;
use crate::who::{Authorized, ClusterAdmin, Read};

/// Says who is in the cluster, and how each is.
#[utoipa::path(
    get, path = "/api/v1/cluster", tag = "server", operation_id = "cluster",
    responses(
        (status = 200, description = "`recorders` has an object for each, none if the server is alone; `volumes` says who keeps old rows and samples.", content_type = "application/json"),
        (status = "4XX", description = "`error` says what is wrong.", content_type = "application/json"),
        (status = "5XX", description = "Ask again later.", content_type = "application/json"),
    )
)]
pub async fn get(Authorized { shared, .. }: Authorized<Read>) -> Result<Response, Problem> {
    let Some(others) = shared.store.others() else {
        return Ok(reply::value(&json!({ "recorders": [] })));
    };
    let (members, shares) =
        asked(others, |others| (others.members_with_damage(), others.shares())).await?;
    let recorder = |(member, damaged): (Member, u64)| {
        let mut member = json!(member);
        member["damaged_files"] = damaged.into();
        member
    };
    let members: Vec<_> = members.into_iter().map(recorder).collect();
    let Shares { copies, after_s, volumes } = shares;
    let all =
        json!({ "recorders": members, "copies": copies, "after_s": after_s, "volumes": volumes });
    Ok(reply::value(&all))
}

/// Changes who keeps old rows and samples. The files follow in the background.
#[utoipa::path(
    post, path = "/api/v1/cluster", tag = "server", operation_id = "arrange_cluster",
    params(
        ("copies" = Option<usize>, Query, description = "Recorders that keep each volume."),
        ("after" = Option<u64>, Query, description = "Age in seconds from which on only those keep it."),
        ("drain" = Option<String>, Query, description = "Address of a recorder that is to leave: others take over what it keeps."),
        ("stay" = Option<String>, Query, description = "Address of one that stays after all."),
        ("lost" = Option<u64>, Query, description = "A volume that nobody has any more, and that is given up."),
        ("volume" = Option<u64>, Query, description = "A volume that one recorder keeps instead of another: with `from` and `to`."),
        ("from" = Option<String>, Query, description = "Address of the recorder that lets go of it."),
        ("to" = Option<String>, Query, description = "Address of the recorder that takes it."),
    ),
    responses(
        (status = 204, description = "All know it."),
        (status = "4XX", description = "`error` says what is wrong.", content_type = "application/json"),
        (status = "5XX", description = "Too few recorders answer.", content_type = "application/json"),
    )
)]
pub async fn post(
    Authorized { shared, .. }: Authorized<ClusterAdmin>,
    parameters: Parameters,
) -> Result<Response, Problem> {
    let others = cluster(&shared)?;
    let change = arrange(&parameters).map_err(|what| Problem::new(400, what))?;
    settle(asked(others, move |others| others.arrange(change)).await?)
}

fn arrange(parameters: &Parameters) -> Result<Arrange, String> {
    let text = |name: &str| parameters.get(name).map(str::to_owned);
    let number = |name: &str| {
        let wrong = |value: &str| format!("{name}={value} is no whole number");
        text(name).map(|value| value.parse::<u64>().map_err(|_| wrong(&value))).transpose()
    };
    let (copies, after_s) = (number("copies")?.map(|copies| copies as usize), number("after")?);
    if let Some(volume) = number("lost")? {
        return Ok(Arrange::GiveUp { volume });
    }
    match (text("drain"), text("stay"), number("volume")?, text("from"), text("to")) {
        (None, None, None, None, None) if copies.is_some() || after_s.is_some() => {
            Ok(Arrange::All { copies, after_s })
        }
        (Some(address), None, None, None, None) => Ok(Arrange::Drain { address, stays: false }),
        (None, Some(address), None, None, None) => Ok(Arrange::Drain { address, stays: true }),
        (None, None, Some(volume), Some(from), Some(to)) => Ok(Arrange::Move { volume, from, to }),
        _ => Err("say one thing: ?copies=2&after=604800, ?drain=ADDRESS, ?stay=ADDRESS, ?lost=12, or ?volume=12&from=ADDRESS&to=ADDRESS".into()),
    }
}

/// Goes on without a recorder that has stopped for good.
#[utoipa::path(
    delete, path = "/api/v1/cluster", tag = "server", operation_id = "remove_recorder",
    params(("address" = String, Query, description = "Where the others reached it, as `GET` tells.")),
    responses(
        (status = 204, description = "It no longer counts."),
        (status = "4XX", description = "`error` says what is wrong.", content_type = "application/json"),
        (status = "5XX", description = "Too few recorders answer.", content_type = "application/json"),
    )
)]
pub async fn delete(
    Authorized { shared, .. }: Authorized<ClusterAdmin>,
    parameters: Parameters,
) -> Result<Response, Problem> {
    let others = cluster(&shared)?;
    let Some(address) = parameters.get("address").map(str::to_owned) else {
        return Err(Problem::new(400, "say which recorder: ?address=127.0.0.1:9003"));
    };
    settle(asked(others, move |others| others.remove(&address)).await?)
}

fn cluster(shared: &Shared) -> Result<Arc<dyn Agree>, Problem> {
    shared.store.others().ok_or_else(|| Problem::new(409, "this server is in no cluster"))
}

fn settle(changed: Result<(), StaysError>) -> Result<Response, Problem> {
    match changed {
        Ok(()) => Ok(done()),
        Err(error) => {
            let status = match error {
                StaysError::Unknown { .. } => 404,
                StaysError::Runs(_) | StaysError::Impossible(_) => 409,
                _ => 503,
            };
            Err(Problem::new(status, error.to_string()))
        }
    }
}

/// The others may take a while.
async fn asked<T: Send + 'static>(
    others: Arc<dyn Agree>,
    ask: impl FnOnce(&dyn Agree) -> T + Send + 'static,
) -> Result<T, Problem> {
    let asked = tokio::task::spawn_blocking(move || ask(&*others));
    asked.await.map_err(|error| Problem::new(500, error.to_string()))
}
