//! Ports for the servers that a benchmark starts.

use std::collections::BTreeSet;
use std::io;
use std::net::TcpListener;
use std::sync::{Mutex, PoisonError};

/// A free TCP port of loopback. The kernel may offer one twice before its server listens, so none
/// is returned twice.
pub(crate) fn free_port() -> io::Result<u16> {
    static RETURNED: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
    let mut held = Vec::new();
    loop {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        if RETURNED.lock().unwrap_or_else(PoisonError::into_inner).insert(port) {
            return Ok(port);
        }
        // While this port is bound, the kernel has to offer another.
        held.push(listener);
    }
}
