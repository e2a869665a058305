//! `tidewire query` and `tidewire sql` among the tools of a shell: line ends, pipes, terminals, Ctrl-C, and no files left behind.

use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use tidewire_tests::{Child, CommandOutput, Peer, Recording, Server, TIMEOUT, binary, text, until};
use tidewire_types::sensor::Temperature;

/// Spills to disk while it sorts, and has a long result.
const LARGE: &str =
    "SELECT a.value, repeat('x', 200) FROM generate_series(1, 3000000) a ORDER BY 1 DESC";

fn recording(dir: &Path) {
    let store = Recording::open(dir);
    Recording::append(&store, "Kühlraum", 2_000, 1_000_000, |i| Temperature {
        point: "Halle 3/Süd".into(),
        celsius: i as f64 / 8.0,
    });
    store.close().unwrap();
}

fn entries(dir: &Path) -> usize {
    std::fs::read_dir(dir).unwrap().count()
}

#[test]
fn a_result_compares_equal_in_a_shell() {
    let scratch = tempfile::tempdir().unwrap();
    recording(scratch.path());
    let script = r#"n=$("$0" query -d "$1" 'SELECT count(*) FROM "Kühlraum"' --format csv | tail -n 1)
        [ "$n" = 2000 ] || { echo "$n" | od -c; exit 1; }
        "$0" query -d "$1" 'SELECT * FROM "Kühlraum"' --format csv | head -n 1"#;
    let mut shell = Command::new("sh");
    let output =
        CommandOutput::of(shell.args(["-c", script]).arg(binary()).arg(scratch.path())).succeeds();
    assert_eq!(output.out, "time,point,celsius\n");
    assert_eq!(output.err, "");
}

#[test]
fn a_cancelled_query_leaves_no_spill_files() {
    let scratch = tempfile::tempdir().unwrap();
    let (dir, files) = (scratch.path().join("run"), scratch.path().join("tmp"));
    recording(&dir);
    std::fs::create_dir(&files).unwrap();
    let sort = || {
        let mut command = Command::new(binary());
        let memory = ["--memory", "64MiB", "--format", "csv"];
        command.args(["query", "-d", text(&dir), LARGE]).args(memory).env("TMPDIR", &files);
        command
    };
    for signal in [libc::SIGINT, libc::SIGTERM] {
        let mut query = Child::spawn(&mut sort());
        until("the sort spills", || {
            let own = std::fs::read_dir(&files).unwrap().flatten().map(|entry| entry.path());
            let inner = own.flat_map(|dir| std::fs::read_dir(dir).into_iter().flatten().flatten());
            inner.map(|entry| entry.path()).any(|dir| dir.is_dir() && entries(&dir) > 0)
        });
        query.signal(signal);
        assert_eq!(query.wait(TIMEOUT).code(), Some(128 + signal));
        assert_eq!(entries(&files), 0);
    }
    // A query whose standard output is closed exits quietly.
    let mut query = sort().stdout(Stdio::piped()).spawn().unwrap();
    let mut out = std::io::BufReader::new(query.stdout.take().unwrap());
    let mut line = String::new();
    std::io::BufRead::read_line(&mut out, &mut line).unwrap();
    drop(out);
    assert!(query.wait().unwrap().success());
    assert_eq!(entries(&files), 0);
}

/// A query that runs until it is cancelled.
const ENDLESS: &str = "SELECT count(a.value * b.value) FROM generate_series(1, 10000000) a, generate_series(1, 10000000) b;\n";

/// Runs `tidewire sql` in a terminal. Each step waits for one string and types another.
fn typed(dir: &Path, home: &Path, steps: &Value) -> String {
    let mut terminal = Peer::python("terminal.py");
    terminal.arg(steps.to_string()).arg(binary()).args(["sql", "-d", text(dir)]);
    CommandOutput::of(terminal.env("XDG_STATE_HOME", home).env("TERM", "xterm")).succeeds().out
}

#[test]
fn at_a_terminal_statements_are_typed_stopped_completed_and_remembered() {
    let scratch = tempfile::tempdir().unwrap();
    let (dir, home) = (scratch.path().join("run"), scratch.path().join("home"));
    recording(&dir);
    let steps = json!([
        ["run=> ", "SELECT 40 +\n"],
        ["run-> ", "2 AS answer;\n"],
        ["(1 row)", ""],
        ["run=> ", "SELEC 1;\n"],
        ["error: ", ""],
        ["run=> ", ENDLESS],
        ["generate_series(1, 10000000) b;", ["\u{3}"]],
        ["stopped", ""],
        ["run=> ", "\\d Küh\t\n"],
        ["celsius", ""],
        ["run=> ", "SELECT time, cel\t FROM Küh\t LIMIT 50;\n"],
        ["(50 rows)", ""],
        ["run=> ", "\\chart\n"],
        ["00:00:00.049", ""],
        ["run=> ", "\\x\n"],
        ["is on", ""],
        ["run=> ", "SELECT 6 * 7 AS answer \\watch 0.1\n"],
        ["answer │ 42", ["\u{3}"]],
        ["run=> ", "\\influxql\n"],
        ["influxql=> ", "SELECT count(celsius) FROM \"Kühlraum\";\n"],
        ["count │ 2000", ""],
        ["influxql=> ", "\\q\n"],
    ]);
    typed(&dir, &home, &steps);
    // The next session knows what was typed in this one: the last but one is InfluxQL.
    let steps = json!([
        ["run=> ", "\u{1b}[A\u{1b}[A\u{1b}[A\u{1b}[A\n"],
        ["42", ["\u{3}"]],
        ["run=> ", "\u{4}"]
    ]);
    typed(&dir, &home, &steps);
}

#[test]
fn on_a_pipe_statements_come_without_a_prompt_from_a_folder_or_a_server() {
    let scratch = tempfile::tempdir().unwrap();
    let server = Server::serve(scratch.path());
    server.write_lines("pump,site=oslo flow=1.5 1000000000");
    let cli = |source: [&str; 2], statements: &str| {
        let script = r#"printf '%s' "$1" | "$0" sql --format csv "$2" "$3""#;
        let mut shell = Command::new("sh");
        CommandOutput::of(shell.args(["-c", script]).arg(binary()).arg(statements).args(source))
    };
    let url = format!("http://{}", server.http);
    let some = "SELECT flow FROM pump; -- and\nSELECT site\nFROM pump";
    for source in [["-d", text(scratch.path())], ["--server", &url]] {
        let output = cli(source, some).succeeds();
        assert_eq!((&*output.out, &*output.err), ("flow\n1.5\nsite\noslo\n", ""));
        // An invalid statement does not affect the others.
        let output = cli(source, "SELECT flo FROM pump;\n\\nothing\nSELECT 1 AS one;").fails(1);
        assert_eq!(output.out, "one\n1\n");
        output.stderr_contains(&["no column \"flo\"", "\\nothing"]);
    }
    for format in ["table", "csv", "json"] {
        let run = |source: [&str; 2]| {
            let mut query = Command::new(binary());
            CommandOutput::of(
                query.args(["query", "--format", format, "SELECT * FROM pump"]).args(source),
            )
            .succeeds()
            .out
        };
        assert_eq!(run(["--server", &url]), run(["-d", text(scratch.path())]), "{format}");
    }
}
