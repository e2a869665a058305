//! Serves the descriptions of the API: the OpenAPI document, which is generated from the handlers,
//! and the Protobuf files of the gRPC service.

use std::collections::BTreeMap;

use axum::Router;
use axum::routing::{MethodRouter, get};
use bytes::Bytes;
use utoipa::openapi::{Content, RefOr, Response, ResponseBuilder};
use utoipa::{IntoResponses, OpenApi};

use crate::api_error::ApiError;
use crate::response::{self, ResponseBody};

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
struct DocumentHead;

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
    DocumentHead::openapi()
}

pub fn router(document: &utoipa::openapi::OpenApi) -> Router {
    // A document built from attributes always serialises.
    let json = Bytes::from(document.to_pretty_json().unwrap_or_default());
    let service = include_str!("../../tidewire.proto");
    let points = include_str!("../../../points/points.proto");
    let plain_text = "text/plain; charset=utf-8";
    Router::new()
        .route("/openapi.json", fixed_file(json, "application/json"))
        .route("/tidewire.proto", fixed_file(service.into(), plain_text))
        .route("/points.proto", fixed_file(points.into(), plain_text))
}

fn fixed_file(content: Bytes, media_type: &'static str) -> MethodRouter {
    get(move || async move {
        let body = ResponseBody::whole(content);
        response::with_content_type(body, media_type)
    })
}
