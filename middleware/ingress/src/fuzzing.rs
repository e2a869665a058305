//! Entry points without a bus, for `tests/fuzz` only. They are not part of the API.

use std::cell::RefCell;

use rustix::io::Errno;
use rustix::net::{
    AddressFamily, RecvFlags, SendFlags, Shutdown, SocketFlags, SocketType, recv, send, shutdown,
    socketpair,
};
use tidewire_idl::TypeRegistry;

use crate::frame::Frame;
use crate::intake::{self, Intake};
use crate::line::LineMap;
use crate::rate::Rate;
use crate::stats::EndpointStats;
use crate::udp::{self, Datagram};
use crate::unix::Connection;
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
    /// disconnects. Returns the replies.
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
        let kind = if packets { SocketType::SEQPACKET } else { SocketType::STREAM };
        let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
        let (ours, theirs) = socketpair(AddressFamily::UNIX, kind, flags, None)
            .map_err(|e| IngressError::system("fuzz", "socketpair")(e.into()))?;
        let (parts, replies) = (RefCell::new(parts.iter()), RefCell::new(Vec::new()));
        let hear = || {
            let (mut buffer, mut replies) = ([0; 4096], replies.borrow_mut());
            while let Ok((1.., count)) = recv(&theirs, &mut buffer[..], RecvFlags::DONTWAIT) {
                replies.extend_from_slice(&buffer[..count]);
            }
        };
        // Called before each read, so that no second thread is needed to write.
        let stopped = || {
            hear();
            match parts.borrow_mut().next() {
                Some(part) => {
                    let sent = send(&theirs, part, SendFlags::NOSIGNAL);
                    assert_eq!(sent, Ok(part.len()), "a part fits the socket's buffer");
                }
                None => match shutdown(&theirs, Shutdown::Write) {
                    Ok(()) | Err(Errno::NOTCONN) => {}
                    Err(error) => panic!("shutdown: {error}"),
                },
            }
            false
        };
        let put = |frame: &Frame<'_>, _, _| write(frame);
        let intake = self.intake(&put)?;
        let connection = Connection::new(ours, packets, format, &self.options);
        connection.serve(&intake, &EndpointStats::default(), &stopped);
        hear();
        Ok(replies.into_inner())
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
        let put = |frame: &Frame<'_>, _, _| write(frame);
        let (intake, stats) = (self.intake(&put)?, EndpointStats::default());
        let sources = self.options.networks()?;
        let (options, sources) = (&self.options, &sources[..]);
        let job = udp::Job { format, options, sources, intake: &intake, stats: &stats };
        job.take(datagram, &mut Rate::new(0.0));
        Ok(stats.report())
    }

    fn intake<'a>(&self, write: intake::Write<'a>) -> Result<Intake<'a>, IngressError> {
        let lines = LineMap::new(&self.options, &self.types)?.into();
        Ok(Intake { write, lines, sink: None, is_stopping: &|| true })
    }
}

/// A refusal as the bus might give one.
pub fn refuse(frame: &Frame<'_>) -> Reject {
    Reject::new(crate::Reason::Topic, format!("topic `{}` may not be written here", frame.topic))
}
