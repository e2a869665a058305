//! A client session numbers its commands, so that a retry is applied once.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_store::store::now_ns;

use crate::command::{Command, CommandHeader};

#[derive(Debug)]
pub struct Session {
    sender: u64,
    numbers: Mutex<Numbers>,
}

#[derive(Debug, Default)]
struct Numbers {
    last: u64,
    /// The numbers of commands in flight.
    open: BTreeSet<u64>,
}

/// An encoded command. It is in flight until it is dropped.
pub struct InFlight {
    pub bytes: Bytes,
    session: Arc<Session>,
    number: u64,
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.session.numbers.lock().open.remove(&self.number);
    }
}

impl Session {
    pub fn new() -> Arc<Self> {
        Arc::new(Self { sender: rand::random::<u64>() >> 11, numbers: Mutex::default() })
    }

    pub fn begin(self: &Arc<Self>, mut head: CommandHeader, rows: Vec<u8>) -> InFlight {
        let mut numbers = self.numbers.lock();
        numbers.last += 1;
        let number = numbers.last;
        numbers.open.insert(number);
        head.settled = numbers.open.first().copied().unwrap_or(number);
        drop(numbers);
        (head.sender, head.number, head.time) = (self.sender, number, now_ns());
        let bytes = Command { head, rows: rows.into() }.encode();
        InFlight { bytes, session: self.clone(), number }
    }
}
