//! Lets the samples that one thread writes in a row share datagrams, whichever writers they belong to.

use std::cell::RefCell;
use std::sync::Arc;

use cyclors::{dds_entity_t, dds_return_t, ddsi_serdata, ddsi_sertype};

use crate::packer::Packer;
use crate::participant::Owner;

thread_local! {
    static BURST: RefCell<Burst> = const { RefCell::new(Burst { depth: 0, packet: None }) };
}

struct Burst {
    /// Bursts may nest. Outside of all, each sample is sent at once.
    depth: usize,
    packet: Option<Packet>,
}

struct Packet {
    /// It is closed before the participant is released.
    packer: Packer,
    owner: Arc<Owner>,
}

/// From now on this thread's samples wait until their datagram is full, or until [`flush_burst`] or [`end_burst`].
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
    // It is dropped outside the borrow, since it may be the last to hold its participant.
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
/// `writer` belongs to `owner` and has the type `ty`, as has `serdata`, which is Cyclone's from now on.
pub(crate) unsafe fn write(
    owner: &Arc<Owner>,
    writer: dds_entity_t,
    ty: *const ddsi_sertype,
    serdata: *mut ddsi_serdata,
) -> dds_return_t {
    let is_open = BURST.try_with(|burst| burst.borrow().depth > 0).unwrap_or(false);
    if !is_open {
        // SAFETY: the caller guarantees it.
        return unsafe { cyclors::dds_forwardcdr(writer, serdata) };
    }
    // The packet leaves the thread's state during the write, in which a listener of the same participant may write, too.
    let open = BURST.with_borrow_mut(|burst| burst.packet.take());
    let packet = open.filter(|packet| Arc::ptr_eq(&packet.owner, owner)).unwrap_or_else(|| {
        // SAFETY: the packet keeps the participant, and so the domain.
        Packet { packer: unsafe { Packer::new(ty) }, owner: owner.clone() }
    });
    // SAFETY: the caller guarantees it.
    let result = unsafe { packet.packer.write(writer, serdata) };
    let of_listener = BURST.with_borrow_mut(|burst| burst.packet.replace(packet));
    drop(of_listener);
    result
}
