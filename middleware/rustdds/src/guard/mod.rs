//! A socket filter that drops datagrams that would crash or exhaust RustDDS.
//!
//! RustDDS allocates the sample size that a fragment claims, up to 4 GiB, from any sender. It has
//! no hook to inspect datagrams, so a kernel socket filter drops fragments from undiscovered
//! senders and fragments of oversized samples. Datagrams in the milliseconds between binding a
//! socket and attaching the filter are not checked. See `docs/decisions/0004-socket-filter.md` for
//! the reasons and the remaining risks.
//!
//! The known senders are compiled into the filter, so this file replaces it whenever they change.
//! `program` generates it with `assembler`, and `sockets` attaches it.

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
pub(crate) use self::sockets::ListeningSockets;

/// How many submessages of a message are checked, best first. Kernels before 6.8 allow 20 KiB of
/// filters per socket, old and new together: too little for 57.
const DEPTHS: [usize; 4] = [57, 16, 10, 8];

/// The filter on one participant's sockets.
pub(crate) struct SocketGuard {
    sockets: ListeningSockets,
    pub own_prefix: Prefix,
    /// The participants whose fragments are accepted.
    known_senders: BTreeSet<Prefix>,
    /// The program that all sockets have, if they have the same one.
    attached: Option<Vec<Instruction>>,
}

impl SocketGuard {
    /// Guards the sockets of a participant that has discovered no peer yet.
    pub fn new(sockets: ListeningSockets, own_prefix: Prefix) -> Self {
        let mut guard = Self {
            sockets,
            own_prefix,
            known_senders: BTreeSet::from([own_prefix]),
            attached: None,
        };
        guard.renew();
        guard
    }

    /// Accepts the fragments of discovered participants, and no longer those of lost ones.
    pub fn on_discovery(&mut self, events: &[DdsEvent]) {
        let mut changed = false;
        for event in events {
            changed |= match event {
                DdsEvent::ParticipantFound(participant) => {
                    self.known_senders.insert(participant.prefix)
                }
                // An endpoint vouches for its participant, too. RustDDS reports a participant only
                // once, and drops events that are not fetched in time.
                DdsEvent::WriterFound(endpoint) | DdsEvent::ReaderFound(endpoint) => {
                    self.known_senders.insert(endpoint.guid.prefix())
                }
                DdsEvent::ParticipantLost(prefix) => {
                    *prefix != self.own_prefix && self.known_senders.remove(prefix)
                }
                _ => false,
            };
        }
        if changed {
            self.renew();
        }
    }

    /// Attaches the strictest filter that fits. It first gives up depth, and only then the check of
    /// senders.
    fn renew(&mut self) {
        let mut last_error = None;
        'search: for senders in [Some(&self.known_senders), None] {
            for depth in DEPTHS {
                let Some(program) = program::build_filter(senders, depth) else { continue };
                if self.attached.as_ref() == Some(&program) {
                    return;
                }
                let Err(error) = self.sockets.attach(&program) else {
                    self.attached = Some(program);
                    return;
                };

                // Some sockets may have the new program now, and others the old one.
                self.attached = None;
                let may_smaller_fit = error.kind() == io::ErrorKind::OutOfMemory;
                last_error = Some(error);
                if !may_smaller_fit {
                    break 'search;
                }
            }
        }

        // The old filter would block participants discovered since.
        self.sockets.detach();
        warn_unfiltered(last_error);
    }
}

fn warn_unfiltered(error: Option<io::Error>) {
    static WARNED: Once = Once::new();
    WARNED.call_once(|| {
        tracing::warn!(
            error = error.map(tracing::field::display),
            "the DDS sockets could not be given a filter (SO_ATTACH_FILTER): any host that reaches \
             them can make this process allocate gigabytes with one datagram"
        );
    });
}
