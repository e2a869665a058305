//! Starts or joins the cluster of a `record` or `serve` node.
//!
//! The members of a replica group copy their data with Raft. A sharded cluster has several groups,
//! and each stores a "share" of the series. Tokens, boards and settings spread by gossip instead.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::path::Path;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail};
use tidewire_cluster::environment::secret;
use tidewire_cluster::{
    Cluster, ClusterError, ClusterOptions, Extensions, Gossip, Status, View, is_group_name,
};
use tidewire_edge::base::{Usage, output};
use tidewire_edge::kinds::params::OptionError;
use tidewire_edge::kinds::shared::cluster::ClusterParams;
use tidewire_memory::Share as MemoryShare;
use tidewire_server::SavedBoards;
use tidewire_server::tokens::Tokens;
use tidewire_store::replication::shards::Share;
use tidewire_store::{Store, StoreOptions};

use super::settings::RecorderSettings;
use super::sharding::ShardOptions;

/// How long to wait for a host name to resolve. The names of new machines take a moment.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(60);
const RESOLVE_RETRY_INTERVAL: Duration = Duration::from_millis(500);

// In a cluster the Raft log makes rows durable, so the store's journal may commit less often.
const CLUSTER_COMMIT_INTERVAL: Duration = Duration::from_millis(200);
const CLUSTER_COMMIT_MEMORY: MemoryShare = MemoryShare::one_in(64).at_most(16 << 20);

/// What `tidewire_cluster` calls the first group, unless the user names it.
const DEFAULT_GROUP: &str = "a";

/// Resolves this recorder's own address, and also returns its host name if it has one.
fn resolve(text: String) -> anyhow::Result<(SocketAddr, Option<String>)> {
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

/// Parses the options of sharding, and checks them together with the group.
pub(super) fn sharding(params: &ClusterParams) -> Result<ShardOptions, OptionError> {
    let options = ShardOptions::parse(
        &params.shard_key,
        params.shard_hash.as_deref(),
        params.shard_period.as_deref(),
    )?;
    if let Some(name) = params.group()
        && !is_group_name(&name)
    {
        return Err(OptionError::new("group", ClusterError::GroupName(name)));
    }

    let first_given = if params.group().is_some() { Some("group") } else { options.first_given() };
    if params.is_alone()
        && let Some(option) = first_given
    {
        return Err(OptionError::new(
            option,
            "only a cluster has groups and shards: give --cluster to start one, or --join",
        ));
    }
    Ok(options)
}

pub fn check(params: &ClusterParams) -> anyhow::Result<()> {
    params.log_size()?;
    sharding(params)?;
    Ok(())
}

/// Checks the sharding for a command line. The error names the option that is wrong.
pub fn check_options(params: &ClusterParams) -> Result<(), Usage> {
    sharding(params).map(drop).map_err(OptionError::into_usage)
}

/// The options of the store, which depend on whether it is replicated.
pub fn store_options(params: &ClusterParams) -> StoreOptions {
    let mut options = StoreOptions::default();
    if !params.is_alone() {
        options.commit_interval = CLUSTER_COMMIT_INTERVAL;
        options.commit_bytes = CLUSTER_COMMIT_MEMORY.bytes();
    }
    options
}

/// A server that listens on all addresses calls itself `localhost`. Other machines reach it on the
/// host of its Raft address, which `name` may give with a port.
fn url_for_peers(url: String, address: SocketAddr, name: Option<&str>) -> String {
    let raft_address = match name {
        Some(name) => name.to_owned(),
        None if address.ip().is_loopback() => return url,
        None => address.to_string(),
    };
    let Some((host, _port)) = raft_address.rsplit_once(':') else { return url };
    url.replacen("://localhost:", &format!("://{host}:"), 1)
}

/// Starts or joins the cluster, if there is one. `http_url` is empty if this recorder has no HTTP
/// server.
pub fn start(
    params: &ClusterParams,
    store: &Arc<Store>,
    http_url: String,
    settings: &RecorderSettings,
    records_topics: bool,
) -> anyhow::Result<Option<Cluster>> {
    if params.is_alone() {
        refuse_folder_of_cluster(store.dir())?;
        return Ok(None);
    }
    let log_size = params.log_size()?;
    let members = params.members();
    let (address, host_name) = match params.own_address() {
        Some(address) => resolve(address)?,
        None => (local_address_towards(&members)?, None),
    };

    let mut options = ClusterOptions::new(address);
    options.http = url_for_peers(http_url, address, host_name.as_deref());
    options.name = host_name;
    options.join = members;
    options.secret = secret();
    if let Some(size) = log_size {
        options.keep_log_bytes = size.bytes();
    }

    let mut extensions = Extensions::default();
    extensions.encrypt = params.cluster_tls;
    extensions.group = params.group();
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_on_all_addresses_is_listed_under_its_host() {
        let url = |url: &str, address: &str, name| {
            url_for_peers(url.to_owned(), address.parse().unwrap(), name)
        };
        let on_all = "http://localhost:8080";
        assert_eq!(url(on_all, "10.0.0.7:9001", Some("db1:9001")), "http://db1:8080");
        assert_eq!(url(on_all, "[fd00::7]:9001", None), "http://[fd00::7]:8080");
        assert_eq!(url(on_all, "127.0.0.1:9001", None), on_all);
        assert_eq!(url("https://10.1.0.7:443", "10.0.0.7:9001", None), "https://10.1.0.7:443");
        assert_eq!(url("", "10.0.0.7:9001", None), "");
    }
}
