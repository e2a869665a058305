//! Sends requests to the recorders of a sharded cluster's replica groups.
//!
//! [`GroupConnections`] has what all queries of a process share: a pool of idle connections, and
//! the last description of each group's tables. A [`BusyConnection`] is a connection that is taken
//! from that pool.

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tidewire_store::replication::shards::{GroupId, Service, Shards};

use super::connection::WorkerConnection;
use super::description::GroupDescription;
use super::protocol::WorkerRequest;

/// A recorder that is silent for this long is probed.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// A recorder counts as failed after this many probes in a row without a response.
const MAX_FAILED_PROBES: usize = 2;
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pool keeps at most this many connections to each address.
const MAX_IDLE_CONNECTIONS: usize = 16;

#[derive(Debug)]
pub(crate) struct GroupConnections {
    /// The shard map, and the means to reach each group.
    pub shards: Arc<dyn Shards>,
    /// The idle connections by address, the most recently used one last.
    idle: Mutex<HashMap<String, Vec<WorkerConnection>>>,
    last_contacts: Mutex<HashMap<GroupId, LastContact>>,
}

/// The outcome of the last attempt to reach a group.
#[derive(Clone, Debug)]
pub(super) struct LastContact {
    pub since: Instant,
    /// `None` if the group was unavailable.
    pub description: Option<DigestedDescription>,
}

/// A group's description, with the digest by which a change to it is noticed.
#[derive(Clone, Debug)]
pub(super) struct DigestedDescription {
    pub digest: u64,
    pub description: Arc<GroupDescription>,
}

/// A connection with a request in progress. Dropping it closes the connection.
pub(crate) struct BusyConnection {
    groups: Arc<GroupConnections>,
    address: String,
    pub connection: WorkerConnection,
}

impl GroupConnections {
    pub fn new(shards: Arc<dyn Shards>) -> Arc<Self> {
        Arc::new(Self { shards, idle: Mutex::default(), last_contacts: Mutex::default() })
    }

    pub(super) fn last_contact(&self, group: GroupId) -> Option<LastContact> {
        self.last_contacts.lock().get(&group).cloned()
    }

    pub(super) fn remember(&self, group: GroupId, description: Option<DigestedDescription>) {
        self.last_contacts.lock().insert(group, LastContact { since: Instant::now(), description });
    }

    pub fn connect(&self, address: &str) -> io::Result<WorkerConnection> {
        let stream = self.shards.connect(address, Service::Sessions)?;
        WorkerConnection::new(stream, PROBE_INTERVAL, WRITE_TIMEOUT)
    }

    /// Sends a request, and waits for its first reply unless it `is_cancelled`.
    pub fn ask<T: DeserializeOwned>(
        self: &Arc<Self>,
        address: &str,
        request: &WorkerRequest,
        is_cancelled: &dyn Fn() -> bool,
    ) -> io::Result<(T, BusyConnection)> {
        let exchange = |connection| {
            let mut link =
                BusyConnection { groups: self.clone(), address: address.to_owned(), connection };
            link.connection.send(request)?;
            io::Result::Ok((link.receive(is_cancelled)?, link))
        };

        // The lock is released here, before the request is sent.
        let idle = self.idle.lock().get_mut(address).and_then(Vec::pop);
        if let Some(connection) = idle {
            let error = match exchange(connection) {
                Ok(reply) => return Ok(reply),
                Err(error) => error,
            };
            // The other idle connections are older, so the recorder has closed them too.
            self.idle.lock().remove(address);
            // After a timeout the recorder has failed or the query is cancelled, and a new
            // connection would not help.
            if error.kind() == ErrorKind::TimedOut {
                return Err(error);
            }
        }
        exchange(self.connect(address)?)
    }
}

impl BusyConnection {
    pub fn receive<T: DeserializeOwned>(
        &mut self,
        is_cancelled: &dyn Fn() -> bool,
    ) -> io::Result<T> {
        self.connection.receive(&mut while_alive(&self.groups, &self.address, is_cancelled))
    }

    pub fn receive_bytes(&mut self, is_cancelled: &dyn Fn() -> bool) -> io::Result<Vec<u8>> {
        self.connection.receive_bytes(&mut while_alive(&self.groups, &self.address, is_cancelled))
    }

    /// Keeps the connection for another request. All replies must have been received.
    pub fn release(self) {
        let mut idle = self.groups.idle.lock();
        let connections = idle.entry(self.address).or_default();
        if connections.len() < MAX_IDLE_CONNECTIONS {
            connections.push(self.connection);
        }
    }
}

/// Decides after each read timeout whether to wait longer. A worker may compute for any time, as
/// long as its recorder responds to probes.
fn while_alive(
    groups: &GroupConnections,
    address: &str,
    is_cancelled: &dyn Fn() -> bool,
) -> impl FnMut() -> bool {
    let mut failed_probes = 0;
    move || {
        failed_probes = if groups.shards.probe(address) { 0 } else { failed_probes + 1 };
        failed_probes < MAX_FAILED_PROBES && !is_cancelled()
    }
}
