//! The routes and their handlers. Folders and files mirror the URL tree.
//!
//! The doc comments and `utoipa` attributes of the handlers are published in `/openapi.json`. A
//! handler's first argument, `Authorized<…>`, names the permission that it needs.

mod api;
mod health;
mod ingest;
mod metrics;
mod openapi;
pub mod page;
mod ping;
mod query;
mod write;

use axum::Router;
use axum::extract::Request;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::api_error::ApiError;
use crate::grpc;

pub use api::foxglove;

/// Lists the main routes in the errors 404 and 405.
const ROUTES_HELP: &str = "GET / serves the dashboard, POST /ingest takes points in JSON and \
    other forms, POST /write takes line protocol, GET or POST /query runs InfluxQL, GET or POST \
    /api/v1/sql runs SQL, GET or HEAD /ping checks that the server is up, and /openapi.json \
    describes all of it";

pub fn router() -> Router {
    let (router, document) = OpenApiRouter::with_openapi(openapi::head())
        .routes(routes!(ping::get))
        .routes(routes!(health::get))
        .routes(routes!(ingest::post))
        .routes(routes!(write::post))
        .routes(routes!(query::get, query::post))
        .routes(routes!(metrics::get))
        .merge(api::router())
        .split_for_parts();
    router
        .merge(openapi::router(&document))
        .fallback(not_found)
        .method_not_allowed_fallback(method_not_allowed)
        .merge(grpc::router())
}

async fn not_found(request: Request) -> ApiError {
    ApiError::new(404, format!("there is no path {}: {ROUTES_HELP}", request.uri().path()))
}

async fn method_not_allowed(request: Request) -> ApiError {
    let requested = format!("{} {}", request.method(), request.uri().path());
    ApiError::new(405, format!("{requested} is not allowed: {ROUTES_HELP}"))
}
