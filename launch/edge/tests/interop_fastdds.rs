//! Interoperability with Fast DDS (2.9 in Debian 12): its samples and ours, its topics in our
//! tools, ROS 2 over it. Fast DDS 2.9 knows XCDR1 alone, and no mutable types.
//!
//! The scenarios are in `tests/src/interop`, and the types in `tests/interop/works.idl`. A `Load`
//! is a number of samples and, if they are large, their size in bytes.

use tidewire_tests::interop::Vendor::FastDds;
use tidewire_tests::interop::{self, Load};

tidewire_tests::common_interop_tests!(FastDds);

#[test]
fn keyed_samples_go_both_ways() {
    interop::both_ways(FastDds, "Valve", Load::small(200));
}

#[test]
fn samples_without_key_go_both_ways() {
    interop::both_ways(FastDds, "Tick", Load::small(200));
}

#[test]
fn large_samples_go_both_ways() {
    // RustDDS repairs the fragments that Fast DDS loses 2 KB at a time, so we send only one sample.
    interop::both_ways_with(FastDds, "Frame", Load::large(4, 4 << 20), Load::large(1, 4 << 20));
}

#[test]
fn large_keyed_samples_go_both_ways() {
    interop::both_ways_with(FastDds, "View", Load::large(6, 4 << 20), Load::large(1, 4 << 20));
}

#[test]
fn disposes_go_both_ways() {
    // Fast DDS 2.9 wants a key hash with a dispose, which RustDDS does not send.
    interop::disposes_of_the_last_instance_go_both_ways(FastDds, "Valve");
}

#[test]
fn types_may_have_grown_on_their_side() {
    interop::we_read_another_version(FastDds, "OrderV2", "OrderV1", Load::small(20));
}

#[test]
fn types_may_have_grown_on_our_side() {
    interop::we_read_another_version(FastDds, "OrderV1", "OrderV2", Load::small(20));
    interop::they_read_another_version(FastDds, "OrderV2", "OrderV1", Load::small(20));
}

#[test]
fn the_tools_list_and_echo_their_topics() {
    interop::the_tools_list_and_echo_their_topics(FastDds, "Fast DDS");
}
