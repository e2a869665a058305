//! The RPC client: a [`Peer`] sends requests to one other recorder.
//!
//! Many requests share one connection, and their responses may come in any order. One task writes
//! the frames, and another passes each response to the request with the same id. A connection that
//! has broken is replaced at the next request. Retries are up to the caller.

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

use super::frame::{self, FrameHeader, MAX_FRAME_BYTES};
use super::handshake::ExpectedPeer;
use super::stream::{Stream, StreamReader};
use super::{Handshaker, NodeStatus, Request, Response};
use crate::chunks::Chunks;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Timeout of the short RPCs, such as status and heartbeat.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// After this the connection counts as dead.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

const MAX_QUEUED_REQUESTS: usize = 4;

/// Another recorder, with one connection that is opened on demand. Requests are multiplexed on it.
pub struct Peer {
    pub address: String,
    expected: ExpectedPeer,
    handshaker: Arc<Handshaker>,
    connection: AsyncMutex<Option<Arc<Connection>>>,
    /// See [`Self::was_able_to_correct`].
    corrects: AtomicBool,
}

#[derive(Debug)]
struct Connection {
    frames: mpsc::Sender<Chunks>,
    /// This is `None` once the connection has ended.
    pending: Arc<Mutex<Option<PendingRequests>>>,
    next_id: AtomicU64,
    /// Nothing is sent on this channel. It closes when the connection ends.
    closed: watch::Receiver<()>,
    tasks: [JoinHandle<()>; 2],
}

/// Where the response to each request goes, by the request's id.
type PendingRequests = HashMap<u64, oneshot::Sender<(Response, Bytes)>>;

impl Drop for Connection {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

impl Peer {
    /// Returns a client for a member of this recorder's group. `node` is the id that it must have,
    /// if that matters.
    pub fn new(address: String, node: Option<u64>, handshaker: Arc<Handshaker>) -> Self {
        let expected = node.map_or(ExpectedPeer::OwnGroup, ExpectedPeer::Node);
        Self {
            address,
            expected,
            handshaker,
            connection: AsyncMutex::default(),
            corrects: AtomicBool::new(false),
        }
    }

    pub fn of_any_group(address: String, handshaker: Arc<Handshaker>) -> Self {
        Self { expected: ExpectedPeer::AnyGroup, ..Self::new(address, None, handshaker) }
    }

    /// Sends a request with a payload, and waits for the response.
    pub async fn call(&self, request: Request, body: impl Into<Chunks>) -> io::Result<Response> {
        let (response, _payload) = self.exchange(request, body.into()).await?;
        Ok(response)
    }

    /// Sends a request without a payload, and waits for the response.
    pub async fn request(&self, request: Request) -> io::Result<Response> {
        self.call(request, Chunks::default()).await
    }

    /// Sends a request without a payload, and returns the response with its payload.
    pub async fn fetch(
        &self,
        request: Request,
        max_wait: Duration,
    ) -> io::Result<(Response, Bytes)> {
        timeout(max_wait, self.exchange(request, Chunks::default())).await?
    }

    /// Sends a request that a healthy peer responds to at once.
    pub async fn probe(&self, request: Request) -> io::Result<Response> {
        let (response, _payload) = self.fetch(request, PROBE_TIMEOUT).await?;
        Ok(response)
    }

    /// Returns `None` if the peer does not respond.
    pub async fn status(&self) -> Option<NodeStatus> {
        let Ok(Response::Status(status)) = self.probe(Request::Status).await else { return None };
        self.corrects.store(status.corrects, Ordering::Relaxed);
        Some(status)
    }

    /// Whether the peer's release applied corrections at its last [`Self::status`]. It is `false`
    /// if the peer has not responded since this recorder started.
    pub fn was_able_to_correct(&self) -> bool {
        self.corrects.load(Ordering::Relaxed)
    }

    /// Sends a request with a payload, and returns the response with its payload.
    pub async fn exchange(&self, request: Request, body: Chunks) -> io::Result<(Response, Bytes)> {
        let connection = self.connection().await?;
        let (reply, response) = oneshot::channel();
        let id = connection.next_id.fetch_add(1, Ordering::Relaxed);
        match &mut *connection.pending.lock() {
            Some(pending) => {
                pending.insert(id, reply);
            }
            None => return Err(io::ErrorKind::ConnectionReset.into()),
        }

        let exchange = async {
            connection.frames.send(frame::encode(id, request, body)).await.ok()?;
            response.await.ok()
        };
        match timeout(RESPONSE_TIMEOUT, exchange).await {
            Ok(response) => response.ok_or_else(|| io::ErrorKind::ConnectionReset.into()),
            Err(_) => {
                // Frames queued on a dead connection would only delay the next request.
                self.connection.lock().await.take_if(|current| Arc::ptr_eq(current, &connection));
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
        let closed =
            self.connection.lock().await.as_ref().map(|connection| connection.closed.clone());
        if let Some(mut closed) = closed {
            while closed.changed().await.is_ok() {}
        }
    }

    /// Returns the open connection, or opens one. Concurrent requests wait for that on the lock.
    async fn connection(&self) -> io::Result<Arc<Connection>> {
        let mut connection = self.connection.lock().await;
        if let Some(connection) = &*connection
            && connection.pending.lock().is_some()
        {
            return Ok(connection.clone());
        }

        let opening = Connection::open(&self.address, self.expected, &self.handshaker);
        let opened = Arc::new(timeout(CONNECT_TIMEOUT, opening).await??);
        *connection = Some(opened.clone());
        Ok(opened)
    }
}

/// Opens a connection to a peer for another protocol.
pub async fn upgrade(
    address: &str,
    service: Service,
    handshaker: &Handshaker,
) -> io::Result<std::net::TcpStream> {
    let connect = async {
        let mut stream = Stream::connect(address, ExpectedPeer::AnyGroup, handshaker).await?;
        let request = match service {
            // Earlier releases know only this form.
            Service::Tasks => Request::Upgrade,
            service => Request::UpgradeTo { service },
        };
        frame::encode(0, request, Bytes::new()).send(&mut stream.writer()).await?;
        stream.into_std().await
    };
    timeout(CONNECT_TIMEOUT, connect).await?
}

impl Connection {
    async fn open(
        address: &str,
        expected: ExpectedPeer,
        handshaker: &Handshaker,
    ) -> io::Result<Self> {
        let (reader, writer) = Stream::connect(address, expected, handshaker).await?.split();
        let (frames, writing) = frame::spawn_writer(writer, MAX_QUEUED_REQUESTS);

        let pending = Arc::new(Mutex::new(Some(PendingRequests::new())));
        let (alive, closed) = watch::channel(());
        let reading = tokio::spawn(read_responses(reader, pending.clone(), alive));
        Ok(Self { frames, pending, next_id: AtomicU64::new(0), closed, tasks: [writing, reading] })
    }
}

/// Passes each response to its request until the connection ends, which drops `_alive`.
async fn read_responses(
    mut reader: StreamReader,
    pending: Arc<Mutex<Option<PendingRequests>>>,
    _alive: watch::Sender<()>,
) {
    while let Ok(frame) = frame::read(&mut reader, MAX_FRAME_BYTES).await
        && let Ok(header) = serde_json::from_slice::<FrameHeader<Response>>(&frame.header)
    {
        let reply = pending.lock().as_mut().and_then(|requests| requests.remove(&header.id));
        if let Some(reply) = reply {
            let _ = reply.send((header.message, frame.payload));
        }
    }
    // Dropping their channels fails all pending requests.
    *pending.lock() = None;
}
