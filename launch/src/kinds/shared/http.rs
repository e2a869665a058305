//! The HTTP server of the nodes that write a recording.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::bail;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidewire_alert::Rules;
use tidewire_bus::Participant;
use tidewire_cluster::View;
use tidewire_server::bus::Bus;
use tidewire_server::tokens::Tokens;
use tidewire_server::{Listener, MetricSource, Server, ServerOptions, TlsFiles};
use tidewire_store::{Store, StoreError};

use super::alerts::AlertSetup;
use super::memory_limit::part;
use super::rerun::Rerun;
use super::rules::RowRules;
use super::snapshots;
use crate::kinds::params;

params::declare! {
    /// Who may use the HTTP server, and what it serves.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    #[command(next_help_heading = "Access over HTTP")]
    pub struct Access {
        /// Admit clients on other machines without a token (`tidewire token`)
        #[arg(long)]
        pub open: bool => optional(Bool),
        /// HTTPS certificate, reloaded when it changes
        #[arg(long, value_name = "FILE", requires = "tls_key")]
        pub tls_cert: Option<PathBuf> => optional(InputFile),
        /// The certificate's private key
        #[arg(long, value_name = "FILE", requires = "tls_cert")]
        pub tls_key: Option<PathBuf> => optional(InputFile),
        /// Maximum requests per second per token or machine; 0: no limit
        #[arg(long, value_name = "N", default_value_t = 0)]
        pub max_rate: u32 => optional(Int),
        /// Folder with the dashboard's boards (YAML files)
        #[arg(long, value_name = "DIR")]
        pub boards: Option<PathBuf> => optional(InputFile),
        /// File with the receivers of alerts, and with rules besides those of the dashboard
        #[arg(long, value_name = "FILE")]
        pub alerts: Option<PathBuf> => optional(InputFile),
    }
}

/// How often a store is measured, which walks over its files.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// Where to listen, such as `127.0.0.1:8080`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Http(pub SocketAddr);

impl FromStr for Http {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let local = text.strip_prefix("localhost:").map(|port| format!("127.0.0.1:{port}"));
        let address = local.as_deref().unwrap_or(text).parse();
        address.map(Self).map_err(|_| {
            format!("`{text}` is not an address to listen on: write 127.0.0.1:8080, or port 0 for a free one")
        })
    }
}

impl TryFrom<String> for Http {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

fn options(access: Access) -> anyhow::Result<ServerOptions> {
    let tls = match (access.tls_cert, access.tls_key) {
        (Some(certificate), Some(key)) => Some(TlsFiles { certificate, key }),
        (None, None) => None,
        _ => bail!("HTTPS needs both a certificate and its key: `tls_cert` and `tls_key`"),
    };
    // Report an invalid file before the recording's folder is created.
    tls.as_ref().map(TlsFiles::check).transpose()?;
    if let Some(folder) = access.boards.as_ref().filter(|folder| !folder.is_dir()) {
        bail!(
            "there is no folder {} with boards: create it, or name another one",
            folder.display()
        );
    }
    Ok(ServerOptions {
        open: access.open,
        max_rate: access.max_rate,
        tls,
        boards: access.boards,
        viewer: Some(Arc::new(Rerun)),
        ..ServerOptions::default()
    })
}

/// A bound address that does not serve yet.
pub struct HttpListener {
    listener: Listener,
    options: ServerOptions,
    alerts: AlertSetup,
}

impl HttpListener {
    /// Limits requests and responses to what fits into the node's memory limit.
    pub fn within(mut self, memory: Option<u64>) -> Self {
        let options = &mut self.options;
        options.max_request_bytes = part(memory, 16, options.max_request_bytes);
        options.max_waiting_bytes = part(memory, 8, options.max_waiting_bytes);
        options.max_answer_bytes = part(memory, 8, options.max_answer_bytes);
        self
    }

    pub fn in_group(mut self, view: Option<View>) -> Self {
        self.alerts.cluster = view.clone();
        Self { listener: self.listener.in_group(move || view.as_ref()?.group()), ..self }
    }

    pub fn with_units(self, rules: RowRules) -> Self {
        let listener = self.listener.with_units(move |table, field| rules.unit(table, field));
        Self { listener, ..self }
    }

    pub fn alerts_need_bus(&self) -> bool {
        self.alerts.file.as_ref().is_some_and(Rules::needs_bus)
    }

    pub fn on_bus(mut self, participant: &Participant, bus: impl Bus + 'static) -> Self {
        self.alerts.participant = Some(participant.clone());
        Self { listener: self.listener.on_bus(Arc::new(bus)), ..self }
    }

    /// Where programs on this machine will reach it.
    pub fn url(&self) -> String {
        let scheme = if self.options.tls.is_some() { "https" } else { "http" };
        let address = self.listener.address();
        // A wildcard address includes localhost.
        match address.ip().is_unspecified() {
            true => format!("{scheme}://localhost:{}", address.port()),
            false => format!("{scheme}://{address}"),
        }
    }

    /// Where people on other machines reach the server, as far as it can tell.
    fn url_for_others(&self) -> String {
        match std::fs::read_to_string("/proc/sys/kernel/hostname") {
            Ok(host) => self.url().replacen("localhost", host.trim(), 1),
            Err(_) => self.url(),
        }
    }

    /// Starts to serve a store.
    pub fn open(self, store: &Arc<Store>, figures: MetricSource) -> anyhow::Result<HttpServer> {
        let url = self.url();
        let dashboard = self.url_for_others();
        let alone = !self.options.open && Tokens::of(store.dir()).list()?.is_empty();
        // The commands that the dashboard shows must work in any folder.
        let dir = std::path::absolute(store.dir())?;
        let listener = self.listener.with_snapshots(Box::new(move |point, times| {
            let found = snapshots::of_incident(&dir, point, &times)?;
            Ok(found.iter().map(|snapshot| snapshots::object(snapshot, &dir)).collect())
        }));
        let alerting = self.alerts.start(store, &dashboard, self.options.max_answer_bytes)?;
        let listener = listener.with_alerting(alerting);
        let server = listener.serve(store.clone(), ServerOptions { figures, ..self.options })?;
        let near = server.address().ip().is_loopback();
        let hint = (!near && alone).then(|| {
            let dir = store.dir().display();
            format!("other machines need a token: tidewire token add NAME -d {dir} --read --write")
        });
        Ok(HttpServer { inner: server, url, hint })
    }
}

pub struct HttpServer {
    pub inner: Server,
    /// Where programs on this machine reach it, such as `http://127.0.0.1:8080`.
    pub url: String,
    /// What its user should do, if anything.
    pub hint: Option<String>,
}

impl HttpServer {
    /// For reports of nodes.
    pub fn details(&self) -> Value {
        json!({ "http": self.inner.address(), "url": self.url, "hint": self.hint })
    }
}

/// Binds the address, reusing `was_at` if any port will do. Call it before the recording's folder is created.
pub fn bind(
    Http(http): Http,
    access: Access,
    was_at: Option<SocketAddr>,
) -> anyhow::Result<HttpListener> {
    let alerts = AlertSetup {
        file: access.alerts.as_ref().map(Rules::load).transpose()?,
        ..AlertSetup::default()
    };
    let options = options(access)?;
    let again = was_at.filter(|was_at| http.port() == 0 && was_at.ip() == http.ip());
    // Another program may have it by now.
    let listener = again.and_then(|again| Listener::bind(again).ok());
    let listener = listener.map_or_else(|| Listener::bind(http), Ok)?;
    let listener = listener.with_commit(env!("TIDEWIRE_COMMIT"));
    Ok(HttpListener { listener, options, alerts })
}

/// Closes a store, or syncs it if it is still shared. Either way all its data is on disk.
pub fn close(store: Arc<Store>) -> Result<(), StoreError> {
    match Arc::try_unwrap(store) {
        Ok(store) => store.close(),
        Err(store) => store.sync().map(drop),
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct StoreStats {
    pub topics: usize,
    pub tables: usize,
    pub rows: u64,
    /// Rows per second.
    pub rate: f64,
    pub bytes_on_disk: u64,
    /// Why it refuses writes, if it does.
    pub refusing: Option<String>,
}

impl StoreStats {
    /// Counts now; the rate is not known.
    pub fn of(store: &Store) -> Self {
        let stats = store.stats();
        Self {
            topics: stats.topics.iter().map(|topic| &topic.name).collect::<HashSet<_>>().len(),
            tables: store.catalog().tables.len(),
            rows: stats.rows,
            rate: 0.0,
            bytes_on_disk: stats.bytes_on_disk,
            refusing: stats.refusal,
        }
    }
}

/// Caches the [`StoreStats`] of a store.
pub struct Meter {
    store: Arc<Store>,
    last: Mutex<(Instant, StoreStats)>,
}

impl Meter {
    pub fn new(store: Arc<Store>) -> Self {
        let held = StoreStats::of(&store);
        Self { store, last: Mutex::new((Instant::now(), held)) }
    }

    pub fn get(&self) -> StoreStats {
        let mut last = self.last.lock();
        let since = last.0.elapsed();
        if since >= MEASURE_INTERVAL {
            let mut held = StoreStats::of(&self.store);
            held.rate = held.rows.saturating_sub(last.1.rows) as f64 / since.as_secs_f64();
            *last = (Instant::now(), held);
        }
        last.1.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::Http;

    #[test]
    fn addresses_as_typed() {
        let http = |text: &str| text.parse::<Http>().map(|Http(address)| address.to_string());
        assert_eq!(http("localhost:8080").as_deref(), Ok("127.0.0.1:8080"));
        assert_eq!(http("[::1]:0").as_deref(), Ok("[::1]:0"));
        for wrong in ["8080", "localhost", "http://127.0.0.1:8080", "example.org:80", ""] {
            assert!(http(wrong).unwrap_err().contains("127.0.0.1:8080"), "{wrong}");
        }
    }
}
