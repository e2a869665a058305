//! `tidewire query` and `tidewire sql` among the tools of a shell: line ends, pipes, terminals,
//! Ctrl-C, and no files left behind.
//!
//! Most tests use a recording of one topic whose name is not ASCII. `terminal.py` provides the
//! terminal.

use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use tidewire_tests::{
    Child, CommandOutput, Peer, Recording, Server, TIMEOUT, binary, cli, text, until,
};
use tidewire_types::sensor::Temperature;

// What a terminal sends for each key.
const CTRL_C: &str = "\u{3}";
const CTRL_D: &str = "\u{4}";
const UP: &str = "\u{1b}[A";

/// This query spills to disk while it sorts, and has a long result.
const LARGE_SORT: &str =
    "SELECT a.value, repeat('x', 200) FROM generate_series(1, 3000000) a ORDER BY 1 DESC";

/// Records 2,000 temperatures, a millisecond apart, on the topic `Kühlraum`.
fn record_cold_room(dir: &Path) {
    let store = Recording::open(dir);
    Recording::append(&store, "Kühlraum", 2_000, 1_000_000, |i| Temperature {
        point: "Halle 3/Süd".into(),
        celsius: i as f64 / 8.0,
    });
    store.close().unwrap();
}

fn count_entries(dir: &Path) -> usize {
    std::fs::read_dir(dir).unwrap().count()
}

#[test]
fn a_result_compares_equal_in_a_shell() {
    let scratch = tempfile::tempdir().unwrap();
    record_cold_room(scratch.path());
    let script = r#"n=$("$0" query -d "$1" 'SELECT count(*) FROM "Kühlraum"' --format csv | tail -n 1)
        [ "$n" = 2000 ] || { echo "$n" | od -c; exit 1; }
        "$0" query -d "$1" 'SELECT * FROM "Kühlraum"' --format csv | head -n 1"#;

    let mut shell = Command::new("sh");
    let output =
        CommandOutput::of(shell.args(["-c", script]).arg(binary()).arg(scratch.path())).succeeds();

    assert_eq!(output.out, "time,point,celsius\n");
    assert_eq!(output.err, "");
}

/// Whether a query has spilled into `temp_dir`. Its files lie two folders below that.
fn has_spill_files(temp_dir: &Path) -> bool {
    let outer = std::fs::read_dir(temp_dir).unwrap().flatten().map(|entry| entry.path());
    let inner = outer.flat_map(|dir| std::fs::read_dir(dir).into_iter().flatten().flatten());
    inner.map(|entry| entry.path()).any(|dir| dir.is_dir() && count_entries(&dir) > 0)
}

#[test]
fn a_cancelled_query_leaves_no_spill_files() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("run");
    let temp_dir = scratch.path().join("tmp");
    record_cold_room(&dir);
    std::fs::create_dir(&temp_dir).unwrap();
    let sort = || {
        let mut command = Command::new(binary());
        let memory = ["--memory", "64MiB", "--format", "csv"];
        command.args(["query", "-d", text(&dir), LARGE_SORT]).args(memory).env("TMPDIR", &temp_dir);
        command
    };

    for signal in [libc::SIGINT, libc::SIGTERM] {
        let mut query = Child::spawn(&mut sort());
        until("the sort spills", || has_spill_files(&temp_dir));
        query.signal(signal);
        assert_eq!(query.wait(TIMEOUT).code(), Some(128 + signal));
        assert_eq!(count_entries(&temp_dir), 0);
    }

    // A query whose standard output is closed exits quietly.
    let mut query = sort().stdout(Stdio::piped()).spawn().unwrap();
    let mut out = std::io::BufReader::new(query.stdout.take().unwrap());
    let mut line = String::new();
    std::io::BufRead::read_line(&mut out, &mut line).unwrap();
    drop(out);
    assert!(query.wait().unwrap().success());
    assert_eq!(count_entries(&temp_dir), 0);
}

/// A query that runs until it is cancelled.
const ENDLESS_QUERY: &str = "SELECT count(a.value * b.value) \
                       FROM generate_series(1, 10000000) a, generate_series(1, 10000000) b;\n";

/// Runs `tidewire sql` in a terminal. Each step waits for one string and types another. Keys in a
/// list are repeated until the next step's string appears.
fn type_into_shell(source: [&str; 2], home: &Path, steps: &Value) -> String {
    let mut terminal = Peer::python("terminal.py");
    terminal.arg(steps.to_string()).arg(binary()).arg("sql").args(source);
    CommandOutput::of(terminal.env("XDG_STATE_HOME", home).env("TERM", "xterm")).succeeds().out
}

#[test]
fn at_a_terminal_statements_are_typed_stopped_completed_and_remembered() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("run");
    let home = scratch.path().join("home");
    record_cold_room(&dir);

    let steps = json!([
        // A statement of two lines, and an invalid one.
        ["run=> ", "SELECT 40 +\n"],
        ["run-> ", "2 AS answer;\n"],
        ["(1 row)", ""],
        ["run=> ", "SELEC 1;\n"],
        ["error: ", ""],
        // Ctrl-C stops the query, and not the shell.
        ["run=> ", ENDLESS_QUERY],
        ["generate_series(1, 10000000) b;", [CTRL_C]],
        ["stopped", ""],
        // Tab completes tables and columns.
        ["run=> ", "\\d Küh\t\n"],
        ["celsius", ""],
        ["run=> ", "SELECT time, cel\t FROM Küh\t LIMIT 50;\n"],
        ["(50 rows)", ""],
        // A chart of that result, the expanded display, and a repeated query.
        ["run=> ", "\\chart\n"],
        ["00:00:00.049", ""],
        ["run=> ", "\\x\n"],
        ["is on", ""],
        ["run=> ", "SELECT 6 * 7 AS answer \\watch 0.1\n"],
        ["answer │ 42", [CTRL_C]],
        // Another language.
        ["run=> ", "\\influxql\n"],
        ["influxql=> ", "SELECT count(celsius) FROM \"Kühlraum\";\n"],
        ["count │ 2000", ""],
        ["influxql=> ", "\\q\n"],
    ]);
    type_into_shell(["-d", text(&dir)], &home, &steps);

    // The next session has this one's history, in which the repeated query is four entries back.
    let recall = format!("{}\n", UP.repeat(4));
    let steps = json!([["run=> ", recall], ["42", [CTRL_C]], ["run=> ", CTRL_D]]);
    type_into_shell(["-d", text(&dir)], &home, &steps);
}

#[test]
fn on_a_pipe_statements_come_without_a_prompt_from_a_folder_or_a_server() {
    let scratch = tempfile::tempdir().unwrap();
    let server = Server::serve(scratch.path());
    server.write_lines("pump,site=oslo flow=1.5 1000000000");
    let pipe_to_sql = |source: [&str; 2], statements: &str| {
        let script = r#"printf '%s' "$1" | "$0" sql --format csv "$2" "$3""#;
        let mut shell = Command::new("sh");
        CommandOutput::of(shell.args(["-c", script]).arg(binary()).arg(statements).args(source))
    };
    let url = format!("http://{}", server.http);
    let valid_statements = "SELECT flow FROM pump; -- and\nSELECT site\nFROM pump";

    for source in [["-d", text(scratch.path())], ["--server", &url]] {
        let output = pipe_to_sql(source, valid_statements).succeeds();
        assert_eq!((&*output.out, &*output.err), ("flow\n1.5\nsite\noslo\n", ""));

        // An invalid statement does not affect the others.
        let output =
            pipe_to_sql(source, "SELECT flo FROM pump;\n\\nothing\nSELECT 1 AS one;").fails(1);
        assert_eq!(output.out, "one\n1\n");
        output.stderr_contains(&["no column \"flo\"", "\\nothing"]);
    }

    // Each format is the same from a server as from its folder.
    for format in ["table", "csv", "json"] {
        let run = |source: [&str; 2]| {
            let mut query = Command::new(binary());
            query.args(["query", "--format", format, "SELECT * FROM pump"]).args(source);
            CommandOutput::of(&mut query).succeeds().out
        };
        assert_eq!(run(["--server", &url]), run(["-d", text(scratch.path())]), "{format}");
    }
}

/// A server with three rows of an oven, and its URL.
fn serve_oven(dir: &Path) -> (Server, String) {
    let server = Server::serve(dir);
    server.write_lines("oven,line=a temp=180 1\noven,line=a temp=3276.7 2\noven,line=b temp=181 3");
    let url = format!("http://{}", server.http);
    (server, url)
}

fn oven_rows(url: &str) -> String {
    cli(&["query", "--server", url, "-f", "csv", "SELECT * FROM oven ORDER BY time"]).succeeds().out
}

#[test]
fn a_correction_shows_its_effect_and_runs_only_with_yes() {
    let scratch = tempfile::tempdir().unwrap();
    let (_server, url) = serve_oven(scratch.path());

    for (statement, effect, outcome) in [
        ("DELETE FROM oven WHERE temp > 1000", "deletes 1 row from `oven`", "deleted 1 row"),
        ("UPDATE oven SET line = 'c'", "sets `line` to 'c' in 2 rows of `oven`", "done"),
        ("alter table oven rename temp to celsius;", "renames `temp` to `celsius`", "done"),
        ("DELETE FROM oven WHERE time < 2", "deletes 1 row from `oven`", "deleted 1 row"),
    ] {
        let before = oven_rows(&url);
        cli(&["query", "--server", &url, statement]).fails_with(2, &[effect, "--yes"]);
        assert_eq!(oven_rows(&url), before, "{statement}");

        let output = cli(&["query", "--server", &url, "--yes", statement]).succeeds();
        assert_eq!(output.out.trim(), outcome);
        output.stderr_contains(&[effect]);
        assert_ne!(oven_rows(&url), before, "{statement}");
    }
    assert_eq!(oven_rows(&url), "time,line,celsius\n1970-01-01T00:00:00.000000003Z,c,181\n");
}

#[test]
fn a_doubtful_correction_changes_nothing() {
    let scratch = tempfile::tempdir().unwrap();
    let (server, url) = serve_oven(scratch.path());
    let before = oven_rows(&url);

    for (statement, code, complaint) in [
        ("DELETE FROM oven WHERE lnie != 'a'", 1, "no tag `lnie`"),
        ("DELETE FROM oven WHERE time < now() - interval '1 day'", 1, "InfluxQL"),
        ("DELETE FROM oven WHERE temp > 1000; DROP DATABASE tidewire", 2, "one statement"),
        ("DELETE FROM ovne WHERE temp > 1000", 1, "no table `ovne`"),
        ("DELETE FROM autogen.oven", 2, "--db"),
        ("ALTER TABLE oven ALTER temp TYPE integer", 1, "3276.7"),
    ] {
        cli(&["query", "--server", &url, "--yes", statement]).fails_with(code, &[complaint]);
    }
    cli(&["query", "--server", &url, "--yes", "--db", "other", "DELETE FROM oven"])
        .fails_with(1, &["other"]);
    cli(&["query", "-d", text(scratch.path()), "DELETE FROM oven"]).fails_with(1, &["--server"]);
    for method in ["GET", "POST"] {
        let request = format!("{method} /query?dry_run=true&q=DROP+MEASUREMENT+oven");
        let (_, body) = server.call(&request, &[], "");
        assert!(body.contains("no dry run"), "{body}");
    }

    assert_eq!(oven_rows(&url), before);
}

#[test]
fn at_a_terminal_a_correction_asks_first() {
    let scratch = tempfile::tempdir().unwrap();
    let (_server, url) = serve_oven(&scratch.path().join("run"));

    let steps = json!([
        ["=> ", "DELETE FROM oven;\n"],
        ["deletes 3 rows", ""],
        ["[y/N] ", "\n"],
        ["nothing was changed", ""],
        ["=> ", "DELETE FROM oven WHERE line = 'a';\n"],
        ["[y/N] ", "y\n"],
        ["deleted 2 rows", ""],
        ["=> ", CTRL_D],
    ]);
    type_into_shell(["--server", &url], &scratch.path().join("home"), &steps);

    assert_eq!(oven_rows(&url).lines().count(), 2);
}
