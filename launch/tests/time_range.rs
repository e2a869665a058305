//! `--from` and `--to` select from a recording.

use serde_json::Value;

use crate::common::{command, exits_with};

#[test]
fn forecast_and_view_take_a_time_range_and_backup_says_that_it_does_not() {
    let dir = tempfile::tempdir().unwrap();
    let run = |line: &str| {
        command(&line.split(' ').collect::<Vec<_>>()).current_dir(&dir).output().unwrap()
    };
    // Two days of minutes, from 2026-01-01.
    let (start, day) = (1_767_225_600_i64, 86_400);
    let rows: String =
        (0..2880).map(|it| format!("{},{}\n", start + it * 60, it * it % 997)).collect();
    std::fs::write(dir.path().join("tank.csv"), format!("time,level\n{rows}")).unwrap();
    exits_with(0, &run("import tank.csv -d run"));

    let output = run("forecast -d run --to 2026-01-02 --json");
    exits_with(0, &output);
    let all: Value = serde_json::from_slice(&output.stdout).unwrap();
    let made = all[0]["made_ns"].as_i64().unwrap() / 1_000_000_000;
    assert!((start + day - 120..=start + day).contains(&made), "{all}");

    let saved = |range: &str| {
        exits_with(0, &run(&format!("view -d run --save a.rrd{range}")));
        dir.path().join("a.rrd").metadata().unwrap().len()
    };
    let whole = saved("");
    assert!(saved(" --from 2026-01-02T23:50:00Z") < whole * 3 / 4);
    assert!(saved(" --to 2026-01-01T00:10:00Z") < whole * 3 / 4);
    for line in ["view --from 1h", "forecast tank.csv --to 1h"] {
        assert!(exits_with(2, &run(line)).contains("name it with -d"), "{line}");
    }

    let warns = |line: &str| exits_with(0, &run(line)).contains("older spelling");
    assert!(warns("backup -d run --to 2026-12-29"));
    assert!(!warns("backup -d run --to 2026-12-29"));
    assert!(!warns("backup -d run --repository 2026-12-30"));
}
