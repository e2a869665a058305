//! Tests that followers which accept the leader's files have the same rows as if each had written
//! its own. Three writers change a table each at random, and keep a map of what it should hold,
//! while the three recorders are flushed and restarted at random.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::thread::sleep;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_cluster::{Cluster, ClusterOptions};
use tidewire_store::replication::{IdempotencyKey, WriteOutcome};
use tidewire_store::{Kind, Piece, Store, StoreOptions, TableName, Value, Want};

use crate::{Node, until};

const NODES: usize = 3;

/// Values by table and time.
type Rows = BTreeMap<(String, i64), i64>;

impl Node {
    fn start(dir: &Path, join: &[String]) -> Self {
        Cluster::prepare(dir).unwrap();
        // A small limit makes the recorders write files often.
        let options = StoreOptions { max_unsealed_bytes: 128 << 10, ..StoreOptions::default() };
        let store = Arc::new(Store::open(dir, options).unwrap());
        let mut options = ClusterOptions::new("127.0.0.1:0".parse().unwrap());
        options.join = join.to_vec();
        let cluster = Cluster::start(&store, options).unwrap();
        Self { store, cluster }
    }

    fn rows(&self) -> Rows {
        let tables = self.store.tables();
        let mut rows = Rows::new();
        for name in tables.catalog().tables.iter().filter(|name| name.database != "_internal") {
            let all_times = i64::MIN..=i64::MAX;
            let Some(view) = tables.view(name, &all_times).unwrap() else { continue };
            let series = view.series_in(&all_times);
            let want = Want::new(&series, &[0]);
            let mut collect = |_: u32, piece: &Piece<'_>| {
                for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
                    let cell = piece.cells[0].and_then(|cells| cells.get(row));
                    let Some(Value::Integer(value)) = cell else { panic!("a row without a value") };
                    let previous = rows.insert((name.name.clone(), *time), value);
                    assert_eq!(previous, None, "twice");
                }
                ControlFlow::Continue(())
            };
            view.read(&want, &mut collect).unwrap();
        }
        rows
    }
}

/// The only writer of one table.
struct TableWriter {
    name: &'static str,
    rng: StdRng,
    /// The latest time so far.
    time: i64,
    /// The values that the table should hold, by time.
    rows: BTreeMap<i64, i64>,
    /// The number of the current step, which is also the value that the step writes.
    steps: i64,
}

impl TableWriter {
    fn new(name: &'static str, seed: u64) -> Self {
        Self { name, rng: StdRng::seed_from_u64(seed), time: 0, rows: BTreeMap::new(), steps: 0 }
    }

    /// Makes one change through a random recorder: mostly a write, rarely a deletion or a drop.
    fn step(&mut self, nodes: &[Node]) {
        let store = &nodes[self.rng.random_range(0..nodes.len())].store;
        let table = TableName::new(self.name);
        self.steps += 1;
        match self.rng.random_range(0..200) {
            0 => {
                store.drop_table(&table).unwrap();
                self.rows.clear();
            }
            1..4 if !self.rows.is_empty() => self.delete_latest_rows(store, &table),
            _ => self.write_rows(store, &table),
        }
    }

    fn delete_latest_rows(&mut self, store: &Store, table: &TableName) {
        let from = self.rng.random_range(0..=self.time);
        let to = self.time;
        let view = || store.tables().view(table, &(0..=to)).unwrap();
        until("it knows the table, too", || view().is_some());
        let series = view().unwrap().series_in(&(0..=to));

        store.delete(table, &series, &(from..=to)).unwrap();
        self.rows.retain(|time, _| !(from..=to).contains(time));
    }

    fn write_rows(&mut self, store: &Store, table: &TableName) {
        let mut batch = store.batch();
        let rows = batch.rows(table);
        let series = rows.series([]);
        let column = rows.column("value", Kind::Integer);
        for _ in 0..self.rng.random_range(1..200) {
            self.time += 1;
            let is_correction = self.rng.random_bool(0.1);
            let time = if is_correction { self.rng.random_range(0..self.time) } else { self.time };
            rows.set(column, Value::Integer(self.steps));
            rows.end(series, time);
            self.rows.insert(time, self.steps);
        }

        let key = IdempotencyKey { text: format!("{} {}", self.name, self.steps), body: None };
        assert_eq!(store.write_once(&mut batch, key).unwrap(), Some(WriteOutcome::Written));
    }
}

fn expected_rows(writers: &[TableWriter]) -> Rows {
    let mut rows = Rows::new();
    for writer in writers {
        for (time, value) in &writer.rows {
            rows.insert((writer.name.to_owned(), *time), *value);
        }
    }
    rows
}

fn start_cluster(dir: &Path) -> Vec<Node> {
    let mut nodes = vec![Node::start(&dir.join("0"), &[])];
    for index in 1..NODES {
        let join = [nodes[0].address()];
        nodes.push(Node::start(&dir.join(index.to_string()), &join));
    }
    until("all count", || {
        let members = nodes[0].store.replicator().unwrap().members();
        members.iter().filter(|member| member.votes && member.answers).count() == NODES
    });
    nodes
}

/// Runs all writers at once, while random recorders flush on their own.
fn write_while_flushing(nodes: &[Node], writers: &mut [TableWriter], rng: &mut StdRng) {
    std::thread::scope(|scope| {
        for writer in writers {
            scope.spawn(move || (0..150).for_each(|_| writer.step(nodes)));
        }
        for _ in 0..rng.random_range(0..20) {
            nodes[rng.random_range(0..NODES)].store.flush().unwrap();
            sleep(Duration::from_millis(rng.random_range(0..40)));
        }
    });
}

/// Closes or crashes a recorder, and starts it again. Returns how many rows it had got in files.
fn restart_random_node(dir: &Path, nodes: &mut Vec<Node>, rng: &mut StdRng) -> u64 {
    let index = rng.random_range(0..NODES);
    let join: Vec<String> = nodes.iter().map(Node::address).collect();
    let Node { store, cluster } = nodes.remove(index);
    let shipped = store.shipped_rows();

    cluster.stop();
    let store = Arc::into_inner(store).unwrap();
    if rng.random_bool(0.5) {
        store.close().unwrap();
    } else {
        store.abandon();
    }

    nodes.insert(index, Node::start(&dir.join(index.to_string()), &join));
    shipped
}

/// Runs four rounds of writes, a comparison and a restart. Returns how many rows came in files.
fn run_scenario(seed: u64) -> u64 {
    let dir = tempfile::tempdir().unwrap();
    let mut nodes = start_cluster(dir.path());
    let mut writers = [
        TableWriter::new("flow", seed * 10 + 1),
        TableWriter::new("level", seed * 10 + 2),
        TableWriter::new("heat", seed * 10 + 3),
    ];
    let mut rng = StdRng::seed_from_u64(seed);

    let mut shipped = 0;
    for _ in 0..4 {
        write_while_flushing(&nodes, &mut writers, &mut rng);

        let expected = expected_rows(&writers);
        for node in &nodes {
            until(&format!("all have the same, seed {seed}"), || node.rows() == expected);
        }

        shipped += restart_random_node(dir.path(), &mut nodes, &mut rng);
    }
    shipped + nodes.iter().map(|node| node.store.shipped_rows()).sum::<u64>()
}

#[test]
fn rows_are_the_same_with_shipped_files() {
    let shipped: u64 = (1..=3).map(run_scenario).sum();

    assert!(shipped > 10_000, "others have made files of {shipped} rows only");
}
