//! Connects the query engine to the other recorders of the cluster, for distributed queries.

use std::io;
use std::net::TcpStream;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_query::{DataLocation, Engine, Peers, QueryError};
use tidewire_store::Store;
use tidewire_store::replication::{Member, Replicator};

/// How long the list of peers is cached.
const PEER_CACHE_TTL: Duration = Duration::from_secs(5);

/// A peer that is this many Raft log entries behind takes no part in queries.
const MAX_LOG_LAG: u64 = 1000;

#[derive(Debug)]
struct ClusterPeers {
    /// IMPORTANT: running queries must not keep the store open.
    store: Weak<Store>,
    peers: Arc<dyn Replicator>,
    places: Mutex<Option<(Instant, Vec<String>)>>,
}

/// Enables distributed queries if the store is replicated.
pub fn with_peers(engine: Engine, store: &Arc<Store>) -> Result<Engine, QueryError> {
    let Some(peers) = store.replicator() else { return Ok(engine) };
    let places = Mutex::default();
    let neighbours = ClusterPeers { store: Arc::downgrade(store), peers: peers.clone(), places };
    let (engine, guests) =
        engine.with_replicator(peers.clone()).with_peers(Arc::new(neighbours))?;
    peers.welcome(Box::new(move |visit| guests.receive(visit)));
    Ok(engine)
}

impl Peers for ClusterPeers {
    fn places(&self) -> Vec<String> {
        let known = self.places.lock().clone();
        if let Some((_, known)) = known.filter(|(since, _)| since.elapsed() < PEER_CACHE_TTL) {
            return known;
        }
        // A recorder without an HTTP server has no query engine.
        let is_eligible =
            |it: &Member| it.answers && it.behind < MAX_LOG_LAG && !it.http.is_empty();
        let members = self.peers.members().into_iter().filter(is_eligible);
        let known: Vec<String> = members.map(|member| member.address).collect();
        *self.places.lock() = Some((Instant::now(), known.clone()));
        known
    }

    fn visit(&self, address: &str) -> io::Result<TcpStream> {
        self.peers.visit(address)
    }

    fn homes(&self) -> Vec<DataLocation> {
        let volumes = self.peers.shares().volumes.into_iter();
        let full = volumes.filter(|volume| volume.bytes > 0);
        full.map(|volume| DataLocation { last: volume.last, places: volume.keepers }).collect()
    }

    fn reached(&self) -> u64 {
        self.peers.reached()
    }

    fn show(&self, reached: u64) -> bool {
        let Some(store) = self.store.upgrade() else { return false };
        self.peers.wait_for(reached) && store.sync_for_readers().is_ok()
    }

    fn catch_up(&self) {
        self.peers.catch_up();
    }

    fn forget(&self) {
        *self.places.lock() = None;
    }
}
