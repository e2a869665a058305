//! The gRPC routes: Tidewire's own `service`, and Arrow `flight` SQL.
//!
//! They share the port, the router and the authentication with plain HTTP. This file also
//! translates HTTP statuses into gRPC's codes.

mod columns;
mod flight;
pub mod proto;
mod service;

use arrow_flight::flight_service_server::FlightServiceServer;
use axum::Router;
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use axum::routing::{any, post};
use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;
use tonic::{Code, Status};
use tower::ServiceExt;

use crate::api_error::ApiError;
use crate::auth::{Authorized, Read};

pub use flight::StatementBindings;

pub fn router() -> Router {
    Router::new()
        .route("/tidewire.v1.Tidewire/Write", post(service::write))
        .route("/tidewire.v1.Tidewire/Query", post(service::query))
        .route("/tidewire.v1.Tidewire/Subscribe", post(service::subscribe))
        .route("/arrow.flight.protocol.FlightService/{*method}", any(flight))
}

/// Flight SQL is read-only.
async fn flight(
    Authorized { context, caller, .. }: Authorized<Read>,
    request: Request,
) -> Response {
    let max_bytes = context.options.max_request_bytes;
    let handler = flight::FlightHandler::new(context, caller, request.headers());
    let service = FlightServiceServer::new(handler)
        .max_decoding_message_size(max_bytes)
        .max_encoding_message_size(usize::MAX);
    service.oneshot(request).await.into_response()
}

/// Whether a request is a gRPC call, which needs a gRPC status in its response.
pub fn is_call(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

pub fn error_response(error: &ApiError) -> Response {
    Status::from(error).into_http()
}

impl From<&ApiError> for Status {
    fn from(error: &ApiError) -> Self {
        let code = match error.status() {
            401 => Code::Unauthenticated,
            403 => Code::PermissionDenied,
            404 => Code::NotFound,
            408 => Code::DeadlineExceeded,
            413 | 429 => Code::ResourceExhausted,
            503 => Code::Unavailable,
            500 => Code::Internal,
            _ => Code::InvalidArgument,
        };
        Self::new(code, error.text())
    }
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Self {
        Self::from(&error)
    }
}
