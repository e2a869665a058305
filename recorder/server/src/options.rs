//! Server configuration: address, limits and TLS.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tidewire_memory::Share;

use crate::{MetricSource, TlsFiles, WebViewer};

const REQUEST_MEMORY: Share = Share::one_in(16).at_most(32 << 20);
const WAITING_MEMORY: Share = Share::one_in(8).at_most(256 << 20);
const ANSWER_MEMORY: Share = Share::one_in(8).at_most(512 << 20);

/// Beside its result, each query holds a copy of the data that is not in files yet.
const LIMIT_PER_QUERY: u64 = 256 << 20;

fn default_max_queries() -> usize {
    (tidewire_memory::limit() / LIMIT_PER_QUERY).clamp(3, 16) as usize
}

/// Settings of [`Server::start`](crate::Server::start). The default sizes fit the memory limit of
/// the process.
///
/// ```
/// let options = tidewire_server::ServerOptions::default();
/// assert!(options.http.ip().is_loopback());
/// ```
#[derive(Clone, Debug)]
pub struct ServerOptions {
    /// The listen address. Other hosts cannot reach a loopback address. Port 0 picks a free port.
    pub http: SocketAddr,
    /// Maximum size of a request body, both compressed and decompressed. Larger ones get status
    /// 413.
    pub max_request_bytes: usize,
    /// Maximum total size of request bodies in memory. Further requests get status 503.
    pub max_waiting_bytes: usize,
    /// Maximum concurrent writes. Further ones wait, and get status 503 after a timeout.
    pub max_writes: usize,
    /// Maximum concurrent queries, enforced likewise.
    pub max_queries: usize,
    /// Maximum connections. At the limit, a new one evicts the one that has been idle longest.
    pub max_connections: usize,
    /// Maximum rows of a query result, and of its intermediate state in memory.
    pub max_answer_rows: usize,
    /// The same limit in bytes.
    pub max_answer_bytes: usize,
    /// Maximum concurrent streaming writes and subscriptions.
    pub max_streams: usize,
    /// Maximum rows per second and table sent to subscribers. Beyond it, the oldest are dropped and
    /// counted.
    pub max_live_rows: usize,
    /// A query that runs longer is stopped.
    pub max_query_time: Duration,
    /// Maximum requests per second for each token or host; 0 is unlimited. Further ones get status
    /// 429 or 503.
    pub max_rate: u32,
    /// Whether clients on other hosts are admitted without a token.
    pub open: bool,
    /// Serves HTTPS instead of HTTP.
    pub tls: Option<TlsFiles>,
    /// Metrics that `/metrics` reports beside the server's own.
    pub figures: MetricSource,
    /// The folder with the dashboard's boards, which are YAML files.
    pub boards: Option<PathBuf>,
    /// A browser viewer for data that the dashboard cannot show.
    pub viewer: Option<Arc<dyn WebViewer>>,
}

impl Default for ServerOptions {
    fn default() -> Self {
        Self {
            http: SocketAddr::from((Ipv4Addr::LOCALHOST, 8080)),
            max_request_bytes: REQUEST_MEMORY.bytes(),
            max_waiting_bytes: WAITING_MEMORY.bytes(),
            max_writes: 64,
            max_queries: default_max_queries(),
            max_connections: 1024,
            max_answer_rows: 10_000_000,
            max_answer_bytes: ANSWER_MEMORY.bytes(),
            max_streams: 512,
            max_live_rows: 10_000,
            max_query_time: Duration::from_secs(300),
            max_rate: 0,
            open: false,
            tls: None,
            figures: MetricSource::default(),
            boards: None,
            viewer: None,
        }
    }
}
