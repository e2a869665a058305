//! What a container or a service manager needs: the health check, a read-only root, a recording
//! that the environment names, and commands that root runs in the folder of a service.

use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_tests::{
    Child, CommandOutput, Server, SmallDisk, binary, cli, scratch, text, tidewire, until,
};

use crate::resources::node_pid;

const NOBODY: u32 = 65534;

/// What `health` says of one process. Other tests may be running commands too.
fn problem_of(pid: i32) -> Option<Value> {
    let output = cli(&["health", "--json"]);
    let answers: Vec<Value> = serde_json::from_str(&output.out).ok()?;
    let problem = answers.iter().find(|answer| answer["pid"] == pid)?["problem"].clone();
    if !problem.is_null() {
        output.fails(1);
    }
    Some(problem)
}

fn await_problem(pid: i32, expected: &Value) {
    until(&format!("the problem is {expected}"), || problem_of(pid).as_ref() == Some(expected));
}

#[test]
fn a_server_is_healthy_while_it_answers_and_takes_writes() {
    let Some(disk) = SmallDisk::mount(256) else { return };
    let server = Server::serve(&disk.path().join("recording"));
    let pid = server.process.pid();
    await_problem(pid, &Value::Null);

    server.process.signal(libc::SIGSTOP);
    await_problem(pid, &json!("no_answer"));
    server.process.signal(libc::SIGCONT);

    disk.fill();
    await_problem(pid, &json!("refuses_writes"));
}

#[test]
fn a_launch_is_unhealthy_once_a_node_has_failed() {
    let dir = scratch();
    let file = dir.path().join("robot.yaml");
    let fault = dir.path().join("fault");
    let driver = format!("until test -e {}; do sleep 0.1; done; exit 1", text(&fault));
    let launch = json!({
        "version": 1,
        "domain": free_domain(),
        "nodes": {"recorder": {"kind": "record"}, "driver": {"run": ["sh", "-c", driver]}},
    });
    std::fs::write(&file, launch.to_string()).unwrap();

    let run = dir.path().join("run");
    let mut up = Child::spawn(&mut tidewire(&["up", text(&file), "--for", "0", "-o", text(&run)]));
    await_problem(up.pid(), &Value::Null);
    std::fs::write(&fault, "").unwrap();
    await_problem(up.pid(), &json!("node_down"));
    up.signal(libc::SIGINT);
    until("the launch has ended", || up.ended());
}

#[test]
fn a_node_of_a_launch_that_hangs_is_reported() {
    let dir = scratch();
    let file = dir.path().join("robot.yaml");
    let launch =
        json!({"version": 1, "domain": free_domain(), "nodes": {"recorder": {"kind": "record"}}});
    std::fs::write(&file, launch.to_string()).unwrap();
    let run = dir.path().join("run");
    let up = Child::spawn(&mut tidewire(&["up", text(&file), "--for", "0", "-o", text(&run)]));
    await_problem(up.pid(), &Value::Null);

    let recorder = node_pid(&up, "recorder").cast_signed();
    let signal = |signal| kill_process(Pid::from_raw(recorder).unwrap(), signal).unwrap();
    signal(Signal::STOP);
    await_problem(recorder, &json!("no_answer"));
    signal(Signal::CONT);
    await_problem(recorder, &Value::Null);
}

#[test]
fn a_launch_file_with_a_wrong_setting_does_not_pass_the_check() {
    let dir = scratch();
    let file = dir.path().join("robot.yaml");
    for (name, value) in [("TIDEWIRE_SYNC_INTERVAL", "60s"), ("TIDEWIRE_MEMORY", "lots")] {
        let recorder = json!({"kind": "record", "env": {name: value}});
        let launch = json!({"version": 1, "nodes": {"recorder": recorder}});
        std::fs::write(&file, launch.to_string()).unwrap();

        let output = cli(&["check", text(&file)]).fails(1);
        let said = output.out + &output.err;
        assert!(said.contains(&format!("{name} is `{value}`")), "{said}");
    }
}

/// Imports one row into the recording `dir`, from a file in `scratch`.
fn import_row(scratch: &Path, dir: &Path) {
    let file = scratch.join("tank.lp");
    std::fs::write(&file, "tank level=42i 1767225600000000000\n").unwrap();
    cli(&["import", text(&file), "-d", text(dir)]).succeeds();
}

#[test]
fn the_environment_names_the_recording_where_one_is_required() {
    let dir = scratch();
    let recording = dir.path().join("recording");
    import_row(dir.path(), &recording);
    let run = |data_dir: &Path, args: &[&str]| {
        CommandOutput::of(tidewire(args).env("TIDEWIRE_DATA_DIR", data_dir))
    };

    let rows = run(&recording, &["query", "--json", "SELECT level FROM tank"]).succeeds().json();
    assert_eq!(rows, json!([{"level": 42}]));
    run(&recording, &["token", "list"]).succeeds();
    // What is typed takes precedence, also in the older spelling.
    run(Path::new("/no/such/folder"), &["info", text(&recording)]).succeeds();
}

#[test]
fn a_backup_needs_no_writable_tmp() {
    // The recording may lie in /tmp, so it gets a writable mount of its own first.
    const READ_ONLY_TMP: &str = r#"mount --bind "$0" "$0" && mount --rbind /tmp /tmp &&
        mount -o remount,bind,ro /tmp && test ! -w /tmp && exec "$@""#;
    let dir = scratch();
    let with_read_only_tmp = |program: &Path| {
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", READ_ONLY_TMP]).arg(dir.path()).arg(program);
        command.env_remove("TMPDIR");
        command
    };
    if !with_read_only_tmp(Path::new("true")).status().is_ok_and(|status| status.success()) {
        tidewire_skip::skip!("mounting in a namespace is not permitted here");
        return;
    }

    let recording = dir.path().join("recording");
    import_row(dir.path(), &recording);
    let mut backup = with_read_only_tmp(&binary());
    backup.args(["backup", "-d", text(&recording), "--repository"]).arg(dir.path().join("backups"));
    CommandOutput::of(&mut backup).succeeds();
}

/// The files and folders below `dir` that root owns.
fn files_of_root(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).unwrap().flatten() {
        let metadata = entry.metadata().unwrap();
        if metadata.uid() == 0 {
            found.push(entry.path());
        } else if metadata.is_dir() {
            found.extend(files_of_root(&entry.path()));
        }
    }
    found
}

#[test]
fn what_root_creates_in_the_folder_of_a_service_belongs_to_the_service() {
    if !rustix::process::geteuid().is_root() {
        tidewire_skip::skip!("it takes root to give files away");
        return;
    }
    let dir = scratch();
    let home = dir.path().join("service");
    std::fs::create_dir(&home).unwrap();
    chown(&home, Some(NOBODY), Some(NOBODY)).unwrap();
    let none: [PathBuf; 0] = [];

    let recording = home.join("plant/recording");
    import_row(dir.path(), &recording);
    assert_eq!(files_of_root(&home), none, "import");

    let repository = format!("--repository={}", text(&home.join("backups")));
    cli(&["backup", "-d", text(&recording), &repository]).succeeds();
    assert_eq!(files_of_root(&home), none, "backup");

    let file = dir.path().join("robot.yaml");
    let recorder = json!({"kind": "record", "params": {"dir": home.join("robot")}});
    let launch = json!({"version": 1, "domain": free_domain(), "nodes": {"recorder": recorder}});
    std::fs::write(&file, launch.to_string()).unwrap();
    CommandOutput::of(tidewire(&["up", text(&file), "--for", "1s"]).current_dir(&home)).succeeds();
    assert!(home.join("robot/tidewire.json").exists());
    assert_eq!(files_of_root(&home), none, "up");

    let export = dir.path().join("tank.csv");
    cli(&["export", "-d", text(&recording), "--topic", "tank", "-o", text(&export)]).succeeds();
    assert_eq!(export.metadata().unwrap().uid(), 0, "root's own folders are left alone");
}
