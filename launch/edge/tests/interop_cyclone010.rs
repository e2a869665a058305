//! Interoperability with Cyclone DDS 0.10 (0.10.2 in Debian 12), which knows XCDR1 and XCDR2,
//! appendable and mutable types: its samples and ours, its topics in our tools, ROS 2 over it.
//!
//! The scenarios are in `tests/src/interop`, and the types in `tests/interop/works.idl`. A `Load`
//! is a number of samples and, if they are large, their size in bytes.

use tidewire_tests::interop::Vendor::Cyclone010;
use tidewire_tests::interop::{self, Load};

tidewire_tests::common_interop_tests!(Cyclone010);

#[test]
fn keyed_samples_go_both_ways() {
    interop::both_ways(Cyclone010, "Valve", Load::small(200));
    interop::both_ways(Cyclone010, "Valve", Load::small(200).xcdr2());
}

#[test]
fn samples_without_key_go_both_ways() {
    interop::both_ways(Cyclone010, "Tick", Load::small(200));
    interop::both_ways(Cyclone010, "Tick", Load::small(200).xcdr2());
}

#[test]
fn large_samples_go_both_ways() {
    interop::both_ways(Cyclone010, "Frame", Load::large(4, 4 << 20));
}

#[test]
fn large_keyed_samples_go_both_ways() {
    interop::both_ways(Cyclone010, "View", Load::large(6, 4 << 20));
}

#[test]
fn disposes_go_both_ways() {
    interop::disposes_go_both_ways(Cyclone010, "Valve");
    interop::disposes_go_both_ways(Cyclone010, "View");
}

/// Exchanges the newer version of a type, then each version with the other in both directions.
fn versions_interoperate(old: &'static str, new: &'static str) {
    let load = Load::small(20).xcdr2();
    interop::both_ways(Cyclone010, new, load);
    for (written, read) in [(new, old), (old, new)] {
        interop::we_read_another_version(Cyclone010, written, read, load);
        interop::they_read_another_version(Cyclone010, written, read, load);
    }
}

#[test]
fn appendable_types_grow_on_either_side() {
    versions_interoperate("OrderV1", "OrderV2");
}

#[test]
fn mutable_types_change_on_either_side() {
    versions_interoperate("RecipeV1", "RecipeV2");
}

#[test]
fn the_tools_list_and_echo_their_topics() {
    interop::the_tools_list_and_echo_their_topics(Cyclone010, "Cyclone DDS");
}
