//! The connection limit. When it is reached, the connection that has been idle longest is evicted.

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
pub struct Slots {
    free: Arc<Semaphore>,
    count: u32,
    open: Mutex<(u64, HashMap<u64, Arc<Activity>>)>,
}

#[derive(Debug)]
struct Activity {
    /// Open requests that do not wait for the client's body, and when the last one ended or began to wait.
    requests: Mutex<(isize, Instant)>,
    evicted: Notify,
}

/// Counts one connection until it is dropped.
#[derive(Debug)]
pub struct Slot {
    slots: Arc<Slots>,
    id: u64,
    activity: Arc<Activity>,
    _permit: Option<OwnedSemaphorePermit>,
}

/// Marks a connection as busy with a request until it is dropped.
#[derive(Debug)]
pub struct Busy(Arc<Activity>);

/// The body of a request. While the server waits for it, the request does not keep its connection busy.
pub struct Upload {
    body: Incoming,
    activity: Arc<Activity>,
    is_waiting: bool,
}

impl Slots {
    pub fn new(count: usize) -> Arc<Self> {
        Arc::new(Self {
            free: Arc::new(Semaphore::new(count)),
            count: count as u32,
            open: Mutex::default(),
        })
    }

    pub async fn take(self: &Arc<Self>) -> Slot {
        let permit = loop {
            if self.free.available_permits() == 0 {
                self.evict();
            }
            if let Ok(permit) = timeout(RETRY_INTERVAL, self.free.clone().acquire_owned()).await {
                break permit.ok();
            }
        };
        let activity = Arc::new(Activity {
            requests: Mutex::new((0, Instant::now())),
            evicted: Notify::new(),
        });
        let (last, open) = &mut *self.open.lock();
        *last += 1;
        open.insert(*last, activity.clone());
        Slot { slots: self.clone(), id: *last, activity, _permit: permit }
    }

    /// Closes the connection that has been idle longest, if there is one.
    pub fn evict(&self) {
        let open = &mut self.open.lock().1;
        let idle = open.iter().filter_map(|(id, activity)| {
            let (requests, since) = *activity.requests.lock();
            (requests <= 0 && since.elapsed() >= MIN_IDLE).then_some((since, *id))
        });
        if let Some(activity) = idle.min().and_then(|(_, id)| open.remove(&id)) {
            activity.evicted.notify_one();
        }
    }

    /// Returns when all connections have ended.
    pub async fn drained(&self) {
        let _all = self.free.acquire_many(self.count).await;
    }
}

impl Slot {
    pub fn begin_request(&self) -> Busy {
        self.activity.requests.lock().0 += 1;
        Busy(self.activity.clone())
    }

    pub fn upload(&self, body: Incoming) -> Upload {
        Upload { body, activity: self.activity.clone(), is_waiting: false }
    }

    /// Returns when the connection is evicted.
    pub async fn evicted(&self) {
        self.activity.evicted.notified().await;
    }
}

impl Upload {
    fn set_waiting(&mut self, is_waiting: bool) {
        if std::mem::replace(&mut self.is_waiting, is_waiting) != is_waiting {
            let mut requests = self.activity.requests.lock();
            *requests = (requests.0 + if is_waiting { -1 } else { 1 }, Instant::now());
        }
    }
}

impl Body for Upload {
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

impl Drop for Upload {
    fn drop(&mut self) {
        self.set_waiting(false);
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.open.lock().1.remove(&self.id);
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        let mut requests = self.0.requests.lock();
        *requests = (requests.0 - 1, Instant::now());
    }
}
