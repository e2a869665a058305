//! The address that an ingress listens on, as a URL.
//!
//! ```
//! use tidewire_ingress::{Endpoint, Format, Transport};
//!
//! let endpoint: Endpoint = "line+udp://239.255.7.1:8089".parse()?;
//! assert_eq!(endpoint.format, Format::Lines);
//! assert!(matches!(endpoint.transport, Transport::Udp(at) if at.ip().is_multicast()));
//! assert_eq!(endpoint.to_string(), "line+udp://239.255.7.1:8089");
//!
//! let error = "tcp://10.0.0.1:80".parse::<Endpoint>().unwrap_err();
//! assert!(error.to_string().contains("tcp is not a supported transport"), "{error}");
//! # Ok::<(), tidewire_ingress::IngressError>(())
//! ```

use std::fmt;
use std::net::SocketAddrV4;
use std::path::PathBuf;
use std::str::FromStr;

use crate::IngressError;

/// What clients send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Format {
    /// Length-prefixed CDR with a topic header ([`crate::frame`]).
    Frames,
    /// InfluxDB line protocol ([`crate::line`]).
    Lines,
}

/// How clients reach us.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Transport {
    /// Unix domain socket, SOCK_STREAM.
    Unix(PathBuf),
    /// Unix domain socket, SOCK_SEQPACKET: a connection that keeps packets apart.
    UnixPacket(PathBuf),
    /// UDP over IPv4; a multicast address is a group to join.
    Udp(SocketAddrV4),
}

/// An address to listen on, and its format.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Endpoint {
    /// The format that clients send.
    pub format: Format,
    /// The socket type and address.
    pub transport: Transport,
}

/// Linux takes 107 bytes and a NUL (unix(7)).
const MAX_PATH_BYTES: usize = 107;

impl FromStr for Endpoint {
    type Err = IngressError;

    fn from_str(text: &str) -> Result<Self, IngressError> {
        let (format, url) = match text.strip_prefix("line+") {
            Some(url) => (Format::Lines, url),
            None => (Format::Frames, text),
        };
        let transport = parse_transport(url).map_err(|error| IngressError::Endpoint {
            // The text may be a mistyped URL of a broker, with a password.
            text: crate::mqtt::redacted(text),
            what: error.to_string(),
        })?;
        Ok(Self { format, transport })
    }
}

#[derive(Debug, thiserror::Error)]
enum TransportError<'a> {
    #[error("`://` is missing")]
    NoScheme,
    #[error("{0} is not a supported transport")]
    UnknownScheme(&'a str),
    #[error("the path is missing")]
    NoPath,
    #[error("a socket's path has at most {MAX_PATH_BYTES} bytes")]
    InvalidPath,
    #[error("this transport takes no user name or password")]
    Credentials,
    #[error("`{0}` is not an IPv4 address and port")]
    InvalidAddress(&'a str),
}

fn parse_transport(url: &str) -> Result<Transport, TransportError<'_>> {
    let (scheme, address) = url.split_once("://").ok_or(TransportError::NoScheme)?;
    match scheme {
        "unix" => parse_socket_path(address).map(Transport::Unix),
        "unixpacket" => parse_socket_path(address).map(Transport::UnixPacket),
        "udp" if address.contains('@') => Err(TransportError::Credentials),
        "udp" => {
            address.parse().map(Transport::Udp).map_err(|_| TransportError::InvalidAddress(address))
        }
        _ => Err(TransportError::UnknownScheme(scheme)),
    }
}

fn parse_socket_path(path: &str) -> Result<PathBuf, TransportError<'_>> {
    if path.is_empty() {
        return Err(TransportError::NoPath);
    }
    if path.len() > MAX_PATH_BYTES || path.contains('\0') {
        return Err(TransportError::InvalidPath);
    }
    Ok(PathBuf::from(path))
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.format == Format::Lines {
            f.write_str("line+")?;
        }
        match &self.transport {
            Transport::Unix(path) => write!(f, "unix://{}", path.display()),
            Transport::UnixPacket(path) => write!(f, "unixpacket://{}", path.display()),
            Transport::Udp(address) => write!(f, "udp://{address}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_survive_being_written() {
        for text in [
            "unix:///run/a.sock",
            "line+unixpacket:///b",
            "udp://0.0.0.0:7500",
            "line+udp://1.2.3.4:1",
        ] {
            assert_eq!(text.parse::<Endpoint>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn wrong_ones_say_what_is_wrong() {
        for (text, word) in [
            ("/run/a.sock", "`://`"),
            ("unix://", "path is missing"),
            ("udp://localhost:1", "not an IPv4 address"),
            ("udp://[::1]:1", "not an IPv4 address"),
            ("udp://1.2.3.4", "not an IPv4 address"),
            ("udp://user:hunter2@1.2.3.4:1", "no user name or password"),
        ] {
            let error = text.parse::<Endpoint>().unwrap_err().to_string();
            assert!(error.contains(word), "{error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
        assert!(format!("unix:///{}", "x".repeat(200)).parse::<Endpoint>().is_err());
    }
}
