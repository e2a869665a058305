//! Creates endpoints one at a time, which keeps RustDDS 0.15.1 from a deadlock.
//!
//! RustDDS's discovery thread announces a new endpoint under the read lock of its database, and
//! meanwhile sends the matching endpoints into a bounded channel. If the next endpoint waits for
//! the write lock, the event loop cannot take the read lock and never drains that channel. A
//! participant discovers its own endpoints, and does so after the lock is released: the next one
//! waits for that.

use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tidewire_idl::Guid;
use tidewire_transport::Prefix;
use tidewire_transport::dds::DdsEvent;

/// The awaited event may never come, since RustDDS drops discovery events when its queue is full.
const ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct EndpointPacing {
    /// The endpoint that was created last. This lock is held while the next one is created.
    previous: Mutex<Option<Guid>>,
    state: Mutex<AnnouncementState>,
    changed: Condvar,
}

#[derive(Default)]
struct AnnouncementState {
    /// Own endpoints that were discovered or lost since the previous one was begun.
    seen: Vec<Guid>,
    /// The last wait timed out, and no own endpoint was seen since. Waiting again would be in vain.
    is_stalled: bool,
}

impl EndpointPacing {
    /// Calls `create`, which returns an endpoint and its GUID, once the previous endpoint has been
    /// announced.
    pub fn create<T, E>(
        &self,
        create: impl FnOnce() -> Result<(T, Guid), E>,
    ) -> Result<(T, Guid), E> {
        let mut previous = self.previous.lock();
        self.await_announcement(previous.take());

        let (endpoint, guid) = create()?;
        *previous = Some(guid);
        Ok((endpoint, guid))
    }

    /// Waits until discovery has reported the `previous` endpoint, and then forgets what it has
    /// reported.
    fn await_announcement(&self, previous: Option<Guid>) {
        let mut state = self.state.lock();
        if let Some(guid) = previous {
            let is_pending =
                |state: &mut AnnouncementState| !state.is_stalled && !state.seen.contains(&guid);
            if self.changed.wait_while_for(&mut state, is_pending, ANNOUNCEMENT_TIMEOUT).timed_out()
            {
                state.is_stalled = true;
            }
        }
        state.seen.clear();
    }

    /// Lets the next creation go on if an event reports one of this participant's own endpoints.
    pub fn on_discovery(&self, own_prefix: Prefix, event: &DdsEvent) {
        let guid = match event {
            DdsEvent::WriterFound(endpoint) | DdsEvent::ReaderFound(endpoint) => endpoint.guid,
            DdsEvent::EndpointLost(guid) => *guid,
            _ => return,
        };
        if guid.prefix() == own_prefix {
            let mut state = self.state.lock();
            if !state.seen.contains(&guid) {
                state.seen.push(guid);
            }
            state.is_stalled = false;
            self.changed.notify_all();
        }
    }
}
