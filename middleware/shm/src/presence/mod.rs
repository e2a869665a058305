//! Local discovery: one presence file per participant, locked while its process lives.
//!
//! The kernel releases the lock when a process dies, even by `kill -9`, so a participant is alive
//! exactly while its file is locked. The file also holds the participant's futex and its endpoint
//! slots, so a writer finds readers without a broker. Variable-length data is in an annex per slot.
//! The writers' types follow at the end. The file is sparse, so unused parts take no memory.

mod annex;
mod channel;
mod endpoint_qos;
mod layout;
mod own;
mod peer;
mod peers;
mod types;

pub(crate) use annex::TopicNames;
pub use annex::{ANNOUNCED_MAX, announced_len};
pub(crate) use channel::{Channel, EndpointKind};
pub(crate) use endpoint_qos::EndpointQos;
pub(crate) use layout::{EndpointDescription, SlotEntry};
pub(crate) use own::{OwnPresence, SlotGuard};
pub(crate) use peer::Peer;
pub(crate) use peers::Peers;
