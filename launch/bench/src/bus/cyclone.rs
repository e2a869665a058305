//! Cyclone DDS without Tidewire, as a contender of the bus benchmark. Its samples have `N` bytes.

use std::ffi::CStr;

use crate::BenchError;
use crate::contender::{Contender, Endpoint, Role};
use crate::process::fail;
use crate::raw_cyclone::{HEADER_BYTES, Participant, Reader, Topic, WaitSet, Writer};

/// Raw Cyclone DDS, with a wait set to wait for samples; RELIABLE, KEEP_ALL, no key.
pub struct Raw<const N: usize> {
    pub domain: u16,
    /// Batch several samples into a packet.
    pub packed: bool,
}

struct CycloneEndpoint<const N: usize> {
    writer: Writer,
    reader: Reader,
    wait_set: WaitSet,
    buffer: Vec<u8>,
    /// Samples sent, if they are batched.
    sent: Option<usize>,
}

fn topic(name: &CStr) -> Topic<'_> {
    Topic { name, type_name: c"bench::Block", has_key: false }
}

impl<const N: usize> Contender for Raw<N> {
    fn endpoint(&self, role: Role) -> Result<Box<dyn Endpoint + '_>, BenchError> {
        let (outgoing, incoming) = match role {
            Role::Ping => (c"ping", c"pong"),
            Role::Pong => (c"pong", c"ping"),
        };
        let participant = Participant::join(self.domain).map_err(fail)?;
        let writer = participant.writer(topic(outgoing), self.packed).map_err(fail)?;
        let reader = participant.reader(topic(incoming)).map_err(fail)?;
        let wait_set = participant.wait_set(std::slice::from_ref(&reader)).map_err(fail)?;
        let mut buffer = vec![0; HEADER_BYTES + N];
        // The encapsulation header says: CDR in little endian.
        buffer[1] = 1;
        let sent = self.packed.then_some(0);
        Ok(Box::new(CycloneEndpoint::<N> { writer, reader, wait_set, buffer, sent }))
    }
}

impl<const N: usize> Endpoint for CycloneEndpoint<N> {
    fn send(&mut self, fill: u8) -> Result<(), BenchError> {
        self.buffer[HEADER_BYTES..].fill(fill);
        self.writer.write(&self.buffer).map_err(fail)?;
        if let Some(sent) = &mut self.sent {
            *sent += 1;
            if sent.is_multiple_of(super::BATCH_SAMPLES) {
                self.writer.flush().map_err(fail)?;
            }
        }
        Ok(())
    }

    fn poll(&mut self) -> Result<Option<u64>, BenchError> {
        if let Some(sum) = self.reader.take(super::sum).map_err(fail)? {
            return Ok(Some(sum));
        }
        let _ = self.wait_set.wait(super::WAIT_TIMEOUT).map_err(fail)?;
        self.reader.take(super::sum).map_err(fail)
    }

    fn connected(&mut self) -> bool {
        self.writer.has_reader() && self.reader.has_writer()
    }
}
