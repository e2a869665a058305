//! Response bodies and errors.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use hyper::header::{
    ALLOW, CONTENT_ENCODING, CONTENT_TYPE, HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE,
};
use hyper::{HeaderMap, StatusCode};
use tidewire_store::StoreError;
use tokio::sync::mpsc::Receiver;

use crate::grpc;
use crate::query_registry::CancelOnDrop;

/// Smaller results are buffered, so that an error during the query still gets its own status.
pub const MAX_BUFFERED_BYTES: usize = 1 << 20;
/// Smaller results fit into one packet anyway.
pub const MIN_COMPRESSED_BYTES: usize = 1400;

/// The version header that InfluxDB clients check: the API version, and our name.
pub const VERSION: (HeaderName, HeaderValue) = (
    HeaderName::from_static("x-influxdb-version"),
    HeaderValue::from_static(concat!("1.8.0-tidewire.", env!("CARGO_PKG_VERSION"))),
);

#[derive(Debug)]
pub enum Body {
    /// A complete body.
    Whole(Option<Bytes>),
    /// A body that is still being produced.
    Chunks {
        chunks: Receiver<io::Result<Bytes>>,
        /// Cancels the producing query when the body is dropped.
        _query: Option<CancelOnDrop>,
    },
}

impl hyper::body::Body for Body {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let next = match self.get_mut() {
            Self::Whole(bytes) => Poll::Ready(bytes.take().map(Ok)),
            Self::Chunks { chunks, .. } => chunks.poll_recv(context),
        };
        next.map(|bytes| bytes.map(|bytes| bytes.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, Self::Whole(None))
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Whole(bytes) => SizeHint::with_exact(bytes.as_ref().map_or(0, Bytes::len) as u64),
            Self::Chunks { .. } => SizeHint::default(),
        }
    }
}

impl IntoResponse for Body {
    fn into_response(self) -> Response {
        Response::new(axum::body::Body::new(self))
    }
}

/// Status 204, without a body.
pub fn done() -> Response {
    StatusCode::NO_CONTENT.into_response()
}

/// A JSON response, optionally compressed with gzip.
pub fn json(body: Body, compressed: bool) -> Response {
    let mut reply = typed(body, "application/json");
    if compressed {
        reply.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    reply
}

/// Serialises a value as a JSON response.
pub fn value(value: &(impl serde::Serialize + ?Sized)) -> Response {
    let text = serde_json::to_string(value).unwrap_or_default();
    json(Body::Whole(Some((text + "\n").into())), false)
}

/// A response with the given content type.
pub fn typed(body: Body, kind: &'static str) -> Response {
    let mut reply = body.into_response();
    reply.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    reply
}

/// Prometheus and Telegraf's `outputs.influxdb` drop a batch after any 4xx, so their retryable errors get 503.
pub fn keep_retryable(path: &str, reply: &mut Response) {
    let is_transient =
        matches!(reply.status(), StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS);
    if is_transient && matches!(path, "/write" | "/api/v1/prom/write") {
        *reply.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
        reply.headers_mut().entry(RETRY_AFTER).or_insert(1.into());
    }
}

/// Why a request failed. It is sent as `{"error": "…"}`, as by InfluxDB.
#[derive(Debug)]
pub struct ApiError {
    status: u16,
    text: String,
    /// Seconds for the header `Retry-After`.
    retry_after: Option<u32>,
    allow: Option<&'static str>,
    /// JSON members beside `error`.
    extra: Vec<(&'static str, serde_json::Value)>,
}

impl ApiError {
    pub fn new(status: u16, text: impl Into<String>) -> Self {
        Self { status, text: text.into(), retry_after: None, allow: None, extra: Vec::new() }
    }

    /// Status 503: the server is overloaded, and the client should retry.
    pub fn busy(what: &str) -> Self {
        let text = format!("{what}: send this again in a moment");
        Self { retry_after: Some(1), ..Self::new(503, text) }
    }

    /// Status 503 if the error of a query's source says that its data is out of reach for now.
    pub fn unavailable(error: &(dyn std::error::Error + 'static)) -> Option<Self> {
        let mut causes = std::iter::successors(Some(error), |error| error.source());
        let cause: &StoreError = causes.find_map(|error| error.downcast_ref())?;
        is_out_of_reach(cause)
            .then(|| Self { retry_after: Some(1), ..Self::new(503, cause.to_string()) })
    }

    pub fn too_large(limit: usize) -> Self {
        let text = format!(
            "a request may have at most {limit} bytes, compressed or decompressed: send fewer points at once"
        );
        Self::new(413, text)
    }

    pub fn method(allow: &'static str, text: impl Into<String>) -> Self {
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

    pub fn hint(mut self, hint: &str) -> Self {
        self.text += "; ";
        self.text += hint;
        self
    }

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
    pub fn refuse(self, path: &str, headers: &HeaderMap) -> Response {
        match path {
            _ if grpc::is_call(headers) => grpc::refuse(&self),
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
        let text = serde_json::Value::Object(members).to_string() + "\n";
        let mut reply = json(Body::Whole(Some(text.into())), false);
        *reply.status_mut() = StatusCode::from_u16(self.status).unwrap_or_default();
        if self.status == 401 {
            let ways = HeaderValue::from_static("Basic realm=\"tidewire\", Bearer");
            reply.headers_mut().insert(WWW_AUTHENTICATE, ways);
        }
        if let Some(seconds) = self.retry_after {
            reply.headers_mut().insert(RETRY_AFTER, seconds.into());
        }
        if let Some(methods) = self.allow {
            reply.headers_mut().insert(ALLOW, HeaderValue::from_static(methods));
        }
        reply
    }
}

/// Whether the data is in a group, a volume or a tier that does not answer.
fn is_out_of_reach(error: &StoreError) -> bool {
    match error {
        StoreError::GroupUnavailable { .. } | StoreError::Unlent { .. } => true,
        StoreError::Io { source, .. } => source.kind() == std::io::ErrorKind::NotConnected,
        _ => false,
    }
}

impl From<StoreError> for ApiError {
    fn from(error: StoreError) -> Self {
        let text = error.to_string();
        let retry_after = match error {
            _ if is_out_of_reach(&error) => Some(1),
            StoreError::Busy { .. } | StoreError::Alone { .. } | StoreError::Closed => Some(1),
            StoreError::DiskFull { .. } | StoreError::Refusing { .. } => Some(10),
            StoreError::TooLarge { .. } => return Self::new(413, text),
            _ => None,
        };
        Self { retry_after, ..Self::new(if retry_after.is_some() { 503 } else { 500 }, text) }
    }
}

/// Puts the notes of a result into the header `Tidewire-Notes`. They hold users' text, and a header takes printable ASCII only.
pub fn add_notes(reply: &mut Response, notes: &[String]) {
    /// Proxies commonly allow 4 KiB for all headers.
    const MAX_NOTES_BYTES: usize = 3000;
    let printable = |c: char| if c.is_ascii() && !c.is_control() { c } else { ' ' };
    let text: String = notes.join("; ").chars().take(MAX_NOTES_BYTES).map(printable).collect();
    if let (false, Ok(value)) = (text.is_empty(), HeaderValue::from_str(&text)) {
        reply.headers_mut().append("tidewire-notes", value);
    }
}
