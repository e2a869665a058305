//! The kinds of RTPS submessage that the socket filter and the reassembly look at (RTPS 2.5,
//! 9.4.5.1.1).

/// Padding, without a meaning.
pub(crate) const PAD: u8 = 0x01;
/// A writer says which range of samples it has.
pub(crate) const HEARTBEAT: u8 = 0x07;
/// A writer names samples that a reader will not get.
pub(crate) const GAP: u8 = 0x08;
/// Sets the source time of the submessages that follow.
pub(crate) const INFO_TS: u8 = 0x09;
/// Sets the sender of the submessages that follow.
pub(crate) const INFO_SRC: u8 = 0x0c;
/// A reader requests missing fragments of a sample.
pub(crate) const NACK_FRAG: u8 = 0x12;
/// Carries fragments of a large sample.
pub(crate) const DATA_FRAG: u8 = 0x16;
