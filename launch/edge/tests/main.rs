//! The tests of `tidewire-edge` from outside, as one program: each is a module below.

mod back_pressure;
mod bridge;
mod bridged_sites;
mod cli_contract;
mod dds_examples;
mod durable_bridge;
mod faults;
mod first_sample;
mod ingress;
mod interop_cyclone;
mod interop_cyclone010;
mod interop_fastdds;
mod late_network;
mod mqtt;
mod network;
mod on_a_bus;
mod own_programs;
mod pump;
mod refusals;
mod replay_keyboard;
mod ros;
mod security;
mod shared_memory;
mod small_build;
mod types;
