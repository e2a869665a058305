//! Static files of the dashboard and the viewer, embedded in the binary. Only the data they load needs a token.

use std::collections::HashMap;
use std::io::Write;
use std::sync::OnceLock;

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use flate2::Compression;
use flate2::write::GzEncoder;
use hyper::header::{
    CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, HeaderValue,
    IF_NONE_MATCH, VARY, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{HeaderMap, Method, StatusCode};
use parking_lot::Mutex;

use super::query::accepts_gzip;
use crate::response::ApiError;
use crate::viewer::WebViewer;

/// Path, content type and content.
const FILES: [(&str, &str, &[u8]); 3] = [
    ("/", "text/html; charset=utf-8", include_bytes!("../../page/index.html")),
    ("/page/app.js", "text/javascript; charset=utf-8", include_bytes!("../../page/built/app.js")),
    ("/page/style.css", "text/css; charset=utf-8", include_bytes!("../../page/built/style.css")),
];

/// Allows only these files and this server, so that names chosen by users cannot load or run anything.
const PAGE_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
                      img-src 'self' data:; base-uri 'none'; form-action 'self'; frame-ancestors 'self'";

/// Rerun's page has inline scripts and compiles WebAssembly. It, too, connects only to this server.
const VIEWER_SECURITY_POLICY: &str = "default-src 'self' 'unsafe-inline' 'wasm-unsafe-eval' data: blob:; base-uri 'none'; \
                      form-action 'self'; frame-ancestors 'self'";

/// The static file that a request asks for, if any.
pub fn find(request: &Request, viewer: Option<&dyn WebViewer>) -> Option<Response> {
    let path = request.uri().path();
    let own = FILES.iter().position(|file| file.0 == path);
    let (policy, (kind, content)) = match own {
        Some(at) => (PAGE_SECURITY_POLICY, (FILES[at].1, FILES[at].2)),
        None => {
            let name = path.strip_prefix("/rerun/")?;
            (
                VIEWER_SECURITY_POLICY,
                viewer?.file(if name.is_empty() { "index.html" } else { name })?,
            )
        }
    };
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let text = format!("{path} is a web page, and accepts no data");
        return Some(ApiError::method("GET, HEAD", text).into_response());
    }
    let compressed = own.filter(|_| accepts_gzip(request.headers())).and_then(compressed);
    let tag = format!("\"{:08x}{}\"", checksum(path, content), compressed.map_or("", |_| "-gzip"));
    let has = request.headers().get_all(IF_NONE_MATCH).iter();
    let has = has.filter_map(|value| value.to_str().ok()).any(|tags| tags.contains(&tag));
    let mut headers = HeaderMap::new();
    for (name, value) in [
        (CONTENT_TYPE, kind),
        (CONTENT_SECURITY_POLICY, policy),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // A new release has new files.
        (CACHE_CONTROL, "no-cache"),
        (VARY, "accept-encoding"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    headers.extend(HeaderValue::from_str(&tag).ok().map(|tag| (ETAG, tag)));
    Some(match has {
        true => (StatusCode::NOT_MODIFIED, headers).into_response(),
        false => {
            headers
                .extend(compressed.map(|_| (CONTENT_ENCODING, HeaderValue::from_static("gzip"))));
            (headers, compressed.unwrap_or(content)).into_response()
        }
    })
}

/// One of [`FILES`] in gzip. It is compressed on first use.
fn compressed(at: usize) -> Option<&'static [u8]> {
    static ALL: [OnceLock<Option<Vec<u8>>>; FILES.len()] = [const { OnceLock::new() }; FILES.len()];
    let compress = || {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(FILES[at].2).and_then(|()| encoder.finish()).ok()
    };
    ALL[at].get_or_init(compress).as_deref()
}

/// Distinguishes a file from that of another release.
fn checksum(path: &str, content: &[u8]) -> u32 {
    /// The files do not change while the program runs.
    static CHECKSUMS: Mutex<Option<HashMap<String, u32>>> = Mutex::new(None);
    let mut known = CHECKSUMS.lock();
    *known
        .get_or_insert_default()
        .entry(path.to_owned())
        .or_insert_with(|| crc32fast::hash(content))
}
