//! The errors that keep a server from starting. Those of single requests are in `api_error`.

use std::io;
use std::net::SocketAddr;

use tidewire_query::QueryError;

use crate::TlsError;

/// A server could not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServerError {
    /// The address is in use.
    #[error(
        "cannot listen on {0}: the address is in use by another program; stop it (`ss -ltnp` \
         lists listeners) or choose another port, such as {ip}:{other}", ip = .0.ip(), other = suggested_port(.0)
    )]
    InUse(SocketAddr),
    /// The user may not bind this port.
    #[error(
        "cannot listen on {0}: ports below 1024 are for root; choose a higher one, such as \
         {ip}:8080", ip = .0.ip()
    )]
    Denied(SocketAddr),
    /// The address does not belong to this host.
    #[error(
        "cannot listen on {0}: this machine has no such address; `ip address` lists those it has, \
         127.0.0.1 is for programs on this machine and 0.0.0.0 for all"
    )]
    NoSuchAddress(SocketAddr),
    /// The certificate or its key cannot be used.
    #[error("{0}")]
    Tls(#[from] TlsError),
    /// The query engine could not start.
    #[error("{0}")]
    #[doc(alias = "QueryEngine")]
    Questions(#[source] QueryError),
    /// Any other I/O error.
    #[error("cannot serve {address}: {source}")]
    Io { address: SocketAddr, source: io::Error },
}

fn suggested_port(address: &SocketAddr) -> u16 {
    if address.port() == u16::MAX { 8080 } else { address.port() + 1 }
}

impl ServerError {
    /// Returns a function for `map_err` that recognises the usual reasons why binding fails.
    pub(crate) fn from_io(address: SocketAddr) -> impl Fn(io::Error) -> Self {
        move |source| match source.kind() {
            io::ErrorKind::AddrInUse => Self::InUse(address),
            io::ErrorKind::PermissionDenied if address.port() < 1024 => Self::Denied(address),
            io::ErrorKind::AddrNotAvailable => Self::NoSuchAddress(address),
            _ => Self::Io { address, source },
        }
    }
}
