//! The OpenAPI document, generated from the handlers.

use std::collections::BTreeMap;

use axum::Router;
use axum::routing::get;
use bytes::Bytes;
use utoipa::openapi::{Content, RefOr, Response, ResponseBuilder};
use utoipa::{IntoResponses, OpenApi};

use crate::response::{ApiError, Body, typed};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Tidewire",
        description = "A time-series database, written and queried over HTTP. docs/reference/http.md is its manual.",
    ),
    tags(
        (name = "write", description = "Write data points."),
        (name = "ask", description = "Query and subscribe."),
        (name = "server", description = "Health and metrics."),
    )
)]
struct Head;

/// The error responses that most routes have.
impl IntoResponses for ApiError {
    fn responses() -> BTreeMap<String, RefOr<Response>> {
        let json = |(status, description): (&str, &str)| {
            let response = ResponseBuilder::new().description(description);
            (status.to_owned(), response.content("application/json", Content::default()).into())
        };
        [("4XX", "`error` describes the problem."), ("5XX", "Retry later.")].map(json).into()
    }
}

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
