//! A client session numbers its commands, so that a retry is applied once.
//!
//! The state machine remembers the numbers that it has applied for each session. Every command also
//! carries the lowest number that is still in flight, so that all lower ones can be forgotten.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_store::store::now_ns;

use crate::command::{Command, CommandHeader};
use crate::identity::random_id;

/// The session of one recorder or client, from its start to its end.
#[derive(Debug)]
pub struct ClientSession {
    id: u64,
    numbers: Mutex<CommandNumbers>,
}

#[derive(Debug, Default)]
struct CommandNumbers {
    /// The number of the latest command.
    last: u64,
    in_flight: BTreeSet<u64>,
}

/// An encoded command. It is in flight until it is dropped.
pub struct InFlight {
    pub bytes: Bytes,
    session: Arc<ClientSession>,
    number: u64,
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.session.numbers.lock().in_flight.remove(&self.number);
    }
}

impl ClientSession {
    pub fn new() -> Arc<Self> {
        Arc::new(Self { id: random_id(), numbers: Mutex::default() })
    }

    /// Gives a command the next number and the current time, and encodes it.
    pub fn begin(self: &Arc<Self>, mut header: CommandHeader, payload: Vec<u8>) -> InFlight {
        let mut numbers = self.numbers.lock();
        numbers.last += 1;
        let number = numbers.last;
        numbers.in_flight.insert(number);
        header.settled = numbers.in_flight.first().copied().unwrap_or(number);
        drop(numbers);

        header.sender = self.id;
        header.number = number;
        header.time = now_ns();
        let bytes = Command { header, payload: payload.into() }.encode();
        InFlight { bytes, session: self.clone(), number }
    }
}
