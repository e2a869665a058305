//! The crate's integration tests, as one binary.

mod file_shipping;
mod replication;
mod shards;

use std::sync::Arc;
use std::time::{Duration, Instant};

struct Node {
    store: Arc<tidewire_store::Store>,
    cluster: tidewire_cluster::Cluster,
}

fn until(what: &str, mut done: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !done() {
        assert!(begun.elapsed() < Duration::from_secs(60), "gave up waiting until {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}
