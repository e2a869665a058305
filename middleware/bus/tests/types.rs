//! Looking up the type that a writer of this host announces.

use std::time::Duration;

use tidewire_bus::testing;
use tidewire_idl::TypeSupport;
use tidewire_types::sensor::Temperature;

use crate::common::*;

/// DDS discovers a participant before its writers, and `topics` lists none of them in between.
#[test]
fn the_type_of_a_local_writer_is_known_throughout_discovery() {
    let domain = testing::free_domain();
    let source = join(domain, "source", BOTH);
    let _writer = source.writer::<Temperature>("oven", &lossless_qos()).unwrap();

    // Each new participant asks over and over while its discovery is under way.
    for _ in 0..5 {
        let late = join(domain, "late", BOTH);
        for _ in 0..2_000 {
            let found = late.discovered_type("oven", Duration::ZERO).unwrap();
            assert_eq!(found.name, Temperature::TYPE_NAME);
        }
    }
}
