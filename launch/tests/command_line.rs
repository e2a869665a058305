//! What scripts rely on: exit codes, clear errors, help, JSON, and closed or full output streams.
//!
//! Each test runs the real binary. It exits with 2 for wrong usage, and with 1 for a failure.

use std::io::{Read, Write};
use std::process::{Child, Command, Stdio};

use tidewire_tests::process::{
    command, command_from_line, exits_with, finish, json_of, stdout_of, text, tidewire, write_file,
};

/// A pipe whose reader has gone.
fn closed_pipe() -> Stdio {
    let (_, writer) = std::io::pipe().unwrap();
    writer.into()
}

/// The exit code of a process that ends by itself.
fn wait_for_exit_code(child: Child) -> Option<i32> {
    finish(child).status.code()
}

#[track_caller]
fn assert_fails_with(code: i32, args: &[&str]) {
    let output = tidewire(args);
    let stderr = text(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{args:?}: {stderr}");
    assert!(stderr.starts_with("error: "), "{args:?}: {stderr}");
}

#[test]
fn wrong_usage_exits_with_2() {
    for args in [
        // Something is unknown, missing or empty.
        &["no-such-command"][..],
        &["record"],
        &["serve"],
        &["topic", "echo"],
        &["topic", "bw"],
        &["topic", "pub", "t"],
        &["topic", "pub", "t", "tidewire::sensor::Temperature", " "],
        &["query", "-d", "x", ""],
        &["query", "-d", "x"],
        // Arguments contradict each other.
        &["serve", "-d", "x", "--keep", "7d", "--keep", "30d"],
        &["query", "-d", "x", "SELECT 1", "--influxql", "SHOW SERIES"],
        &["topic", "pub", "t", "tidewire::sensor::Temperature", "-", "--once"],
        // A value is invalid or out of range.
        &["topic", "list", "--domain", "233"],
        &["topic", "hz", "t", "--window", "1"],
        &["topic", "pub", "t", "tidewire::sensor::Temperature", "{}", "--rate", "0"],
        &["completion", "tcsh"],
        &["replay", "x", "--rate", "0"],
        &["up", "x.yaml", "--for", "soon"],
        &["bench", "bus", "--runs", "2"],
        &["bench", "tsdb", "--hosts", "0"],
    ] {
        assert_fails_with(2, args);
    }
}

#[test]
fn a_failure_exits_with_1_and_an_error_message() {
    let dir = tempfile::tempdir().unwrap();
    let missing = dir.path().join("nothing").display().to_string();

    for args in [
        &["info", &missing][..],
        &["query", "-d", &missing, "SELECT 1"],
        &["query", "-d", &missing, "--influxql", "SHOW SERIES"],
        &["check", &missing],
        &["qos", "check", "Telemetri", "Event"],
        &["idl", "print", "no::Such"],
    ] {
        assert_fails_with(1, args);
    }
}

#[test]
fn every_command_explains_itself_with_an_example() {
    for command in [
        &["up"][..],
        &["check"],
        &["graph"],
        &["topic", "list"],
        &["topic", "info"],
        &["topic", "echo"],
        &["topic", "hz"],
        &["topic", "bw"],
        &["topic", "delay"],
        &["topic", "pub"],
        &["node", "list"],
        &["node", "info"],
        &["why"],
        &["record"],
        &["serve"],
        &["info"],
        &["verify"],
        &["query"],
        &["replay"],
        &["train"],
        &["detect"],
        &["view"],
        &["bridge"],
        &["sim", "pump"],
        &["sim", "arm"],
        &["sim", "gateway"],
        &["sim", "csv"],
        &["qos", "check"],
        &["idl", "check"],
        &["idl", "print"],
        &["bench"],
        &["doctor"],
        &["completion"],
    ] {
        let output = tidewire(&[command, &["--help"]].concat());
        assert_eq!(output.status.code(), Some(0));
        let help = text(&output.stdout);
        assert!(help.contains("Example"), "{command:?} has no example:\n{help}");
        assert!(help.contains("--json"), "{command:?} takes no --json");
    }
}

#[test]
fn bus_facing_commands_take_domain_types_and_qos() {
    for command in [
        &["topic", "list"][..],
        &["topic", "info"],
        &["topic", "echo"],
        &["topic", "hz"],
        &["topic", "bw"],
        &["topic", "delay"],
        &["topic", "pub"],
        &["record"],
        &["replay"],
        &["detect"],
        &["view"],
        &["bridge"],
        &["sim", "pump"],
        &["sim", "csv"],
    ] {
        let help = text(&tidewire(&[command, &["--help"]].concat()).stdout);
        for option in ["--domain", "--types", "--qos", "--name"] {
            assert!(help.contains(option), "{command:?} lacks {option}");
        }
    }
}

#[test]
fn a_typo_in_a_launch_file_is_reported_with_its_location() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_file(&dir, "typo.yaml", "nodes:\n  pump1:\n    knid: pump\n");

    let error = exits_with(1, &tidewire(&["check", &file]));
    assert!(error.contains("typo.yaml:3:5") && error.contains("kind"), "{error}");
}

#[test]
fn a_wrong_parameter_inside_faults_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_file(
        &dir,
        "faults.yaml",
        "nodes:\n  p:\n    kind: pump\n    params: {faults: {kinds: [rust]}}\n",
    );

    let error = exits_with(1, &tidewire(&["check", &file]));
    assert!(
        error.contains("faults.yaml:") && error.contains("rust") && error.contains("bearing"),
        "{error}"
    );
}

#[test]
fn the_shipped_launch_files_are_fine() {
    for file in ["demo.yaml", "skab.yaml"] {
        let path = format!("{}/{file}", env!("CARGO_MANIFEST_DIR"));
        let output = tidewire(&["check", &path, "--json"]);
        assert_eq!(output.status.code(), Some(0), "{}", text(&output.stdout));
        let value: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(value["ok"], true);
    }
}

/// The CSV file that `skab.yaml` plays, with `TIDEWIRE_DATA` set to `data_dir`.
fn played_test_bed_file(data_dir: &std::path::Path, launch_args: &[&str]) -> String {
    let path = format!("{}/skab.yaml", env!("CARGO_MANIFEST_DIR"));
    let mut graph_command = command(&["graph", &path, "--json"]);
    graph_command.args(launch_args).env("TIDEWIRE_DATA", data_dir);
    let graph = json_of(&graph_command.output().unwrap());

    let nodes = graph["nodes"].as_array().unwrap();
    let file = nodes.iter().find_map(|node| node.pointer("/command/builtin/params/file")?.as_str());
    file.unwrap_or_else(|| panic!("no node plays a file: {graph}")).to_owned()
}

#[test]
fn the_test_bed_is_read_from_the_folder_that_the_environment_names() {
    let dir = tempfile::tempdir().unwrap();
    let valve = dir.path().join("skab/valve1");
    std::fs::create_dir_all(&valve).unwrap();
    let experiment = write_file(&valve, "0.csv", "");

    assert_eq!(played_test_bed_file(dir.path(), &[]), experiment);
    assert_eq!(played_test_bed_file(dir.path(), &["data:=/elsewhere"]), "/elsewhere/valve1/0.csv");
}

#[test]
fn graph_draws_mermaid_and_dot() {
    let path = format!("{}/demo.yaml", env!("CARGO_MANIFEST_DIR"));
    let mermaid = text(&tidewire(&["graph", &path]).stdout);
    assert!(mermaid.contains("flowchart") || mermaid.contains("graph "), "{mermaid}");

    let dot = text(&tidewire(&["graph", &path, "--format", "dot"]).stdout);
    assert!(dot.starts_with("digraph"), "{dot}");
}

#[test]
fn vendor_settings_of_a_profile_are_reported_once() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("mixer.xml");
    let profiles = r#"<dds><qos_library name="Mixer"><qos_profile name="Torque">
        <domain_participant_qos><participant_name><name>mixer</name></participant_name></domain_participant_qos>
        </qos_profile></qos_library></dds>"#;
    std::fs::write(&path, profiles).unwrap();
    let spec = format!("{}::Mixer::Torque", path.display());
    let output = tidewire(&["qos", "check", &spec, &spec]);
    let printed = text(&output.stderr);
    assert!(output.status.success(), "{printed}");
    assert_eq!(printed.lines().count(), 1, "{printed}");
    assert_eq!(printed.matches("<participant_name> (line 2)").count(), 1, "{printed}");
}

#[test]
fn qos_check_reads_either_profile_from_standard_input() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("mixer.xml");
    let profiles =
        r#"<dds><qos_library name="Mixer"><qos_profile name="Torque"/></qos_library></dds>"#;
    std::fs::write(&path, profiles).unwrap();
    let named = path.to_str().unwrap();

    for [writer, reader] in [["-", named], [named, "-"]] {
        let input = std::fs::File::open(&path).unwrap();
        exits_with(0, &command(&["qos", "check", writer, reader]).stdin(input).output().unwrap());
    }
}

#[test]
fn qos_check_reports_by_exit_code_and_json() {
    let compatible = tidewire(&["qos", "check", "Telemetry", "Telemetry", "--json"]);
    assert_eq!(compatible.status.code(), Some(0), "{}", text(&compatible.stderr));

    let incompatible = tidewire(&["qos", "check", "Sensor", "Event", "--json"]);
    assert_eq!(incompatible.status.code(), Some(1));

    let value: serde_json::Value = serde_json::from_slice(&incompatible.stdout).unwrap();
    assert_eq!(value["match"], false);
    assert!(value["mismatches"][0]["remedy"].as_str().is_some_and(|remedy| !remedy.is_empty()));
}

#[test]
fn bad_idl_is_reported_with_its_location() {
    let dir = tempfile::tempdir().unwrap();
    let file = write_file(&dir, "bad.idl", "module m {\n  struct S {\n    flaot x;\n  };\n};\n");

    let output = tidewire(&["idl", "check", &file]);
    assert_eq!(output.status.code(), Some(1));
    assert!(text(&output.stderr).contains("bad.idl:3:"), "{}", text(&output.stderr));
}

#[test]
fn an_error_in_an_included_file_is_reported_once() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    write("valve.idl", "struct Valve { flaot x; };\n");

    for name in ["north.idl", "south.idl"] {
        write(name, "#include \"valve.idl\"\n");
    }

    for paths in [&["."][..], &["north.idl", "south.idl", "valve.idl"]] {
        let args = [&["idl", "check"][..], paths].concat();
        let output = command(&args).current_dir(dir.path()).output().unwrap();
        let printed = exits_with(1, &output);
        assert_eq!(printed.matches("valve.idl:1:").count(), 1, "{printed}");
    }
}

#[test]
fn files_of_one_folder_of_types_include_those_of_another() {
    let dir = tempfile::tempdir().unwrap();
    let [cranes, common] =
        ["cranes", "common"].map(|name| dir.path().join(name).display().to_string());
    std::fs::create_dir(&cranes).unwrap();
    std::fs::create_dir(&common).unwrap();
    let crane = "#include \"base.idl\"\nmodule c { struct Crane { Hook hook; }; };\n";
    write_file(&cranes, "crane.idl", crane);
    write_file(&common, "base.idl", "struct Hook { double load; };\n");
    let print =
        |name: &str| tidewire(&["idl", "print", name, "--types", &cranes, "--types", &common]);
    let found = print("c::Crane");

    assert!(text(&found.stdout).contains("Hook hook"), "{}", text(&found.stderr));
    assert!(tidewire(&["idl", "check", &cranes, &common]).status.success());

    let missing = text(&print("crane").stderr);
    assert!(missing.contains("there is `c::Crane`"), "{missing}");
}

#[test]
fn an_unknown_topic_times_out_with_a_remedy() {
    let domain = tidewire_bus::testing::free_domain();
    let output =
        tidewire(&["topic", "echo", "nowhere", "--timeout", "1s", "--domain", &domain.to_string()]);
    let error = exits_with(1, &output);
    assert!(
        error.contains("no writer for topic `nowhere`") && error.contains("--domain"),
        "{error}"
    );
}

#[test]
fn a_wrong_value_is_reported_before_waiting_for_readers() {
    let publish_error = |value: &str| {
        let ty = "tidewire::sensor::Temperature";
        let output = tidewire(&["topic", "pub", "t", ty, value, "--once"]);
        assert_eq!(output.status.code(), Some(1), "{value}: {}", text(&output.stderr));
        text(&output.stderr)
    };
    let error = publish_error("{point: p1, celcius: 61.5}");

    for expected in ["VALUE:1:13: no member `celcius`", "did you mean `celsius`?", "^^^^^^^", " = "]
    {
        assert!(error.contains(expected), "{error}");
    }

    assert!(publish_error("{\"celsius\": \"hot\"}").contains("VALUE:1:13: member `celsius`"));
    assert!(publish_error("{celsius: 1").contains("VALUE:1:"), "cut short");

    let error = exits_with(1, &tidewire(&["topic", "pub", "t", "Temprature", "{}", "--once"]));
    assert!(error.contains("did you mean `tidewire::sensor::Temperature`?"), "{error}");
}

#[test]
fn completion_knows_commands_and_options_in_every_shell() {
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let output = tidewire(&["completion", shell]);
        exits_with(0, &output);
        let script = text(&output.stdout);
        for word in ["topic", "delay", "window", "completion"] {
            assert!(script.contains(word), "{shell} does not know {word}");
        }
        let json = tidewire(&["completion", shell, "--json"]).stdout;
        let value: serde_json::Value = serde_json::from_slice(&json).unwrap();
        assert_eq!(value["shell"], shell);
        assert_eq!(value["script"], script);
    }

    // `bash -n` checks the syntax of a script without running it.
    let script = tidewire(&["completion", "bash"]).stdout;
    let mut bash = Command::new("bash").arg("-n").stdin(Stdio::piped()).spawn().unwrap();
    bash.stdin.take().unwrap().write_all(&script).unwrap();
    assert!(bash.wait().unwrap().success(), "bash does not read it");
}

#[test]
fn output_that_cannot_be_written_is_a_failure() {
    for args in [&["qos", "list"][..], &["qos", "check", "Telemetry", "Telemetry"]] {
        let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
        let output = command(args).stdout(full).output().unwrap();
        assert_eq!(output.status.code(), Some(1), "{args:?}");
        let error = text(&output.stderr);
        assert!(error.starts_with("error: cannot write to standard output"), "{args:?}: {error}");
    }
}

#[test]
fn the_exit_code_of_a_check_survives_a_closed_pipe() {
    let dir = tempfile::tempdir().unwrap();
    let bad_yaml = write_file(&dir, "wrong.yaml", "nodes: {p: {knid: pump}}\n");
    let bad_idl = write_file(&dir, "wrong.idl", "struct S { flaot x; };\n");

    for (args, code) in [
        (&["qos", "list"][..], 0),
        (&["qos", "check", "Telemetry", "Telemetry"], 0),
        (&["qos", "check", "Sensor", "Event"], 1),
        (&["qos", "check", "Sensor", "Event", "--json"], 1),
        (&["check", &bad_yaml, "--json"], 1),
        (&["idl", "check", &bad_idl, "--json"], 1),
    ] {
        let output = command(args).stdout(closed_pipe()).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{args:?}: {}", text(&output.stderr));
    }
}

#[test]
fn a_closed_standard_error_ends_nothing() {
    let output = command(&["check", "/no/such/file"]).stderr(closed_pipe()).output().unwrap();
    assert_eq!(output.status.code(), Some(1));

    let dir = tempfile::tempdir().unwrap();
    let listen = format!("unix://{}", dir.path().join("in.sock").display());
    let domain = tidewire_bus::testing::free_domain().to_string();
    let mut ingress =
        command(&["ingress", "--listen", &listen, "--for", "1s", "--domain", &domain]);
    let ingress = ingress.stdout(Stdio::null()).stderr(closed_pipe()).spawn().unwrap();

    assert_eq!(wait_for_exit_code(ingress), Some(0));
}

#[test]
fn viewers_and_bridges_use_the_discovery_options() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("run.rrd").display().to_string();
    let domain = tidewire_bus::testing::free_domain().to_string();

    for node in [&["view", "--save", &file][..], &["bridge", "--site", "plant"]] {
        for [option, bad_value] in [["--interface", "no-such0"], ["--peer", "no-address"]] {
            let args = [node, &[option, bad_value, "--domain", &domain]].concat();
            let mut child = command(&args).stderr(Stdio::piped()).spawn().unwrap();
            let mut stderr = child.stderr.take().unwrap();
            assert_eq!(wait_for_exit_code(child), Some(1), "{args:?}");
            let mut error = String::new();
            stderr.read_to_string(&mut error).unwrap();
            assert!(error.contains(bad_value), "{args:?}: {error}");
        }
    }
}

#[test]
fn the_sql_benchmark_runs_all_statements_and_agrees_with_duckdb() {
    let dir = tempfile::tempdir().unwrap();
    let mut bench = command(&["--json", "bench", "sql", "--rows", "20000"]);
    let output =
        bench.env("PATH", tidewire_skip::venv().join("bin")).current_dir(&dir).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let figures = String::from_utf8(output.stdout).unwrap();
    // Load, size, the statements, their mean, and those in a new process.
    assert_eq!(figures.lines().count(), 2 + 38 + 1 + 3, "{figures}");
}

#[test]
fn the_help_command_prints_what_the_option_prints() {
    let printed = |line: &str| stdout_of(&command_from_line(line).output().unwrap());
    for (command, option) in [
        ("help", "--help"),
        ("help help", "--help"),
        ("help query", "query --help"),
        ("help topic pub", "topic pub --help"),
        ("topic help pub", "topic pub --help"),
    ] {
        assert_eq!(printed(command), printed(option));
    }

    assert!(exits_with(2, &tidewire(&["help", "qeury"])).contains("query"));
}
