//! The kinds of RTPS submessage that the socket filter and the reassembly look at (RTPS 2.5, 9.4.5.1.1).

pub(crate) const PAD: u8 = 0x01;
pub(crate) const HEARTBEAT: u8 = 0x07;
pub(crate) const GAP: u8 = 0x08;
pub(crate) const INFO_TS: u8 = 0x09;
pub(crate) const INFO_SRC: u8 = 0x0c;
pub(crate) const NACK_FRAG: u8 = 0x12;
pub(crate) const DATA_FRAG: u8 = 0x16;
