//! Rollups (downsampling) in a real server: late rows, `kill -9` and a restart.

use std::time::{Duration, Instant};

use tidewire_tests::{TIMEOUT, Web, say, text};

/// Repeats a query until it has the expected result: rollups follow within seconds.
fn comes(web: &Web, sql: &str, expected: &str) {
    let begun = Instant::now();
    loop {
        let (_, found) = Web::get_csv(&web.http, sql).unwrap();
        if found == expected {
            return;
        }
        assert!(begun.elapsed() < TIMEOUT, "{sql}\n{found}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[test]
fn a_server_keeps_its_rollups_right() {
    let dir = tempfile::tempdir().unwrap();
    let start =
        || Web::serve_with(dir.path(), &["--http", "127.0.0.1:0", "--rollup", "pump=1min:30y"]);
    let web = start();
    // 2026-01-01, from midnight on.
    web.write_lines(
        "pump,site=oslo bar=1 1767225600000000000\npump,site=oslo bar=4 1767225630000000000",
    );
    let sql = "SELECT count_bar, max_bar, mean_bar FROM \"tidewire.rollup_1m.pump\" ORDER BY time";
    comes(&web, sql, "count_bar,max_bar,mean_bar\n2,4,2.5\n");
    web.write_lines(
        "pump,site=oslo bar=7 1767225645000000000\npump,site=oslo bar=9 1767225700000000000",
    );
    comes(&web, sql, "count_bar,max_bar,mean_bar\n3,7,4\n1,9,9\n");

    web.write_lines("pump,site=oslo bar=10 1767225701000000000");
    web.server.signal(libc::SIGKILL);
    drop(web);
    let web = start();
    comes(&web, sql, "count_bar,max_bar,mean_bar\n3,7,4\n2,10,9.5\n");
    let all = "SELECT max(bar) AS most, avg(bar) AS mean FROM pump";
    comes(&web, all, "most,mean\n10,6.2\n");
    let question = [("q", format!("EXPLAIN {all}"))];
    let (_, plan) = Web::client(&web.http).get("/api/v1/sql", &question).unwrap();
    assert!(String::from_utf8_lossy(&plan).contains("rollup_1m.pump"), "the plan names it");
}

#[test]
fn rows_that_are_too_old_when_a_server_starts_go_into_its_rollups_first() {
    let dir = tempfile::tempdir().unwrap();
    let (file, run) = (dir.path().join("pump.lp"), dir.path().join("run"));
    let lines = (1..=101).map(|row| format!("pump turns={row}i {}\n", 1_767_225_600 + row * 7));
    std::fs::write(&file, lines.collect::<String>()).unwrap();
    say(&["import", text(&file), "-d", text(&run)]).succeeds();
    say(&["compact", text(&run)]).succeeds();
    let web =
        Web::serve_with(&run, &["--http", "127.0.0.1:0", "--keep", "1d", "--rollup", "1min:30y"]);
    comes(&web, "SELECT count(*) AS n FROM pump", "n\n0\n");
    // Aggregates of an integer column share their cast.
    let sql = "SELECT count(turns) AS n, avg(turns) AS mean, abs(median(turns) - 51) < 1.1 AS a, abs(approx_median(turns) - 51) < 1.1 AS b FROM pump";
    comes(&web, sql, "n,mean,a,b\n101,51,true,true\n");
}
