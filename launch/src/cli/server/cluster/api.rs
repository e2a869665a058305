//! How the subcommands of `tidewire cluster` reach a cluster: over the HTTP API of any one of its
//! recorders, called the *server*.
//!
//! The server describes the whole cluster, but can change only the recorders of its own replica
//! group.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, anyhow};
use serde::Deserialize;
use tidewire_client::{Client, Precision};
use tidewire_edge::base::{Remedy, output};
use tidewire_edge::kinds::ingress::upstream::{Sending, Upstream};
use tidewire_server::groups::{Groups, Recorder};
use tidewire_store::replication::Placement;

pub const CLUSTER_ROUTE: &str = "/api/v1/cluster";

const DEFAULT_SERVER: &str = "http://127.0.0.1:8080";

/// Any recorder of the cluster.
#[derive(Debug, clap::Args)]
pub struct Server {
    /// HTTP address of any recorder of the cluster
    #[arg(long, value_name = "URL", default_value = DEFAULT_SERVER)]
    pub server: String,
    /// File with the token for it
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// CA certificates (PEM) for the server [default: the system's and the public ones]
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
}

impl Server {
    pub fn client(&self) -> anyhow::Result<Client> {
        let sending = Sending {
            token_file: self.token_file.clone(),
            ca_file: self.ca_file.clone(),
            ..Sending::default()
        };
        let upstream = Upstream { server: self.server.clone(), sending };
        upstream.client(Precision::default(), Duration::ZERO)
    }

    pub fn fetch(&self) -> anyhow::Result<Cluster> {
        let remedy =
            "each recorder prints its HTTP address at its start: give that address with --server";
        let text = self.client()?.get(CLUSTER_ROUTE).remedy(remedy)?;
        serde_json::from_str(&text)
            .with_context(|| format!("{} does not respond like a Tidewire server", self.server))
    }

    /// The option with which a suggested command reaches the same server.
    pub fn option(&self) -> String {
        match self.server.as_str() {
            DEFAULT_SERVER => String::new(),
            other => format!(" --server {}", output::plain(other)),
        }
    }
}

/// The response of `/api/v1/cluster`.
#[derive(Deserialize)]
pub struct Cluster {
    /// The recorders of the server's group. There are none if the server is in no cluster.
    pub recorders: Vec<Recorder>,
    /// Which of them hold each volume of old data.
    #[serde(flatten)]
    pub placement: Option<Placement>,
    /// The name of the server's group.
    pub group: Option<String>,
    /// Why the server has no shard map, or why the map does not change.
    pub problem: Option<String>,
    /// The background work that fails on the server and in its group.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// All groups, if the cluster is sharded.
    #[serde(flatten)]
    pub sharded: Option<Groups>,
}

impl Cluster {
    /// Fails if a recorder is in another group than the server, which then cannot change it.
    pub fn ensure_same_group(&self, address: &str) -> anyhow::Result<()> {
        let mut groups = self.sharded.iter().flat_map(|sharded| &sharded.groups);
        let has_address = |recorder: &Recorder| recorder.member.address == address;
        let Some(group) = groups.find(|group| group.nodes.iter().any(has_address)) else {
            return Ok(());
        };
        if self.group.as_ref() == Some(&group.name) {
            return Ok(());
        }

        let name = output::plain(&group.name);
        let option = option_for_any(&group.nodes);
        Err(anyhow!("{address} is in group {name}, and the server is in another"))
            .remedy(format!("send this to a recorder of group {name}:{option}"))
    }
}

/// The option with which a suggested command reaches one of these recorders.
pub fn option_for_any(recorders: &[Recorder]) -> String {
    let mut members = recorders.iter().map(|recorder| &recorder.member);
    let reachable = members.find(|member| member.answers && !member.http.is_empty());
    format!(" --server {}", reachable.map_or("URL".into(), |member| output::plain(&member.http)))
}
