//! Starts the HTTP server of `record` and `serve`.
//!
//! It starts in two steps. [`bind`] checks the parameters and takes the address, so that a mistake
//! is reported before the recording's folder is created. [`HttpListener::serve`] answers requests
//! once the store is open.

use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::bail;
use serde_json::{Value, json};
use tidewire_alert::Rules;
use tidewire_bus::Participant;
use tidewire_cluster::{SHARDS, View};
use tidewire_edge::base::edition;
use tidewire_edge::kinds::shared::access::{Access, HttpAddress};
use tidewire_edge::kinds::shared::snapshots;
use tidewire_server::bus::Bus;
use tidewire_server::tokens::Tokens;
use tidewire_server::trouble::Monitored;
use tidewire_server::{Listener, Server, ServerOptions, TlsFiles};
use tidewire_store::Store;

use super::alerts::AlertSetup;
use super::fleet::RecordedFleet;
use super::rerun::Rerun;
use super::rules::RowRules;

fn server_options(access: Access) -> anyhow::Result<ServerOptions> {
    let tls = match (access.tls_cert, access.tls_key) {
        (Some(certificate), Some(key)) => Some(TlsFiles { certificate, key }),
        (None, None) => None,
        _ => bail!("HTTPS needs both a certificate and its key: `tls_cert` and `tls_key`"),
    };
    // Report an invalid file before the recording's folder is created.
    if let Some(tls) = &tls {
        tls.check()?;
    }
    if let Some(folder) = &access.boards
        && !folder.is_dir()
    {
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
    /// Lets the server reach its cluster, and the alerts find out which member leads.
    pub fn in_cluster(mut self, view: Option<View>) -> Self {
        self.alerts.cluster = view.clone();
        let listener = self
            .listener
            .in_cluster(view.as_ref().map(View::services))
            .with_shard_access(SHARDS)
            .in_group(move || view.as_ref()?.group());
        Self { listener, ..self }
    }

    /// Lets the server show the units to which the rules convert fields.
    pub fn with_units(self, rules: RowRules) -> Self {
        let listener = self.listener.with_units(move |table, field| rules.unit(table, field));
        Self { listener, ..self }
    }

    pub fn alerts_need_bus(&self) -> bool {
        self.alerts.file.as_ref().is_some_and(Rules::needs_bus)
    }

    /// Gives the dashboard and the alert rules access to the bus.
    pub fn on_bus(mut self, participant: &Participant, bus: impl Bus + 'static) -> Self {
        self.alerts.participant = Some(participant.clone());
        Self { listener: self.listener.on_bus(Arc::new(bus)), ..self }
    }

    /// Where programs on this machine will reach it.
    pub fn url(&self) -> String {
        let scheme = if self.options.tls.is_some() { "https" } else { "http" };
        let address = self.listener.address();
        // A wildcard address includes localhost.
        if address.ip().is_unspecified() {
            format!("{scheme}://localhost:{}", address.port())
        } else {
            format!("{scheme}://{address}")
        }
    }

    /// Where people on other machines reach the server, as far as it can tell.
    fn url_for_others(&self) -> String {
        match std::fs::read_to_string("/proc/sys/kernel/hostname") {
            Ok(host) => self.url().replacen("localhost", host.trim(), 1),
            Err(_) => self.url(),
        }
    }

    /// Starts to serve a store. `parts` are the node's sources of data, and what else runs in it.
    pub fn serve(
        self,
        store: &Arc<Store>,
        parts: Vec<Arc<dyn Monitored>>,
    ) -> anyhow::Result<HttpServer> {
        let url = self.url();
        let dashboard = self.url_for_others();
        let admits_no_other_machine =
            !self.options.open && Tokens::of(store.dir()).list()?.is_empty();

        // The commands that the dashboard shows must work in any folder.
        let dir = std::path::absolute(store.dir())?;
        let listener = self.listener.with_fleet(Arc::new(RecordedFleet(dir.clone())));
        let listener = listener.with_snapshots(Box::new(move |point, times| {
            let found = snapshots::of_incident(&dir, point, &times)?;
            Ok(found.iter().map(|snapshot| snapshots::object(snapshot, &dir)).collect())
        }));
        let alerting = self.alerts.start(store, &dashboard, self.options.max_answer_bytes)?;
        let listener = listener.with_alerting(alerting).with_parts(parts);
        let server = listener.serve(store.clone(), self.options)?;

        let is_loopback = server.address().ip().is_loopback();
        let hint = (!is_loopback && admits_no_other_machine).then(|| {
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
    /// The server's address and hint, for the details of a node's report.
    pub fn details(&self) -> Value {
        json!({ "http": self.inner.address(), "url": self.url, "hint": self.hint })
    }
}

/// Binds the address. If any port will do, it prefers `was_at`, the address before a restart, where
/// open dashboards reconnect.
pub fn bind(
    HttpAddress(http): HttpAddress,
    access: Access,
    was_at: Option<SocketAddr>,
) -> anyhow::Result<HttpListener> {
    let alerts = AlertSetup {
        file: access.alerts.as_ref().map(Rules::load).transpose()?,
        ..AlertSetup::default()
    };
    let options = server_options(access)?;

    // Another program may have taken the previous port by now.
    let listener = if let Some(previous) = was_at
        && http.port() == 0
        && previous.ip() == http.ip()
        && let Ok(listener) = Listener::bind(previous)
    {
        listener
    } else {
        Listener::bind(http)?
    };
    let listener = listener.with_commit(edition::COMMIT);
    Ok(HttpListener { listener, options, alerts })
}
