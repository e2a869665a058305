//! Entry points without a bus, for `tests/fuzz` only. They are not part of the API.

use std::cell::RefCell;
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, Shutdown, SocketFlags, recv, send, shutdown, socketpair,
};
use tidewire_idl::TypeRegistry;

use crate::frame::Frame;
use crate::intake::{Intake, WriteSample};
use crate::line::LineMap;
use crate::rate::RateLimiter;
use crate::stats::EndpointStats;
use crate::udp::{Datagram, DatagramServer};
use crate::unix::{Connection, SocketKind};
use crate::{EndpointReport, Format, IngressError, IngressOptions, Reject};

pub use crate::udp::ethernet;

/// Receives each decoded frame or line, in place of the bus.
pub type Write<'a> = &'a (dyn Fn(&Frame<'_>) -> Result<(), Reject> + Sync);

/// An ingress that passes its samples to the caller.
pub struct Ingress {
    options: IngressOptions,
    types: TypeRegistry,
}

impl Ingress {
    pub fn new(options: IngressOptions, types: TypeRegistry) -> Self {
        Self { options, types }
    }

    /// Simulates a Unix socket client that sends `parts`, each after the previous one was read, and
    /// disconnects. Returns the replies. With `packets`, the socket is SOCK_SEQPACKET.
    ///
    /// # Errors
    /// Invalid options, or no socket pair can be created.
    pub fn connection(
        &self,
        format: Format,
        packets: bool,
        parts: &[Vec<u8>],
        write: Write<'_>,
    ) -> Result<Vec<u8>, IngressError> {
        let kind = if packets { SocketKind::Packets } else { SocketKind::Stream };
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let (server_socket, client_socket) =
            socketpair(AddressFamily::UNIX, kind.socket_type(), flags, None)
                .map_err(IngressError::system("fuzz", "socketpair"))?;
        let client = RefCell::new(ScriptedClient {
            socket: client_socket,
            parts: parts.iter(),
            replies: Vec::new(),
        });

        // The connection asks before each read whether to stop. The client takes its turn then, so
        // that it needs no thread.
        let stopped = || {
            let mut client = client.borrow_mut();
            client.read_replies();
            client.send_next_part();
            false
        };
        let write_sample = |frame: &Frame<'_>, _, _| write(frame);
        let intake = self.intake(&write_sample)?;
        let connection = Connection::new(server_socket, kind, format, &self.options);
        connection.serve(&intake, &EndpointStats::default(), &stopped);

        let mut client = client.into_inner();
        client.read_replies();
        Ok(client.replies)
    }

    /// Processes one datagram, and returns the counters.
    ///
    /// # Errors
    /// Invalid options.
    pub fn datagram(
        &self,
        format: Format,
        datagram: Datagram<'_>,
        write: Write<'_>,
    ) -> Result<EndpointReport, IngressError> {
        let write_sample = |frame: &Frame<'_>, _, _| write(frame);
        let stats = EndpointStats::default();
        let server = DatagramServer {
            format,
            options: &self.options,
            intake: &self.intake(&write_sample)?,
            sources: &self.options.source_networks()?,
            stats: &stats,
        };
        server.handle_datagram(datagram, &mut RateLimiter::new(RateLimiter::UNLIMITED));
        Ok(stats.report())
    }

    fn intake<'a>(&self, write: WriteSample<'a>) -> Result<Intake<'a>, IngressError> {
        let lines = LineMap::new(&self.options, &self.types)?.into();
        Ok(Intake { write, lines, sink: None, gives_up_on_full_sink: &|| true })
    }
}

/// The client's end of a simulated connection.
struct ScriptedClient<'a> {
    socket: OwnedFd,
    parts: std::slice::Iter<'a, Vec<u8>>,
    replies: Vec<u8>,
}

impl ScriptedClient<'_> {
    fn read_replies(&mut self) {
        let mut buffer = [0; 4096];
        while let Ok((1.., count)) = recv(&self.socket, &mut buffer[..], RecvFlags::DONTWAIT) {
            self.replies.extend_from_slice(&buffer[..count]);
        }
    }

    /// Sends the next part, or ends the stream if none is left.
    fn send_next_part(&mut self) {
        match self.parts.next() {
            Some(part) => {
                let sent = send(&self.socket, part, SendFlags::NOSIGNAL);
                assert_eq!(sent, Ok(part.len()), "a part fits the socket's buffer");
            }
            None => match shutdown(&self.socket, Shutdown::Write) {
                Ok(()) | Err(Errno::NOTCONN) => {}
                Err(error) => panic!("shutdown: {error}"),
            },
        }
    }
}

/// A refusal as the bus might give one.
pub fn refuse(frame: &Frame<'_>) -> Reject {
    Reject::new(crate::Reason::Topic, format!("topic `{}` may not be written here", frame.topic))
}
