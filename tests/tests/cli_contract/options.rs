//! The options that all commands share, and those that single commands must keep.

use std::collections::BTreeSet;

use tidewire_tests::{HelpPage, cli};

/// Commands that must take `--domain`.
const BUS_COMMANDS: &[&str] = &[
    "topic list",
    "topic info",
    "topic echo",
    "topic hz",
    "topic bw",
    "topic delay",
    "topic pub",
    "record",
    "replay",
    "detect",
    "view",
    "bridge",
    "ingress",
    "sim pump",
    "sim arm",
    "sim gateway",
    "sim csv",
];

#[test]
fn every_bus_facing_command_takes_the_same_options_and_every_command_json() {
    let pages = HelpPage::all();
    let working_pages: Vec<_> = pages.iter().filter(|page| page.does_work()).collect();
    let bus_commands: BTreeSet<String> = working_pages
        .iter()
        .filter(|page| page.takes("--domain"))
        .map(|page| page.command())
        .collect();

    for command in BUS_COMMANDS {
        assert!(
            bus_commands.contains(&format!("tidewire {command}")),
            "{command} is on no bus: {bus_commands:?}"
        );
    }

    for page in &working_pages {
        assert!(page.takes("--json"), "{} takes no --json", page.command());
        assert!(page.takes("--help"), "{}", page.command());
        if bus_commands.contains(&page.command()) {
            for option in ["--domain", "--types", "--qos", "--interface", "--name"] {
                assert!(page.takes(option), "{} takes no {option}", page.command());
            }
        }
    }

    // These options of single commands must stay, too.
    for (command, options) in [
        ("record", &["--for", "--dir", "-d", "--http", "--keep", "--max-size", "--min-free"][..]),
        ("serve", &["--for", "-d", "--http", "--keep", "--max-size", "--min-free"]),
        ("query", &["-d", "--format"]),
        ("up", &["--for"]),
        (
            "replay",
            &["--rate", "--loop", "--start-offset", "--topics", "--regex", "--exclude", "--remap"],
        ),
    ] {
        let page = working_pages.iter().find(|page| page.path == [command]).unwrap();
        for option in options {
            assert!(page.takes(option), "{command} takes no {option}");
        }
    }
}

#[test]
fn options_work_before_and_after_the_command() {
    assert!(cli(&["--json", "qos", "list"]).succeeds().json().is_array());
    assert!(cli(&["qos", "list", "--json"]).succeeds().json().is_array());
    cli(&["--version"]).succeeds();
    cli(&[]).fails(2);
}

#[test]
fn the_short_help_leaves_out_what_the_long_one_has() {
    let has_line = |args: &[&str], start: &str| {
        cli(args).succeeds().out.lines().any(|line| line.trim_start().starts_with(start))
    };
    assert!(has_line(&["-h"], "record ") && has_line(&["--help"], "record "));
    assert!(!has_line(&["-h"], "backup ") && has_line(&["--help"], "backup "));
    assert!(has_line(&["serve", "-h"], "--keep ") && has_line(&["serve", "--help"], "--keep "));
    assert!(!has_line(&["serve", "-h"], "--join ") && has_line(&["serve", "--help"], "--join "));
}
