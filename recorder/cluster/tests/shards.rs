//! Groups of one recorder in one process. `tests/tests` has processes that die, and queries.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidewire_cluster::{Cluster, ClusterError, ClusterOptions, Extensions};
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};
use tidewire_store::deletion::Deletion;
use tidewire_store::replication::shards::{GroupChange, ShardMap};
use tidewire_store::replication::{Captured, Change, IdempotencyKey, Samples, WriteOutcome};
use tidewire_store::tables::Policy;
use tidewire_store::{
    Batch, Kind, Scan, Store, StoreError, StoreOptions, StoreReader, TableName, TopicMeta, Value,
    Want,
};

use crate::{Node, until};

const HOUR: i64 = 3_600_000_000_000;
const POINTS: usize = 40;

fn start(
    dir: &Path,
    group: &str,
    join: Option<&Node>,
    records: bool,
) -> Result<Node, ClusterError> {
    let store = Arc::new(Store::open(dir, StoreOptions::default()).unwrap());
    let mut options = ClusterOptions::new("127.0.0.1:0".parse().unwrap());
    options.join.extend(join.map(|node| node.cluster.address().to_string()));
    let mut extensions = Extensions::default();
    (extensions.group, extensions.records) = (Some(group.into()), records);
    Ok(Node { cluster: Cluster::start_with(&store, options, extensions)?, store })
}

/// Returns once the group has slots.
fn group(dir: &Path, name: &str, join: Option<&Node>, records: bool) -> Node {
    let node = start(&dir.join(name), name, join, records).unwrap();
    until("the group is ready", || node.store.replicator().unwrap().trouble().is_none());
    if join.is_some() {
        until("it has slots", || {
            map(&node).owners.at(i64::MAX).owners.has(map(&node).named(name).unwrap().id)
        });
    }
    node
}

fn map(node: &Node) -> Arc<ShardMap> {
    node.store.shards().unwrap().map().unwrap().unwrap()
}

fn change(node: &Node, change: GroupChange) -> Result<(), String> {
    node.store.shards().unwrap().change(change).map_err(|error| error.to_string())
}

fn drain(through: &Node, name: &str) {
    change(through, GroupChange::Drain { name: name.into(), stays: false }).unwrap();
    let id = map(through).named(name).unwrap().id;
    until("it is drained", || !map(through).owns_anything(id));
}

fn stop(node: Node) {
    node.cluster.stop();
    until("the store is released", || Arc::strong_count(&node.store) == 1);
    Arc::into_inner(node.store).unwrap().close().unwrap();
}

/// One row for each point.
fn rows(store: &Store, time: i64, value: i64) -> Batch {
    let mut batch = store.routed_batch();
    let rows = batch.rows(&TableName::new("cpu"));
    for point in 0..POINTS {
        let series = rows.series([("point", &*format!("p{point}"))]);
        let column = rows.column("value", Kind::Integer);
        rows.set(column, Value::Integer(value));
        rows.end(series, time);
    }
    batch
}

/// How many rows of each time and value some recorders have together.
fn stored(nodes: &[&Node]) -> BTreeMap<(i64, i64), usize> {
    let (mut counts, all) = (BTreeMap::new(), i64::MIN..=i64::MAX);
    for node in nodes {
        let Some(view) = node.store.tables().view(&TableName::new("cpu"), &all).unwrap() else {
            continue;
        };
        let read = view.read(&Want::new(&view.series_in(&all), &[0]), &mut |_, piece| {
            for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
                let Some(Value::Integer(value)) = piece.cells[0].unwrap().get(row) else {
                    panic!()
                };
                *counts.entry((*time, value)).or_default() += 1;
            }
            ControlFlow::Continue(())
        });
        read.unwrap();
    }
    counts
}

#[test]
fn a_new_group_takes_later_periods_and_a_drain_loses_no_concurrent_write() {
    let dir = tempfile::tempdir().unwrap();
    let a = group(dir.path(), "a", None, false);
    a.store.set_policy("plant", "week", Policy { duration: 168 * HOUR }, true).unwrap();
    a.store.write(rows(&a.store, 5, 1)).unwrap();
    assert!(a.store.shards().is_none(), "one group has no map");
    let b = group(dir.path(), "b", Some(&a), false);
    assert_eq!(b.store.catalog().databases["plant"], a.store.catalog().databases["plant"]);
    let c = group(dir.path(), "c", Some(&b), false);

    // An overwrite of an old row finds its owner.
    c.store.write(rows(&c.store, 5, 2)).unwrap();
    assert_eq!(stored(&[&a]), [((5, 2), POINTS)].into());
    b.store.write(rows(&b.store, HOUR, 3)).unwrap();
    for node in [&a, &b, &c] {
        assert!((1..POINTS).contains(&stored(&[node])[&(HOUR, 3)]));
    }

    let is_drained = AtomicBool::new(false);
    let last = std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut values = (10..).inspect(|value| {
                for time in [5, HOUR, HOUR + value] {
                    c.store.write(rows(&c.store, time, *value)).unwrap();
                }
            });
            values.find(|_| is_drained.load(Ordering::Acquire)).unwrap()
        });
        drain(&b, "a");
        is_drained.store(true, Ordering::Release);
        writer.join().unwrap()
    });
    let expected =
        [(5, last), (HOUR, last)].into_iter().chain((10..=last).map(|it| (HOUR + it, it)));
    assert_eq!(stored(&[&b, &c]), expected.map(|row| (row, POINTS)).collect());
    until("the old owner has purged its rows", || stored(&[&a]).is_empty());

    // The coordinator leaves, and the next group takes over.
    change(&c, GroupChange::Remove { name: "a".into(), is_lost: false }).unwrap();
    let refused = a.store.write(rows(&a.store, 7, 1)).unwrap_err().to_string();
    assert!(refused.contains("group a was removed"), "{refused}");
    stop(a);
    c.store.delete_where(&Deletion::of(&TableName::new("cpu"), false, &(6..=i64::MAX))).unwrap();
    drain(&c, "b");
    assert_eq!(stored(&[&c]), [((5, last), POINTS)].into());
    let error = change(&c, GroupChange::Drain { name: "c".into(), stays: false }).unwrap_err();
    assert!(error.contains("no other group"), "{error}");
}

#[test]
fn a_retry_completes_a_write_that_a_lost_group_has_failed() {
    let dir = tempfile::tempdir().unwrap();
    let a = group(dir.path(), "a", None, false);
    let b = group(dir.path(), "b", Some(&a), false);
    let once = |text: &str, time| {
        let key = IdempotencyKey { text: text.into(), body: Some(1) };
        b.store.write_once(&mut rows(&b.store, time, 1), key)
    };
    assert_eq!(once("first", 1).unwrap(), Some(WriteOutcome::Written));
    assert_eq!(once("first", 1).unwrap(), Some(WriteOutcome::Before(Some(1))));
    let lose = || change(&b, GroupChange::Remove { name: "a".into(), is_lost: true });
    assert!(lose().unwrap_err().contains("not lost"));

    stop(a);
    let error = once("second", 2).unwrap_err();
    assert!(
        matches!(&error, StoreError::GroupUnavailable { group, .. } if group == "a"),
        "{error}"
    );
    assert!(stored(&[&b])[&(2, 1)] < POINTS);
    lose().unwrap();
    assert_eq!(once("second", 2).unwrap(), Some(WriteOutcome::Written));
    assert_eq!(stored(&[&b])[&(2, 1)], POINTS);

    // The lost group comes back, and learns that it is out.
    let a = start(&dir.path().join("a"), "a", None, false).unwrap();
    until("it knows", || {
        a.store.replicator().unwrap().trouble().is_some_and(|it| it.contains("removed"))
    });
}

#[test]
fn a_folder_keeps_its_group() {
    let dir = tempfile::tempdir().unwrap();
    stop(group(dir.path(), "x", None, false));
    let error = |group| start(&dir.path().join("x"), group, None, false).err().unwrap();
    assert!(matches!(error("y"), ClusterError::OtherGroup { .. }));
    assert!(matches!(error("Group B"), ClusterError::GroupName(_)));
}

/// Submits what a recorder has read from the bus: one sample for each point, of writers whose samples all have one number.
fn capture(node: &Node, sequence: u64, source_time: i64) {
    let (meta, mut samples) = (TopicMeta::raw("pump", "Pump"), Samples::default());
    let (topic, replicator) =
        (node.store.register_topic(&meta).unwrap(), node.store.replicator().unwrap());
    replicator.change(Change::Topic { meta: meta.into() }).unwrap();
    for point in 0..POINTS {
        let info = SampleInfo {
            source_time,
            reception_time: node.store.now(),
            writer: Guid([point as u8 + 1; 16]),
            sequence,
            key: KeyHash::default(),
            state: InstanceState::Alive,
            point: format!("p{point}").into(),
        };
        samples.add(&node.store, topic, &Sample { info, payload: vec![0; 8].into() }).unwrap();
    }
    replicator.captured(Captured::Samples(samples.into_bytes())).unwrap();
}

/// How many samples of each sequence number some recorders have together.
fn recorded(nodes: &[&Node]) -> BTreeMap<u64, usize> {
    let mut counts = BTreeMap::new();
    for node in nodes.iter().filter(|node| node.store.has_topics()) {
        node.store.sync().unwrap();
        let reader = StoreReader::open(node.store.dir()).unwrap();
        for chunk in reader.scan(&Scan::topic("pump")).unwrap() {
            for sample in chunk.unwrap().samples().unwrap() {
                *counts.entry(sample.info.sequence).or_default() += 1;
            }
        }
    }
    counts
}

#[test]
fn each_sample_is_stored_once_whichever_groups_capture_it() {
    let dir = tempfile::tempdir().unwrap();
    let a = group(dir.path(), "a", None, true);
    let b = group(dir.path(), "b", Some(&a), true);
    let c = group(dir.path(), "c", Some(&a), false);
    let (now, later) = (a.store.now(), a.store.now() + HOUR);
    until("both capture", || map(&a).captors.at(later).owners.has(1) && map(&a) == map(&b));
    // Before and after the captors change, on both recorders; then on only one of them.
    for (sequence, time) in [(1, now - HOUR), (2, later)] {
        [&b, &a, &b].into_iter().for_each(|node| capture(node, sequence, time));
    }
    assert_eq!(recorded(&[&a, &b, &c]), [(1, POINTS), (2, POINTS)].into());
    assert!([&a, &b, &c].iter().all(|node| recorded(&[node]).len() == 2));
    capture(&b, 3, later);
    until("the captor has been handed its part", || {
        recorded(&[&a, &b, &c]).get(&3) == Some(&POINTS)
    });

    // The samples of an owner that is down wait for it.
    stop(c);
    [&a, &b].into_iter().for_each(|node| capture(node, 4, later));
    let c = start(&dir.path().join("c"), "c", None, false).unwrap();
    until("it has got them", || recorded(&[&a, &b, &c]).get(&4) == Some(&POINTS));
    drain(&a, "c");
    assert_eq!(recorded(&[&a, &b]), (1..=4).map(|sequence| (sequence, POINTS)).collect());

    // A captor is lost with samples that it has not confirmed. Others arrive after its removal.
    stop(b);
    capture(&a, 5, later);
    change(&a, GroupChange::Remove { name: "b".into(), is_lost: true }).unwrap();
    capture(&a, 6, now + HOUR / 2);
    until("the remaining group has them", || {
        [5, 6].iter().all(|sequence| recorded(&[&a]).get(sequence) == Some(&POINTS))
    });
}

#[test]
fn a_group_that_lags_does_not_repeat_the_samples_of_a_removed_captor() {
    let dir = tempfile::tempdir().unwrap();
    let a = group(dir.path(), "a", None, true);
    let b = group(dir.path(), "b", Some(&a), true);
    // The first group stays the captor of all that is older than the second.
    let earlier = a.store.now() - HOUR;
    capture(&a, 1, earlier);
    drain(&b, "a");
    change(&b, GroupChange::Remove { name: "a".into(), is_lost: false }).unwrap();
    until("it is removed", || map(&b).named("a").is_none());

    capture(&b, 1, earlier);
    capture(&b, 2, earlier);
    until("the new samples are stored", || recorded(&[&b]).contains_key(&2));
    assert_eq!(recorded(&[&b]), [(1, POINTS), (2, POINTS)].into());
}
