use std::ffi::CStr;

use crate::BenchError;
use crate::contender::{Contender, Endpoint, Role};
use crate::raw_cyclone::{CycloneError, HEADER_BYTES, Participant, Reader, Topic, WaitSet, Writer};

/// Raw Cyclone DDS, with a wait set to wait for samples; RELIABLE, KEEP_ALL, no key.
pub struct Raw<const N: usize> {
    pub domain: u16,
    /// Batch several samples into a packet.
    pub packed: bool,
}

struct End<const N: usize> {
    writer: Writer,
    reader: Reader,
    wait_set: WaitSet,
    buffer: Vec<u8>,
    /// Samples sent, if they are batched.
    sent: Option<usize>,
}

fn fail(error: CycloneError) -> BenchError {
    BenchError::of("bus")(&error)
}

fn topic(name: &CStr) -> Topic<'_> {
    Topic { name, type_name: c"bench::Block", has_key: false }
}

impl<const N: usize> Contender for Raw<N> {
    fn endpoint(&self, role: Role) -> Result<Box<dyn Endpoint + '_>, BenchError> {
        let (out, back) = match role {
            Role::Ping => (c"ping", c"pong"),
            Role::Pong => (c"pong", c"ping"),
        };
        let participant = Participant::join(self.domain).map_err(fail)?;
        let writer = participant.writer(topic(out), self.packed).map_err(fail)?;
        let reader = participant.reader(topic(back)).map_err(fail)?;
        let wait_set = participant.wait_set(std::slice::from_ref(&reader)).map_err(fail)?;
        let mut buffer = vec![0; HEADER_BYTES + N];
        buffer[1] = 1;
        let sent = self.packed.then_some(0);
        Ok(Box::new(End::<N> { writer, reader, wait_set, buffer, sent }))
    }
}

impl<const N: usize> Endpoint for End<N> {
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
