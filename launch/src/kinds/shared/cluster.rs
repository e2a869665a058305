//! The cluster parameters of a recorder, and how it joins the cluster.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::str::FromStr;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use serde::{Deserialize, Serialize};
use tidewire_cluster::{
    Cluster, ClusterError, ClusterOptions, Extensions, Gossip, Status, View, is_group_name,
};
use tidewire_server::SavedBoards;
use tidewire_server::tokens::Tokens;
use tidewire_store::replication::shards::{HashFunction, Share};
use tidewire_store::{Store, StoreOptions};

use super::retention::Size;
use super::settings::Settings;
use super::sharding::ShardOptions;
use crate::base::shards::secret;
use crate::base::{Usage, output};
use crate::kinds::kind::ParamMap;
use crate::kinds::params;

/// How long to wait for a host name to resolve. The names of new machines take a moment.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(60);

/// The cluster address of a recorder: `127.0.0.1:9001`, or a host name with a port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Address(String);

impl FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // An environment variable may be set and empty.
        let is_one = text.is_empty()
            || text.parse::<SocketAddr>().is_ok()
            || text.rsplit_once(':').is_some_and(|(name, port)| {
                let is_name = name.chars().all(|c| c.is_alphanumeric() || "-._".contains(c));
                !name.is_empty() && is_name && port.parse::<u16>().is_ok_and(|port| port > 0)
            });
        match is_one {
            true => Ok(Self(text.to_owned())),
            false => {
                Err(format!("`{text}` is not an address: write 127.0.0.1:9001, or recorder1:9001"))
            }
        }
    }
}

impl TryFrom<String> for Address {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl Address {
    fn is_set(&self) -> bool {
        !self.0.is_empty()
    }

    /// Resolves the address, and returns its host name if it has one.
    fn find(self) -> anyhow::Result<(SocketAddr, Option<String>)> {
        if let Ok(address) = self.0.parse() {
            return Ok((address, None));
        }
        let begun = Instant::now();
        let mut warned = false;
        loop {
            let error = match self.0.to_socket_addrs().map(|mut found| found.next()) {
                // A name that has moved here may still resolve to its old address.
                Ok(Some(address)) => match UdpSocket::bind((address.ip(), 0)) {
                    // Many systems resolve their own name to loopback.
                    Ok(_) if address.ip().is_loopback() && !self.0.starts_with("localhost:") => {
                        anyhow!(
                            "it resolves to {}, which other machines cannot reach",
                            address.ip()
                        )
                    }
                    Ok(_) => return Ok((address, Some(self.0))),
                    Err(_) => anyhow!(
                        "it resolves to {}, which is not an address of this machine",
                        address.ip()
                    ),
                },
                Ok(None) => anyhow!("it has no address"),
                Err(error) => error.into(),
            };
            if begun.elapsed() >= RESOLVE_TIMEOUT {
                let what =
                    "which must resolve to this machine: give an address instead, or fix the name";
                return Err(error.context(format!("cannot use {}, {what}", self.0)));
            }
            if !std::mem::replace(&mut warned, true) {
                tracing::warn!(%error, "waiting until {} resolves", self.0);
            }
            sleep(Duration::from_millis(500));
        }
    }
}

/// This machine's address on the route to the other members.
fn local_address_towards(others: &[String]) -> anyhow::Result<SocketAddr> {
    let way = |other: &String| {
        let there = other.to_socket_addrs().ok()?.next()?;
        let here: IpAddr = match there {
            SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let socket = UdpSocket::bind((here, 0)).ok()?;
        // Nothing is sent.
        socket.connect(there).ok()?;
        Some((socket.local_addr().ok()?.ip(), 0).into())
    };
    others.iter().find_map(way).ok_or_else(|| {
        let all = others.join(", ");
        anyhow!("no route to {all}; set `cluster` to the address where others reach this recorder")
    })
}

params::declare! {
    /// How a recorder takes part in a Raft cluster.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    #[command(next_help_heading = "Cluster")]
    pub struct ClusterParams {
        /// Replicate with other recorders, which reach this one here [default: a free port when joining]
        #[arg(long, value_name = "ADDRESS", env = "TIDEWIRE_RAFT_ADDRESS")]
        pub cluster: Option<Address> => optional(Text),
        /// Member of the cluster to join; without it a new cluster starts
        #[arg(long, value_name = "ADDRESS", env = "TIDEWIRE_JOIN_ADDRESS", value_delimiter = ',')]
        pub join: Vec<Address> => optional(List(&Text)),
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
    pub fn log_size(&self) -> Result<Option<Size>, String> {
        self.keep_log.clone().map(Size::try_from).transpose()
    }

    fn group(&self) -> Option<String> {
        self.group.clone().filter(|name| !name.is_empty())
    }

    /// An error holds the name of the option and the message.
    pub(super) fn sharding(&self) -> Result<ShardOptions, (&'static str, String)> {
        let (hash, period) = (self.shard_hash.as_deref(), self.shard_period.as_deref());
        let options = ShardOptions::parse(&self.shard_key, hash, period)?;
        if let Some(name) = self.group().filter(|name| !is_group_name(name)) {
            return Err(("group", ClusterError::GroupName(name).to_string()));
        }
        let given = options.export().into_iter().find(|(_, value)| !value.is_null());
        match self.group().map(|_| "group").or(given.map(|(name, _)| name)) {
            Some(name) if self.is_alone() => Err((
                name,
                "only a cluster has groups and shards: give --cluster to start one, or --join"
                    .into(),
            )),
            _ => Ok(options),
        }
    }

    pub fn check(&self) -> Result<(), String> {
        self.log_size()?;
        self.sharding().map(drop).map_err(|(_, what)| what)
    }

    /// Names the option of sharding that is wrong.
    pub fn check_options(&self) -> Result<(), Usage> {
        self.sharding().map(drop).map_err(|(option, what)| Usage(format!("--{option}: {what}")))
    }

    /// Whether the recorder runs without a cluster.
    pub fn is_alone(&self) -> bool {
        !self.cluster.iter().chain(&self.join).any(Address::is_set)
    }

    pub fn joins(&self) -> bool {
        self.join.iter().any(Address::is_set)
    }

    /// The options of the store. In a cluster the Raft log makes rows durable, so the store's journal may commit less often.
    pub fn store(&self) -> StoreOptions {
        let usual = StoreOptions::default();
        match self.is_alone() {
            true => usual,
            false => StoreOptions {
                commit_interval: Duration::from_millis(200),
                commit_bytes: 16 << 20,
                ..usual
            },
        }
    }

    /// Starts or joins the cluster, if there is one.
    pub fn start(
        self,
        store: &Arc<Store>,
        http: String,
        settings: &Settings,
        records: bool,
    ) -> anyhow::Result<Option<Cluster>> {
        if self.is_alone() {
            let dir = store.dir().display();
            if let Some(lacks) = Share::lacks(store.dir()) {
                anyhow::bail!(
                    "{lacks}: give --cluster or --join; to continue with this share alone, remove {dir}/cluster and {dir}/{}",
                    Share::FILE
                );
            }
            anyhow::ensure!(
                !Cluster::is_member(store.dir()),
                "{dir} belongs to a cluster: give --cluster or --join as before; to continue with this recording alone, remove {dir}/cluster"
            );
            return Ok(None);
        }
        let log_size = self.log_size().map_err(anyhow::Error::msg)?;
        let group = self.group();
        let join: Vec<String> =
            self.join.into_iter().filter(Address::is_set).map(|Address(text)| text).collect();
        let (address, name) = match self.cluster.filter(Address::is_set) {
            Some(place) => place.find()?,
            None => (local_address_towards(&join)?, None),
        };
        let mut options = ClusterOptions::new(address);
        options.name = name;
        (options.join, options.http) = (join, http);
        options.secret = secret();
        options.keep_log_bytes = log_size.map_or(options.keep_log_bytes, Size::bytes);
        let mut extensions = Extensions::default();
        extensions.encrypt = self.cluster_tls;
        (extensions.group, extensions.records) = (group, records);
        extensions.sharding = settings.sharding();
        extensions.gossip.insert("tokens".into(), Arc::new(SharedTokens(Tokens::of(store.dir()))));
        let boards = SharedBoards(SavedBoards::of(store.dir()));
        extensions.gossip.insert("boards".into(), Arc::new(boards));
        extensions.gossip.extend(settings.gossip().map(|shared| ("settings".into(), shared)));
        Ok(Some(Cluster::start_with(store, options, extensions)?))
    }
}

struct SharedTokens(Tokens);

impl Gossip for SharedTokens {
    fn state(&self) -> Result<Vec<u8>, String> {
        self.0.export().map_err(|error| error.to_string())
    }

    fn merge(&self, other: &[u8]) -> Result<(), String> {
        self.0.merge(other).map_err(|error| error.to_string())
    }
}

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
    let Status { node: own, leader, nodes, .. } = view.status();
    if nodes.is_empty() {
        return None;
    }
    let place = |node| nodes.iter().find(|(other, _)| *other == node).map(|(_, address)| address);
    let mut recorders = output::number(nodes.len() as u64, "recorder");
    // The first group's default name says nothing while it is the only one.
    if let Some(group) = view.group().filter(|name| name != "a") {
        recorders += &format!(" in group {group}");
    }
    let own = place(own).map(|own| format!(", this one is {own}")).unwrap_or_default();
    Some(match leader.and_then(place) {
        Some(address) => format!("{recorders}, {address} leads{own}"),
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
    use super::{Address, ClusterParams};

    #[test]
    fn addresses_as_typed() {
        for fine in ["127.0.0.1:9001", "[::1]:0", "localhost:9001", "tidewire-0.tidewire:9001"] {
            assert!(fine.parse::<Address>().is_ok(), "{fine}");
        }
        // Empty environment variables.
        let empty = || "".parse::<Address>().unwrap();
        let params = ClusterParams {
            cluster: Some(empty()),
            join: vec![empty()],
            ..ClusterParams::default()
        };
        assert!(params.is_alone() && !params.joins());
        for wrong in ["9001", "recorder", "http://recorder:9001", "recorder:0", ":9001", "a b:1"] {
            assert!(wrong.parse::<Address>().unwrap_err().contains("127.0.0.1:9001"), "{wrong}");
        }
    }
}
