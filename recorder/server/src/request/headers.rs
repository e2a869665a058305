//! Reads the request headers that several routes need.

use hyper::HeaderMap;
use hyper::header::{ACCEPT_ENCODING, CONTENT_TYPE, IF_NONE_MATCH};

/// The media type without parameters such as `; charset=utf-8`.
pub fn content_type(headers: &HeaderMap) -> String {
    let value = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let value = value.and_then(|value| value.split(';').next()).unwrap_or_default();
    value.trim().to_ascii_lowercase()
}

pub fn accepts_gzip(headers: &HeaderMap) -> bool {
    let values = headers.get_all(ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    let mut encodings = values.flat_map(|value| value.split(',')).map(str::trim);
    encodings.any(|encoding| encoding.starts_with("gzip") && !has_zero_weight(encoding))
}

/// A client refuses an encoding by listing it like `gzip;q=0`.
fn has_zero_weight(encoding: &str) -> bool {
    encoding.split_once("q=").is_some_and(|(_, weight)| weight.parse() == Ok(0.0_f32))
}

/// Whether a `PUT` has `If-None-Match: *`, which forbids it to replace anything.
pub fn must_be_new(headers: &HeaderMap) -> bool {
    headers.get(IF_NONE_MATCH).is_some_and(|tags| tags == "*")
}
