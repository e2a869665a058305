//! Reserves ports for the servers that a test starts.
//!
//! A server binds its port itself, some time after the test has chosen it. Until then, a Unix socket
//! that is named after the port keeps other tests off it. `tests/dashboard/support.py` uses the same names.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::atomic::{AtomicU16, Ordering};

/// These lie below the ports of DDS, and below the ephemeral ports, which the kernel may give to any socket.
const PORTS: Range<u16> = 4200..7400;

/// Browsers refuse to connect to these (Fetch Standard, "Port blocking").
const BLOCKED_BY_BROWSERS: [u16; 11] =
    [5060, 5061, 6000, 6566, 6665, 6666, 6667, 6668, 6669, 6679, 6697];

/// Returns a port for TCP and UDP that is reserved until this process ends.
///
/// # Panics
/// All ports are in use.
pub fn free_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(PORTS.start);
    loop {
        let port = NEXT.fetch_add(1, Ordering::Relaxed);
        assert!(PORTS.contains(&port), "the ports {PORTS:?} of loopback are taken");
        if !BLOCKED_BY_BROWSERS.contains(&port) && reserve(port) && !has_server(port) {
            return port;
        }
    }
}

/// Returns `false` if the port was reserved before.
fn reserve(port: u16) -> bool {
    let name = SocketAddr::from_abstract_name(format!("tidewire-test-port-{port}"));
    let reservation = UnixDatagram::bind_addr(&name.expect("the name is short"));
    // The kernel frees the name when the process ends, however it ends.
    reservation.map(std::mem::forget).is_ok()
}

/// A test without a network namespace of its own shares the ports with the machine's servers.
fn has_server(port: u16) -> bool {
    let address = (Ipv4Addr::LOCALHOST, port);
    TcpListener::bind(address).is_err() || UdpSocket::bind(address).is_err()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn no_port_is_returned_twice() {
        let ports: BTreeSet<u16> = (0..500).map(|_| super::free_port()).collect();
        assert_eq!(ports.len(), 500);
    }

    #[test]
    fn a_returned_port_cannot_be_reserved_again() {
        assert!(!super::reserve(super::free_port()));
    }
}
