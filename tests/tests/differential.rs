//! Generated SQL has the same results as in DuckDB. `tests/differential` has the generator, and
//! `make differential` runs it for longer.

use tidewire_tests::{Peer, binary};

const STATEMENTS: &str = "500";

fn compare(seed: &str) {
    let mut python = Peer::python("../differential/run.py");
    python.arg(binary()).args(["--seed", seed, "--statements", STATEMENTS]);
    assert!(python.status().unwrap().success(), "the output has the statements that differ");
}

#[test]
fn results_equal_those_of_duckdb() {
    compare("2");
}

#[test]
fn results_with_rollups_equal_those_of_duckdb() {
    compare("1");
}
