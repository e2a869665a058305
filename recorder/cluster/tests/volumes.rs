//! Copies of volumes through snapshots and comparisons, in a group that runs in this process.
//!
//! The tables `oven` and `scrap` each have [`ROWS`] rows of the lines `a`, `b` and `c` in one volume.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;

use tempfile::TempDir;
use tidewire_cluster::{Cluster, ClusterOptions};
use tidewire_store::correction::{Action, Correction};
use tidewire_store::deletion::{Deletion, Term, Text};
use tidewire_store::replication::checksum::GroupComparison;
use tidewire_store::replication::{ClusterServices, PlacementChange};
use tidewire_store::tables::{Retention, Rule};
use tidewire_store::{Kind, ReadRequest, Rollup, Store, StoreOptions, TableName, Value};

use crate::{Node, able_members, until};

const ROWS: usize = 100;
const LINES: [&str; 3] = ["a", "b", "c"];
const VOLUME_END: i64 = 1000;

/// How often a recorder tries to fetch the volumes that it lacks.
const RECONCILE_INTERVAL: std::time::Duration = std::time::Duration::from_secs(1);

/// Recorders with short logs. A stopped one is `None`.
struct Group {
    root: TempDir,
    nodes: Vec<Option<Node>>,
    addresses: Vec<SocketAddr>,
}

impl Group {
    fn start(size: usize) -> Self {
        let root = tempfile::tempdir().unwrap();
        let mut group = Self { root, nodes: Vec::new(), addresses: Vec::new() };
        for index in 0..size {
            group.nodes.push(None);
            group.addresses.push("127.0.0.1:0".parse().unwrap());
            group.start_node(index);
        }
        group.until("all vote", |group| {
            let votes = |index| {
                let members = group.services(index).membership.members();
                members.iter().filter(|member| member.votes).count()
            };
            (0..size).all(|index| votes(index) == size)
        });
        group
    }

    /// Starts a group with the volume, and returns it with the indexes of the volume's replicas.
    fn with_volume(size: usize, copies: usize) -> (Self, Vec<usize>) {
        let mut group = Self::start(size);
        for table in ["oven", "scrap"] {
            group.write(0, table, 0);
        }
        group.begin_volume(copies);
        let holders = group.holders();
        (group, holders)
    }

    fn begin_volume(&mut self, copies: usize) {
        let setting = PlacementChange::All { copies: Some(copies), after_s: None };
        self.services(0).placement.change_placement(setting).unwrap();
        until("it begins", || self.services(0).replication.volumes.begin_volume(VOLUME_END));
        self.until("all know it, and only the replicas have it", |group| {
            let knows_it = |index| !group.node(index).store.volumes().is_empty();
            group.running().all(knows_it) && group.holders().len() == copies
        });
        self.await_no_moves();
    }

    /// Returns a group in which the only copy has missed a `DROP` and will get a snapshot. The
    /// indexes are those of its stopped recorder, and of the one to which the volume was moved.
    fn with_last_copy_behind() -> (Self, usize, usize) {
        let (mut group, holders) = Self::with_volume(3, 1);
        let [absent, heir] = [holders[0], (holders[0] + 1) % 3];
        group.stop_node(absent);

        group.write(heir, "filler", VOLUME_END);
        group.node(heir).store.drop_table(&TableName::new("scrap")).unwrap();
        let volume = group.node(heir).store.volumes()[0].volume.id;
        let [from, to] = [absent, heir].map(|index| group.addresses[index].to_string());
        let moving = PlacementChange::Move { volume, from, to };
        group.services(heir).placement.change_placement(moving).unwrap();
        group.purge_logs(heir);
        (group, absent, heir)
    }

    /// Asks a recorder to give the volume up, and returns whether it has.
    fn give_up(&self, index: usize) -> bool {
        let volume = self.node(index).store.volumes()[0].volume.id;
        self.services(index).placement.change_placement(PlacementChange::GiveUp { volume }).is_ok()
    }

    fn dir(&self, index: usize) -> PathBuf {
        self.root.path().join(index.to_string())
    }

    fn start_node(&mut self, index: usize) {
        let dir = self.dir(index);
        Cluster::prepare(&dir).unwrap();
        let store = Arc::new(Store::open(dir, StoreOptions::default()).unwrap());
        let mut options = ClusterOptions::new(self.addresses[index]);
        options.keep_log_bytes = 1024;
        options.join.extend((index > 0).then(|| self.addresses[0].to_string()));
        let cluster = Cluster::start(&store, options).unwrap();
        self.addresses[index] = cluster.address();
        self.nodes[index] = Some(Node { store, cluster });
    }

    fn stop_node(&mut self, index: usize) {
        self.nodes[index].take().unwrap().stop();
    }

    fn node(&self, index: usize) -> &Node {
        self.nodes[index].as_ref().unwrap()
    }

    fn services(&self, index: usize) -> ClusterServices {
        self.node(index).cluster.view().services()
    }

    fn running(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(|index| self.nodes[*index].is_some())
    }

    /// Waits for a condition. A recorder that gets a snapshot meanwhile installs it, as in a server.
    fn until(&mut self, what: &str, done: impl Fn(&Self) -> bool) {
        until(what, || {
            let replaced = self.running().find(|index| self.node(*index).cluster.is_replaced());
            if let Some(index) = replaced {
                self.stop_node(index);
                self.start_node(index);
            }
            done(self)
        });
    }

    fn await_no_moves(&mut self) {
        self.until("no volume moves", |group| {
            let members = group.services(0).membership.members();
            members.iter().all(|member| member.answers && member.moving == 0 && member.behind == 0)
        });
    }

    /// The running recorders that have the volume on their disks.
    fn holders(&self) -> Vec<usize> {
        let has_it = |index: &usize| {
            self.node(*index)
                .store
                .volumes()
                .first()
                .is_some_and(|state| state.volume.away.is_none())
        };
        self.running().filter(has_it).collect()
    }

    fn write(&self, index: usize, table: &str, start: i64) {
        self.write_table(index, &TableName::new(table), start);
    }

    fn write_table(&self, index: usize, table: &TableName, start: i64) {
        let store = &self.node(index).store;
        until("the rows are written", || {
            let mut batch = store.batch();
            let rows = batch.rows(table);
            let column = rows.column("value", Kind::Integer);
            for line in LINES {
                let series = rows.series([("line", line)]);
                for time in start..start + ROWS as i64 {
                    rows.set(column, Value::Integer(time));
                    rows.end(series, time);
                }
            }
            store.write(batch).is_ok()
        });
    }

    /// Writes until the running recorders have purged what is in their logs now.
    fn purge_logs(&self, writer: usize) {
        self.write(writer, "filler", VOLUME_END);
        let last = self.services(writer).replication.log.acknowledged_index();
        until("the logs are purged", || {
            self.write(writer, "filler", VOLUME_END);
            self.running().all(|index| {
                let file = std::fs::read(self.dir(index).join("cluster/purged.json"));
                let purged = serde_json::from_slice::<serde_json::Value>(&file.unwrap_or_default());
                purged.is_ok_and(|purged| purged["index"].as_u64() >= Some(last))
            })
        });
    }

    /// Counts the rows of each line. Returns `None` while the volume cannot be read.
    fn counts(&self, index: usize, table: &str) -> Option<BTreeMap<String, usize>> {
        let times = i64::MIN..=i64::MAX;
        let mut counts = BTreeMap::new();
        let view = self.node(index).store.tables().view(&TableName::new(table), &times).ok()?;
        let Some(view) = view else { return Some(counts) };
        let series = view.series_in(&times);
        let read = view.read(&ReadRequest::new(&series, &[]), &mut |series, piece| {
            let line = view.all_series().value(series, 0).to_owned();
            *counts.entry(line).or_default() += piece.times.len();
            ControlFlow::Continue(())
        });
        read.ok().map(|_| counts)
    }

    /// Asserts that a table has all rows of some lines and no others, on every running recorder.
    fn assert_lines(&mut self, table: &str, lines: &[&str]) {
        let expected: BTreeMap<_, _> = lines.iter().map(|line| (line.to_string(), ROWS)).collect();
        for index in Vec::from_iter(self.running()) {
            self.until("the table can be read", |group| group.counts(index, table).is_some());
            assert_eq!(self.counts(index, table), Some(expected.clone()), "{table} on {index}");
        }
    }

    fn rename(&self, index: usize, from: &str, to: &str) {
        let action = Action::RenameTable { to: to.into() };
        self.node(index).store.correct(&Correction::new(&[TableName::new(from)], action)).unwrap();
        let entry = self.services(index).replication.log.acknowledged_index();
        let has_applied = |index| self.services(index).replication.log.wait_for(entry);
        until("all have applied it", || self.running().all(has_applied));
    }

    /// Restarts a recorder without the line `a` of `oven`, which its log does not explain.
    fn lose_line(&mut self, index: usize) {
        self.stop_node(index);
        let store = Store::open(self.dir(index), StoreOptions::default()).unwrap();
        store.delete_where(&deletion_of("oven", "a")).unwrap();
        store.close().unwrap();
        self.start_node(index);
        self.await_no_moves();
    }

    fn compare(&self) -> GroupComparison {
        let mut request = rand::random();
        let mut result = GroupComparison::default();
        until("all replicas are compared", || {
            let Some(mut groups) = self.services(0).membership.compare_groups(request) else {
                return false;
            };
            request += 1;
            result = groups.remove(0);
            result.comparison.problems.is_empty()
        });
        result
    }
}

fn deletion_of(table: &str, line: &str) -> Deletion {
    Deletion {
        condition: vec![Term::Tag("line".into(), Text::Is(line.into()))],
        ..Deletion::of(&TableName::new(table), false, &(0..=i64::MAX))
    }
}

#[test]
fn a_copy_gets_the_deletions_and_corrections_that_a_snapshot_has_skipped() {
    let (mut group, holders) = Group::with_volume(3, 2);
    let [absent, other] = holders[..] else { panic!("{holders:?}") };
    let sender = (0..3).find(|index| !holders.contains(index)).unwrap();

    // The copy has had this one, and must not get it again.
    group.rename(sender, "oven", "kiln");
    group.await_no_moves();
    group.stop_node(absent);

    group.write(sender, "filler", VOLUME_END);
    group.node(sender).store.delete_where(&deletion_of("kiln", "a")).unwrap();
    group.rename(sender, "scrap", "oven");
    group.node(sender).store.delete_where(&deletion_of("oven", "b")).unwrap();
    group.purge_logs(sender);

    // The only other copy is down when the snapshot arrives.
    group.stop_node(other);
    group.start_node(absent);
    group.until("it has installed the snapshot and the volume", |group| {
        let has_snapshot = group.counts(absent, "filler").is_some_and(|counts| !counts.is_empty());
        has_snapshot && group.holders() == [absent]
    });
    group.assert_lines("kiln", &["b", "c"]);
    group.assert_lines("oven", &["a", "c"]);

    group.start_node(other);
    group.await_no_moves();
    let GroupComparison { comparison, uncompared_rows, .. } = group.compare();
    assert_eq!((comparison.differences, uncompared_rows), (Vec::new(), 0));
}

#[test]
fn the_last_copy_survives_a_snapshot_although_it_is_placed_elsewhere() {
    let (mut group, absent, heir) = Group::with_last_copy_behind();

    group.start_node(absent);
    group.until("another recorder has the volume", |group| {
        assert!(!group.give_up(heir), "it was given up too early");
        group.holders().iter().any(|holder| *holder != absent)
    });
    group.await_no_moves();
    group.assert_lines("oven", &LINES);
    group.assert_lines("scrap", &[]);
    group.until("its old files are removed", |group| {
        !group.dir(absent).join("cluster/before").exists()
    });
    assert_eq!(group.compare().uncompared_rows, 3 * ROWS as u64);
}

#[test]
fn the_last_copy_also_gets_the_corrections_that_come_while_it_catches_up() {
    let (mut group, holders) = Group::with_volume(3, 1);
    let [absent, present] = [holders[0], (holders[0] + 1) % 3];
    group.rename(present, "oven", "oven0");
    until("all are known to correct", || able_members(&group.dir(present)) == 3);
    group.stop_node(absent);
    group.write(present, "filler", VOLUME_END);
    let name = |number: u32| format!("oven{number}");
    let mut number = 0;
    while number < 50 {
        group.rename(present, &name(number), &name(number + 1));
        number += 1;
    }
    group.purge_logs(present);

    group.start_node(absent);
    group.until("it has set its copy aside", |group| group.holders().is_empty());
    // The pauses grow, so that even a slow machine finds one that is long enough.
    let mut pause = RECONCILE_INTERVAL / 100;
    until("the copy is back", || {
        group.rename(present, &name(number), &name(number + 1));
        number += 1;
        std::thread::sleep(pause);
        pause += pause / 20;
        !group.holders().is_empty()
    });

    group.assert_lines(&name(number), &LINES);
}

#[test]
fn a_last_copy_that_cannot_catch_up_is_reported_until_it_is_given_up() {
    let (mut group, absent, heir) = Group::with_last_copy_behind();
    group.start_node(absent);
    until("it has got a snapshot", || group.node(absent).cluster.is_replaced());
    group.stop_node(absent);

    // This is the inventory of a recorder that had failed to apply an entry.
    Cluster::prepare(group.dir(absent)).unwrap();
    let file = group.dir(absent).join("cluster/before/inventory.json");
    let mut inventory: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    inventory.as_object_mut().unwrap().retain(|key, _| key != "position" && key != "crc32");
    std::fs::write(file, inventory.to_string()).unwrap();
    group.start_node(absent);

    let warnings = |group: &Group| group.node(absent).store.activity().failures().concat();
    group.until("it warns", |group| warnings(group).contains("own copy is not used"));
    assert_eq!(group.counts(absent, "oven"), None);
    group.until("it is given up", |group| group.give_up(heir));
    group.until("the warning ends", |group| warnings(group).is_empty());
}

#[test]
fn a_query_from_before_a_correction_reads_no_copy_that_has_had_it() {
    let (mut group, holders) = Group::with_volume(3, 2);
    let reader = (0..3).find(|index| !holders.contains(index)).unwrap();
    let store = &group.node(reader).store;
    let snapshots = [store.tables(), store.reader().unwrap().tables()];

    group.rename(reader, "oven", "kiln");

    for before in snapshots {
        let error = before.view(&TableName::new("oven"), &(0..=VOLUME_END)).err().unwrap();
        assert!(error.to_string().contains("since the query began"), "{error}");
    }
    group.assert_lines("kiln", &LINES);
}

/// It would differ from the other copies in a comparison that this recorder has yet to apply.
#[test]
fn a_recorder_keeps_no_copy_that_is_ahead_of_it() {
    let (mut group, holders) = Group::with_volume(3, 1);
    let [holder, heir, third] = [0, 1, 2].map(|offset| (holders[0] + offset) % 3);
    group.stop_node(holder);
    let volume = group.node(heir).store.volumes()[0].volume.id;
    let [from, to] = [holder, heir].map(|index| group.addresses[index].to_string());
    let moving = PlacementChange::Move { volume, from, to };
    until("the volume is to move", || {
        group.services(heir).placement.change_placement(moving.clone()).is_ok()
    });

    let scrap = TableName::new("scrap");
    let [lagging, current] = [heir, third].map(|index| group.node(index).store.clone());
    lagging.between_deletions(|| {
        // If the heir leads, the result stays open although the statement is committed.
        let _ = current.drop_table(&scrap);
        group.start_node(holder);
        until("the holder has applied it", || {
            !group.node(holder).store.catalog().tables.contains(&scrap)
        });
        std::thread::sleep(3 * RECONCILE_INTERVAL);
        assert_eq!(group.holders(), [holder]);
    });

    group.until("the volume has moved", |group| group.holders() == [heir]);
    group.assert_lines("oven", &LINES);
}

#[test]
fn a_recorder_that_has_read_a_volume_from_a_peer_sees_its_rows_expire() {
    let (mut group, _) = Group::with_volume(3, 2);
    group.assert_lines("oven", &LINES);

    let rules = vec![Rule { tables: "oven".into(), age: std::time::Duration::from_secs(1) }];
    for index in group.running() {
        let retention = Retention { rules: rules.clone(), ..Retention::default() };
        group.node(index).store.set_retention(retention);
    }

    group.until("no recorder has the rows", |group| {
        group.running().all(|index| group.counts(index, "oven") == Some(BTreeMap::new()))
    });
    group.assert_lines("scrap", &LINES);
}

#[test]
fn rows_of_rollups_count_once_as_not_compared_wherever_they_are() {
    let mut group = Group::start(3);
    let rollup = Rollup::new("oven", 1).table(&TableName::new("oven"));
    group.write(0, "oven", 0);
    group.write_table(0, &rollup, 0);
    group.write_table(0, &rollup, VOLUME_END);
    let assert_counts = |result: GroupComparison| {
        let counts = [result.comparison.rows, result.uncompared_rows, result.rollup_rows];
        assert_eq!(counts, [3, 6, 6].map(|lines| lines * ROWS as u64), "{result:?}");
    };
    assert_counts(group.compare());

    group.begin_volume(2);
    assert_counts(group.compare());
}

#[test]
fn only_a_copy_with_more_rows_than_the_majority_is_fetched_again() {
    let (mut group, holders) = Group::with_volume(4, 3);
    // These are older than the volume's end, but came after it.
    group.write(0, "late", 0);
    let GroupComparison { comparison, uncompared_rows, .. } = group.compare();
    assert_eq!((comparison.rows, uncompared_rows), (9 * ROWS as u64, 0), "{comparison:?}");
    assert_eq!(comparison.from_ns, None);

    // It is as if two copies had missed a deletion, and then only one.
    group.lose_line(holders[0]);
    let differences = group.compare().comparison.differences;
    assert_eq!(differences.len(), 1, "{differences:?}");
    assert!(differences[0].table.starts_with("oven in volume "), "{differences:?}");
    assert!(differences[0].outvoted.is_empty(), "{differences:?}");

    group.lose_line(holders[1]);
    let differences = group.compare().comparison.differences;
    assert_eq!(differences[0].outvoted, [group.addresses[holders[2]].to_string()]);

    group.until("the line is gone there too", |group| {
        let is_deleted = group.counts(holders[2], "oven").is_some_and(|counts| counts.len() == 2);
        is_deleted && group.holders() == holders
    });
    assert_eq!(group.compare().comparison.differences, []);
}

#[test]
fn two_copies_that_differ_are_reported_and_kept() {
    let (mut group, holders) = Group::with_volume(3, 2);
    group.lose_line(holders[0]);

    let differences = group.compare().comparison.differences;

    assert_eq!(differences.len(), 1, "{differences:?}");
    assert!(differences[0].outvoted.is_empty(), "{differences:?}");
    for (holder, lines) in holders.into_iter().zip([2, 3]) {
        assert!(group.node(holder).store.damage()[0].what.contains("no majority decides"));
        assert_eq!(group.counts(holder, "oven").unwrap().len(), lines);
    }
}

#[test]
fn a_correction_goes_on_without_a_recorder_that_was_not_seen_since_a_restart() {
    let mut group = Group::start(3);
    group.write(2, "oven", 0);
    until("the third has announced its release", || able_members(&group.dir(0)) == 3);
    group.stop_node(2);
    group.stop_node(0);
    group.start_node(0);
    group.write(0, "filler", 0);

    group.rename(0, "oven", "kiln");

    assert_eq!(group.counts(0, "kiln").unwrap().len(), LINES.len());
}

#[test]
fn a_recorder_knows_what_it_has_acknowledged_after_a_snapshot() {
    let mut group = Group::start(3);
    group.write(1, "oven", 0);
    let acknowledged = group.services(1).replication.log.acknowledged_index();

    // Damage makes it fetch a snapshot.
    let store = &group.node(1).store;
    store.seal().unwrap();
    let part = std::fs::read_dir(group.dir(1).join("parts")).unwrap().next().unwrap().unwrap();
    let size = part.metadata().unwrap().len() as usize;
    std::fs::write(part.path(), vec![0x55; size]).unwrap();
    store.scrub();
    until("it has got a snapshot", || group.node(1).cluster.is_replaced());
    group.stop_node(1);
    group.start_node(1);

    assert_eq!(group.services(1).replication.log.acknowledged_index(), acknowledged);
}

/// A statement would otherwise be checked against tables that the others may have renamed.
#[test]
fn a_recorder_that_is_cut_off_does_not_pass_for_current() {
    let mut group = Group::start(3);
    let log = group.services(0).replication.log;
    until("it is current", || log.require_current().is_ok());

    group.stop_node(1);
    group.stop_node(2);

    assert!(log.require_current().is_err());
}
