//! Connects the query engine to the other recorders of the cluster, for distributed queries.
//!
//! The engine asks through its trait [`Peers`]. This file answers from the [`ClusterServices`].

use std::io;
use std::net::TcpStream;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_query::{DataLocation, Engine, Peers, QueryError};
use tidewire_store::Store;
use tidewire_store::replication::{ClusterServices, Member};

/// How long the list of peers is cached.
const PEER_CACHE_TTL: Duration = Duration::from_secs(5);

/// A peer that is this many Raft log entries behind takes no part in queries.
const MAX_LOG_LAG: u64 = 1000;

const MIN_DISTRIBUTED_ROWS: u64 = 1 << 20;

/// If each recorder has all rows, a scan has to be this many times larger to be distributed. One
/// recorder aggregates ten million of its own rows in the time that it takes to involve the others.
const LOCAL_SPEED_FACTOR: u64 = 100;

#[derive(Debug)]
struct ClusterPeers {
    /// IMPORTANT: running queries must not keep the store open.
    store: Weak<Store>,
    cluster: ClusterServices,
    cache: Mutex<Option<CachedAddresses>>,
}

#[derive(Debug)]
struct CachedAddresses {
    fetched: Instant,
    addresses: Vec<String>,
}

/// Enables distributed queries if the server is in a cluster.
pub fn with_peers(
    engine: Engine,
    store: &Arc<Store>,
    cluster: Option<ClusterServices>,
) -> Result<Engine, QueryError> {
    let Some(cluster) = cluster else { return Ok(engine) };
    let peers = ClusterPeers {
        store: Arc::downgrade(store),
        cluster: cluster.clone(),
        cache: Mutex::default(),
    };
    let (engine, listener) =
        engine.with_replication(cluster.replication).with_peers(Arc::new(peers))?;
    // The connections that other recorders open for their queries arrive at the cluster.
    cluster
        .connections
        .set_connection_handler(Box::new(move |connection| listener.receive(connection)));
    Ok(engine)
}

impl Peers for ClusterPeers {
    /// The addresses of the recorders that can take part in a query now.
    fn places(&self) -> Vec<String> {
        if let Some(cached) = &*self.cache.lock()
            && cached.fetched.elapsed() < PEER_CACHE_TTL
        {
            return cached.addresses.clone();
        }

        let members = self.cluster.membership.members().into_iter().filter(can_run_queries);
        let addresses: Vec<String> = members.map(|member| member.address).collect();
        *self.cache.lock() =
            Some(CachedAddresses { fetched: Instant::now(), addresses: addresses.clone() });
        addresses
    }

    /// Connects to a peer.
    fn visit(&self, address: &str) -> io::Result<TcpStream> {
        self.cluster.connections.connect(address)
    }

    /// A test cannot write enough rows for a distributed query, so it lowers the limit.
    fn worth(&self) -> u64 {
        let of_test = std::env::var("TIDEWIRE_TEST_DISTRIBUTED_ROWS").ok();
        of_test.and_then(|rows| rows.parse().ok()).unwrap_or(MIN_DISTRIBUTED_ROWS)
    }

    fn pays_for(&self, rows: u64) -> bool {
        let min_rows = self.worth();
        if rows < min_rows {
            return false;
        }
        let addresses = self.places();
        let is_everywhere =
            |location: &DataLocation| addresses.iter().all(|it| location.places.contains(it));
        let is_large = rows >= min_rows.saturating_mul(LOCAL_SPEED_FACTOR);
        is_large || !self.homes().iter().all(is_everywhere)
    }

    /// The time ranges (volumes) that only some recorders store, with the addresses of those.
    fn homes(&self) -> Vec<DataLocation> {
        let volumes = self.cluster.placement.placement().volumes.into_iter();
        let with_data = volumes.filter(|volume| volume.bytes > 0);
        with_data.map(|volume| DataLocation { last: volume.last, places: volume.keepers }).collect()
    }

    /// The index up to which this recorder has applied the Raft log.
    fn reached(&self) -> u64 {
        self.cluster.replication.log.applied_index()
    }

    /// Makes the log up to an index visible in this recorder's files. Returns whether that worked.
    fn show(&self, log_index: u64) -> bool {
        let Some(store) = self.store.upgrade() else { return false };
        self.cluster.replication.log.wait_for(log_index) && store.sync_for_readers().is_ok()
    }

    fn catch_up(&self) {
        self.cluster.replication.log.catch_up();
    }

    /// A peer has failed, so the cached addresses are outdated.
    fn forget(&self) {
        *self.cache.lock() = None;
    }
}

fn can_run_queries(member: &Member) -> bool {
    // A recorder without an HTTP server has no query engine.
    member.answers && member.behind < MAX_LOG_LAG && !member.http.is_empty()
}
