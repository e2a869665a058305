//! Ports for the servers that a test starts.

use std::net::{TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};

/// Below the ports of DDS, and below the ephemeral ports, which the kernel may give to any socket before the server binds them.
const PORTS: Range<u32> = 4000..7400;

/// A port that is free for TCP and UDP. No two calls in a process return the same one.
///
/// # Panics
/// All ports are in use.
pub fn free_port() -> u16 {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    let count = PORTS.end - PORTS.start;
    // Tests that share a network namespace start far apart.
    let first = std::process::id() % count * 101;
    loop {
        let tried = TRIED.fetch_add(1, Ordering::Relaxed);
        assert!(tried < count, "the ports {PORTS:?} of loopback are taken");
        let address = ("127.0.0.1", (PORTS.start + (first + tried) % count) as u16);
        if TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok() {
            return address.1;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn no_port_is_returned_twice() {
        let ports: BTreeSet<u16> = (0..1000).map(|_| super::free_port()).collect();
        assert_eq!(ports.len(), 1000);
    }
}
