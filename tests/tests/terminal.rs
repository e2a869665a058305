//! What a person at a terminal gets: output of 80 columns, word that a command has started, and the
//! spellings of earlier releases.
//!
//! The tests run command lines in the folder of [`plant`], whose long names make reports wide.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;
use tidewire_bus::RawTopic;
use tidewire_bus::testing::free_domain;
use tidewire_qos::Qos;
use tidewire_tests::{
    CommandOutput, Peer, Recording, Server, binary, participant, root, scratch, tidewire, until,
};
use tidewire_types::sensor::Vibration;

const TOPIC: &str = "plant/north_hall/vibration";

/// A folder with `tank.csv`, which has a row each minute of 2026-03-01 until 10:00 and a fault at
/// 08:20, and the recording `run`, which has that table and [`TOPIC`].
fn plant() -> TempDir {
    let dir = scratch();
    let mut csv = "time,point,level_in_the_upper_tank,pressure_at_the_inlet\n".to_owned();
    for minute in 0..600 {
        let level =
            (f64::from(minute) / 5.0).sin() + if (500..505).contains(&minute) { 40.0 } else { 0.0 };
        let time = format!("{:02}:{:02}", minute / 60, minute % 60);
        let pressure = 1000 + minute * 7 % 13;
        writeln!(csv, "2026-03-01T{time}:00Z,plant/north_hall/tank1,{level},{pressure}").unwrap();
    }
    fs::write(dir.path().join("tank.csv"), csv).unwrap();
    let store = Recording::open(&dir.path().join("run"));
    Recording::append(&store, TOPIC, 100, 1_000_000, |i| Vibration {
        point: format!("plant/north_hall/pump{}", i % 3),
        x: i as f32,
        ..Vibration::default()
    });
    store.close().unwrap();
    run(dir.path(), "import tank.csv -d run --tag point").succeeds();
    dir
}

/// Splits a command line at spaces. A `+` stands for a space within an argument.
fn split_args(line: &str) -> Vec<String> {
    line.split(' ').map(|word| word.replace('+', " ")).collect()
}

fn command(dir: &Path, line: &str) -> Command {
    let mut command = tidewire(&[]);
    command.args(split_args(line)).current_dir(dir);
    command
}

fn run(dir: &Path, line: &str) -> CommandOutput {
    CommandOutput::of(&mut command(dir, line))
}

/// What a terminal of 80 columns shows, without styles. A rewritten line counts as a new one.
fn on_terminal(dir: &Path, line: &str) -> String {
    let mut terminal = Peer::python("terminal.py");
    terminal.arg("[]").arg(binary()).args(split_args(line));
    terminal.current_dir(dir).env("TERMINAL_COLUMNS", "80");
    let shown = CommandOutput::of(&mut terminal).out.replace("\r\n", "\n").replace('\r', "\n");
    regex::Regex::new(r"\x1b\[[0-9;]*[A-Za-z]").unwrap().replace_all(&shown, "").into_owned()
}

/// Returns what a command prints when it has neither a terminal nor a width.
fn in_pipes(dir: &Path, line: &str) -> String {
    let output = CommandOutput::of(command(dir, line).env("COLUMNS", ""));
    output.out + &output.err
}

/// Asserts that the output of the command `line` fits 80 columns, and has `unbroken` in one piece.
#[track_caller]
fn assert_fits(line: &str, shown: &str, unbroken: &str) {
    assert!(shown.contains(unbroken), "{line}: no {unbroken:?} in\n{shown}");
    for row in shown.lines() {
        assert!(row.chars().count() <= 80, "{line}: too wide: {row}\n{shown}");
    }
}

#[test]
fn reports_on_files_fit_80_columns() {
    let dir = plant();
    let dir = dir.path();
    fs::copy(root().join("launch/models/vibration.twm"), dir.join("vibration.twm")).unwrap();
    let tables =
        "--read north_hall_* --read south_hall_* --write maintenance_log --write shift_notes";
    run(dir, &format!("token add the-control-room-display -d run {tables}")).succeeds();

    for (line, unbroken) in [
        // Reports on a recording, and on what goes in and out.
        ("info -d run", "tidewire::sensor::Vibration"),
        ("verify -d run", "no damage"),
        ("latency -d run", TOPIC),
        ("import tank.csv -d other", "tidewire info -d other"),
        ("export -d run -o all.mcap", "`--format parquet -o DIR`"),
        // Analyses of a file, and models.
        ("detect tank.csv --plot --state state", "2026-03-01T08:20:00.000Z"),
        ("incident list --state state", "level_in_the_upper_tank"),
        ("forecast tank.csv --plot", "2026-03-01T10:00:00.000Z"),
        ("sim csv tank.csv --head", "2026-03-01T00:04:00.000Z"),
        ("model show vibration.twm", "vibration.twm"),
        // Administration.
        ("token list -d run", "shift_notes"),
        ("backup -d run --repository backups/of/the/plant/in/the/north/hall", "are new"),
        ("tier -d run --place archive --older 1d", "600 rows"),
        ("tier -d run", "2026-03-01T09:59:00.000Z"),
        ("qos support", "OWNERSHIP"),
        // Errors, with their hints.
        ("export -d run -o all.mcap --from yesterday", "2026-11-22T10:00:00Z"),
        ("info -d no/such/recording", "`tidewire record -d`"),
    ] {
        assert_fits(line, &on_terminal(dir, line), unbroken);
        // The rows move to their tier only once.
        if !line.contains("--place") {
            assert_fits(line, &in_pipes(dir, line), unbroken);
        }
    }
}

#[test]
fn reports_on_a_bus_and_a_server_fit_80_columns() {
    let dir = scratch();
    let domain = free_domain();
    let server = Server::serve(&dir.path().join("served"));
    let plant = participant(domain, "plant/north_hall/pump_controller");
    let topic = RawTopic::new(TOPIC, "plant_msgs::msg::dds_::VibrationSpectrumStamped_", false);
    let _writer = plant.raw_writer(&topic, &Qos::reliable()).unwrap();
    let _reader = plant.raw_reader(&topic, &Qos::event()).unwrap();
    let lines = [
        (format!("topic list --domain {domain}"), &*topic.type_name),
        (format!("topic info {TOPIC} --domain {domain}"), "TRANSIENT_LOCAL"),
        (format!("node list --domain {domain}"), "plant/north_hall/pump_controller"),
        (format!("why {TOPIC} --domain {domain}"), "DURABILITY"),
        (format!("doctor --domain {domain}"), "multicast"),
        (format!("cluster status --server http://{}", server.http), "cluster"),
    ];

    std::thread::scope(|scope| {
        for (line, unbroken) in &lines {
            let dir = dir.path();
            scope.spawn(move || assert_fits(line, &on_terminal(dir, line), unbroken));
        }
    });
}

#[test]
fn a_wide_result_fits_a_terminal_and_reaches_a_pipe_unchanged() {
    let dir = plant();
    let line = "query -d run SELECT+*+FROM+tank+ORDER+BY+time+LIMIT+2";

    let shown = on_terminal(dir.path(), line);
    let piped = in_pipes(dir.path(), line);
    let rows: Vec<&str> = piped.lines().collect();
    // The lines are the header, a rule, two rows and their count.
    assert!(rows.len() == 5 && rows[3].len() > 80, "{piped}");
    for cell in rows[3].split_whitespace().chain(["(2 rows)"]) {
        assert_fits(line, &shown, cell);
    }

    let csv = format!("{line} --format csv");
    assert_eq!(on_terminal(dir.path(), &csv), run(dir.path(), &csv).out);
}

/// Starts a command and interrupts it. It must have logged a start line with `phrase`, and not to
/// standard output.
fn assert_announces_start(dir: &Path, domain: &str, line: &str, phrase: &str) {
    let log = dir.join("log");
    let mut command = command(dir, line);
    command.env("TIDEWIRE_DOMAIN", domain).stderr(fs::File::create(&log).unwrap());
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let logged = || fs::read_to_string(&log).unwrap();
    let has_announced =
        || logged().lines().any(|entry| entry.starts_with("start") && entry.contains(phrase));

    until(line, || has_announced() || child.try_wait().unwrap().is_some());
    // SAFETY: the call takes no pointer.
    unsafe { libc::kill(child.id() as i32, libc::SIGINT) };

    let out = String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap();
    assert!(has_announced() && !out.contains("started"), "{line}:\n{}\n{out}", logged());
}

#[test]
fn a_command_that_keeps_running_says_that_it_has_started() {
    let dir = plant();
    let dir = dir.path();
    let domain = free_domain().to_string();
    let server = Server::serve(&dir.join("target"));
    let rules = "alerts:\n  high: {query: SELECT 1 AS level, when: level > 2}\n";
    fs::write(dir.join("alerts.yaml"), rules).unwrap();
    let write = format!("write --server http://{}", server.http);

    for (line, phrase) in [
        // Services.
        ("record -d new --for 1h", "into new; stops after 1h or on Ctrl-C"),
        ("serve -d served --http 127.0.0.1:0", "serving served"),
        ("bridge --site plant --listen tcp/127.0.0.1:0", "as site plant; stops on Ctrl-C"),
        ("ingress --listen udp://127.0.0.1:0", "publishing"),
        // Simulators.
        ("sim pump", "a simulated pump"),
        ("sim csv tank.csv --wait-for absent", "once it is read by absent"),
        // Analyses.
        ("detect --live level", "watching level"),
        ("forecast --live level", "forecasting level"),
        ("alert alerts.yaml -d run", "evaluating alerts.yaml"),
        ("stream -d run SELECT+time+FROM+tank+WHERE+false", "waiting for rows from run"),
        // Tools for the bus.
        ("view --save live.rrd", "to Rerun"),
        ("topic echo level -n 3", "stops after 3 samples or on Ctrl-C"),
        ("topic hz level", "measuring `level`"),
        ("topic pub t tidewire::sensor::Temperature {}", "writing `t`"),
        ("topic list --watch", "watching the topics"),
        ("replay -d run --loop", "replaying run"),
        // Commands that work with another host.
        ("agent --key key --listen 127.0.0.1:0", "launchers"),
        (&*write, "sending standard input"),
    ] {
        assert_announces_start(dir, &domain, line, phrase);
    }

    // With `--json` there is no such line.
    let quiet = run(dir, &format!("sim pump --for 100ms --json --domain {domain}")).succeeds();
    assert!(quiet.json().is_object() && !quiet.err.contains("start"), "{quiet}");
}

#[test]
fn older_spellings_do_what_the_new_ones_do() {
    let dir = plant();
    let dir = dir.path();
    let domain = free_domain().to_string();
    let json = |line: &str| -> Value {
        let mut command = command(dir, &format!("--json {line}"));
        CommandOutput::of(command.env("TIDEWIRE_DOMAIN", &domain)).succeeds().json()
    };
    fs::write(
        dir.join("rules.yaml"),
        format!("rules:\n  - {{topic: {TOPIC}, field: x, range: {{max: 9}}}}\n"),
    )
    .unwrap();
    let from = "2026-03-01T01:00:00Z";
    let to = "2026-03-01T08:00:00Z";
    let train = "train -d run -t tank --kind pca -o m.twm";
    let delete = "delete -d run --table tank --dry-run";

    // Both spellings must give the same value at a JSON pointer of their reports.
    for (old, new, pointer) in [
        // The recording was a positional argument.
        ("info run", "info -d run", "/topics"),
        ("verify run", "verify -d run", "/samples"),
        ("repair run --dry-run", "repair -d run --dry-run", "/dir"),
        ("compact run", "compact -d run", "/dir"),
        ("latency run", "latency -d run", "/0"),
        ("rules test rules.yaml run", "rules test rules.yaml -d run", "/touched"),
        ("replay run run -r inf --wait 0", "replay -d run -d run -r inf --wait 0", "/samples"),
        ("view run --save a.rrd", "view -d run --save a.rrd", "/note"),
        // Options had other names.
        ("sim csv tank.csv --speed 0", "sim csv tank.csv --rate inf", "/topics/rows/written"),
        ("backup -d run --to saved", "backup -d run --repository saved", "/source"),
        ("restore --from saved --list", "restore --repository saved --list", "/backups/1"),
        (
            &*format!("{delete} --after {from} --before {to}"),
            &*format!("{delete} --from {from} --to {to}"),
            "/rows",
        ),
        (
            &*format!("{train} --start {from} --end {to}"),
            &*format!("{train} --from {from} --to {to}"),
            "/model/training/rows",
        ),
        ("tier -d run --to archive --older 50y", "tier -d run --place archive --older 50y", "/to"),
    ] {
        let [before, now] = [old, new].map(|line| json(line).pointer(pointer).cloned());
        assert!(before.is_some() && before == now, "{old}: {before:?}, {new}: {now:?}");
    }

    // The times take effect: seven hours have 420 rows.
    assert_eq!(json(&format!("{delete} --from {from} --to {to}"))["rows"], 420);
    let found = |range: &str| json(&format!("detect -d run --topic tank {range}"));
    assert_ne!(found(&format!("--from {from}")), found(&format!("--to {to}")));

    for option in ["-o", "--output"] {
        json(&format!("record {option} new{option} --for 100ms"));
        assert!(dir.join(format!("new{option}/tidewire.json")).exists());
    }
    let rows = "stream -d run SELECT+time+FROM+tank --for 100ms";
    run(dir, &format!("{rows} --since 60 --domain {domain}")).succeeds();

    // In `train`, `--from` also named the model to fine-tune.
    run(dir, &format!("{train} --from none.twm --start {from}")).fails_with(1, &["none.twm"]);
    run(dir, &format!("{train} --base none.twm --from {from}")).fails_with(1, &["none.twm"]);
    run(dir, &format!("{train} --from m.twm --base m.twm"))
        .fails_with(2, &["--base is given twice"]);
    run(dir, &format!("{train} --from {from} --start {to}"))
        .fails_with(2, &["--from is given twice"]);
    run(dir, "info run -d other").fails_with(2, &["--dir is given twice"]);
}
