//! Three recorders in one process. `tests/tests/cluster.rs` has three processes that die.

use std::path::Path;
use std::sync::Arc;

use tidewire_cluster::{Cluster, ClusterError, ClusterOptions};
use tidewire_store::deletion::Deletion;
use tidewire_store::replication::{IdempotencyKey, WriteOutcome};
use tidewire_store::{Batch, Kind, Store, StoreOptions, TableName, Value};

use crate::{Node, until};

fn node(dir: &Path, join: &[&Node]) -> Node {
    node_at("127.0.0.1:0", dir, join)
}

fn node_at(address: &str, dir: &Path, join: &[&Node]) -> Node {
    Cluster::prepare(dir).unwrap();
    let store = Arc::new(Store::open(dir, StoreOptions::default()).unwrap());
    let mut options = ClusterOptions::new(address.parse().unwrap());
    options.join = join.iter().map(|node| node.cluster.address().to_string()).collect();
    let cluster = Cluster::start(&store, options).unwrap();
    Node { store, cluster }
}

fn row(store: &Store, table: &str, value: i64) -> Batch {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new(table));
    let (series, column) = (rows.series([("host", "a")]), rows.column("value", Kind::Integer));
    rows.set(column, Value::Integer(value));
    rows.end(series, value);
    batch
}

fn has(node: &Node, table: &str) -> bool {
    node.store.catalog().tables.contains(&TableName::new(table))
}

#[test]
fn a_write_to_one_recorder_is_replicated_to_all() {
    let dir = tempfile::tempdir().unwrap();
    // Rows from before the cluster belong to it, too.
    let old = Store::open(dir.path().join("0"), StoreOptions::default()).unwrap();
    old.wait(old.write(row(&old, "old", 1)).unwrap()).unwrap();
    old.close().unwrap();
    let first = node(&dir.path().join("0"), &[]);
    let second = node(&dir.path().join("1"), &[&first]);
    // It installs a snapshot, and restarts.
    until("the second recorder has been sent the files", || second.cluster.is_replaced());
    second.cluster.stop();
    Arc::into_inner(second.store).unwrap().close().unwrap();
    let second = node(&dir.path().join("1"), &[&first]);
    until("the second recorder belongs to the cluster", || {
        second.cluster.status().nodes.len() == 2 && has(&second, "old")
    });

    for value in 0..50 {
        let store = [&first.store, &second.store][value as usize % 2];
        store.write(row(store, "new", value)).unwrap();
        assert!(store.catalog().tables.contains(&TableName::new("new")), "its own rows are there");
    }
    let key = IdempotencyKey { text: "once".into(), body: Some(1) };
    let once = |store: &Store| store.write_once(&mut row(store, "once", 1), key.clone()).unwrap();
    assert_eq!(once(&first.store), Some(WriteOutcome::Written));
    assert_eq!(once(&second.store), Some(WriteOutcome::Before(Some(1))));
    second.store.drop_table(&TableName::new("old")).unwrap();
    first.store.create_database("plant").unwrap();
    for node in [&first, &second] {
        until("both have the same", || {
            !has(node, "old")
                && has(node, "once")
                && node.store.catalog().databases.contains_key("plant")
                && node.store.stats().rows == 52
        });
    }
}

#[test]
fn a_member_that_has_lost_its_disk_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let first = node(&dir.path().join("0"), &[]);
    let others = ["1", "2"].map(|name| node(&dir.path().join(name), &[&first]));
    let members = |node: &Node| node.cluster.status().nodes;
    let votes = |node: &Node| {
        node.store.replicator().unwrap().members().iter().filter(|member| member.votes).count()
    };
    until("all count", || votes(&first) == 3);
    first.store.write(row(&first.store, "cpu", 1)).unwrap();
    let [lost, other] = others;
    let (address, number) = (lost.cluster.address().to_string(), lost.cluster.status().node);
    drop(lost);
    let new = node_at(&address, &dir.path().join("new"), &[&other]);
    until("the new one has taken its place", || {
        let now = members(&first);
        now.len() == 3 && now.iter().all(|(node, _)| *node != number) && has(&new, "cpu")
    });
}

#[test]
fn invalid_options_are_refused_with_the_reason() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let refused = |options: ClusterOptions| Cluster::start(&store, options).unwrap_err();
    let at = |address: &str| ClusterOptions::new(address.parse().unwrap());
    assert!(matches!(refused(at("0.0.0.0:0")), ClusterError::Nowhere(_)));
    assert!(matches!(refused(at("192.0.2.1:9001")), ClusterError::NoSecret(_)));
    store.write(row(&store, "cpu", 1)).unwrap();
    let join = ClusterOptions { join: vec!["127.0.0.1:1".into()], ..at("127.0.0.1:0") };
    assert!(matches!(refused(join), ClusterError::HasRows(_)));
}

#[test]
fn a_volume_keeps_its_rows_when_an_earlier_deletion_is_applied_again() {
    let dir = tempfile::tempdir().unwrap();
    let first = node(dir.path(), &[]);
    let write = |value| first.store.write(row(&first.store, "cpu", value)).unwrap();
    write(1);
    write(2);
    first.store.delete_where(&Deletion::of(&TableName::new("cpu"), false, &(2..=9))).unwrap();
    write(3);
    until("the volume begins", || first.store.replicator().unwrap().begin_volume(100));
    write(200);
    let rows_of_volume = |node: &Node| {
        node.store.seal().unwrap();
        node.store.maintain().unwrap();
        until("the volume is ready", || node.store.volumes()[0].is_ready);
        node.store.volumes()[0].content.rows
    };
    assert_eq!(rows_of_volume(&first), 2);
    first.cluster.stop();
    until("the store is released", || Arc::strong_count(&first.store) == 1);
    Arc::into_inner(first.store).unwrap().close().unwrap();

    // After a crash the recorder does not know how far it has come.
    let _ = std::fs::remove_file(dir.path().join("cluster/applied.json"));
    let restarted = node(dir.path(), &[]);
    restarted.store.write(row(&restarted.store, "later", 4)).unwrap();
    assert_eq!(rows_of_volume(&restarted), 2);
    assert!(has(&restarted, "later"));
}
