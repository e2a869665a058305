//! Builds HTTP responses, with a whole or a streamed body. Error responses are in `api_error`.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use hyper::StatusCode;
use hyper::body::{Frame, SizeHint};
use hyper::header::{CONTENT_ENCODING, CONTENT_TYPE, HeaderName, HeaderValue};
use tokio::sync::mpsc::Receiver;

use crate::query_registry::RegisteredQuery;

/// Smaller results are buffered, so that an error during the query still gets its own status.
pub const MAX_BUFFERED_BYTES: usize = 1 << 20;
/// Smaller results fit into one packet anyway.
pub const MIN_COMPRESSED_BYTES: usize = 1400;

/// The version header that InfluxDB clients check: the API version, and our name.
pub const VERSION_HEADER: (HeaderName, HeaderValue) = (
    HeaderName::from_static("x-influxdb-version"),
    HeaderValue::from_static(concat!("1.8.0-tidewire.", env!("CARGO_PKG_VERSION"))),
);

#[derive(Debug)]
pub enum ResponseBody {
    /// A complete body. It becomes `None` once hyper has taken the bytes.
    Whole(Option<Bytes>),
    /// A body that is still being produced. An error among its chunks aborts the response.
    Chunks {
        chunks: Receiver<io::Result<Bytes>>,
        /// Cancels the producing query when the body is dropped.
        _query: Option<RegisteredQuery>,
    },
}

impl ResponseBody {
    pub fn whole(bytes: impl Into<Bytes>) -> Self {
        Self::Whole(Some(bytes.into()))
    }
}

impl hyper::body::Body for ResponseBody {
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
        next.map_ok(Frame::data)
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

impl IntoResponse for ResponseBody {
    fn into_response(self) -> Response {
        Response::new(axum::body::Body::new(self))
    }
}

/// Status 204, without a body.
pub fn no_content() -> Response {
    StatusCode::NO_CONTENT.into_response()
}

/// A response whose body is JSON already. `is_gzip` says that the body is also compressed already.
pub fn encoded_json(body: ResponseBody, is_gzip: bool) -> Response {
    let mut response = with_content_type(body, "application/json");
    if is_gzip {
        set_content_encoding(&mut response, "gzip");
    }
    response
}

/// Serialises a value as a JSON response.
pub fn json(value: &(impl serde::Serialize + ?Sized)) -> Response {
    let text = serde_json::to_string(value).unwrap_or_default();
    encoded_json(ResponseBody::whole(text + "\n"), false)
}

/// A response with the given content type.
pub fn with_content_type(body: ResponseBody, content_type: &'static str) -> Response {
    let mut response = body.into_response();
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

pub fn set_content_encoding(response: &mut Response, encoding: &'static str) {
    response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static(encoding));
}

/// Puts the notes of a result into the header `Tidewire-Notes`. They hold users' text, and a header
/// takes printable ASCII only, so other characters are escaped as in JSON.
pub fn add_notes(response: &mut Response, notes: &[String]) {
    /// Proxies commonly allow 4 KiB for all headers.
    const MAX_NOTES_BYTES: usize = 3000;
    let mut text = String::new();
    for character in notes.join("; ").chars() {
        if text.len() >= MAX_NOTES_BYTES {
            break;
        }
        match character {
            _ if character.is_control() => text.push(' '),
            _ if character.is_ascii() => text.push(character),
            '…' => text.push_str("..."),
            _ => text.extend(
                character.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")),
            ),
        }
    }
    if !text.is_empty()
        && let Ok(value) = HeaderValue::from_str(&text)
    {
        response.headers_mut().append("tidewire-notes", value);
    }
}
