//! The small binary refuses by name what only the full one has, and its help and advice work as
//! typed.

use std::path::Path;

use tidewire_store::{Store, StoreOptions};
use tidewire_tests::{CommandOutput, cli, text, tidewire};

const USE_FULL: &str = "use the full program, `tidewire`";

fn run_line(folder: &Path, line: &str) -> CommandOutput {
    let words: Vec<&str> = line.split(' ').collect();
    CommandOutput::of(tidewire(&words).current_dir(folder))
}

fn write(file: &Path, content: &str) {
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    std::fs::write(file, content).unwrap();
}

fn make_recording(dir: &Path) {
    Store::open(dir, StoreOptions::default()).unwrap().close().unwrap();
}

#[test]
fn a_command_of_the_full_program_is_told_from_a_typo() {
    for args in [&["query", "-d", "a", "SELECT 1"][..], &["--json", "query"], &["help", "query"]] {
        cli(args).fails_with(2, &["lacks the command `query`", USE_FULL]);
    }
    for args in [&["recrod"][..], &["topic", "query"]] {
        let error = cli(args).fails_with(2, &["unrecognized subcommand"]).err;
        assert!(!error.contains(USE_FULL), "{error}");
    }
}

#[test]
fn an_option_of_the_full_program_is_refused_before_anything_is_written() {
    let folder = tempfile::tempdir().unwrap();
    for option in [
        "--http 127.0.0.1:0",
        "--open",
        "--max-rate 5",
        "--rules rules.yaml",
        "--rollup 1m",
        "--tier cold=30d",
        "--cluster 127.0.0.1:0",
        "--keep-log 1GiB",
        "--http 8080",
        "--tls-cert alone.pem",
    ] {
        let refusal = format!("lacks the option {}:", option.split(' ').next().unwrap());
        run_line(folder.path(), &format!("record -d run --for 1s {option}"))
            .fails_with(2, &[&refusal, USE_FULL]);
    }
    run_line(folder.path(), "up a.yaml --keep-dashboard").fails_with(2, &["--keep-dashboard"]);
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[test]
fn a_variable_counts_as_its_option_unless_it_is_empty() {
    let folder = tempfile::tempdir().unwrap();
    let record = |member: &str| {
        let args = ["record", "-d", text(folder.path()), "--for", "100ms", "--interface", "lo"];
        CommandOutput::of(tidewire(&args).env("TIDEWIRE_JOIN_ADDRESS", member))
    };
    record("127.0.0.1:9")
        .fails_with(2, &["lacks the option --join, which TIDEWIRE_JOIN_ADDRESS sets"]);
    record("").succeeds();
}

#[test]
fn a_launch_file_is_refused_at_the_node_that_needs_the_full_program() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("a.yaml");
    for (node, refusal) in [
        ("{kind: detect, params: {topics: a}}", "lacks the node kind `detect`"),
        ("{kind: record, params: {http: '127.0.0.1:0'}}", "lacks the parameter `http`"),
        ("{kind: record, params: {tier: {to: cold, after: 1d}}}", "lacks the parameter `tier`"),
    ] {
        write(&file, &format!("nodes:\n  recorder: {{kind: record}}\n  other: {node}\n"));
        for command in ["check", "graph", "up"] {
            run_line(folder.path(), &format!("{command} a.yaml"))
                .fails_with(1, &["a.yaml:3:", refusal, USE_FULL]);
        }
    }

    write(&file, "nodes:\n  recorder: {kind: record}\n  other: {kind: detect, if: false}\n");
    run_line(folder.path(), "check a.yaml").succeeds();

    write(&file, "nodes:\n  recorder: {kind: record, needs: other}\n  other: {kind: pump}\n");
    let error = run_line(folder.path(), "check a.yaml").fails_with(1, &["kind `pump`"]).err;
    assert!(!error.contains("no such node"), "{error}");

    write(&file, "alerts: {}\n");
    run_line(folder.path(), "check a.yaml").fails_with(1, &["lacks alerts", USE_FULL]);
}

#[test]
fn files_tiers_and_clusters_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    let run = |line: &str| run_line(folder.path(), line);
    write(&folder.path().join("drive.mcap"), "");
    write(&folder.path().join("bag/metadata.yaml"), "");
    for line in ["info -d drive.mcap", "replay -d drive.mcap", "replay -d bag"] {
        run(line).fails_with(1, &["lacks the import of files", USE_FULL]);
    }

    make_recording(&folder.path().join("plain"));
    make_recording(&folder.path().join("tiered"));
    write(&folder.path().join("tiered/tiers/7.json"), "{}");
    for command in ["info", "verify", "repair", "latency", "replay -d plain", "record --for 1s"] {
        run(&format!("{command} -d tiered")).fails_with(1, &["lacks tiers", USE_FULL]);
    }

    make_recording(&folder.path().join("member"));
    write(&folder.path().join("member/cluster/node.json"), "{}");
    for command in ["verify", "record --for 1s"] {
        run(&format!("{command} -d member")).fails_with(1, &["lacks clusters", USE_FULL]);
    }
}

#[test]
fn help_and_advice_name_this_program_and_offer_only_what_it_has() {
    let help = cli(&["record", "--help"]).succeeds().out;
    assert!(help.contains("\n  tidewire-edge record -d run1 --for 10s"), "{help}");
    for lacking in ["--http", "--cluster", "--join", "--tier", "tidewire record"] {
        assert!(!help.contains(lacking), "{lacking} in {help}");
    }

    let script = cli(&["completion", "fish"]).succeeds().out;
    assert!(script.contains("-l snapshot-on") && !script.contains("-l http"), "{script}");
    cli(&["completion", "zsh"]).succeeds();

    let help = cli(&["--help"]).succeeds().out;
    assert!(help.contains("\n  bridge ") && !help.contains("\n  query "), "{help}");
    cli(&["info", "-d", "nowhere"]).fails_with(1, &["`tidewire-edge record -d`"]);
}
