//! `/api/v1/graph`: the nodes and topics of the bus.

use axum::response::Response;
use serde::Serialize;

use crate::api_error::ApiError;
use crate::auth::{Authorized, Read};
use crate::bus::Graph;
use crate::response;

#[derive(Serialize)]
struct GraphResponse {
    /// Whether the server is on a bus. If not, the graph is empty.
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
    Authorized { context, caller, .. }: Authorized<Read>,
) -> Result<Response, ApiError> {
    let Some(bus) = context.embedding.bus.clone() else {
        return Ok(response::json(&GraphResponse { live: false, graph: Graph::default() }));
    };
    let mut graph = context.query_limiter.run_blocking(move || bus.graph()).await?;
    if !caller.reads_all() {
        graph.retain_readable(|topic| caller.may_read(topic));
    }
    Ok(response::json(&GraphResponse { live: true, graph }))
}
