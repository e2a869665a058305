//! The cluster parameters of `record` and `serve`, and how such a recorder starts or joins a
//! cluster.
//!
//! The members of a replica group copy their data with Raft. A sharded cluster has several groups,
//! and each stores a "share" of the series. Tokens, boards and settings spread by gossip instead.
//!
//! Most parameters can come from environment variables, which may be set and empty. An empty value
//! therefore counts as not given.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail};
use serde::{Deserialize, Serialize};
use tidewire_cluster::{
    Cluster, ClusterError, ClusterOptions, Extensions, Gossip, Status, View, is_group_name,
};
use tidewire_server::SavedBoards;
use tidewire_server::tokens::Tokens;
use tidewire_store::replication::shards::{HashFunction, Share};
use tidewire_store::{Store, StoreOptions};

use super::retention::{Size, SizeError};
use super::settings::RecorderSettings;
use super::sharding::ShardOptions;
use crate::base::shards::secret;
use crate::base::{Usage, output};
use crate::kinds::kind::ParamMap;
use crate::kinds::params::{self, OptionError};

/// How long to wait for a host name to resolve. The names of new machines take a moment.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(60);
const RESOLVE_RETRY_INTERVAL: Duration = Duration::from_millis(500);

// In a cluster the Raft log makes rows durable, so the store's journal may commit less often.
const CLUSTER_COMMIT_INTERVAL: Duration = Duration::from_millis(200);
const CLUSTER_COMMIT_BYTES: usize = 16 << 20;

/// What `tidewire_cluster` calls the first group, unless the user names it.
const DEFAULT_GROUP: &str = "a";

/// The cluster address of a recorder: `127.0.0.1:9001`, or a host name with a port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct ClusterAddress(String);

#[derive(Debug, thiserror::Error)]
#[error("`{0}` is not an address: write 127.0.0.1:9001, or recorder1:9001")]
pub struct InvalidClusterAddress(String);

impl FromStr for ClusterAddress {
    type Err = InvalidClusterAddress;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.is_empty() || text.parse::<SocketAddr>().is_ok() || is_name_and_port(text) {
            Ok(Self(text.to_owned()))
        } else {
            Err(InvalidClusterAddress(text.to_owned()))
        }
    }
}

fn is_name_and_port(text: &str) -> bool {
    let Some((name, port)) = text.rsplit_once(':') else { return false };
    let is_name =
        !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "-._".contains(c));
    is_name && port.parse::<u16>().is_ok_and(|port| port > 0)
}

impl TryFrom<String> for ClusterAddress {
    type Error = InvalidClusterAddress;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl ClusterAddress {
    fn is_set(&self) -> bool {
        !self.0.is_empty()
    }

    /// Resolves this recorder's own address, and also returns its host name if it has one.
    fn resolve(self) -> anyhow::Result<(SocketAddr, Option<String>)> {
        let Self(text) = self;
        if let Ok(address) = text.parse() {
            return Ok((address, None));
        }

        let started = Instant::now();
        let mut has_warned = false;
        loop {
            let error = match resolve_to_this_machine(&text) {
                Ok(address) => return Ok((address, Some(text))),
                Err(error) => error,
            };
            if started.elapsed() >= RESOLVE_TIMEOUT {
                let what =
                    "which must resolve to this machine: give an address instead, or fix the name";
                return Err(error.context(format!("cannot use {text}, {what}")));
            }
            if !has_warned {
                has_warned = true;
                tracing::warn!(%error, "waiting until {text} resolves");
            }
            sleep(RESOLVE_RETRY_INTERVAL);
        }
    }
}

fn resolve_to_this_machine(name: &str) -> anyhow::Result<SocketAddr> {
    let address = name.to_socket_addrs()?.next().context("it has no address")?;
    let ip = address.ip();
    // A name that has moved here may still resolve to its old address, which cannot be bound.
    if UdpSocket::bind((ip, 0)).is_err() {
        bail!("it resolves to {ip}, which is not an address of this machine");
    }
    // Many systems resolve their own name to loopback.
    if ip.is_loopback() && !name.starts_with("localhost:") {
        bail!("it resolves to {ip}, which other machines cannot reach");
    }
    Ok(address)
}

/// This machine's address on the route to the other members, with port 0 for any free one.
fn local_address_towards(members: &[String]) -> anyhow::Result<SocketAddr> {
    match members.iter().find_map(|member| source_ip_for(member)) {
        Some(ip) => Ok((ip, 0).into()),
        None => Err(anyhow!(
            "no route to {}; set `cluster` to the address where others reach this recorder",
            members.join(", ")
        )),
    }
}

fn source_ip_for(member: &str) -> Option<IpAddr> {
    let remote = member.to_socket_addrs().ok()?.next()?;
    let any_ip: IpAddr = match remote {
        SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    // Connecting a UDP socket sends nothing, but makes the kernel choose the route.
    let socket = UdpSocket::bind((any_ip, 0)).ok()?;
    socket.connect(remote).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

params::declare! {
    /// How a recorder takes part in a Raft cluster.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    #[command(next_help_heading = "Cluster")]
    pub struct ClusterParams {
        /// Replicate with other recorders, which reach this one here [default: a free port when joining]
        #[arg(long, value_name = "ADDRESS", env = "TIDEWIRE_RAFT_ADDRESS")]
        pub cluster: Option<ClusterAddress> => optional(Text),
        /// Member of the cluster to join; without it a new cluster starts
        #[arg(long, value_name = "ADDRESS", env = "TIDEWIRE_JOIN_ADDRESS", value_delimiter = ',')]
        pub join: Vec<ClusterAddress> => optional(List(&Text)),
        /// Replica group to join or to add; each group stores a share of the series [default: that of the member it joins; a in a new cluster]
        #[arg(long, value_name = "NAME", env = "TIDEWIRE_GROUP")]
        pub group: Option<String> => optional(Text),
        /// Tags that decide which group stores a series: cpu*=site,host; the first match applies [default: the collection point, else all tags] (repeatable)
        #[arg(long, value_name = "[TABLES=]TAGS", env = "TIDEWIRE_SHARD_KEY", value_delimiter = ';')]
        pub shard_key: Vec<String> => optional(List(&Text)),
        /// Hash function of the shard key: xxh64, crc32 or fnv1a [default: xxh64]
        #[arg(long, value_name = "NAME", env = "TIDEWIRE_SHARD_HASH")]
        pub shard_hash: Option<String> => optional(Choice(&HashFunction::NAMES)),
        /// A new group or shard key applies from the next multiple of this [default: 1h]
        #[arg(long, value_name = "DURATION", env = "TIDEWIRE_SHARD_PERIOD")]
        pub shard_period: Option<String> => optional(Text),
        /// Raft log kept for lagging followers; one further behind gets all files again
        #[arg(long, value_name = "SIZE", default_value = "256MiB")]
        pub keep_log: Option<String> => optional(Text),
        /// Encrypt cluster traffic with a key derived from TIDEWIRE_CLUSTER_SECRET
        #[arg(long)]
        pub cluster_tls: bool => optional(Bool),
    }
}

impl ClusterParams {
    /// The size of the Raft log, if one is given.
    pub fn log_size(&self) -> Result<Option<Size>, SizeError> {
        self.keep_log.clone().map(Size::try_from).transpose()
    }

    fn group(&self) -> Option<String> {
        self.group.clone().filter(|name| !name.is_empty())
    }

    /// Parses the options of sharding, and checks them together with the group.
    pub(super) fn sharding(&self) -> Result<ShardOptions, OptionError> {
        let options = ShardOptions::parse(
            &self.shard_key,
            self.shard_hash.as_deref(),
            self.shard_period.as_deref(),
        )?;
        if let Some(name) = self.group()
            && !is_group_name(&name)
        {
            return Err(OptionError::new("group", ClusterError::GroupName(name)));
        }

        let first_given =
            if self.group().is_some() { Some("group") } else { options.first_given() };
        if self.is_alone()
            && let Some(option) = first_given
        {
            return Err(OptionError::new(
                option,
                "only a cluster has groups and shards: give --cluster to start one, or --join",
            ));
        }
        Ok(options)
    }

    pub fn check(&self) -> anyhow::Result<()> {
        self.log_size()?;
        self.sharding()?;
        Ok(())
    }

    /// Checks the sharding for a command line. The error names the option that is wrong.
    pub fn check_options(&self) -> Result<(), Usage> {
        self.sharding().map(drop).map_err(OptionError::into_usage)
    }

    /// Whether the recorder runs without a cluster.
    pub fn is_alone(&self) -> bool {
        !self.cluster.iter().chain(&self.join).any(ClusterAddress::is_set)
    }

    /// Whether a member of an existing cluster is named.
    pub fn joins(&self) -> bool {
        self.join.iter().any(ClusterAddress::is_set)
    }

    /// The options of the store, which depend on whether it is replicated.
    pub fn store_options(&self) -> StoreOptions {
        let mut options = StoreOptions::default();
        if !self.is_alone() {
            options.commit_interval = CLUSTER_COMMIT_INTERVAL;
            options.commit_bytes = CLUSTER_COMMIT_BYTES;
        }
        options
    }

    /// Starts or joins the cluster, if there is one. `http_url` is empty if this recorder has no
    /// HTTP server.
    pub fn start(
        self,
        store: &Arc<Store>,
        http_url: String,
        settings: &RecorderSettings,
        records_topics: bool,
    ) -> anyhow::Result<Option<Cluster>> {
        if self.is_alone() {
            refuse_folder_of_cluster(store.dir())?;
            return Ok(None);
        }
        let log_size = self.log_size()?;
        let group = self.group();
        let members = self.join.into_iter().filter(ClusterAddress::is_set);
        let members: Vec<String> = members.map(|ClusterAddress(text)| text).collect();
        let (address, host_name) = match self.cluster.filter(ClusterAddress::is_set) {
            Some(address) => address.resolve()?,
            None => (local_address_towards(&members)?, None),
        };

        let mut options = ClusterOptions::new(address);
        options.name = host_name;
        options.join = members;
        options.http = http_url;
        options.secret = secret();
        if let Some(size) = log_size {
            options.keep_log_bytes = size.bytes();
        }

        let mut extensions = Extensions::default();
        extensions.encrypt = self.cluster_tls;
        extensions.group = group;
        extensions.records = records_topics;
        extensions.sharding = settings.sharding();
        let tokens = SharedTokens(Tokens::of(store.dir()));
        extensions.gossip.insert("tokens".into(), Arc::new(tokens));
        let boards = SharedBoards(SavedBoards::of(store.dir()));
        extensions.gossip.insert("boards".into(), Arc::new(boards));
        if let Some(settings) = settings.gossip() {
            extensions.gossip.insert("settings".into(), settings);
        }

        Ok(Some(Cluster::start_with(store, options, extensions)?))
    }
}

/// Keeps a recorder without cluster options from writing to a folder that belongs to a cluster.
fn refuse_folder_of_cluster(folder: &Path) -> anyhow::Result<()> {
    let dir = folder.display();
    if let Some(lacks) = Share::lacks(folder) {
        bail!(
            "{lacks}: give --cluster or --join; to continue with this share alone, remove {dir}/cluster and {dir}/{}",
            Share::FILE
        );
    }
    if Cluster::is_member(folder) {
        bail!(
            "{dir} belongs to a cluster: give --cluster or --join as before; to continue with this recording alone, remove {dir}/cluster"
        );
    }
    Ok(())
}

/// Spreads the access tokens of the HTTP server among the members.
struct SharedTokens(Tokens);

impl Gossip for SharedTokens {
    fn state(&self) -> Result<Vec<u8>, String> {
        self.0.export().map_err(|error| error.to_string())
    }

    fn merge(&self, other: &[u8]) -> Result<(), String> {
        self.0.merge(other).map_err(|error| error.to_string())
    }
}

/// Spreads the boards that users have saved in the dashboard among the members.
struct SharedBoards(SavedBoards);

impl Gossip for SharedBoards {
    fn state(&self) -> Result<Vec<u8>, String> {
        self.0.export()
    }

    fn merge(&self, other: &[u8]) -> Result<(), String> {
        self.0.merge(other)
    }
}

/// The status line of a cluster: its size and its leader.
pub fn describe(view: &View) -> Option<String> {
    let Status { node: own_id, leader, nodes, .. } = view.status();
    if nodes.is_empty() {
        return None;
    }
    let address_of =
        |node| nodes.iter().find(|(other, _)| *other == node).map(|(_, address)| address);

    let mut recorders = output::number(nodes.len() as u64, "recorder");
    // The first group's default name says nothing while it is the only one.
    if let Some(group) = view.group().filter(|name| name != DEFAULT_GROUP) {
        recorders += &format!(" in group {group}");
    }
    let this_one =
        address_of(own_id).map(|address| format!(", this one is {address}")).unwrap_or_default();
    Some(match leader.and_then(address_of) {
        Some(address) => format!("{recorders}, {address} leads{this_one}"),
        None => {
            format!("{recorders}, no leader: there is no quorum, or a leader election is under way")
        }
    })
}

/// Whether the parameters of a node in a launch file make it a member of a cluster.
pub fn is_clustered(params: &ParamMap) -> bool {
    ["cluster", "join"].iter().any(|key| params.contains_key(*key))
}

#[cfg(test)]
mod tests {
    use super::{ClusterAddress, ClusterParams};

    #[test]
    fn addresses_as_typed() {
        for fine in ["127.0.0.1:9001", "[::1]:0", "localhost:9001", "tidewire-0.tidewire:9001"] {
            assert!(fine.parse::<ClusterAddress>().is_ok(), "{fine}");
        }
        // Empty environment variables.
        let empty = || "".parse::<ClusterAddress>().unwrap();
        let params = ClusterParams {
            cluster: Some(empty()),
            join: vec![empty()],
            ..ClusterParams::default()
        };
        assert!(params.is_alone() && !params.joins());
        for wrong in ["9001", "recorder", "http://recorder:9001", "recorder:0", ":9001", "a b:1"] {
            assert!(
                wrong.parse::<ClusterAddress>().unwrap_err().to_string().contains("127.0.0.1:9001"),
                "{wrong}"
            );
        }
    }
}
