//! Type discovery (XTypes) on the Cyclone backend, without IDL files: types that a peer announces
//! are echoed and recorded, and a peer reads Tidewire's types from discovery.

mod ours;
mod replayed;
mod theirs;
