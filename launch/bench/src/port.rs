//! Ports for the servers that a benchmark starts.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::net::{TcpListener, TcpStream};
use std::sync::{Mutex, PoisonError};

/// A TCP port of loopback that is reserved for a minute. A server may be stopped for longer and
/// then start again, so no port is returned twice.
pub(crate) fn free_port() -> io::Result<u16> {
    static RETURNED: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
    loop {
        let port = reserve_port()?;
        if RETURNED.lock().unwrap_or_else(PoisonError::into_inner).insert(port) {
            return Ok(port);
        }
    }
}

/// Leaves a port in TCP's state TIME-WAIT, in which the kernel picks it for no other socket. A
/// server can still listen on it, since servers set `SO_REUSEADDR`.
fn reserve_port() -> io::Result<u16> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    let mut client = TcpStream::connect(address)?;

    // The side that closes first is the one that waits.
    drop(listener.accept()?);
    drop(listener);
    client.read_to_end(&mut Vec::new())?;
    Ok(address.port())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_server_that_names_a_reserved_port_gets_it() {
        // The kernel picks among some 7,000 ports, so without reservations about 30 would collide.
        let reserved: BTreeSet<u16> = (0..200).map(|_| free_port().unwrap()).collect();
        for _ in 0..1000 {
            let picked = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
            assert!(!reserved.contains(&picked), "{picked} was reserved");
        }

        for port in reserved {
            TcpListener::bind(("127.0.0.1", port)).unwrap();
        }
    }
}
