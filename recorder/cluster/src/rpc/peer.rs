//! The RPC client.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_store::replication::shards::Service;
use tokio::sync::{Mutex as AsyncMutex, mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::handshake::Expect;
use super::stream::Stream;
use super::{
    FrameHeader, Handshaker, MAX_FRAME_BYTES, NodeStatus, Request, Response, frame, read,
    write_frames,
};
use crate::chunks::Chunks;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Timeout of the short RPCs, such as status and heartbeat.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// After this the connection counts as dead.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Another recorder, with one connection that is opened on demand. Requests are multiplexed on it.
pub struct Peer {
    pub address: String,
    expect: Expect,
    handshaker: Arc<Handshaker>,
    connection: AsyncMutex<Option<Arc<Connection>>>,
    corrects: AtomicBool,
}

#[derive(Debug)]
struct Connection {
    frames: mpsc::Sender<Chunks>,
    /// `None` once the connection has ended.
    pending: Arc<Mutex<Option<Pending>>>,
    next: AtomicU64,
    /// Ends with the connection.
    end: watch::Receiver<()>,
    tasks: [JoinHandle<()>; 2],
}

type Pending = HashMap<u64, oneshot::Sender<(Response, Bytes)>>;

impl Drop for Connection {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

impl Peer {
    /// A member of this recorder's group. `node` is the id that it must have, if that matters.
    pub fn new(address: String, node: Option<u64>, handshaker: Arc<Handshaker>) -> Self {
        let expect = node.map_or(Expect::OwnGroup, Expect::Node);
        Self {
            address,
            expect,
            handshaker,
            connection: AsyncMutex::default(),
            corrects: AtomicBool::new(false),
        }
    }

    pub fn of_any_group(address: String, handshaker: Arc<Handshaker>) -> Self {
        Self { expect: Expect::AnyGroup, ..Self::new(address, None, handshaker) }
    }

    /// Sends a request with a payload, and waits for the response.
    pub async fn call(&self, call: Request, body: impl Into<Chunks>) -> io::Result<Response> {
        Ok(self.exchange(call, body.into()).await?.0)
    }

    pub async fn request(&self, call: Request) -> io::Result<Response> {
        self.call(call, Chunks::default()).await
    }

    /// Also returns the response's payload.
    pub async fn fetch(&self, call: Request, max_wait: Duration) -> io::Result<(Response, Bytes)> {
        timeout(max_wait, self.exchange(call, Chunks::default())).await?
    }

    pub async fn probe(&self, call: Request) -> io::Result<Response> {
        Ok(self.fetch(call, PROBE_TIMEOUT).await?.0)
    }

    pub async fn status(&self) -> Option<NodeStatus> {
        let Ok(Response::Status(status)) = self.probe(Request::Status).await else { return None };
        self.corrects.store(status.corrects, Ordering::Relaxed);
        Some(status)
    }

    /// [`NodeStatus::corrects`] of its last status. `false` if it has not responded since this recorder started.
    pub fn was_able_to_correct(&self) -> bool {
        self.corrects.load(Ordering::Relaxed)
    }

    pub async fn exchange(&self, call: Request, body: Chunks) -> io::Result<(Response, Bytes)> {
        let connection = self.connection().await?;
        let (reply, response) = oneshot::channel();
        let id = connection.next.fetch_add(1, Ordering::Relaxed);
        match &mut *connection.pending.lock() {
            Some(pending) => drop(pending.insert(id, reply)),
            None => return Err(io::ErrorKind::ConnectionReset.into()),
        }
        let exchange = async {
            connection.frames.send(frame(id, call, body)).await.ok()?;
            response.await.ok()
        };
        match timeout(RESPONSE_TIMEOUT, exchange).await {
            Ok(response) => response.ok_or_else(|| io::ErrorKind::ConnectionReset.into()),
            Err(_) => {
                // Frames queued on a dead connection would only delay the next request.
                self.connection.lock().await.take_if(|now| Arc::ptr_eq(now, &connection));
                Err(io::ErrorKind::TimedOut.into())
            }
        }
    }

    /// The next call makes a new connection.
    pub async fn disconnect(&self) {
        *self.connection.lock().await = None;
    }

    /// Returns when the connection has ended, at once if there is none.
    pub async fn ended(&self) {
        let end = self.connection.lock().await.as_ref().map(|connection| connection.end.clone());
        if let Some(mut end) = end {
            while end.changed().await.is_ok() {}
        }
    }

    async fn connection(&self) -> io::Result<Arc<Connection>> {
        let mut connection = self.connection.lock().await;
        if let Some(connection) = &*connection
            && connection.pending.lock().is_some()
        {
            return Ok(connection.clone());
        }
        let new = Connection::new(&self.address, self.expect, &self.handshaker);
        Ok(connection.insert(Arc::new(timeout(CONNECT_TIMEOUT, new).await??)).clone())
    }
}

/// Opens a connection to a peer for another protocol.
pub async fn upgrade(
    address: &str,
    service: Service,
    handshaker: &Handshaker,
) -> io::Result<std::net::TcpStream> {
    let connect = async {
        let mut stream = Stream::connect(address, Expect::AnyGroup, handshaker).await?;
        let request = match service {
            Service::Tasks => Request::Upgrade,
            service => Request::UpgradeTo { service },
        };
        frame(0, request, Bytes::new()).send(&mut stream.writer()).await?;
        stream.into_std().await
    };
    timeout(CONNECT_TIMEOUT, connect).await?
}

impl Connection {
    async fn new(address: &str, expect: Expect, handshaker: &Handshaker) -> io::Result<Self> {
        let (mut from, to) = Stream::connect(address, expect, handshaker).await?.split();
        let (frames, writing) = write_frames(to, 4);
        let pending = Arc::new(Mutex::new(Some(Pending::new())));
        let in_flight = pending.clone();
        let (alive, end) = watch::channel(());
        let reading = tokio::spawn(async move {
            let _alive = alive;
            while let Ok((head, body)) = read(&mut from, MAX_FRAME_BYTES).await
                && let Ok(head) = serde_json::from_slice::<FrameHeader<Response>>(&head)
            {
                let reply = in_flight.lock().as_mut().and_then(|all| all.remove(&head.id));
                if let Some(reply) = reply {
                    let _ = reply.send((head.say, body));
                }
            }
            // Fails all pending requests.
            *in_flight.lock() = None;
        });
        Ok(Self { frames, pending, next: AtomicU64::new(0), end, tasks: [writing, reading] })
    }
}
