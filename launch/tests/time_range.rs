//! `--from` and `--to` select from a recording, which here is two days of an imported CSV file.

use std::path::Path;
use std::process::Output;

use tidewire_tests::process::{command_from_line, exits_with, json_of, write_file};

/// 2026-01-01, in seconds since 1970.
const FIRST_DAY: i64 = 1_767_225_600;
const SECOND_DAY: i64 = FIRST_DAY + 86_400;

fn run(dir: &Path, line: &str) -> Output {
    command_from_line(line).current_dir(dir).output().unwrap()
}

#[test]
fn forecast_and_view_take_a_time_range_and_backup_says_that_it_does_not() {
    let dir = tempfile::tempdir().unwrap();
    import_two_days_of_minutes(dir.path());

    forecast_is_made_at_the_end_of_the_range(dir.path());
    view_saves_only_the_range(dir.path());
    a_range_needs_a_recording(dir.path());
    backup_warns_that_to_names_a_repository(dir.path());
}

fn import_two_days_of_minutes(dir: &Path) {
    let mut csv = String::from("time,level\n");
    for minute in 0..2880 {
        let noise = minute * minute % 997;
        csv += &format!("{},{noise}\n", FIRST_DAY + minute * 60);
    }

    write_file(dir, "tank.csv", &csv);
    exits_with(0, &run(dir, "import tank.csv -d run"));
}

fn forecast_is_made_at_the_end_of_the_range(dir: &Path) {
    let forecasts = json_of(&run(dir, "forecast -d run --to 2026-01-02 --json"));

    let made_at = forecasts[0]["made_ns"].as_i64().unwrap() / 1_000_000_000;
    assert!((SECOND_DAY - 120..=SECOND_DAY).contains(&made_at), "{forecasts}");
}

fn view_saves_only_the_range(dir: &Path) {
    let saved_bytes = |range: &str| {
        exits_with(0, &run(dir, &format!("view -d run --save a.rrd{range}")));
        dir.join("a.rrd").metadata().unwrap().len()
    };
    let whole = saved_bytes("");

    assert!(saved_bytes(" --from 2026-01-02T23:50:00Z") < whole * 3 / 4);
    assert!(saved_bytes(" --to 2026-01-01T00:10:00Z") < whole * 3 / 4);
}

fn a_range_needs_a_recording(dir: &Path) {
    for line in ["view --from 1h", "forecast tank.csv --to 1h"] {
        assert!(exits_with(2, &run(dir, line)).contains("name it with -d"), "{line}");
    }
}

/// For `backup`, `--to` is the older spelling of `--repository`.
fn backup_warns_that_to_names_a_repository(dir: &Path) {
    let warns = |line: &str| exits_with(0, &run(dir, line)).contains("older spelling");

    assert!(warns("backup -d run --to 2026-12-29"));

    // Now a repository of that name exists.
    assert!(!warns("backup -d run --to 2026-12-29"));
    assert!(!warns("backup -d run --repository 2026-12-30"));
}
