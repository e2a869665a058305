//! Static files of the dashboard and the viewer, embedded in the binary. Only the data they load
//! needs a token.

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

use crate::api_error::ApiError;
use crate::request::accepts_gzip;
use crate::viewer::WebViewer;

/// One of the dashboard's own files.
struct DashboardFile {
    path: &'static str,
    media_type: &'static str,
    content: &'static [u8],
    gzip: OnceLock<Option<Vec<u8>>>,
}

static DASHBOARD_FILES: [DashboardFile; 3] = [
    DashboardFile::new("/", "text/html; charset=utf-8", include_bytes!("../../page/index.html")),
    DashboardFile::new(
        "/page/app.js",
        "text/javascript; charset=utf-8",
        include_bytes!("../../page/built/app.js"),
    ),
    DashboardFile::new(
        "/page/style.css",
        "text/css; charset=utf-8",
        include_bytes!("../../page/built/style.css"),
    ),
];

impl DashboardFile {
    const fn new(path: &'static str, media_type: &'static str, content: &'static [u8]) -> Self {
        Self { path, media_type, content, gzip: OnceLock::new() }
    }

    /// The content in gzip. It is compressed on first use.
    fn gzip(&self) -> Option<&[u8]> {
        let compress = || {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
            encoder.write_all(self.content).ok()?;
            encoder.finish().ok()
        };
        self.gzip.get_or_init(compress).as_deref()
    }
}

/// Allows only these files and this server, so that names chosen by users cannot load or run
/// anything.
const PAGE_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    connect-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'self'; \
    frame-ancestors 'self'";

/// Rerun's page has inline scripts and compiles WebAssembly. It, too, connects only to this server.
const VIEWER_SECURITY_POLICY: &str = "default-src 'self' 'unsafe-inline' 'wasm-unsafe-eval' data: \
    blob:; base-uri 'none'; form-action 'self'; frame-ancestors 'self'";

/// The static file that a request asks for, if any.
pub fn find(request: &Request, viewer: Option<&dyn WebViewer>) -> Option<Response> {
    let path = request.uri().path();
    let file = StaticFile::find(path, viewer)?;
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let text = format!("{path} is a web page, and accepts no data");
        return Some(ApiError::method_not_allowed("GET, HEAD", text).into_response());
    }
    Some(file.respond(request))
}

/// A file of the dashboard or of the viewer.
struct StaticFile {
    media_type: &'static str,
    content: &'static [u8],
    security_policy: &'static str,
    /// Only the dashboard's files are sent compressed.
    compressible: Option<&'static DashboardFile>,
}

impl StaticFile {
    fn find(path: &str, viewer: Option<&dyn WebViewer>) -> Option<Self> {
        if let Some(file) = DASHBOARD_FILES.iter().find(|file| file.path == path) {
            return Some(Self {
                media_type: file.media_type,
                content: file.content,
                security_policy: PAGE_SECURITY_POLICY,
                compressible: Some(file),
            });
        }

        let name = path.strip_prefix("/rerun/")?;
        let name = if name.is_empty() { "index.html" } else { name };
        let (media_type, content) = viewer?.file(name)?;
        Some(Self {
            media_type,
            content,
            security_policy: VIEWER_SECURITY_POLICY,
            compressible: None,
        })
    }

    fn respond(&self, request: &Request) -> Response {
        let gzip = match self.compressible {
            Some(file) if accepts_gzip(request.headers()) => file.gzip(),
            _ => None,
        };
        let suffix = if gzip.is_some() { "-gzip" } else { "" };
        let etag = format!("\"{:08x}{suffix}\"", checksum(request.uri().path(), self.content));

        let mut headers = self.headers(&etag);
        if is_cached(request.headers(), &etag) {
            return (StatusCode::NOT_MODIFIED, headers).into_response();
        }
        if gzip.is_some() {
            headers.insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        (headers, gzip.unwrap_or(self.content)).into_response()
    }

    fn headers(&self, etag: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in [
            (CONTENT_TYPE, self.media_type),
            (CONTENT_SECURITY_POLICY, self.security_policy),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            // A new release has new files at the same paths, so browsers must ask each time.
            (CACHE_CONTROL, "no-cache"),
            (VARY, "accept-encoding"),
        ] {
            headers.insert(name, HeaderValue::from_static(value));
        }
        if let Ok(etag) = HeaderValue::from_str(etag) {
            headers.insert(ETAG, etag);
        }
        headers
    }
}

/// Whether the browser has this version of a file already.
fn is_cached(headers: &HeaderMap, etag: &str) -> bool {
    headers
        .get_all(IF_NONE_MATCH)
        .iter()
        .any(|value| value.to_str().is_ok_and(|etags| etags.contains(etag)))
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
