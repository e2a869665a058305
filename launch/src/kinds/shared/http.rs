//! A store with an HTTP door, for the nodes that write a recording.

use std::net::SocketAddr;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::bail;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use tidewire_graph::{ParamSpec, ParamType};
use tidewire_server::tokens::Tokens;
use tidewire_server::{Figures, Listener, Server, ServerOptions, TlsFiles};
use tidewire_store::{Store, StoreError};

use crate::up::demand::part;
use super::rerun::Rerun;
use super::http::Access;

/// How often a store is measured: that walks over its files.
const MEASURE: Duration = Duration::from_secs(1);

/// Where to listen, such as `127.0.0.1:8080`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Http(pub SocketAddr);

impl FromStr for Http {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let local = text.strip_prefix("localhost:").map(|port| format!("127.0.0.1:{port}"));
        let address = local.as_deref().unwrap_or(text).parse();
        address.map(Self).map_err(|_| {
            format!("`{text}` is no address to listen on: write 127.0.0.1:8080, or port 0 for a free one")
        })
    }
}

impl TryFrom<String> for Http {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

/// The parameters of [`Access`] in launch files, beside the one with the address.
pub fn params() -> Vec<ParamSpec> {
    let optional = ParamSpec::optional;
    vec![
        optional("open", ParamType::Bool, "let other machines in without a token"),
        optional("tls_cert", ParamType::InputFile, "certificate for HTTPS"),
        optional("tls_key", ParamType::InputFile, "its private key"),
        optional("max_rate", ParamType::Int, "requests a second of one token or machine"),
        optional("boards", ParamType::InputFile, "folder with boards for the page"),
    ]
}

fn options(access: Access) -> anyhow::Result<ServerOptions> {
    let tls = match (access.tls_cert, access.tls_key) {
        (Some(certificate), Some(key)) => Some(TlsFiles { certificate, key }),
        (None, None) => None,
        _ => bail!("HTTPS needs both a certificate and its key: `tls_cert` and `tls_key`"),
    };
    // A wrong file is told before there is a folder of a recording.
    tls.as_ref().map(TlsFiles::check).transpose()?;
    if let Some(folder) = access.boards.as_ref().filter(|folder| !folder.is_dir()) {
        bail!("there is no folder {} with boards: make it, or name another one", folder.display());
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

/// An address that is taken for a door.
pub struct Doorway {
    listener: Listener,
    options: ServerOptions,
}

impl Doorway {
    /// Has requests and answers refused that would not fit into so many bytes of memory.
    pub fn within(mut self, memory: Option<u64>) -> Self {
        let options = &mut self.options;
        options.max_request_bytes = part(memory, 16, options.max_request_bytes);
        options.max_waiting_bytes = part(memory, 8, options.max_waiting_bytes);
        options.max_answer_bytes = part(memory, 8, options.max_answer_bytes);
        self
    }

    /// Where programs on this machine will reach it.
    pub fn url(&self) -> String {
        let scheme = if self.options.tls.is_some() { "https" } else { "http" };
        let address = self.listener.address();
        // What listens everywhere is also here.
        match address.ip().is_unspecified() {
            true => format!("{scheme}://localhost:{}", address.port()),
            false => format!("{scheme}://{address}"),
        }
    }

    /// Opens the door of a store.
    pub fn open(self, store: &Arc<Store>, figures: Figures) -> anyhow::Result<Door> {
        let url = self.url();
        let alone = !self.options.open && Tokens::of(store.dir()).list()?.is_empty();
        let server =
            self.listener.serve(store.clone(), ServerOptions { figures, ..self.options })?;
        let near = server.address().ip().is_loopback();
        let hint = (!near && alone).then(|| {
            let dir = store.dir().display();
            format!("other machines need a token: tidewire token add NAME -d {dir} --read --write")
        });
        Ok(Door { server, url, hint })
    }
}

/// An open door.
pub struct Door {
    pub server: Server,
    /// Where programs on this machine reach it, such as `http://127.0.0.1:8080`.
    pub url: String,
    /// What its user should do, if anything.
    pub hint: Option<String>,
}

impl Door {
    /// For reports of nodes.
    pub fn details(&self) -> Value {
        json!({ "http": self.server.address(), "url": self.url, "hint": self.hint })
    }
}

/// Takes the address of a door, `was_at` if any port will do. If that fails, there is no folder of a recording yet.
pub fn bind(
    Http(http): Http,
    access: Access,
    was_at: Option<SocketAddr>,
) -> anyhow::Result<Doorway> {
    let options = options(access)?;
    let again = was_at.filter(|was_at| http.port() == 0 && was_at.ip() == http.ip());
    // Another program may have it by now.
    let listener = again.and_then(|again| Listener::bind(again).ok());
    let listener = listener.map_or_else(|| Listener::bind(http), Ok)?;
    Ok(Doorway { listener, options })
}

/// Ends a store that the others have let go of: all it has is on disk then.
pub fn close(store: Arc<Store>) -> Result<(), StoreError> {
    match Arc::try_unwrap(store) {
        Ok(store) => store.close(),
        Err(store) => store.sync().map(drop),
    }
}

/// What a store holds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Held {
    pub tables: usize,
    pub rows: u64,
    /// How many came in a second.
    pub rate: f64,
    pub bytes_on_disk: u64,
    /// Why it takes nothing now, if so.
    pub refusing: Option<String>,
}

impl Held {
    /// Counts now; the rate is not known.
    pub fn of(store: &Store) -> Self {
        let stats = store.stats();
        Self {
            tables: store.catalog().tables.len(),
            rows: stats.rows,
            rate: 0.0,
            bytes_on_disk: stats.bytes_on_disk,
            refusing: stats.refusal,
        }
    }
}

/// Measures a store, but not for each who asks.
pub struct Meter {
    store: Arc<Store>,
    last: Mutex<(Instant, Held)>,
}

impl Meter {
    pub fn new(store: Arc<Store>) -> Self {
        let held = Held::of(&store);
        Self { store, last: Mutex::new((Instant::now(), held)) }
    }

    pub fn get(&self) -> Held {
        let mut last = self.last.lock();
        let since = last.0.elapsed();
        if since >= MEASURE {
            let mut held = Held::of(&self.store);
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
