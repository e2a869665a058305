//! Totals equal a second-by-second model: on one store and on shards, from rows and from rollups.
//!
//! Each seed gives random machines and random statements with time-weighted aggregates. They run on
//! the raw rows, and again after the earlier rows have expired. A result may then be an estimate,
//! but only if it says so and needs more than the whole windows of the rollups.

use std::ops::Range;

use serde_json::json;
use tidewire_query::{Engine, Table};
use tidewire_store::{DATABASE, Store, Value, description};

use super::model::{Groups, Statement, WINDOW};
use super::plant::{Machine, SECONDS};
use super::{expire, roll_up};
use crate::common::{NOON, Random, SECOND, parse_type, publish_from, run_sql};
use crate::shards::cluster::Cluster;

const STATEMENTS: usize = 12;

/// `TIDEWIRE_TOTALS_SEEDS` asks for more plants than these.
const SEEDS: u64 = CHANGES.len() as u64;

/// What gives the machines of a plant a new series now and then. Their totals must not notice.
#[derive(Clone, Copy, PartialEq)]
enum Change {
    Nothing,
    PublisherRestarts,
    NextFile,
    NewFirmware,
    /// Only the table's declaration says that this tag does not identify a machine.
    NextBatch,
}

const CHANGES: [Change; 5] = [
    Change::Nothing,
    Change::PublisherRestarts,
    Change::NextFile,
    Change::NewFirmware,
    Change::NextBatch,
];

/// The rows of a machine as the samples of a topic.
const IDL: &str = "struct Reading {
    @key string line; @key string machine;
    @optional double kw; @optional double kw_bad; @optional string kw_quality;
    @optional boolean running; @optional string product; @optional double kwh;
};";

impl Change {
    /// Only the collection points of a topic are the names of writers.
    fn needs_topic(self) -> bool {
        matches!(self, Self::PublisherRestarts | Self::NextFile)
    }

    /// Writes the rows of some seconds as the machine's series with this number.
    fn record(self, cluster: &Cluster, machine: &Machine, number: usize, seconds: Range<i64>) {
        let seconds = seconds.filter(|second| !machine.row(*second).is_empty());
        let (name, value) = match self {
            Self::Nothing => ("point", machine.name.clone()),
            Self::PublisherRestarts => ("point", format!("{:08x}", 0x3fa2_b1c4 + number)),
            Self::NextFile => ("point", format!("rosbag2_2026_01_31-12_00_00_{number}")),
            Self::NewFirmware => ("firmware", format!("1.{number}")),
            Self::NextBatch => ("batch", format!("b{}", number % 2)),
        };
        if self.needs_topic() {
            return publish_rows(&cluster.alone.store, machine, &value, seconds);
        }
        let tags = [("line", machine.line), ("machine", &machine.name), (name, &value)];
        cluster.write("plant", &tags, seconds.map(|second| NOON + second * SECOND), |time| {
            machine.row((time - NOON) / SECOND)
        });
    }
}

fn publish_rows(store: &Store, machine: &Machine, point: &str, seconds: impl Iterator<Item = i64>) {
    let samples = seconds.map(|second| {
        let mut members = json!({ "line": machine.line, "machine": machine.name });
        for (field, value) in machine.row(second) {
            members[field] = match value {
                Value::Float(number) => json!(number),
                Value::Boolean(flag) => json!(flag),
                Value::Text(text) => json!(text),
                other => panic!("{other:?}"),
            };
        }
        (NOON + second * SECOND, members)
    });
    publish_from(store, point, "plant", &parse_type(IDL, "Reading"), samples);
    store.sync().unwrap();
}

#[test]
fn totals_equal_a_sum_over_each_second() {
    let seeds =
        std::env::var("TIDEWIRE_TOTALS_SEEDS").map_or(SEEDS, |count| count.parse().unwrap());
    let exact_after_expiry: usize = (1..=seeds).map(check_plant).sum();
    assert!(
        exact_after_expiry * 2 > seeds as usize * STATEMENTS,
        "{exact_after_expiry} were exact"
    );
}

/// Writes the rows of the machines to a cluster whose owners change at two random times.
fn record_machines(machines: &[Machine], change: Change, random: &mut Random) -> Cluster {
    let epochs = [random.between(1, 1500), random.between(1600, 3000)];
    let cluster = Cluster::new(epochs.map(|second| NOON + second * SECOND));

    for machine in machines {
        let changes = (0..random.between(1, 5)).map(|_| random.between(0, SECONDS));
        let mut borders: Vec<i64> = changes.chain([0, SECONDS]).collect();
        borders.sort_unstable();

        cluster.stores().for_each(|store| store.seal().unwrap());
        for (number, life) in borders.windows(2).enumerate() {
            change.record(&cluster, machine, number, life[0]..life[1]);
        }
    }

    if change == Change::NextBatch {
        let columns = vec!["line".to_owned(), "machine".to_owned()];
        for store in cluster.stores() {
            description::change(store.dir(), DATABASE, "plant", |table| {
                table.machine = Some(columns.clone())
            })
            .unwrap();
        }
    }
    cluster
}

/// Returns how many statements were exact after rows had expired.
fn check_plant(seed: u64) -> usize {
    println!("seed {seed}");
    let random = &mut Random(seed);
    let machines: Vec<Machine> =
        (0..random.between(1, 4) as usize).map(|number| Machine::new(number, random)).collect();
    let change = CHANGES[seed as usize % CHANGES.len()];
    let cluster = record_machines(&machines, change, random);
    let other =
        if change.needs_topic() { &cluster.alone } else { &cluster.groups[seed as usize % 3] };
    let engines = [&cluster.alone.engine, &other.engine];
    let statements: Vec<Statement> = (0..STATEMENTS).map(|_| Statement::new(random)).collect();
    let expected: Vec<Groups> =
        statements.iter().map(|statement| statement.expected(&machines)).collect();

    for (statement, expected) in statements.iter().zip(&expected) {
        for engine in engines {
            assert_matches_model(statement, &run(engine, statement), expected);
        }
    }

    let border = random.between(SECONDS / 3, SECONDS);
    for store in cluster.stores() {
        roll_up(store, WINDOW as u64);
        expire(store, border);
    }

    println!("rows before second {border} have expired");
    let mut exact = 0;
    for (statement, expected) in statements.iter().zip(&expected) {
        for result in engines.map(|engine| run(engine, statement)) {
            if result.notes().iter().any(|note| note.contains("estimates")) {
                assert!(!statement.needs_only_windows(), "{}", statement.sql());
            } else {
                assert_matches_model(statement, &result, expected);
                exact += 1;
            }
        }
    }

    exact / engines.len()
}

fn run(engine: &Engine, statement: &Statement) -> Table {
    run_sql(engine, &statement.sql())
}

fn assert_matches_model(statement: &Statement, result: &Table, expected: &Groups) {
    let sql = statement.sql();
    let mut found = Groups::new();

    for row in result.rows() {
        let (keys, totals) = row.split_at(statement.key_count());
        let keys = keys.iter().map(|key| key.to_string().replace('"', "")).collect();
        let totals = totals.iter().map(|total| total.as_f64()).collect();
        let duplicate = found.insert(keys, totals);
        assert!(duplicate.is_none(), "{sql}");
    }

    // A group that one side lacks counts as NULL there.
    for (group, totals) in found.iter().chain(expected) {
        for total in 0..totals.len() {
            let [found, expected] = [&found, expected].map(|groups| groups.get(group)?[total]);
            let agrees = match (found, expected) {
                (Some(found), Some(expected)) => (found - expected).abs() < 1e-6,
                (Some(found), None) => statement.may_be_instant(total, found),
                (None, expected) => expected.is_none(),
            };
            assert!(agrees, "{sql}\ntotal {total} of {group:?} is {found:?}, not {expected:?}");
        }
    }
}
