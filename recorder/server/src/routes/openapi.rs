//! The OpenAPI document, generated from the handlers.

use axum::Router;
use axum::routing::get;
use bytes::Bytes;
use utoipa::OpenApi;

use crate::response::{Body, typed};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Tidewire",
        description = "A time-series database, written and queried over HTTP. docs/reference/http.md is its manual.",
    ),
    tags(
        (name = "write", description = "Points in."),
        (name = "ask", description = "Answers out."),
        (name = "server", description = "Health and metrics."),
    )
)]
struct Head;

/// The document without its paths.
pub fn head() -> utoipa::openapi::OpenApi {
    Head::openapi()
}

pub fn router(api: &utoipa::openapi::OpenApi) -> Router {
    // A document built from attributes always serialises.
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
