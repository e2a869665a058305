//! The tests of this crate from outside, as one program: each is a module below.

mod announced_types;
mod bench_cluster;
mod bench_flow;
#[cfg(feature = "cyclone")]
mod bench_footprint;
mod command_line;
mod first_sample;
mod init;
mod maintenance;
mod on_a_bus;
mod pretrained;
mod snapshots;
mod time_range;
mod up;
