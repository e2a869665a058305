//! The error of a request, and its translation into the response that each kind of client expects.
//!
//! Every error has an HTTP status. `grpc` derives its own status codes from that.

use std::fmt::Display;
use std::io;

use axum::response::{IntoResponse, Response};
use hyper::header::{ALLOW, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use hyper::{HeaderMap, StatusCode};
use tidewire_store::StoreError;
use tidewire_store::documents::DocumentsError;

use crate::{grpc, response};

/// Why a request failed. It is sent as `{"error": "…"}`, as by InfluxDB.
#[derive(Debug)]
pub struct ApiError {
    status: u16,
    text: String,
    /// Seconds for the header `Retry-After`.
    retry_after: Option<u32>,
    /// The methods for the header `Allow`.
    allow: Option<&'static str>,
    /// JSON members beside `error`.
    extra: Vec<(&'static str, serde_json::Value)>,
}

impl ApiError {
    pub fn new(status: u16, text: impl Into<String>) -> Self {
        Self { status, text: text.into(), retry_after: None, allow: None, extra: Vec::new() }
    }

    /// Status 400 with the message of another error.
    pub fn bad_request(error: impl Display) -> Self {
        Self::new(400, error.to_string())
    }

    /// Status 500 with the message of another error.
    pub fn internal(error: impl Display) -> Self {
        Self::new(500, error.to_string())
    }

    /// Status 503, with the seconds after which the client should try again.
    fn retry_after(seconds: u32, text: String) -> Self {
        Self { retry_after: Some(seconds), ..Self::new(503, text) }
    }

    /// Status 503: the server is overloaded, and the client should retry.
    pub fn busy(what: &str) -> Self {
        Self::retry_after(1, format!("{what}: send this again in a moment"))
    }

    /// Status 503 if the error of a query's source says that its data is out of reach for now.
    pub fn unavailable(error: &(dyn std::error::Error + 'static)) -> Option<Self> {
        let mut causes = std::iter::successors(Some(error), |error| error.source());
        let cause: &StoreError = causes.find_map(|error| error.downcast_ref())?;
        is_out_of_reach(cause).then(|| Self::retry_after(1, cause.to_string()))
    }

    pub fn too_large(limit: usize) -> Self {
        let text = format!(
            "a request may have at most {limit} bytes, compressed or decompressed: send fewer \
             points at once"
        );
        Self::new(413, text)
    }

    pub fn method_not_allowed(allow: &'static str, text: impl Into<String>) -> Self {
        Self { allow: Some(allow), ..Self::new(405, text) }
    }

    /// Status 401: authentication failed.
    pub fn unauthorized(text: impl Into<String>) -> Self {
        Self::new(401, text)
    }

    pub fn rate_limited(limit: u32) -> Self {
        let text = format!(
            "more than {limit} requests in a second: send more points in each, and retry this one"
        );
        Self { retry_after: Some(1), ..Self::new(429, text) }
    }

    /// Appends a remedy to the message.
    pub fn hint(mut self, hint: &str) -> Self {
        self.text += "; ";
        self.text += hint;
        self
    }

    /// Adds a member to the JSON body.
    pub fn with(mut self, name: &'static str, value: impl Into<serde_json::Value>) -> Self {
        self.extra.push((name, value.into()));
        self
    }

    /// Adds the members that InfluxDB 2 clients read.
    pub fn for_influxdb_2(self) -> Self {
        let code = match self.status {
            400 | 405 | 415 => "invalid",
            401 => "unauthorized",
            403 => "forbidden",
            404 => "not found",
            413 => "request too large",
            422 => "unprocessable entity",
            429 => "too many requests",
            503 => "unavailable",
            _ => "internal error",
        };
        let text = self.text.clone();
        self.with("code", code).with("message", text)
    }

    /// The error response in the format that clients of this route expect.
    pub fn into_response_for(self, path: &str, headers: &HeaderMap) -> Response {
        if grpc::is_call(headers) {
            return grpc::error_response(&self);
        }
        match path {
            "/api/v2/write" | "/api/v2/query" | "/api/v3/write_lp" => {
                self.for_influxdb_2().into_response()
            }
            _ => self.into_response(),
        }
    }

    pub fn status(&self) -> u16 {
        self.status
    }

    pub fn text(&self) -> &str {
        &self.text
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        let mut members = serde_json::Map::from_iter([("error".to_owned(), self.text.into())]);
        members.extend(self.extra.into_iter().map(|(name, value)| (name.to_owned(), value)));

        let mut response = response::json(&members);
        *response.status_mut() = StatusCode::from_u16(self.status).unwrap_or_default();
        if self.status == 401 {
            let schemes = HeaderValue::from_static("Basic realm=\"tidewire\", Bearer");
            response.headers_mut().insert(WWW_AUTHENTICATE, schemes);
        }
        if let Some(seconds) = self.retry_after {
            response.headers_mut().insert(RETRY_AFTER, seconds.into());
        }
        if let Some(methods) = self.allow {
            response.headers_mut().insert(ALLOW, HeaderValue::from_static(methods));
        }
        response
    }
}

impl From<DocumentsError> for ApiError {
    fn from(error: DocumentsError) -> Self {
        match error {
            DocumentsError::TooMany(_) | DocumentsError::TooLarge(_) => {
                Self::new(409, error.to_string())
            }
            DocumentsError::Damaged { .. } => Self::new(500, error.to_string())
                .hint("restore it from a backup, or remove it and save the boards again"),
            _ => Self::internal(error),
        }
    }
}

impl From<StoreError> for ApiError {
    fn from(error: StoreError) -> Self {
        let text = error.to_string();
        if is_out_of_reach(&error) {
            return Self::retry_after(1, text);
        }
        match error {
            StoreError::Busy { .. } | StoreError::Alone { .. } | StoreError::Closed => {
                Self::retry_after(1, text)
            }
            StoreError::DiskFull { .. } | StoreError::Refusing { .. } => {
                Self::retry_after(10, text)
            }
            StoreError::TooLarge { .. } => Self::new(413, text),
            _ => Self::new(500, text),
        }
    }
}

/// Whether the data is in a group, a volume or a tier that does not answer.
fn is_out_of_reach(error: &StoreError) -> bool {
    match error {
        StoreError::GroupUnavailable { .. } | StoreError::Unlent { .. } => true,
        StoreError::Io { source, .. } => source.kind() == io::ErrorKind::NotConnected,
        _ => false,
    }
}

/// Prometheus and Telegraf's `outputs.influxdb` drop a batch after any 4xx, so their retryable
/// errors get 503.
pub fn keep_retryable(path: &str, response: &mut Response) {
    let is_transient =
        matches!(response.status(), StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS);
    if is_transient && matches!(path, "/write" | "/api/v1/prom/write") {
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        response.headers_mut().entry(RETRY_AFTER).or_insert(1.into());
    }
}
