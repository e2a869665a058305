//! Followers that accept the leader's files have the same rows as if each had written its own.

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

impl Node {
    fn start(dir: &Path, join: &[String]) -> Self {
        Cluster::prepare(dir).unwrap();
        let options = StoreOptions { max_unsealed_bytes: 128 << 10, ..StoreOptions::default() };
        let store = Arc::new(Store::open(dir, options).unwrap());
        let mut options = ClusterOptions::new("127.0.0.1:0".parse().unwrap());
        options.join = join.to_vec();
        let cluster = Cluster::start(&store, options).unwrap();
        Self { store, cluster }
    }

    /// Rows by table and time.
    fn rows(&self) -> BTreeMap<(String, i64), i64> {
        let (tables, mut rows) = (self.store.tables(), BTreeMap::new());
        for name in tables.catalog().tables.iter().filter(|name| name.database != "_internal") {
            let all = i64::MIN..=i64::MAX;
            let Some(view) = tables.view(name, &all).unwrap() else { continue };
            let series = view.series_in(&all);
            let want = Want::new(&series, &[0]);
            let mut take = |_: u32, piece: &Piece<'_>| {
                for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
                    let cell = piece.cells[0].and_then(|cells| cells.get(row));
                    let Some(Value::Integer(value)) = cell else { panic!("a row without a value") };
                    let known = rows.insert((name.name.clone(), *time), value);
                    assert_eq!(known, None, "twice");
                }
                ControlFlow::Continue(())
            };
            view.read(&want, &mut take).unwrap();
        }
        rows
    }
}

/// One table, and what has to be in it.
struct Owner {
    name: &'static str,
    rng: StdRng,
    time: i64,
    rows: BTreeMap<i64, i64>,
    steps: i64,
}

impl Owner {
    /// Writes, corrects, deletes or drops, at any recorder.
    fn step(&mut self, nodes: &[Node]) {
        let store = &nodes[self.rng.random_range(0..nodes.len())].store;
        let table = TableName::new(self.name);
        self.steps += 1;
        match self.rng.random_range(0..200) {
            0 => {
                store.drop_table(&table).unwrap();
                self.rows.clear();
            }
            1..4 if !self.rows.is_empty() => {
                let (from, to) = (self.rng.random_range(0..=self.time), self.time);
                let view = || store.tables().view(&table, &(0..=to)).unwrap();
                until("it knows the table, too", || view().is_some());
                let series = view().unwrap().series_in(&(0..=to));
                store.delete(&table, &series, &(from..=to)).unwrap();
                self.rows.retain(|at, _| !(from..=to).contains(at));
            }
            _ => {
                let mut batch = store.batch();
                let rows = batch.rows(&table);
                let (series, column) = (rows.series([]), rows.column("value", Kind::Integer));
                for _ in 0..self.rng.random_range(1..200) {
                    self.time += 1;
                    // Some correct what is there.
                    let again = self.rng.random_bool(0.1);
                    let at = if again { self.rng.random_range(0..self.time) } else { self.time };
                    rows.set(column, Value::Integer(self.steps));
                    rows.end(series, at);
                    self.rows.insert(at, self.steps);
                }
                let key =
                    IdempotencyKey { text: format!("{} {}", self.name, self.steps), body: None };
                assert_eq!(store.write_once(&mut batch, key).unwrap(), Some(WriteOutcome::Written));
            }
        }
    }
}

/// Concurrent writers, while some recorders flush on their own and are restarted. Returns how many rows came in shipped files.
fn run(seed: u64) -> u64 {
    let dir = tempfile::tempdir().unwrap();
    let path = |at: usize| dir.path().join(at.to_string());
    let address_of = |node: &Node| node.cluster.address().to_string();
    let mut nodes = vec![Node::start(&path(0), &[])];
    for at in 1..3 {
        let join = [address_of(&nodes[0])];
        nodes.push(Node::start(&path(at), &join));
    }
    let votes = |node: &Node| {
        node.store
            .replicator()
            .unwrap()
            .members()
            .iter()
            .filter(|it| it.votes && it.answers)
            .count()
    };
    until("all count", || votes(&nodes[0]) == 3);
    let owner = |(name, at): (&'static str, u64)| Owner {
        name,
        rng: StdRng::seed_from_u64(seed * 10 + at),
        time: 0,
        rows: BTreeMap::new(),
        steps: 0,
    };
    let mut owners = [("flow", 1), ("level", 2), ("heat", 3)].map(owner);
    let (mut rng, mut taken) = (StdRng::seed_from_u64(seed), 0);
    for _ in 0..4 {
        std::thread::scope(|scope| {
            for owner in &mut owners {
                let nodes = &nodes;
                scope.spawn(move || (0..150).for_each(|_| owner.step(nodes)));
            }
            for _ in 0..rng.random_range(0..20) {
                nodes[rng.random_range(0..3)].store.flush().unwrap();
                sleep(Duration::from_millis(rng.random_range(0..40)));
            }
        });
        let expected: BTreeMap<(String, i64), i64> = owners
            .iter()
            .flat_map(|it| it.rows.iter().map(|(at, value)| ((it.name.to_owned(), *at), *value)))
            .collect();
        for node in &nodes {
            until(&format!("all have the same, seed {seed}"), || node.rows() == expected);
        }
        let (at, join) = (rng.random_range(0..3), nodes.iter().map(address_of).collect::<Vec<_>>());
        let Node { store, cluster } = nodes.remove(at);
        taken += store.shipped_rows();
        cluster.stop();
        let store = Arc::into_inner(store).unwrap();
        match rng.random_bool(0.5) {
            true => store.close().unwrap(),
            // As if it had been killed.
            false => store.abandon(),
        }
        nodes.insert(at, Node::start(&path(at), &join));
    }
    taken + nodes.iter().map(|node| node.store.shipped_rows()).sum::<u64>()
}

#[test]
fn rows_are_the_same_with_shipped_files() {
    let taken: u64 = (1..=3).map(run).sum();
    assert!(taken > 10_000, "others have made files of {taken} rows only");
}
