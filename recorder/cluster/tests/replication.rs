//! Tests replication between recorders that run in this process and talk over loopback.
//! `tests/tests/cluster.rs` has recorders in processes of their own, which get killed.

use std::path::Path;
use std::sync::Arc;

use tidewire_cluster::{Cluster, ClusterError, ClusterOptions};
use tidewire_store::deletion::Deletion;
use tidewire_store::replication::{IdempotencyKey, WriteOutcome};
use tidewire_store::{Batch, Kind, Store, StoreOptions, TableName, Value};

use crate::{Node, until};

/// Starts a recorder on a free port. With nobody to join, it founds a cluster.
fn start_node(dir: &Path, join: &[&Node]) -> Node {
    start_node_at("127.0.0.1:0", dir, join)
}

fn start_node_at(address: &str, dir: &Path, join: &[&Node]) -> Node {
    Cluster::prepare(dir).unwrap();
    let store = Arc::new(Store::open(dir, StoreOptions::default()).unwrap());
    let mut options = ClusterOptions::new(address.parse().unwrap());
    options.join = join.iter().map(|node| node.address()).collect();
    let cluster = Cluster::start(&store, options).unwrap();
    Node { store, cluster }
}

/// A batch with one row, whose time equals its value.
fn one_row(store: &Store, table: &str, value: i64) -> Batch {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new(table));
    let series = rows.series([("host", "a")]);
    let column = rows.column("value", Kind::Integer);
    rows.set(column, Value::Integer(value));
    rows.end(series, value);
    batch
}

fn has_table(node: &Node, table: &str) -> bool {
    node.store.catalog().tables.contains(&TableName::new(table))
}

fn voter_count(node: &Node) -> usize {
    node.store.replicator().unwrap().members().iter().filter(|member| member.votes).count()
}

/// Finishes the first volume, and counts its rows.
fn rows_of_volume(node: &Node) -> u64 {
    node.store.seal().unwrap();
    node.store.maintain().unwrap();
    until("the volume is ready", || node.store.volumes()[0].is_ready);
    node.store.volumes()[0].content.rows
}

#[test]
fn a_write_to_one_recorder_is_replicated_to_all() {
    let dir = tempfile::tempdir().unwrap();
    // Rows from before the cluster belong to it, too.
    let old = Store::open(dir.path().join("0"), StoreOptions::default()).unwrap();
    old.wait(old.write(one_row(&old, "old", 1)).unwrap()).unwrap();
    old.close().unwrap();
    let first = start_node(&dir.path().join("0"), &[]);

    // The second recorder gets these rows as a snapshot, which takes a restart to install.
    let second = start_node(&dir.path().join("1"), &[&first]);
    until("the second recorder has been sent the files", || second.cluster.is_replaced());
    second.cluster.stop();
    Arc::into_inner(second.store).unwrap().close().unwrap();
    let second = start_node(&dir.path().join("1"), &[&first]);
    until("the second recorder belongs to the cluster", || {
        second.cluster.status().nodes.len() == 2 && has_table(&second, "old")
    });

    // Either recorder accepts writes.
    for value in 0..50 {
        let store = [&first.store, &second.store][value as usize % 2];
        store.write(one_row(store, "new", value)).unwrap();
        assert!(store.catalog().tables.contains(&TableName::new("new")), "its own rows are there");
    }

    // An idempotency key holds across recorders.
    let key = IdempotencyKey { text: "once".into(), body: Some(1) };
    let write_once =
        |store: &Store| store.write_once(&mut one_row(store, "once", 1), key.clone()).unwrap();
    assert_eq!(write_once(&first.store), Some(WriteOutcome::Written));
    assert_eq!(write_once(&second.store), Some(WriteOutcome::Before(Some(1))));

    // Changes of the catalog are replicated too. The counter has the old row, 50 new ones and one
    // more.
    second.store.drop_table(&TableName::new("old")).unwrap();
    first.store.create_database("plant").unwrap();
    for node in [&first, &second] {
        until("both have the same", || {
            !has_table(node, "old")
                && has_table(node, "once")
                && node.store.catalog().databases.contains_key("plant")
                && node.store.stats().rows == 52
        });
    }
}

#[test]
fn a_member_that_has_lost_its_disk_is_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let first = start_node(&dir.path().join("0"), &[]);
    let others = ["1", "2"].map(|name| start_node(&dir.path().join(name), &[&first]));
    until("all count", || voter_count(&first) == 3);
    first.store.write(one_row(&first.store, "cpu", 1)).unwrap();

    // A recorder with an empty folder appears at the address of a member.
    let [lost, other] = others;
    let address = lost.address();
    let lost_id = lost.cluster.status().node;
    drop(lost);
    let new = start_node_at(&address, &dir.path().join("new"), &[&other]);

    until("the new one has taken its place", || {
        let members = first.cluster.status().nodes;
        members.len() == 3
            && members.iter().all(|(node, _)| *node != lost_id)
            && has_table(&new, "cpu")
    });
}

#[test]
fn invalid_options_are_refused_with_the_reason() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let start_error = |options: ClusterOptions| Cluster::start(&store, options).unwrap_err();
    let listening_on = |address: &str| ClusterOptions::new(address.parse().unwrap());

    // Peers need a definite address, and outside loopback a secret.
    assert!(matches!(start_error(listening_on("0.0.0.0:0")), ClusterError::Nowhere(_)));
    assert!(matches!(start_error(listening_on("192.0.2.1:9001")), ClusterError::NoSecret(_)));

    // A store with rows of its own cannot join a cluster.
    store.write(one_row(&store, "cpu", 1)).unwrap();
    let join = ClusterOptions { join: vec!["127.0.0.1:1".into()], ..listening_on("127.0.0.1:0") };
    assert!(matches!(start_error(join), ClusterError::HasRows(_)));
}

#[test]
fn a_volume_keeps_its_rows_when_an_earlier_deletion_is_applied_again() {
    let dir = tempfile::tempdir().unwrap();
    let first = start_node(dir.path(), &[]);
    let write = |value| first.store.write(one_row(&first.store, "cpu", value)).unwrap();

    // Row 3 lies in the deleted range, but is written afterwards. The volume gets rows 1 and 3.
    write(1);
    write(2);
    first.store.delete_where(&Deletion::of(&TableName::new("cpu"), false, &(2..=9))).unwrap();
    write(3);
    until("the volume begins", || first.store.replicator().unwrap().begin_volume(100));
    write(200);
    assert_eq!(rows_of_volume(&first), 2);
    first.stop();

    // After a crash the recorder does not know how far it has come, and applies its log again.
    let _ = std::fs::remove_file(dir.path().join("cluster/applied.json"));
    let restarted = start_node(dir.path(), &[]);
    restarted.store.write(one_row(&restarted.store, "later", 4)).unwrap();

    assert_eq!(rows_of_volume(&restarted), 2);
    assert!(has_table(&restarted, "later"));
}
