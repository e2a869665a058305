//! What `graph` draws of a launch file, and the commands that `up` suggests after a run.

use std::time::{Duration, Instant};

use tempfile::TempDir;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, CommandOutput, TIMEOUT, cli, scratch, text};

use super::shell_command;

#[test]
fn graph_prints_a_launch_file_as_mermaid_dot_and_json() {
    let mermaid = cli(&["graph", "launch/demo.yaml"]).succeeds().out;
    assert!(mermaid.trim_start().starts_with("flowchart"), "{mermaid}");
    let dot = cli(&["graph", "launch/demo.yaml", "--format", "dot"]).succeeds().out;
    assert!(dot.starts_with("digraph") && dot.trim_end().ends_with('}'), "{dot}");

    for node in ["pump1", "pump2", "pump3", "arm1", "gateway", "plant-recorder", "exchange-bridge"]
    {
        assert!(mermaid.contains(node) && dot.contains(node), "{node} is not drawn");
    }
    for (open, close) in [('{', '}'), ('[', ']')] {
        assert_eq!(dot.matches(open).count(), dot.matches(close).count(), "{dot}");
    }

    // An argument changes the picture.
    assert!(mermaid.contains("viewer"));
    let without_viewer = cli(&["graph", "launch/demo.yaml", "view:=false"]).succeeds().out;
    assert!(!without_viewer.contains("viewer"), "{without_viewer}");

    let graph = cli(&["graph", "launch/demo.yaml", "--json"]).succeeds().json();
    assert_eq!(graph["nodes"].as_array().map(Vec::len), Some(12), "{graph}");
    cli(&["graph", "launch/demo.yaml", "--format", "png"]).fails_with(2, &["mermaid", "dot"]);
}

#[test]
fn the_commands_to_try_next_work_as_printed() {
    let dir = scratch();
    let domain = free_domain();
    let file = dir.path().join("short.yaml");
    let yaml = format!(
        "domain: {domain}\n\
         nodes:\n  \
           recorder: {{kind: record}}\n  \
           pump: {{kind: pump, needs: recorder, params: {{faults: {{kinds: []}}}}}}\n"
    );
    std::fs::write(&file, yaml).unwrap();
    // A directory name with a space.
    let out = dir.path().join("my recordings");

    let output = cli(&["up", text(&file), "--for", "2s", "-o", text(&out)]).succeeds();
    assert!(output.out.contains("sample counts match"), "{output}");

    // The run ends by suggesting three commands, some of which continue over several lines.
    let next = output.out.split("Try next:\n").nth(1).unwrap_or_else(|| panic!("{output}"));
    let next = next.replace("\\\n    ", "");
    let commands: Vec<&str> =
        next.lines().map(str::trim).filter(|line| line.starts_with("tidewire ")).collect();
    assert_eq!(commands.len(), 3, "{output}");
    let verbs: Vec<_> = commands.iter().filter_map(|line| line.split(' ').nth(1)).collect();
    assert_eq!(verbs, ["query", "replay", "view"]);
    assert!(commands[1].contains(&format!("--domain {domain}")), "{output}");

    let table = CommandOutput::of(&mut shell_command(commands[0])).succeeds();
    assert!(table.out.contains("  pump  "), "{table}");
    CommandOutput::of(&mut shell_command(commands[1])).succeeds();
    check_viewer_plays_to_the_end(commands[2], &dir);
}

fn check_viewer_plays_to_the_end(command_line: &str, dir: &TempDir) {
    // A viewer runs until it is closed. The default viewer depends on the machine, so request one
    // that needs no screen.
    let mut view = shell_command(&format!("exec {command_line} --web"));
    let log = dir.path().join("view.log");
    view.stderr(std::fs::File::create(&log).unwrap());
    let mut view = Child::spawn(&mut view);

    let deadline = Instant::now() + TIMEOUT;
    let stderr = || std::fs::read_to_string(&log).unwrap();
    while !stderr().contains("played to the end") {
        assert!(Instant::now() < deadline, "{}", stderr());
        std::thread::sleep(Duration::from_millis(50));
    }
    assert!(stderr().contains("http://127.0.0.1:"), "{}", stderr());

    view.signal(libc::SIGINT);
    assert!(view.wait(TIMEOUT).success(), "{}", stderr());
}
