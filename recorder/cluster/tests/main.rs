//! The crate's integration tests, as one binary.

mod file_shipping;
mod replication;
mod shards;
mod volumes;

use std::sync::Arc;
use std::time::{Duration, Instant};

/// One recorder of a cluster, running in this process.
struct Node {
    store: Arc<tidewire_store::Store>,
    cluster: tidewire_cluster::Cluster,
}

impl Node {
    /// The address at which other recorders join this one.
    fn address(&self) -> String {
        self.cluster.address().to_string()
    }

    /// Stops replicating and closes the store, so that the folder can be opened again.
    fn stop(self) {
        self.cluster.stop();
        until("the store is released", || Arc::strong_count(&self.store) == 1);
        Arc::into_inner(self.store).unwrap().close().unwrap();
    }
}

/// Waits for a condition, and fails the test after a minute.
fn until(what: &str, mut done: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !done() {
        assert!(begun.elapsed() < Duration::from_secs(60), "gave up waiting until {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Counts the members that a recorder has saved as able to apply corrections.
fn able_members(recording: &std::path::Path) -> usize {
    let state = std::fs::read(recording.join("cluster/applied.json")).unwrap_or_default();
    let state = serde_json::from_slice::<serde_json::Value>(&state).unwrap_or_default();
    state["corrections"]["able_members"].as_array().map_or(0, Vec::len)
}
