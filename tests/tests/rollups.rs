//! Rollups (downsampling) in a real server: late rows, `kill -9` and a restart.
//!
//! The table `pump` is rolled up by the minute. Its rows begin at the Unix time 1767225600, which
//! is midnight of 2026-01-01.

use std::time::{Duration, Instant};

use tidewire_tests::{Server, TIMEOUT, cli, text};

/// Repeats a query until it has the expected result: rollups follow within seconds.
fn await_result(server: &Server, sql: &str, expected: &str) {
    let started = Instant::now();
    loop {
        let (_, found) = Server::get_csv(&server.http, sql).unwrap();
        if found == expected {
            return;
        }
        assert!(started.elapsed() < TIMEOUT, "{sql}\n{found}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[test]
fn rollups_stay_correct_with_late_rows_and_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let start =
        || Server::serve_with(dir.path(), &["--http", "127.0.0.1:0", "--rollup", "pump=1min:30y"]);
    let server = start();

    // Two rows fall into the first minute.
    server.write_lines(
        "pump,site=oslo bar=1 1767225600000000000\npump,site=oslo bar=4 1767225630000000000",
    );
    let sql = "SELECT count_bar, max_bar, mean_bar FROM \"tidewire.rollup_1m.pump\" ORDER BY time";
    await_result(&server, sql, "count_bar,max_bar,mean_bar\n2,4,2.5\n");

    // A late row changes the first minute, and another row opens the second one.
    server.write_lines(
        "pump,site=oslo bar=7 1767225645000000000\npump,site=oslo bar=9 1767225700000000000",
    );
    await_result(&server, sql, "count_bar,max_bar,mean_bar\n3,7,4\n1,9,9\n");

    // The server is killed right after a row for the second minute.
    server.write_lines("pump,site=oslo bar=10 1767225701000000000");
    server.process.signal(libc::SIGKILL);
    drop(server);
    let server = start();
    await_result(&server, sql, "count_bar,max_bar,mean_bar\n3,7,4\n2,10,9.5\n");

    // A query of the table itself uses the rollup.
    let totals = "SELECT max(bar) AS most, avg(bar) AS mean FROM pump";
    await_result(&server, totals, "most,mean\n10,6.2\n");
    let params = [("q", format!("EXPLAIN {totals}"))];
    let (_, plan) = Server::client(&server.http).get("/api/v1/sql", &params).unwrap();
    assert!(String::from_utf8_lossy(&plan).contains("rollup_1m.pump"), "the plan names it");
}

#[test]
fn rows_that_have_expired_at_start_up_are_rolled_up_first() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("pump.lp");
    let run = dir.path().join("run");
    let lines = (1..=101).map(|row| format!("pump turns={row}i {}\n", 1_767_225_600 + row * 7));
    std::fs::write(&file, lines.collect::<String>()).unwrap();
    cli(&["import", text(&file), "-d", text(&run)]).succeeds();
    cli(&["compact", text(&run)]).succeeds();

    let server = Server::serve_with(
        &run,
        &["--http", "127.0.0.1:0", "--keep", "1d", "--rollup", "1min:30y"],
    );

    await_result(&server, "SELECT count(*) AS n FROM pump", "n\n0\n");
    // Aggregates of an integer column share their cast.
    let sql = "SELECT count(turns) AS n, avg(turns) AS mean, \
               abs(median(turns) - 51) < 1.1 AS a, \
               abs(approx_median(turns) - 51) < 1.1 AS b \
               FROM pump";
    await_result(&server, sql, "n,mean,a,b\n101,51,true,true\n");
}
