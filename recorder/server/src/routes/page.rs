//! Static files of the dashboard and the viewer, embedded in the binary. Only the data they load needs a token.

use std::collections::HashMap;

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, HeaderValue, IF_NONE_MATCH,
    X_CONTENT_TYPE_OPTIONS,
};
use hyper::{HeaderMap, Method, StatusCode};
use parking_lot::Mutex;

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
    let own = FILES.iter().find(|file| file.0 == path).map(|(_, kind, content)| (*kind, *content));
    let (policy, (kind, content)) = match own {
        Some(own) => (PAGE_SECURITY_POLICY, own),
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
    let tag = etag(path, content);
    let has = request.headers().get_all(IF_NONE_MATCH).iter();
    let has = has.filter_map(|value| value.to_str().ok()).any(|tags| tags.contains(&tag));
    let mut headers = HeaderMap::new();
    for (name, value) in [
        (CONTENT_TYPE, kind),
        (CONTENT_SECURITY_POLICY, policy),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // A new release has new files.
        (CACHE_CONTROL, "no-cache"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    headers.extend(HeaderValue::from_str(&tag).ok().map(|tag| (ETAG, tag)));
    Some(match has {
        true => (StatusCode::NOT_MODIFIED, headers).into_response(),
        false => (headers, content).into_response(),
    })
}

/// Distinguishes a file from that of another release.
fn etag(path: &str, content: &[u8]) -> String {
    /// The files do not change while the program runs.
    static ETAGS: Mutex<Option<HashMap<String, String>>> = Mutex::new(None);
    let mut known = ETAGS.lock();
    let known = known.get_or_insert_default();
    let make = || format!("\"{:08x}\"", crc32fast::hash(content));
    known.entry(path.to_owned()).or_insert_with(make).clone()
}
