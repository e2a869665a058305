//! The connection limit. When it is reached, the connection that has been idle longest is evicted.
//!
//! Each open connection holds a *slot*. A connection is *idle* while the server has no work for it:
//! it has no request, or its requests only wait for the client to send their bodies.

use std::collections::HashMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use hyper::body::{Body, Frame, Incoming, SizeHint};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// A connection that has been idle for less may be about to send a request.
const MIN_IDLE: Duration = Duration::from_secs(1);

/// How often a new connection looks for an idle one.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// All connections of a server.
#[derive(Debug)]
pub struct ConnectionSlots {
    free: Arc<Semaphore>,
    count: u32,
    open: Mutex<OpenConnections>,
}

#[derive(Debug, Default)]
struct OpenConnections {
    last_id: u64,
    by_id: HashMap<u64, Arc<ConnectionActivity>>,
}

#[derive(Debug)]
struct ConnectionActivity {
    requests: Mutex<BusyRequests>,
    evicted: Notify,
}

/// The open requests of a connection that do not wait for the client's body.
#[derive(Debug)]
struct BusyRequests {
    /// This is negative while a body is still awaited after its request has ended.
    count: isize,
    /// When a request last ended, or began or ceased to wait.
    changed: Instant,
}

impl ConnectionActivity {
    fn change_busy_count(&self, difference: isize) {
        let mut requests = self.requests.lock();
        requests.count += difference;
        requests.changed = Instant::now();
    }

    /// The time since which the connection has been idle, if that is long enough to evict it.
    fn idle_since(&self) -> Option<Instant> {
        let BusyRequests { count, changed } = *self.requests.lock();
        (count <= 0 && changed.elapsed() >= MIN_IDLE).then_some(changed)
    }
}

/// Counts one connection until it is dropped.
#[derive(Debug)]
pub struct ConnectionSlot {
    slots: Arc<ConnectionSlots>,
    id: u64,
    activity: Arc<ConnectionActivity>,
    _permit: Option<OwnedSemaphorePermit>,
}

/// Marks a connection as busy with a request until it is dropped.
#[derive(Debug)]
pub struct BusyGuard(Arc<ConnectionActivity>);

/// The body of a request. While the server waits for it, the request does not keep its connection
/// busy.
pub struct TrackedBody {
    body: Incoming,
    activity: Arc<ConnectionActivity>,
    is_waiting: bool,
}

impl ConnectionSlots {
    pub fn new(count: usize) -> Arc<Self> {
        Arc::new(Self {
            free: Arc::new(Semaphore::new(count)),
            count: count as u32,
            open: Mutex::default(),
        })
    }

    /// Waits for a slot. While none is free, it evicts idle connections.
    pub async fn acquire(self: &Arc<Self>) -> ConnectionSlot {
        let permit = loop {
            if self.free.available_permits() == 0 {
                self.evict_idlest();
            }
            if let Ok(permit) = timeout(RETRY_INTERVAL, self.free.clone().acquire_owned()).await {
                break permit.ok();
            }
        };

        let activity = Arc::new(ConnectionActivity {
            requests: Mutex::new(BusyRequests { count: 0, changed: Instant::now() }),
            evicted: Notify::new(),
        });
        let mut open = self.open.lock();
        open.last_id += 1;
        let id = open.last_id;
        open.by_id.insert(id, activity.clone());
        ConnectionSlot { slots: self.clone(), id, activity, _permit: permit }
    }

    /// Closes the connection that has been idle longest, if there is one.
    pub fn evict_idlest(&self) {
        let mut open = self.open.lock();
        let idle =
            open.by_id.iter().filter_map(|(id, activity)| Some((activity.idle_since()?, *id)));
        if let Some((_, id)) = idle.min()
            && let Some(activity) = open.by_id.remove(&id)
        {
            activity.evicted.notify_one();
        }
    }

    /// Returns when all connections have ended.
    pub async fn drained(&self) {
        let _all_slots = self.free.acquire_many(self.count).await;
    }
}

impl ConnectionSlot {
    pub fn begin_request(&self) -> BusyGuard {
        self.activity.requests.lock().count += 1;
        BusyGuard(self.activity.clone())
    }

    pub fn track_body(&self, body: Incoming) -> TrackedBody {
        TrackedBody { body, activity: self.activity.clone(), is_waiting: false }
    }

    /// Returns when the connection is evicted.
    pub async fn evicted(&self) {
        self.activity.evicted.notified().await;
    }
}

impl TrackedBody {
    fn set_waiting(&mut self, is_waiting: bool) {
        if self.is_waiting != is_waiting {
            self.is_waiting = is_waiting;
            self.activity.change_busy_count(if is_waiting { -1 } else { 1 });
        }
    }
}

impl Body for TrackedBody {
    type Data = <Incoming as Body>::Data;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        self.set_waiting(polled.is_pending());
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for TrackedBody {
    fn drop(&mut self) {
        self.set_waiting(false);
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.slots.open.lock().by_id.remove(&self.id);
    }
}

impl Drop for BusyGuard {
    fn drop(&mut self) {
        self.0.change_busy_count(-1);
    }
}
