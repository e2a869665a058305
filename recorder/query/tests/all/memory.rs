//! Queries over their memory limit spill to disk, or fail with a remedy.
//!
//! The recording is empty, and the statements generate their rows.

use tidewire_query::{Engine, Format};

use crate::common::error_message;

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
