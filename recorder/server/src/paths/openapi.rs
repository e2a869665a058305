//! The description of all paths, made from the code that serves them.

use axum::Router;
use axum::routing::get;
use bytes::Bytes;
use utoipa::OpenApi;

use crate::reply::{Body, typed};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Tidewire",
        description = "A recording that is written and asked over HTTP. docs/server.md is its manual.",
    ),
    tags(
        (name = "write", description = "Points in."),
        (name = "ask", description = "Answers out."),
        (name = "server", description = "How the server does."),
    )
)]
struct Head;

/// What stands above the paths.
pub fn head() -> utoipa::openapi::OpenApi {
    Head::openapi()
}

/// Serves the description.
pub fn router(api: &utoipa::openapi::OpenApi) -> Router {
    // What comes from attributes is always JSON.
    let json = Bytes::from(api.to_pretty_json().unwrap_or_default());
    let proto = |text: &'static str| {
        move || async move { typed(Body::Whole(Some(text.into())), "text/plain; charset=utf-8") }
    };
    Router::new()
        .route(
            "/openapi.json",
            get(move || async move { typed(Body::Whole(Some(json)), "application/json") }),
        )
        .route("/tidewire.proto", get(proto(include_str!("../../tidewire.proto"))))
        .route("/points.proto", get(proto(include_str!("../../../points/points.proto"))))
}
