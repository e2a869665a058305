//! Where a server listens, and how much it takes on.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::{Figures, TlsFiles, WebViewer};

/// Settings of [`Server::start`](crate::Server::start).
///
/// ```
/// let options = tidewire_server::ServerOptions::default();
/// assert!(options.http.ip().is_loopback());
/// ```
#[derive(Clone, Debug)]
pub struct ServerOptions {
    /// Where it listens. Other machines reach it only if this is no loopback address. Port 0 takes a
    /// free one.
    pub http: SocketAddr,
    /// Bytes of a request, packed or unpacked. Larger ones are refused with status 413.
    pub max_request_bytes: usize,
    /// Bytes of all requests in memory. What is beyond is refused with status 503.
    pub max_waiting_bytes: usize,
    /// Requests that are written at the same time. Others wait, and get status 503 if that takes too
    /// long.
    pub max_writes: usize,
    /// The same for questions.
    pub max_queries: usize,
    /// Connections. For a further one, the one that has been idle longest is closed.
    pub max_connections: usize,
    /// Rows of an answer, and of what is held in memory for it.
    pub max_answer_rows: usize,
    /// The same in bytes.
    pub max_answer_bytes: usize,
    /// Bodies and subscriptions that are open at the same time, and have no end that is known.
    pub max_streams: usize,
    /// Rows of a table in a second that subscribers get. The oldest of more are left out, and counted.
    pub max_live_rows: usize,
    /// How long a question may take.
    pub max_query_time: Duration,
    /// Requests of one token or machine in a second; 0 is any number. Further ones are refused with status 429 or 503.
    pub max_rate: u32,
    /// Whether other machines need no token.
    pub open: bool,
    /// HTTPS in place of HTTP.
    pub tls: Option<TlsFiles>,
    /// What `/metrics` tells beside the server's own figures.
    pub figures: Figures,
    /// Folder with boards for the page, which are YAML files.
    pub boards: Option<PathBuf>,
    /// What shows a recording where the page does not.
    pub viewer: Option<Arc<dyn WebViewer>>,
}

impl Default for ServerOptions {
    fn default() -> Self {
        Self {
            http: SocketAddr::from((Ipv4Addr::LOCALHOST, 8080)),
            max_request_bytes: 32 << 20,
            max_waiting_bytes: 256 << 20,
            max_writes: 64,
            max_queries: 16,
            max_connections: 1024,
            max_answer_rows: 10_000_000,
            max_answer_bytes: 512 << 20,
            max_streams: 512,
            max_live_rows: 10_000,
            max_query_time: Duration::from_secs(300),
            max_rate: 0,
            open: false,
            tls: None,
            figures: Figures::default(),
            boards: None,
            viewer: None,
        }
    }
}
