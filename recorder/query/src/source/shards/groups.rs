//! The state that queries share: idle connections, and the last description of each group.

use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use tidewire_store::replication::shards::{GroupId, Service, Shards};

use super::connection::Connection;
use super::description::Description;
use super::protocol::Request;

/// A recorder that is silent for this long is probed.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// It has failed after this many probes in a row without a response.
const MAX_FAILED_PROBES: usize = 2;
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// For each address.
const MAX_IDLE_CONNECTIONS: usize = 16;

#[derive(Debug)]
pub(crate) struct Groups {
    pub shards: Arc<dyn Shards>,
    idle: Mutex<HashMap<String, Vec<Connection>>>,
    known: Mutex<HashMap<GroupId, Known>>,
}

/// The outcome of the last attempt to reach a group.
#[derive(Clone, Debug)]
pub(super) struct Known {
    pub since: Instant,
    /// With its digest. `None` if the group was unavailable.
    pub description: Option<(u64, Arc<Description>)>,
}

/// A connection with a request in progress. Dropping it closes the connection.
pub(crate) struct Link {
    groups: Arc<Groups>,
    address: String,
    pub connection: Connection,
}

impl Groups {
    pub fn new(shards: Arc<dyn Shards>) -> Arc<Self> {
        Arc::new(Self { shards, idle: Mutex::default(), known: Mutex::default() })
    }

    pub(super) fn known(&self, group: GroupId) -> Option<Known> {
        self.known.lock().get(&group).cloned()
    }

    pub(super) fn remember(&self, group: GroupId, description: Option<(u64, Arc<Description>)>) {
        self.known.lock().insert(group, Known { since: Instant::now(), description });
    }

    pub fn connect(&self, address: &str) -> io::Result<Connection> {
        let stream = self.shards.connect(address, Service::Sessions)?;
        Connection::new(stream, PROBE_INTERVAL, WRITE_TIMEOUT)
    }

    /// Sends a request, and waits for its first reply unless it `is_cancelled`.
    pub fn ask<T: DeserializeOwned>(
        self: &Arc<Self>,
        address: &str,
        request: &Request,
        is_cancelled: &dyn Fn() -> bool,
    ) -> io::Result<(T, Link)> {
        let exchange = |connection| {
            let mut link = Link { groups: self.clone(), address: address.to_owned(), connection };
            link.connection.send(request)?;
            io::Result::Ok((link.receive(is_cancelled)?, link))
        };
        let idle = self.idle.lock().get_mut(address).and_then(Vec::pop);
        match idle.map(exchange) {
            Some(Ok(reply)) => return Ok(reply),
            Some(Err(error)) => {
                // The others are older, so the recorder has closed them too.
                self.idle.lock().remove(address);
                if error.kind() == ErrorKind::TimedOut {
                    return Err(error);
                }
            }
            None => {}
        }
        exchange(self.connect(address)?)
    }
}

impl Link {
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
        let own = idle.entry(self.address).or_default();
        if own.len() < MAX_IDLE_CONNECTIONS {
            own.push(self.connection);
        }
    }
}

/// A worker may compute for any time, as long as its recorder responds to probes.
fn while_alive(
    groups: &Groups,
    address: &str,
    is_cancelled: &dyn Fn() -> bool,
) -> impl FnMut() -> bool {
    let mut failed = 0;
    move || {
        failed = if groups.shards.probe(address) { 0 } else { failed + 1 };
        failed < MAX_FAILED_PROBES && !is_cancelled()
    }
}
