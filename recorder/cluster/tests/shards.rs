//! Tests a sharded cluster whose groups, of one recorder each, run in this process.
//! `tests/tests` has recorders that get killed, and queries.
//!
//! Points are spread over *slots*. The shard map gives each slot an *owner*, the group that stores
//! its data, and a *captor*, the group that records it from the bus. *Draining* moves a group's
//! data to the others. Every write here covers all points, so a complete result counts `POINTS`.

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidewire_cluster::{Cluster, ClusterError, ClusterOptions, Extensions};
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};
use tidewire_store::correction::{Action, Correction};
use tidewire_store::deletion::Deletion;
use tidewire_store::files::{Files, LogFile, OsFiles};
use tidewire_store::replication::shards::{GroupChange, ShardMap};
use tidewire_store::replication::{Captured, Change, IdempotencyKey, Samples, WriteOutcome};
use tidewire_store::tables::Policy;
use tidewire_store::{
    Batch, Kind, Scan, Store, StoreError, StoreOptions, StoreReader, TableName, TopicMeta, Value,
    Want,
};

use crate::{Node, able_members, until};

const HOUR: i64 = 3_600_000_000_000;
const POINTS: usize = 40;

/// A time in the first period, which is written before any second group exists.
const EARLY: i64 = 5;

/// The first value that is written during a drain.
const FIRST_CONCURRENT_VALUE: i64 = 10;

#[derive(Clone, Copy, PartialEq)]
enum Role {
    StoresOnly,
    /// The group also records from the bus, so it can be a captor.
    Records,
}

fn start_node(
    dir: &Path,
    group: &str,
    join: Option<&Node>,
    role: Role,
) -> Result<Node, ClusterError> {
    start_on(Store::open(dir, StoreOptions::default()).unwrap(), group, join, role)
}

fn start_on(
    store: Store,
    group: &str,
    join: Option<&Node>,
    role: Role,
) -> Result<Node, ClusterError> {
    let store = Arc::new(store);
    let mut options = ClusterOptions::new("127.0.0.1:0".parse().unwrap());
    options.join.extend(join.map(Node::address));
    let mut extensions = Extensions::default();
    extensions.group = Some(group.into());
    extensions.records = role == Role::Records;
    Ok(Node { cluster: Cluster::start_with(&store, options, extensions)?, store })
}

/// Starts a group in a subfolder of its name, and waits until it owns slots.
fn start_group(dir: &Path, name: &str, join: Option<&Node>, role: Role) -> Node {
    let node = start_node(&dir.join(name), name, join, role).unwrap();
    until("the group is ready", || node.store.replicator().unwrap().trouble().is_none());
    if join.is_some() {
        until("it has slots", || {
            shard_map(&node)
                .owners
                .at(i64::MAX)
                .owners
                .has(shard_map(&node).named(name).unwrap().id)
        });
    }
    node
}

fn shard_map(node: &Node) -> Arc<ShardMap> {
    node.store.shards().unwrap().map().unwrap().unwrap()
}

fn change_group(node: &Node, change: GroupChange) -> Result<(), String> {
    node.store.shards().unwrap().change(change).map_err(|error| error.to_string())
}

/// Asks a recorder to drain the group `name`, and waits until that owns nothing.
fn drain(through: &Node, name: &str) {
    change_group(through, GroupChange::Drain { name: name.into(), stays: false }).unwrap();
    let id = shard_map(through).named(name).unwrap().id;
    until("it is drained", || !shard_map(through).owns_anything(id));
}

/// A batch with one row for each point.
fn row_per_point(store: &Store, time: i64, value: i64) -> Batch {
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

/// Counts the rows that the recorders have together, by time and value.
fn row_counts(nodes: &[&Node]) -> BTreeMap<(i64, i64), usize> {
    let mut counts = BTreeMap::new();
    let all_times = i64::MIN..=i64::MAX;
    for node in nodes {
        let Some(view) = node.store.tables().view(&TableName::new("cpu"), &all_times).unwrap()
        else {
            continue;
        };
        let read = view.read(&Want::new(&view.series_in(&all_times), &[0]), &mut |_, piece| {
            for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
                let Some(Value::Integer(value)) = piece.cells[0].unwrap().get(row) else {
                    panic!("a row without a value")
                };
                *counts.entry((*time, value)).or_default() += 1;
            }
            ControlFlow::Continue(())
        });
        read.unwrap();
    }
    counts
}

/// Writes ascending values while `action` runs, and returns the last. Each value overwrites the
/// rows at `EARLY` and at `HOUR`, and adds rows at `HOUR + value`.
fn write_during(store: &Store, action: impl FnOnce()) -> i64 {
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut value = FIRST_CONCURRENT_VALUE;
            loop {
                for time in [EARLY, HOUR, HOUR + value] {
                    store.write(row_per_point(store, time, value)).unwrap();
                }
                if is_done.load(Ordering::Acquire) {
                    return value;
                }
                value += 1;
            }
        });
        action();
        is_done.store(true, Ordering::Release);
        writer.join().unwrap()
    })
}

#[test]
fn a_new_group_takes_later_periods_and_a_drain_loses_no_concurrent_write() {
    let dir = tempfile::tempdir().unwrap();
    let a = start_group(dir.path(), "a", None, Role::StoresOnly);
    a.store.set_policy("plant", "week", Policy { duration: 168 * HOUR }, true).unwrap();
    a.store.write(row_per_point(&a.store, EARLY, 1)).unwrap();
    assert!(a.store.shards().is_none(), "one group has no map");

    let b = start_group(dir.path(), "b", Some(&a), Role::StoresOnly);
    assert_eq!(b.store.catalog().databases["plant"], a.store.catalog().databases["plant"]);
    let c = start_group(dir.path(), "c", Some(&b), Role::StoresOnly);

    // An overwrite of an old row finds its owner.
    c.store.write(row_per_point(&c.store, EARLY, 2)).unwrap();
    assert_eq!(row_counts(&[&a]), [((EARLY, 2), POINTS)].into());

    // The rows of a later period are spread over all groups.
    b.store.write(row_per_point(&b.store, HOUR, 3)).unwrap();
    for node in [&a, &b, &c] {
        assert!((1..POINTS).contains(&row_counts(&[node])[&(HOUR, 3)]));
    }

    // The first group is drained under a writer.
    let last = write_during(&c.store, || drain(&b, "a"));
    let overwritten = [(EARLY, last), (HOUR, last)];
    let added = (FIRST_CONCURRENT_VALUE..=last).map(|value| (HOUR + value, value));
    let expected = overwritten.into_iter().chain(added);
    assert_eq!(row_counts(&[&b, &c]), expected.map(|row| (row, POINTS)).collect());
    until("the old owner has purged its rows", || row_counts(&[&a]).is_empty());

    // The coordinator leaves, and the next group takes over.
    change_group(&c, GroupChange::Remove { name: "a".into(), is_lost: false }).unwrap();
    let refused = a.store.write(row_per_point(&a.store, 7, 1)).unwrap_err().to_string();
    assert!(refused.contains("group a was removed"), "{refused}");
    a.stop();
    let later_rows = Deletion::of(&TableName::new("cpu"), false, &(EARLY + 1..=i64::MAX));
    c.store.delete_where(&later_rows).unwrap();
    drain(&c, "b");
    assert_eq!(row_counts(&[&c]), [((EARLY, last), POINTS)].into());

    // The last group cannot be drained.
    let error =
        change_group(&c, GroupChange::Drain { name: "c".into(), stays: false }).unwrap_err();
    assert!(error.contains("no other group"), "{error}");
}

#[test]
fn a_retry_completes_a_write_that_a_lost_group_has_failed() {
    let dir = tempfile::tempdir().unwrap();
    let a = start_group(dir.path(), "a", None, Role::StoresOnly);
    let b = start_group(dir.path(), "b", Some(&a), Role::StoresOnly);
    let write_once = |text: &str, time| {
        let key = IdempotencyKey { text: text.into(), body: Some(1) };
        b.store.write_once(&mut row_per_point(&b.store, time, 1), key)
    };

    assert_eq!(write_once("first", 1).unwrap(), Some(WriteOutcome::Written));
    assert_eq!(write_once("first", 1).unwrap(), Some(WriteOutcome::Before(Some(1))));

    // A group that answers cannot be declared lost.
    let declare_lost = || change_group(&b, GroupChange::Remove { name: "a".into(), is_lost: true });
    assert!(declare_lost().unwrap_err().contains("not lost"));

    // While a group is down, a write fails and is stored only in part.
    a.stop();
    let error = write_once("second", 2).unwrap_err();
    assert!(
        matches!(&error, StoreError::GroupUnavailable { group, .. } if group == "a"),
        "{error}"
    );
    assert!(row_counts(&[&b])[&(2, 1)] < POINTS);

    // After the group's removal, a retry with the same key stores the rest.
    declare_lost().unwrap();
    assert_eq!(write_once("second", 2).unwrap(), Some(WriteOutcome::Written));
    assert_eq!(row_counts(&[&b])[&(2, 1)], POINTS);

    // The lost group comes back, and learns that it is out.
    let a = start_node(&dir.path().join("a"), "a", None, Role::StoresOnly).unwrap();
    until("it knows", || {
        a.store.replicator().unwrap().trouble().is_some_and(|trouble| trouble.contains("removed"))
    });
}

#[test]
fn a_folder_keeps_its_group() {
    let dir = tempfile::tempdir().unwrap();
    start_group(dir.path(), "x", None, Role::StoresOnly).stop();

    let error =
        |group| start_node(&dir.path().join("x"), group, None, Role::StoresOnly).err().unwrap();
    assert!(matches!(error("y"), ClusterError::OtherGroup { .. }));
    assert!(matches!(error("Group B"), ClusterError::GroupName(_)));
}

/// Submits samples as if the recorder had read them from the bus: one for each point, each from a
/// writer of its own, all with this sequence number.
fn capture(node: &Node, sequence: u64, source_time: i64) {
    let meta = TopicMeta::raw("pump", "Pump");
    let topic = node.store.register_topic(&meta).unwrap();
    let replicator = node.store.replicator().unwrap();
    replicator.change(Change::Topic { meta: meta.into() }).unwrap();

    let mut samples = Samples::default();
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

/// Counts the samples that the recorders have together, by sequence number.
fn sample_counts(nodes: &[&Node]) -> BTreeMap<u64, usize> {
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
    let a = start_group(dir.path(), "a", None, Role::Records);
    let b = start_group(dir.path(), "b", Some(&a), Role::Records);
    let c = start_group(dir.path(), "c", Some(&a), Role::StoresOnly);
    let now = a.store.now();
    let later = a.store.now() + HOUR;
    let id_of_b = 1;
    until("both capture", || {
        shard_map(&a).captors.at(later).owners.has(id_of_b) && shard_map(&a) == shard_map(&b)
    });

    // Both groups read the same samples, one of them twice. The samples' times lie before and after
    // the change of captors.
    for (sequence, time) in [(1, now - HOUR), (2, later)] {
        for node in [&b, &a, &b] {
            capture(node, sequence, time);
        }
    }
    assert_eq!(sample_counts(&[&a, &b, &c]), [(1, POINTS), (2, POINTS)].into());
    assert!([&a, &b, &c].iter().all(|node| sample_counts(&[node]).len() == 2));

    // Samples that only one group has read are stored completely, too.
    capture(&b, 3, later);
    until("the captor has been handed its part", || {
        sample_counts(&[&a, &b, &c]).get(&3) == Some(&POINTS)
    });

    // The samples of an owner that is down wait for it.
    c.stop();
    capture(&a, 4, later);
    capture(&b, 4, later);
    let c = start_node(&dir.path().join("c"), "c", None, Role::StoresOnly).unwrap();
    until("it has got them", || sample_counts(&[&a, &b, &c]).get(&4) == Some(&POINTS));
    drain(&a, "c");
    assert_eq!(sample_counts(&[&a, &b]), (1..=4).map(|sequence| (sequence, POINTS)).collect());

    // A captor is lost with samples that it has not confirmed. Others arrive after its removal.
    b.stop();
    capture(&a, 5, later);
    change_group(&a, GroupChange::Remove { name: "b".into(), is_lost: true }).unwrap();
    capture(&a, 6, now + HOUR / 2);
    until("the remaining group has them", || {
        [5, 6].iter().all(|sequence| sample_counts(&[&a]).get(sequence) == Some(&POINTS))
    });
}

#[test]
fn a_group_that_lags_does_not_repeat_the_samples_of_a_removed_captor() {
    let dir = tempfile::tempdir().unwrap();
    let a = start_group(dir.path(), "a", None, Role::Records);
    let b = start_group(dir.path(), "b", Some(&a), Role::Records);
    // The first group stays the captor of all that is older than the second.
    let earlier = a.store.now() - HOUR;
    capture(&a, 1, earlier);
    drain(&b, "a");
    change_group(&b, GroupChange::Remove { name: "a".into(), is_lost: false }).unwrap();
    until("it is removed", || shard_map(&b).named("a").is_none());

    // The second group only now reads the same samples, and then new ones.
    capture(&b, 1, earlier);
    capture(&b, 2, earlier);
    until("the new samples are stored", || sample_counts(&[&b]).contains_key(&2));

    assert_eq!(sample_counts(&[&b]), [(1, POINTS), (2, POINTS)].into());
}

/// A disk on which the creation of a data file waits while the gate is closed.
#[derive(Debug, Default)]
struct GatedFiles {
    is_closed: AtomicBool,
    is_waiting: AtomicBool,
}

impl Files for GatedFiles {
    fn create(&self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        if path.parent().is_some_and(|folder| folder.ends_with("parts")) {
            self.is_waiting.store(self.is_closed.load(Ordering::SeqCst), Ordering::SeqCst);
            until("the gate opens", || !self.is_closed.load(Ordering::SeqCst));
        }
        OsFiles.create(path)
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        OsFiles.open(path)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        OsFiles.remove(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        OsFiles.rename(from, to)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        OsFiles.sync_dir(dir)
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        OsFiles.free_bytes(dir)
    }
}

fn has_table(node: &Node, name: &str) -> bool {
    node.store.catalog().tables.contains(&TableName::new(name))
}

fn rename_to_load(store: &Store, _first_time: i64) -> Result<(), StoreError> {
    let renaming = Action::RenameTable { to: "load".into() };
    store.correct(&Correction::new(&[TableName::new("cpu")], renaming))
}

/// Returns group `a`, which has applied a statement to `cpu`. Group `b` has stopped before it could.
/// The statement gets the time of the first of two writes.
fn interrupt(dir: &Path, statement: fn(&Store, i64) -> Result<(), StoreError>) -> Node {
    let files = Arc::new(GatedFiles::default());
    let options = StoreOptions { files: files.clone(), ..StoreOptions::default() };
    let store = Store::open(dir.join("a"), options).unwrap();
    let a = start_on(store, "a", None, Role::StoresOnly).unwrap();
    until("the group is ready", || a.store.replicator().unwrap().trouble().is_none());
    let b = start_group(dir, "b", Some(&a), Role::StoresOnly);
    until("both have announced their release", || {
        ["a", "b"].iter().all(|name| able_members(&dir.join(name)) == 1)
    });
    let time = (a.store.now() / HOUR + 2) * HOUR;
    a.store.write(row_per_point(&a.store, time, 1)).unwrap();
    a.store.write(row_per_point(&a.store, time + 1, 2)).unwrap();
    a.store.seal().unwrap();
    assert!(has_table(&a, "cpu") && has_table(&b, "cpu"));

    // The second group fails while the first is rewriting its file.
    files.is_closed.store(true, Ordering::SeqCst);
    let error = std::thread::scope(|scope| {
        let correcting = scope.spawn(|| statement(&a.store, time));
        until("the rewrite has begun", || files.is_waiting.load(Ordering::SeqCst));
        b.stop();
        files.is_closed.store(false, Ordering::SeqCst);
        correcting.join().unwrap().unwrap_err()
    });
    assert!(error.to_string().contains("finishes by itself"), "{error}");
    a
}

#[test]
fn a_correction_reaches_a_group_that_has_failed_in_the_middle_of_it() {
    let dir = tempfile::tempdir().unwrap();
    let a = interrupt(dir.path(), rename_to_load);

    let b = start_node(&dir.path().join("b"), "b", Some(&a), Role::StoresOnly).unwrap();

    until("it has the new name", || has_table(&b, "load") && !has_table(&b, "cpu"));
}

#[test]
fn a_correction_that_a_group_has_missed_spares_its_later_writes() {
    let dir = tempfile::tempdir().unwrap();
    let a = interrupt(dir.path(), rename_to_load);

    let b = start_node(&dir.path().join("b"), "b", Some(&a), Role::StoresOnly).unwrap();
    let later = b.store.now() + 3 * HOUR;
    until("it takes writes", || b.store.write(row_per_point(&b.store, later, 3)).is_ok());

    until("it has the new name", || has_table(&b, "load"));
    assert!(has_table(&b, "cpu"), "the later rows were renamed too");
}

#[test]
fn a_deletion_reaches_a_group_that_has_failed_in_the_middle_of_it() {
    let dir = tempfile::tempdir().unwrap();
    let a = interrupt(dir.path(), |store, first_time| {
        store.delete_where(&Deletion::of(&TableName::new("cpu"), false, &(0..=first_time)))
    });

    let b = start_node(&dir.path().join("b"), "b", Some(&a), Role::StoresOnly).unwrap();

    until("only the second write is left", || {
        let counts = row_counts(&[&a, &b]);
        counts.into_iter().map(|((_, value), count)| (value, count)).eq([(2, POINTS)])
    });
}
