//! The external programs of a launch file: their domain, shell syntax in their commands, and runs
//! in which they publish nothing.

use std::path::Path;
use std::process::{Command, Output};

use serde_json::json;
use tidewire_bus::testing::free_domain;
use tidewire_tests::process::{command, exits_with, text};
use tidewire_tests::recorded;

/// Writes a launch file into `dir`, and prepares a command for it.
fn command_on_launch_file(dir: &Path, verb: &str, yaml: &str) -> Command {
    std::fs::write(dir.join("a.yaml"), yaml).unwrap();
    let mut command = command(&[verb, "a.yaml"]);
    command.current_dir(dir).env_remove("TIDEWIRE_DOMAIN").env_remove("CYCLONEDDS_URI");
    command
}

/// Runs a launch file until its sources end, and returns the summary.
fn run_to_end(up: &mut Command) -> String {
    let output = up.args(["-o", "run"]).output().unwrap();
    exits_with(0, &output);
    text(&output.stdout)
}

/// Runs `tidewire check` on a launch file whose line 3 is `run: RUN`.
fn check_run_line(run: &str) -> Output {
    let dir = tempfile::tempdir().unwrap();
    command_on_launch_file(dir.path(), "check", &format!("nodes:\n  a:\n    run: {run}\n"))
        .output()
        .unwrap()
}

#[test]
fn a_command_publishes_where_the_recorder_listens() {
    let dir = tempfile::tempdir().unwrap();
    let yaml = format!(
        "
domain: {}
nodes:
  recorder: {{kind: record}}
  oven:
    run: ['{}', topic, pub, heat, 'tidewire::sensor::Temperature', '{{point: oven, celsius: 20}}', --wait, '1', -n, '1']
    needs: recorder
",
        free_domain(),
        env!("CARGO_BIN_EXE_tidewire-edge")
    );
    let summary = run_to_end(&mut command_on_launch_file(dir.path(), "up", &yaml));
    assert!(!summary.contains("received nothing"), "{summary}");
    let points = recorded::columns(&dir.path().join("run/recorder"), "heat", &["point"]);
    assert_eq!(points, json!([{ "point": "oven" }]));
}

#[test]
fn a_program_gets_only_a_domain_that_the_file_names_and_keeps_its_own_settings() {
    let dir = tempfile::tempdir().unwrap();
    let yaml = "
x-show: &show [sh, -c, 'echo $TIDEWIRE_DOMAIN/$ROS_DOMAIN_ID/$CYCLONEDDS_URI']
sites: {plant: {domain: 7}}
nodes:
  site: {run: *show, site: plant, env: {CYCLONEDDS_URI: own.xml}}
  zero: {run: *show, domain: 0}
  unnamed: {run: *show}
  chosen: {run: *show, site: plant, env: {ROS_DOMAIN_ID: 9}}
";
    run_to_end(command_on_launch_file(dir.path(), "up", yaml).env("ROS_DOMAIN_ID", "5"));
    for (node, expected) in [
        ("plant-site", r#"7/7/own.xml,<CycloneDDS><Domain Id="7"/></CycloneDDS>"#),
        ("zero", r#"0/0/<CycloneDDS><Domain Id="0"/></CycloneDDS>"#),
        ("unnamed", "/5/"),
        ("plant-chosen", "/9/"),
    ] {
        let log = std::fs::read_to_string(dir.path().join(format!("run/logs/{node}.log")));
        assert_eq!(log.unwrap().trim(), expected);
    }
}

#[test]
fn check_warns_of_shell_syntax() {
    for (run, expected) in [
        // Operators.
        ("echo a | tee b", "`|`"),
        ("echo a>>b", "`>>`"),
        ("echo a && echo b", "`&&`"),
        ("echo a; echo b", "`;`"),
        // Expansions. The warning names the launch file's own syntax where there is one.
        ("echo *.csv", "`*`"),
        ("echo $(date)", "`$(`"),
        ("echo \"in $PWD\"", "`${env:PWD}`"),
        ("echo ~/data", "`${env:HOME}`"),
        // Syntax outside the script of a shell, and a second command.
        ("sh -c 'echo a' > b", "`>`"),
        (r#""echo a\necho b""#, "further lines"),
        // The same mistakes in a list of arguments.
        ("[echo, a, '|', tee]", "`|`"),
        ("[echo, $PWD/a]", "`${env:PWD}`"),
    ] {
        let warning = exits_with(0, &check_run_line(run));
        assert!(warning.contains("a.yaml:3:") && warning.contains(expected), "{run}: {warning}");
    }
}

#[test]
fn check_accepts_text_that_is_quoted_or_goes_to_a_shell() {
    for run in [
        r#"echo '|' "a > b" \; '$HOME' 5$ a#b ~/scan:=front"#,
        r#"sh -c "echo $HOME | cat""#,
        "[bash, -c, '$HOME/a | cat']",
        "[echo, 'SELECT * FROM a WHERE b > 1;', '*']",
    ] {
        assert_eq!(exits_with(0, &check_run_line(run)), "", "{run}");
    }
}

#[test]
fn a_line_that_only_a_shell_can_start_names_the_remedy() {
    for (run, remedy) in [("A=1 echo", "`env`"), ("source setup.bash", "[bash, -c,")] {
        assert!(exits_with(1, &check_run_line(run)).contains(remedy), "{run}");
    }
}

#[test]
fn an_empty_run_says_why_and_names_the_logs() {
    let dir = tempfile::tempdir().unwrap();
    let domain = free_domain();
    let yaml = format!(
        "
domain: {domain}
nodes:
  recorder: {{kind: record}}
  silent: {{run: echo no sensor found, needs: recorder}}
  elsewhere: {{run: echo, domain: 0, needs: recorder}}
  early: {{run: echo}}
"
    );
    let summary = run_to_end(&mut command_on_launch_file(dir.path(), "up", &yaml));
    for expected in [
        &format!("recorder listened in domain {domain}, and received nothing"),
        "run/logs/silent.log ends with: no sensor found",
        "It was in domain 0, where nothing records",
        "name the recorder in its `needs`",
    ] {
        assert!(summary.contains(expected), "{summary}");
    }
    let summary =
        run_to_end(&mut command_on_launch_file(dir.path(), "up", "nodes: {a: {run: echo}}"));
    assert!(summary.contains("no node of `kind: record`"), "{summary}");
}

#[test]
fn a_line_of_an_earlier_process_does_not_make_a_program_ready() {
    let dir = tempfile::tempdir().unwrap();
    let run = |script: &str, timeout: &str| {
        let ready = format!("{{log: listening, timeout: {timeout}}}");
        let yaml = format!("nodes:\n  a: {{run: [sh, -c, '{script}'], ready: {ready}}}\n");
        command_on_launch_file(dir.path(), "up", &yaml)
            .args(["-o", "run", "--for", "10ms"])
            .output()
            .unwrap()
    };

    exits_with(0, &run("echo listening; exec sleep 60", "30s"));

    // The second run uses the same folder, whose log already says "listening".
    let error = exits_with(1, &run("exec sleep 60", "100ms"));
    assert!(error.contains("node `a` failed to start"), "{error}");
}
