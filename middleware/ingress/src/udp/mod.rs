//! Receives UDP, with the fastest method that works on this host.
//!
//! The options call a receive method a *rung*. [`open`] tries AF_XDP in the driver, then AF_XDP
//! behind the driver (both in `xdp`), and falls back on an ordinary socket (`kernel`). `serve`
//! passes the datagrams on to the rest of the ingress.
//!
//! ```
//! use std::net::UdpSocket;
//! use std::time::Duration;
//! use tidewire_ingress::{ReceiveMethod, udp::{self, UdpOptions}};
//!
//! let address = "127.0.0.1:0".parse()?;
//! let options = UdpOptions { rung: ReceiveMethod::BusyPoll, ..UdpOptions::at(address) };
//! let mut receiver = udp::open(&options)?;
//! assert_eq!(receiver.receive_method(), ReceiveMethod::BusyPoll);
//! UdpSocket::bind("127.0.0.1:0")?.send_to(b"hello", receiver.address())?;
//! let mut got: Vec<u8> = Vec::new();
//! while got.is_empty() {
//!     receiver.receive(Duration::from_secs(1), |datagram| got.extend(datagram.bytes))?;
//! }
//! assert_eq!(got, b"hello");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod interface;
mod kernel;
mod serve;
mod socket;
mod xdp;

use std::io;
use std::net::{Ipv4Addr, SocketAddrV4, UdpSocket};
use std::time::Duration;

use crate::{IngressError, IngressOptions, ReceiveMethod};

use interface::Interface;
use kernel::{BatchReceiver, BlockingReceiver};
pub(crate) use serve::DatagramServer;
#[doc(hidden)]
pub use xdp::packet::datagram as ethernet;
use xdp::{XdpAttachment, XdpMode, XdpReceiver};

/// Where and how to receive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UdpOptions {
    /// Address and port; a multicast address is a group to join.
    pub address: SocketAddrV4,
    /// The name of the network interface. If it is empty, the one that has the address is used.
    pub interface: String,
    /// The receive method.
    pub rung: ReceiveMethod,
}

impl UdpOptions {
    /// Options for `address`, with the fastest receive method.
    pub fn at(address: SocketAddrV4) -> Self {
        Self { address, interface: String::new(), rung: ReceiveMethod::Auto }
    }

    pub(crate) fn new(address: SocketAddrV4, options: &IngressOptions) -> Self {
        Self { address, interface: options.udp_interface.clone(), rung: options.rung }
    }

    /// Names the endpoint in errors.
    fn url(&self) -> String {
        format!("udp://{}", self.address)
    }
}

/// One datagram; its bytes are gone when the next one comes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Datagram<'a> {
    /// The sender.
    pub source: SocketAddrV4,
    /// The payload.
    pub bytes: &'a [u8],
}

/// One way to get datagrams from the kernel.
trait DatagramSource: Send {
    /// Calls `take` for each received datagram, waiting at most `timeout` for the first. Returns
    /// their number.
    fn receive(
        &mut self,
        timeout: Duration,
        take: &mut dyn FnMut(Datagram<'_>),
    ) -> io::Result<usize>;
    /// Datagrams lost because we were too slow, so far.
    fn dropped(&self) -> u64;
    /// Datagrams that were damaged on the way, so far.
    fn damaged(&self) -> u64 {
        0
    }
}

/// An open UDP port.
pub struct Receiver {
    source: Box<dyn DatagramSource>,
    method: ReceiveMethod,
    description: String,
    address: SocketAddrV4,
}

impl Receiver {
    /// The receive method in use.
    pub fn receive_method(&self) -> ReceiveMethod {
        self.method
    }

    /// The former name of [`receive_method`](Self::receive_method).
    #[doc(hidden)]
    pub fn rung(&self) -> ReceiveMethod {
        self.receive_method()
    }

    /// A description of the receive method, with the reasons why no faster one works.
    pub fn description(&self) -> String {
        self.description.clone()
    }

    /// Where it listens, with the port the system chose for port 0.
    pub fn address(&self) -> SocketAddrV4 {
        self.address
    }

    /// Calls `take` for each datagram that has come; waits for the first one for at most `timeout`.
    ///
    /// # Errors
    /// The socket is broken, or its interface is gone.
    pub fn receive(
        &mut self,
        timeout: Duration,
        mut take: impl FnMut(Datagram<'_>),
    ) -> io::Result<usize> {
        self.source.receive(timeout, &mut take)
    }

    /// Datagrams the kernel has dropped because we were too slow.
    pub fn dropped(&self) -> u64 {
        self.source.dropped()
    }

    /// Datagrams with wrong checksums, where we and not the kernel check them.
    pub fn damaged(&self) -> u64 {
        self.source.damaged()
    }
}

/// Opens a port with the requested receive method, or the fastest that works.
///
/// # Errors
/// The address is not local or in use, a group cannot be joined, or the requested method does not
/// work.
pub fn open(options: &UdpOptions) -> Result<Receiver, IngressError> {
    let failed = |what: &'static str| IngressError::system(options.address, what);
    let interface = Interface::select(options)?;
    let socket = socket::bind(options, interface.as_ref())?;
    let address = socket::local_address(&socket).map_err(failed("getsockname"))?;

    // Each entry names a faster method and why it does not work.
    let mut skipped = Vec::new();
    for mode in [XdpMode::Native, XdpMode::Generic] {
        let is_demanded = options.rung == mode.receive_method();
        if !is_demanded && options.rung != ReceiveMethod::Auto {
            continue;
        }
        match attach_xdp(&socket, options, interface.as_ref(), mode) {
            Ok(attachment) => {
                let description = describe(attachment.description(), &skipped);
                let source = Box::new(XdpReceiver::new(attachment, socket));
                return Ok(Receiver {
                    source,
                    method: mode.receive_method(),
                    description,
                    address,
                });
            }
            Err(error) if is_demanded => return Err(failed(mode.name())(error)),
            Err(error) => skipped.push(format!("{}: {error}", mode.name())),
        }
    }

    if options.rung == ReceiveMethod::Blocking {
        let source = Box::new(BlockingReceiver::new(socket).map_err(failed("SO_RCVTIMEO"))?);
        let description = "blocking recv".into();
        return Ok(Receiver { source, method: ReceiveMethod::Blocking, description, address });
    }

    let source = Box::new(BatchReceiver::new(socket));
    let description = describe("busy-poll recvmmsg".into(), &skipped);
    Ok(Receiver { source, method: ReceiveMethod::BusyPoll, description, address })
}

fn describe(method: String, skipped: &[String]) -> String {
    if skipped.is_empty() { method } else { format!("{method}; not {}", skipped.join(", not ")) }
}

/// Redirects the datagrams of `socket` to AF_XDP, if that is possible and worthwhile.
fn attach_xdp(
    socket: &UdpSocket,
    options: &UdpOptions,
    interface: Option<&Interface>,
    mode: XdpMode,
) -> io::Result<XdpAttachment> {
    let Some(interface) = interface else {
        return Err(io::Error::other("name the interface (udp_interface)"));
    };
    if options.rung == ReceiveMethod::Auto && interface.addresses.iter().any(Ipv4Addr::is_loopback)
    {
        return Err(io::Error::other("not worth it on loopback"));
    }

    let ip = *options.address.ip();
    let addresses = if ip.is_unspecified() { interface.addresses.clone() } else { vec![ip] };
    XdpAttachment::attach(socket, interface, &addresses, mode)
}
