//! `/api/v1/prom`: lets Prometheus use the recording as its remote storage.

mod labels;
pub mod read;
mod samples;
pub mod write;

use axum::extract::Request;
use hyper::header::{CONTENT_ENCODING, HeaderValue};

/// Bodies are compressed with snappy, even if the headers do not say so.
fn assume_snappy(mut request: Request) -> Request {
    let headers = request.headers_mut();
    headers.entry(CONTENT_ENCODING).or_insert(HeaderValue::from_static("snappy"));
    request
}
