//! `/api/v1/graph`: the nodes and topics of the bus.

use axum::response::Response;
use serde::Serialize;

use crate::auth::{Authorized, Read};
use crate::bus::Graph;
use crate::response::{self, ApiError};

#[derive(Serialize)]
struct Body {
    live: bool,
    #[serde(flatten)]
    graph: Graph,
}

/// Reports which nodes write and read which topics, and where their QoS does not match.
#[utoipa::path(
    get, path = "/api/v1/graph", tag = "server", operation_id = "graph",
    responses(
        (status = 200, description = "`nodes`, `topics`, `edges` and `mismatches`. `live` is false if the server is on no bus.", content_type = "application/json"),
        ApiError,
    )
)]
pub async fn get(
    Authorized { shared, caller, .. }: Authorized<Read>,
) -> Result<Response, ApiError> {
    let Some(bus) = shared.embedding.bus.clone() else {
        return Ok(response::value(&Body { live: false, graph: Graph::default() }));
    };
    let mut graph = shared.queries.acquire().await?.work(move || bus.graph()).await?;
    if !caller.reads_all() {
        graph.narrow(|topic| caller.may_read(topic));
    }
    Ok(response::value(&Body { live: true, graph }))
}
