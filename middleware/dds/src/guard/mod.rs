//! A socket filter that drops datagrams that would crash or exhaust RustDDS.
//!
//! RustDDS allocates the sample size that a fragment claims, up to 4 GiB, from any sender. It has
//! no hook to inspect datagrams, so a kernel socket filter drops fragments from undiscovered
//! senders and fragments of oversized samples. Datagrams in the milliseconds between binding a
//! socket and attaching the filter are not checked. See `docs/decisions/0004-socket-filter.md` for
//! the reasons and the remaining risks.

mod assembler;
#[cfg(test)]
mod machine;
mod program;
mod sockets;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::io;
use std::sync::Once;

use tidewire_transport::Prefix;
use tidewire_transport::dds::DdsEvent;

use self::assembler::Instruction;
pub(crate) use self::sockets::Sockets;

/// How many submessages of a message are checked, best first. Kernels before 6.8 allow 20 KiB of
/// filters per socket, old and new together: too little for 57.
const DEPTHS: [usize; 4] = [57, 16, 10, 8];

/// The filter on one participant's sockets.
pub(crate) struct Guard {
    sockets: Sockets,
    pub own: Prefix,
    /// The participants whose fragments are accepted.
    known: BTreeSet<Prefix>,
    attached: Option<Vec<Instruction>>,
}

impl Guard {
    /// Guards the sockets of the participant `own`, which has discovered no peer yet.
    pub fn new(sockets: Sockets, own: Prefix) -> Self {
        let mut guard = Self { sockets, own, known: BTreeSet::from([own]), attached: None };
        guard.renew();
        guard
    }

    /// Accepts the fragments of discovered participants, and no longer those of lost ones.
    pub fn follow(&mut self, events: &[DdsEvent]) {
        let mut changed = false;
        for event in events {
            changed |= match event {
                DdsEvent::ParticipantFound(participant) => self.known.insert(participant.prefix),
                // RustDDS reports a participant only once, and drops events that are not fetched in time.
                DdsEvent::WriterFound(endpoint) | DdsEvent::ReaderFound(endpoint) => {
                    self.known.insert(endpoint.guid.prefix())
                }
                DdsEvent::ParticipantLost(prefix) => {
                    *prefix != self.own && self.known.remove(prefix)
                }
                _ => false,
            };
        }
        if changed {
            self.renew();
        }
    }

    /// Attaches the strictest filter that fits: with known senders and full depth if possible.
    fn renew(&mut self) {
        let shapes = [Some(&self.known), None]
            .into_iter()
            .flat_map(|senders| DEPTHS.map(|depth| (senders, depth)));
        let mut refusal = None;
        for (senders, depth) in shapes {
            let Some(program) = program::guard(senders, depth) else { continue };
            if self.attached.as_ref() == Some(&program) {
                return;
            }
            match self.sockets.attach(&program) {
                Ok(()) => {
                    self.attached = Some(program);
                    return;
                }
                Err(error) => {
                    self.attached = None;
                    let too_large = error.kind() == io::ErrorKind::OutOfMemory;
                    refusal = Some(error);
                    if !too_large {
                        break;
                    }
                }
            }
        }
        // The old filter would block participants discovered since.
        self.sockets.detach();
        static WARNED: Once = Once::new();
        WARNED.call_once(|| {
            tracing::warn!(
                error = refusal.map(tracing::field::display),
                "the DDS sockets could not be given a filter (SO_ATTACH_FILTER): any host that reaches \
                 them can make this process allocate gigabytes with one datagram"
            );
        });
    }
}
