//! A user's own file: served directly, imported beside a running recorder, and passed through pipes
//! as `-`.
//!
//! The tests type lines of bash in a scratch folder, which mostly holds [`TANK`] as `tank.csv`.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::json;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, CommandOutput, Server, binary, query, scratch, text, tidewire};

const TANK: &str =
    "time,level\n2026-05-01T00:00:00.000000000Z,41.5\n2026-05-01T00:01:00.000000000Z,42.5\n";

/// Runs a line of bash in a folder, which also holds the cache.
fn shell(dir: &Path, line: &str) -> CommandOutput {
    let script = format!("set -eo pipefail; tidewire() {{ \"$TIDEWIRE\" \"$@\"; }}; {line}");
    let mut bash = Command::new("bash");
    bash.args(["-c", &script]).current_dir(dir);
    CommandOutput::of(bash.env("TIDEWIRE", binary()).env("XDG_CACHE_HOME", dir.join("cache")))
}

fn folder_with_tank() -> tempfile::TempDir {
    let dir = scratch();
    fs::write(dir.path().join("tank.csv"), TANK).unwrap();
    dir
}

#[test]
fn a_served_file_has_its_machines_as_tags_and_writes_do_not_reach_its_queries() {
    let dir = scratch();
    let file = dir.path().join("hall.csv");
    fs::write(&file, "time,machine,heat\n1780000000,a,1.5\n1780000000,b,2.5\n").unwrap();
    let mut serve = tidewire(&["serve", text(&file), "--http", "127.0.0.1:0", "--json"]);
    let server = Server::start(serve.env("XDG_CACHE_HOME", dir.path().join("cache")));

    let (_, schema) = server.call("GET /api/v1/schema", &[], "");
    assert!(schema.contains(r#""tags":["machine"]"#), "{schema}");

    server.write_lines("hall,machine=c heat=3");
    let rows =
        shell(dir.path(), "tidewire query -d hall.csv --json 'SELECT count(*) AS n FROM hall'");
    assert_eq!(rows.succeeds().json(), json!([{"n": 2}]));
    server.stop();

    // Standard input and archives are served, too.
    shell(dir.path(), "tidewire serve - --http 127.0.0.1:0 --for 1s < hall.csv")
        .succeeds()
        .stderr_contains(&["/#/look?table=stdin"]);
    let serve_archive = "python3 -m zipfile -c hall.zip hall.csv; \
                         tidewire serve hall.zip --http 127.0.0.1:0 --for 1s";
    shell(dir.path(), serve_archive)
        .succeeds()
        .stderr_contains(&["each machine is a series", "import hall.zip -d"]);

    shell(dir.path(), "tidewire serve hal.csv").fails_with(1, &["there is no file"]);
    shell(dir.path(), "tidewire serve hall.csv -d run").fails_with(2, &["not both"]);
    shell(dir.path(), "tidewire serve hall.csv --keep 1d")
        .fails_with(2, &["--keep is for a recording"]);
}

#[test]
fn an_import_beside_a_server_reports_what_it_would_without_one() {
    let alone = folder_with_tank();
    let beside = folder_with_tank();
    let server = Server::serve(&beside.path().join("run"));
    shell(beside.path(), "tidewire token add reader -d run --read").succeeds();

    for line in [
        // Valid files, and a compressed pipe.
        "tidewire import tank.csv -d run --exact level",
        "tidewire import tank.csv -d run --json",
        "gzip < tank.csv | tidewire import - -d run --table piped",
        // A row with text in place of a number.
        "(cat tank.csv; echo 2026-05-01T00:02:00Z,high) > bad.csv; \
         tidewire import bad.csv -d run --rejected -",
        // An ambiguous date, without and with its format.
        "printf 'time,v\\n05/06/2026 08:00,1\\n' > day.csv; \
         tidewire import day.csv tank.csv -d run",
        "tidewire import day.csv -d run --time-format day-first --zone Europe/Berlin",
    ] {
        let expected = shell(alone.path(), &format!("{line} || echo exit code $?"));
        let found = shell(beside.path(), &format!("{line} || echo exit code $?"));
        assert_eq!((found.out, found.err), (expected.out, expected.err), "{line}");
    }

    assert_eq!(
        query(&beside.path().join("run"), "SELECT sum(level) AS sum FROM piped"),
        json!([{"sum": 84.0}])
    );
    server.stop();
}

#[test]
fn messages_pass_through_a_pipe_into_a_running_recorder() {
    let dir = folder_with_tank();
    let domain = free_domain().to_string();
    let run = dir.path().join("run");
    let mut record = tidewire(&["record", "-d", text(&run), "--name", "recorder"]);
    let mut recorder = Child::spawn(record.args(["--domain", &domain, "--interface", "lo"]));
    let server = Server::serve(&dir.path().join("copy"));

    let publish =
        "tidewire sim csv tank.csv --topic heat --point oven --rate inf --wait-for recorder";
    shell(dir.path(), &format!("{publish} --domain {domain} --interface lo")).succeeds();
    tidewire_tests::until("the sample is recorded", || {
        shell(dir.path(), "tidewire query -d run 'FROM heat'").out.contains("oven")
    });

    // Messages are piped into a running server, and rows into the running recorder.
    shell(dir.path(), "tidewire export -d run -o - | tidewire import - -d copy").succeeds();
    assert!(server.sql("SELECT point FROM heat").contains("oven"));
    shell(dir.path(), "echo 'tank level=7 1' | tidewire import - -d run").succeeds();
    assert_eq!(query(&run, "SELECT level FROM tank"), json!([{"level": 7.0}]));

    recorder.stop(libc::SIGINT);
    let summary =
        shell(dir.path(), "tidewire serve -d run --http 127.0.0.1:0 --for 100ms").succeeds();
    assert!(summary.out.starts_with("1 topic and 1 row in 1 table"), "{}", summary.out);
}

#[test]
fn a_dash_is_standard_input_or_output() {
    let dir = folder_with_tank();
    let output = |line: &str| shell(dir.path(), line).succeeds().out;

    // A table passes through unchanged, also when it is appended to a file or converted.
    assert_eq!(output("cat tank.csv | tidewire export -d - -o -"), TANK);
    assert_eq!(
        output("echo a > log; tidewire export -d tank.csv -o- >> log; cat log"),
        format!("a\n{TANK}")
    );
    for format in ["parquet", "arrow", "jsonl"] {
        let export = format!("tidewire export -d tank.csv --output=- --format {format}");
        assert_eq!(output(&format!("{export} | tidewire query -d - -f csv 'FROM stdin'")), TANK);
    }

    // Launch files and IDL are read from a pipe.
    assert!(output("tidewire init tank.csv -o - | tidewire check -").contains("fine"));
    assert!(output("echo 'struct A { long x; };' | tidewire idl check -").contains("1 type"));

    shell(dir.path(), "tidewire export -d tank.csv -o - > /dev/full")
        .fails_with(1, &["standard output"]);
    shell(dir.path(), "tidewire import - -d run").fails_with(1, &["standard input is empty"]);
    assert!(!dir.path().join("-").exists());
}

#[test]
fn a_dash_is_refused_where_it_makes_no_sense() {
    let dir = folder_with_tank();

    // These arguments name a folder, or several files.
    for line in [
        "import tank.csv -d -",
        "serve -d -",
        "record -o -",
        "man -",
        "backup -d run --repository -",
        "serve -d run --tier=-=30d",
        "export -d tank.csv --bag -o -",
        "init fleet -o -",
    ] {
        shell(dir.path(), &format!("tidewire {line}")).fails_with(2, &["cannot be `-`"]);
    }

    // These commands would read two things from standard input.
    for line in ["query -d - -", "sql -d -", "import - - -d run", "rules test -"] {
        shell(dir.path(), &format!("tidewire {line}")).fails_with(2, &["cannot hold both"]);
    }

    // No command has created anything beside `tank.csv`.
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
}
