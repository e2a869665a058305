//! Queries over their memory limit spill to disk, or fail with a remedy.
//!
//! The recording is empty, and the statements generate their rows.

use std::sync::mpsc;
use std::time::Duration;

use serde_json::json;
use tidewire_query::{Engine, Format};

use crate::common::{error_message, rows};

/// About 100 MB of rows, last first.
const SORTED: &str = "SELECT value AS v, repeat('x', 200) AS text \
                      FROM generate_series(1, 500000) ORDER BY value DESC";

fn engine_with_48_mib(dir: &tempfile::TempDir) -> Engine {
    tidewire_store::Store::open(dir.path(), Default::default()).unwrap().close().unwrap();
    Engine::open_within(dir.path(), 48 << 20).unwrap()
}

#[test]
fn a_large_sort_spills_to_disk() {
    let dir = tempfile::tempdir().unwrap();
    let mut csv = Vec::new();

    let rows = engine_with_48_mib(&dir).write_blocking(SORTED, Format::Csv, &mut csv).unwrap();

    assert_eq!(rows, 500_000);

    let text = String::from_utf8(csv).unwrap();
    let values =
        text.lines().skip(1).map(|line| line.split(',').next().unwrap().parse::<u32>().unwrap());
    assert!(values.eq((1..=500_000).rev()));
}

/// The wide side does not fit while it is shared out among the join's threads, so several threads
/// spill at once. Whether they overlap is chance, hence the repetitions.
#[test]
fn a_join_whose_threads_spill_at_once_finishes() {
    const REPETITIONS: usize = 5;
    let dir = tempfile::tempdir().unwrap();
    let engine = engine_with_48_mib(&dir);
    let join = "SELECT count(*), max(length(t))
                FROM (SELECT value % 50000 AS v FROM generate_series(1, 200000)) a
                JOIN (SELECT value AS v, repeat('y', 1000) || value AS t
                      FROM generate_series(1, 500000)) b USING (v)";

    let (sender, results) = mpsc::channel();
    std::thread::spawn(move || {
        for _ in 0..REPETITIONS {
            sender.send(rows(&engine, join)).unwrap();
        }
    });

    for _ in 0..REPETITIONS {
        let result = results.recv_timeout(Duration::from_secs(120)).expect("the join finishes");
        assert_eq!(result, json!([[199_996, 1005]]));
    }
}

#[test]
fn a_query_that_cannot_spill_names_a_remedy() {
    let dir = tempfile::tempdir().unwrap();
    let engine = engine_with_48_mib(&dir);
    let join = "SELECT count(*) FROM (SELECT value AS v, repeat('x', 200) AS t
                FROM generate_series(1, 500000)) a JOIN
                (SELECT value AS v, repeat('y', 200) AS t
                FROM generate_series(1, 500000)) b ON a.v = b.v WHERE a.t <> b.t";

    for sql in [SORTED, join] {
        let error = error_message(&engine, sql);
        assert!(error.contains("more than the 48 MiB of memory"), "{error}");
        assert!(error.contains("--memory"), "{error}");
    }

    // The failed queries have released their memory.
    assert_eq!(engine.sql_blocking("SELECT 1 AS one").unwrap().len(), 1);
}
