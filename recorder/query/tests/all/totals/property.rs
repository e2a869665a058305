//! Totals equal a second-by-second model: on one store and on shards, from rows and from rollups.
//!
//! Each seed gives random machines and random statements with time-weighted aggregates. They run on
//! the raw rows, and again after the earlier rows have expired. A result may then be an estimate,
//! but only if it says so and needs more than the whole windows of the rollups.

use tidewire_query::{Engine, Table};

use super::model::{Groups, Statement, WINDOW};
use super::plant::{Machine, SECONDS};
use super::{expire, roll_up};
use crate::common::{NOON, Random, SECOND, run_sql};
use crate::shards::cluster::Cluster;

const STATEMENTS: usize = 12;

/// `TIDEWIRE_TOTALS_SEEDS` asks for more plants than these.
const SEEDS: u64 = 4;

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
fn record_machines(machines: &[Machine], random: &mut Random) -> Cluster {
    let epochs = [random.between(1, 1500), random.between(1600, 3000)];
    let cluster = Cluster::new(epochs.map(|second| NOON + second * SECOND));

    for machine in machines {
        let seconds = (0..SECONDS).filter(|second| !machine.row(*second).is_empty());
        let tags = [("line", machine.line), ("point", &machine.name)];
        cluster.stores().for_each(|store| store.seal().unwrap());
        cluster.write("plant", &tags, seconds.map(|second| NOON + second * SECOND), |time| {
            machine.row((time - NOON) / SECOND)
        });
    }

    cluster
}

/// Returns how many statements were exact after rows had expired.
fn check_plant(seed: u64) -> usize {
    println!("seed {seed}");
    let random = &mut Random(seed);
    let machines: Vec<Machine> =
        (0..random.between(1, 4) as usize).map(|number| Machine::new(number, random)).collect();
    let cluster = record_machines(&machines, random);
    let engines = [&cluster.alone.engine, &cluster.groups[seed as usize % 3].engine];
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
