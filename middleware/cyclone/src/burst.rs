//! Lets the samples that one thread writes in a row share datagrams, whichever writers they belong
//! to.
//!
//! A *burst* lasts from [`begin_burst`] to [`end_burst`]. During it the thread has one open packet,
//! for the writers of one participant. Dropping the packet sends it.

use std::cell::RefCell;
use std::sync::Arc;

use cyclors::{dds_entity_t, dds_return_t, ddsi_serdata, ddsi_sertype};

use crate::packer::Packer;
use crate::participant::ParticipantEntity;

thread_local! {
    static BURST: RefCell<ThreadBurst> =
        const { RefCell::new(ThreadBurst { depth: 0, packet: None }) };
}

struct ThreadBurst {
    /// How many bursts are open, since they may nest. At 0, each sample is sent at once.
    depth: usize,
    packet: Option<OpenPacket>,
}

struct OpenPacket {
    /// The packer is declared first, so that it is closed before its participant is released.
    packer: Packer,
    owner: Arc<ParticipantEntity>,
}

/// From now on this thread's samples wait until their datagram is full, or until [`flush_burst`] or
/// [`end_burst`].
pub fn begin_burst() {
    BURST.with_borrow_mut(|burst| burst.depth += 1);
}

/// Ends the burst that this thread began last, and sends what waits.
pub fn end_burst() {
    BURST.with_borrow_mut(|burst| burst.depth -= 1);
    flush_burst();
}

/// Sends the samples that wait in this thread's burst.
pub fn flush_burst() {
    // The packet is dropped outside the borrow, since it may be the last to hold its participant.
    let packet = BURST.try_with(|burst| burst.try_borrow_mut().ok()?.packet.take());
    drop(packet);
}

/// Whether samples may be waiting in this thread's burst.
pub fn has_unsent_burst() -> bool {
    BURST.with_borrow(|burst| burst.packet.is_some())
}

/// Writes a sample, into this thread's burst if there is one.
///
/// # Safety
/// `writer` belongs to `owner` and has the type `ty`, as has `serdata`, which is Cyclone's from now
/// on.
pub(crate) unsafe fn write(
    owner: &Arc<ParticipantEntity>,
    writer: dds_entity_t,
    ty: *const ddsi_sertype,
    serdata: *mut ddsi_serdata,
) -> dds_return_t {
    let is_in_burst = BURST.try_with(|burst| burst.borrow().depth > 0).unwrap_or(false);
    if !is_in_burst {
        // SAFETY: the caller guarantees it.
        return unsafe { cyclors::dds_forwardcdr(writer, serdata) };
    }

    // The packet leaves the thread's state during the write, in which a listener of the same
    // participant may write, too.
    let open_packet = BURST.with_borrow_mut(|burst| burst.packet.take());
    // A packet of another participant is dropped here, which sends it.
    let packet =
        open_packet.filter(|packet| Arc::ptr_eq(&packet.owner, owner)).unwrap_or_else(|| {
            // SAFETY: the packet keeps the participant, and so the domain.
            OpenPacket { packer: unsafe { Packer::new(ty) }, owner: owner.clone() }
        });
    // SAFETY: the caller guarantees it.
    let result = unsafe { packet.packer.write(writer, serdata) };

    // If such a listener has opened a packet, that is sent now, outside the borrow.
    let listener_packet = BURST.with_borrow_mut(|burst| burst.packet.replace(packet));
    drop(listener_packet);
    result
}
