//! Creates endpoints one at a time, which keeps RustDDS 0.15.1 from a deadlock.
//!
//! Its discovery thread announces a new endpoint under the read lock of its database, and meanwhile sends the matching endpoints into
//! a bounded channel. If the next endpoint waits for the write lock, the event loop cannot take the read lock and never drains that
//! channel. A participant discovers its own endpoints, and does so after the lock is released: the next one waits for that.

use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tidewire_idl::Guid;
use tidewire_transport::Prefix;
use tidewire_transport::dds::DdsEvent;

/// RustDDS drops discovery events when its queue is full.
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct Pacing {
    /// Held while an endpoint is created. It has the previous one.
    previous: Mutex<Option<Guid>>,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// Own endpoints that were discovered or lost since the previous one was begun.
    seen: Vec<Guid>,
    /// The last wait timed out, and no own endpoint was seen since. Waiting again would be in vain.
    is_stalled: bool,
}

impl Pacing {
    /// Calls `create` once the previous endpoint has been announced.
    pub fn create<T, E>(
        &self,
        create: impl FnOnce() -> Result<(T, Guid), E>,
    ) -> Result<(T, Guid), E> {
        let mut previous = self.previous.lock();
        let mut state = self.state.lock();
        if let Some(guid) = previous.take() {
            let is_pending = |state: &mut State| !state.is_stalled && !state.seen.contains(&guid);
            if self.changed.wait_while_for(&mut state, is_pending, TIMEOUT).timed_out() {
                state.is_stalled = true;
            }
        }
        state.seen.clear();
        drop(state);
        create().inspect(|(_, guid)| *previous = Some(*guid))
    }

    /// Takes a discovery event of the participant `own`.
    pub fn follow(&self, own: Prefix, event: &DdsEvent) {
        let guid = match event {
            DdsEvent::WriterFound(endpoint) | DdsEvent::ReaderFound(endpoint) => endpoint.guid,
            DdsEvent::EndpointLost(guid) => *guid,
            _ => return,
        };
        if guid.prefix() == own {
            let mut state = self.state.lock();
            if !state.seen.contains(&guid) {
                state.seen.push(guid);
            }
            state.is_stalled = false;
            self.changed.notify_all();
        }
    }
}
