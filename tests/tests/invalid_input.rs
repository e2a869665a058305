//! Invalid input of every kind through the command line: the exit code (1 for a failure, 2 for a
//! usage error), the location, and the remedy.

use std::net::TcpListener;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tempfile::TempDir;
use tidewire_bus::testing::free_domain;
use tidewire_qos::Qos;
use tidewire_tests::{
    Child, CommandOutput, Recording, cli, files, participant, scratch, text, tidewire, until,
};
use tidewire_types::sensor::{Temperature, Vibration};

/// Writes a file and returns its path.
fn write_file(dir: &TempDir, name: &str, content: &str) -> String {
    let path = dir.path().join(name);
    std::fs::write(&path, content).unwrap();
    text(&path).to_owned()
}

fn path_in(dir: &TempDir, name: &str) -> String {
    text(&dir.path().join(name)).to_owned()
}

/// A file with a mistake, and how that must be reported.
struct InvalidFile {
    content: &'static str,
    /// The line and the column.
    location: &'static str,
    /// The message has each of these.
    words: &'static [&'static str],
}

// --- types -------------------------------------------------------------------------------------

const INVALID_IDL: [InvalidFile; 7] = [
    InvalidFile {
        content: "module m {\n  struct S {\n    flaot x;\n  };\n};\n",
        location: "3:5",
        words: &["flaot", "float", "^^^^^"],
    },
    InvalidFile {
        content: "struct S {\n  long a\n  long b;\n};\n",
        location: "2:9",
        words: &["`;`"],
    },
    InvalidFile {
        content: "struct S {\n  long a;\n  short a;\n};\n",
        location: "3:9",
        words: &["`a`"],
    },
    InvalidFile {
        content: "struct S {\n  string<-1> a;\n};\n",
        location: "2:10",
        words: &["bound"],
    },
    InvalidFile { content: "struct S {\n  long a;\n", location: "1:8", words: &["not closed"] },
    InvalidFile {
        content: "#include \"nowhere.idl\"\n",
        location: "1:10",
        words: &["nowhere.idl"],
    },
    InvalidFile {
        content: "union U switch (float) {\n  case 1: long a;\n};\n",
        location: "1:17",
        words: &["^^^^^"],
    },
];

#[test]
fn idl_check_reports_the_location_of_an_error() {
    for (i, InvalidFile { content: idl, location, words }) in INVALID_IDL.iter().enumerate() {
        let dir = scratch();
        let name = format!("bad{i}.idl");
        let file = write_file(&dir, &name, idl);
        let location = format!("{name}:{location}");

        let output =
            cli(&["idl", "check", &file]).fails_with(1, &[&location]).stderr_contains(words);
        assert!(output.err.contains("= help: "), "no remedy: {output}");

        let json = cli(&["idl", "check", &file, "--json"]).fails(1).json();
        assert_eq!(json[0]["ok"], false);
        assert!(json[0]["error"].as_str().is_some_and(|error| error.contains(&location)), "{json}");
    }
}

#[test]
fn every_command_that_takes_types_locates_an_idl_error() {
    let dir = scratch();
    write_file(&dir, "bad.idl", INVALID_IDL[0].content);
    let types = text(dir.path());
    let domain = free_domain().to_string();
    let out = path_in(&dir, "out");
    let bus = ["--types", types, "--domain", &domain];

    for command in [
        &["record", "-o", &out, "--for", "1s"][..],
        &["topic", "list", "--timeout", "100ms"],
        &["topic", "echo", "t", "--timeout", "1s"],
        &["sim", "csv", &out],
        &["view", "--save", &out],
    ] {
        cli(&[command, &bus].concat()).fails_with(1, &["bad.idl:3:5", "did you mean"]);
    }
    cli(&["idl", "print", "--types", types]).fails_with(1, &["bad.idl:3:5"]);
    cli(&["idl", "print", "--types", &path_in(&dir, "none")]).fails_with(1, &["none"]);
}

// --- QoS ---------------------------------------------------------------------------------------

const XML_HEAD: &str =
    "<dds xmlns=\"http://www.omg.org/spec/DDS-XML\">\n<qos_library name=\"L\">\n";

/// A file with one QoS library, whose content begins on line 3.
fn qos_library(content: &str) -> String {
    format!("{XML_HEAD}{content}\n</qos_library>\n</dds>\n")
}

/// Contents for [`qos_library`].
const INVALID_QOS: [InvalidFile; 5] = [
    InvalidFile {
        content: "<qos_profile name=\"P\"><datawriter_qos>\n\
                  <relaibility/>\n</datawriter_qos></qos_profile>",
        location: "4:2",
        words: &["relaibility", "reliability"],
    },
    InvalidFile {
        content: "<qos_profile name=\"P\"><datareader_qos>\
                  <history><kind>KEEP_LASST</kind></history>\
                  </datareader_qos></qos_profile>",
        location: "3:54",
        words: &["KEEP_LASST", "KEEP_LAST_HISTORY_QOS"],
    },
    InvalidFile {
        content: "<qos_profile name=\"P\" base_name=\"Bsae\"/>\n<qos_profile name=\"Base\"/>",
        location: "3:34",
        words: &["Bsae", "Base"],
    },
    InvalidFile {
        content: "<qos_profile name=\"A\" base_name=\"B\"/>\n\
                  <qos_profile name=\"B\" base_name=\"A\"/>",
        location: "4:34",
        words: &["L::A -> L::B -> L::A"],
    },
    InvalidFile {
        content: "<qos_profile name=\"P\"><datawriter_qos>",
        location: "4:1",
        words: &["datawriter_qos"],
    },
];

#[test]
fn qos_check_reports_the_location_of_an_error() {
    for (i, InvalidFile { content, location, words }) in INVALID_QOS.iter().enumerate() {
        let dir = scratch();
        let name = format!("bad{i}.xml");
        let file = write_file(&dir, &name, &qos_library(content));
        let location = format!("{name}:{location}");

        let output = cli(&["qos", "check", &file, "Event"])
            .fails_with(1, &[&location])
            .stderr_contains(words);
        assert!(output.err.contains(" = "), "no remedy: {output}");
    }
}

#[test]
fn every_command_that_takes_qos_locates_an_error() {
    let dir = scratch();
    let xml = write_file(&dir, "bad.xml", &qos_library(INVALID_QOS[0].content));
    let domain = free_domain().to_string();
    let out = path_in(&dir, "out");
    let recording = healthy_recording(&dir, "recording");

    for command in [
        &["record", "-o", &out, "--for", "1s"][..],
        &["topic", "echo", "t", "--timeout", "1s"],
        &["topic", "hz", "t", "--timeout", "1s"],
        &["replay", text(&recording)],
        &["sim", "pump", "--for", "1s"],
        &["view", "--save", &out],
        &["bridge", "--site", "plant"],
    ] {
        cli(&[command, &["--qos", &xml, "--domain", &domain]].concat())
            .fails_with(1, &["bad.xml:4:"]);
        cli(&[command, &["--qos", "Evetn", "--domain", &domain]].concat())
            .fails_with(1, &["Evetn", "Event"]);
    }
}

// --- launch files ------------------------------------------------------------------------------

const INVALID_LAUNCH_FILES: [InvalidFile; 11] = [
    // Misspelt names, and a value of the wrong type.
    InvalidFile {
        content: "nodes:\n  pump1:\n    kind: pump\n    respwan: always\n",
        location: "4:5",
        words: &["did you mean `respawn`?", "^^^^^^^"],
    },
    InvalidFile {
        content: "nodes:\n  pump1:\n    kind: pmup\n",
        location: "3:11",
        words: &["`pmup`", "pump"],
    },
    InvalidFile {
        content: "nodes:\n  g:\n    kind: gateway\n    params: {raet: 5}\n",
        location: "4:14",
        words: &["did you mean `rate`?"],
    },
    InvalidFile {
        content: "nodes:\n  g:\n    kind: gateway\n    params: {rate: fast}\n",
        location: "4:20",
        words: &["`rate` is a number"],
    },
    // Dependencies, domains and profiles that cannot be.
    InvalidFile {
        content: "nodes:\n  a: {run: x, needs: b}\n  b: {run: x, needs: a}\n",
        location: "3:22",
        words: &["cycle", "a -> b -> a"],
    },
    InvalidFile {
        content: "nodes:\n  a: {kind: pump, needs: recorder}\n",
        location: "2:26",
        words: &["`recorder`"],
    },
    InvalidFile {
        content: "sites: {plant: {domain: 300}}\nnodes: {a: {kind: pump, site: plant}}\n",
        location: "1:25",
        words: &["300"],
    },
    InvalidFile {
        content: "nodes:\n  a: {kind: pump, qos: Telemetri}\n",
        location: "2:24",
        words: &["Telemetri", "Telemetry"],
    },
    // Invalid YAML.
    InvalidFile { content: "nodes:\n  a: [unclosed\n", location: "3:1", words: &["]"] },
    InvalidFile {
        content: "nodes:\n  a:\n    kind: pump\n    kind: arm\n",
        location: "4:5",
        words: &["`kind`", "duplicate key"],
    },
    // An invalid value deep in the parameters is reported at its node.
    InvalidFile {
        content: "nodes:\n  p:\n    kind: pump\n    params: {faults: {kinds: [rust]}}\n",
        location: "2:3",
        words: &["rust", "bearing"],
    },
];

#[test]
fn an_error_in_a_launch_file_is_reported_with_its_location() {
    for (i, InvalidFile { content: yaml, location, words }) in
        INVALID_LAUNCH_FILES.iter().enumerate()
    {
        let dir = scratch();
        let name = format!("bad{i}.yaml");
        let file = write_file(&dir, &name, yaml);
        let location = format!("{name}:{location}");

        let output = cli(&["check", &file]).fails_with(1, &[&location]).stderr_contains(words);
        assert!(output.err.contains(" = "), "no remedy: {output}");

        let json = cli(&["check", &file, "--json"]).fails(1).json();
        assert!(
            json["problems"][0].as_str().is_some_and(|problem| problem.contains(&location)),
            "{json}"
        );

        cli(&["graph", &file]).fails_with(1, &[&location]);
        cli(&["up", &file, "-o", &path_in(&dir, "run")]).fails_with(1, &[&location]);
        assert!(!dir.path().join("run").exists(), "`up` began a run of a wrong file");
    }
}

#[test]
fn wrong_arguments_of_a_launch_file_are_named() {
    let dir = scratch();
    let file = write_file(
        &dir,
        "a.yaml",
        "args: {rate: 5}\nnodes: {g: {kind: gateway, params: {rate: \"${rate}\"}}}\n",
    );

    cli(&["check", &file, "raet:=7"]).fails_with(1, &["raet", "did you mean `rate`?"]);
    cli(&["check", &file, "rate:=fast"]).fails_with(1, &["rate", "fast"]);
    cli(&["check", &file, "rate=7"]).fails_with(1, &["rate=7", ":="]);
    cli(&["check", &path_in(&dir, "none.yaml")]).fails_with(1, &["none.yaml", "cannot read"]);
}

#[test]
fn a_program_that_does_not_exist_is_named() {
    let dir = scratch();
    let yaml = "nodes:\n  camera:\n    run: /no/such/program --fast\n    respawn: never\n";
    let file = write_file(&dir, "run.yaml", yaml);

    for command in [&["check", &file][..], &["up", &file, "-o", &path_in(&dir, "run")]] {
        cli(command).fails_with(1, &["run.yaml:2:3", "camera", "/no/such/program", "PATH"]);
    }

    // A file that exists but cannot be run is detected only when it is started.
    let script = write_file(&dir, "script", "#!/no/such/interpreter\n");
    let yaml = format!("nodes:\n  camera:\n    run: [\"{script}\"]\n    respawn: never\n");
    std::fs::write(&file, yaml).unwrap();
    let output = cli(&["up", &file, "--for", "2s", "-o", &path_in(&dir, "run")]).fails(1);
    let message = format!("{}{}", output.out, output.err);
    assert!(message.contains("camera") && message.contains("script"), "{output}");
}

// --- topics ------------------------------------------------------------------------------------

#[test]
fn an_unknown_topic_is_reported_with_a_suggestion() {
    let domain = free_domain();
    let domain_id = domain.to_string();
    let bus = participant(domain, "plant/boiler");
    let writer = bus.writer::<Temperature>("temperature", &Qos::event()).unwrap();
    writer.write(&Temperature { point: "plant/boiler".into(), celsius: 90.0 }).unwrap();

    for command in [&["topic", "echo"][..], &["topic", "hz"], &["topic", "info"]] {
        let args = [command, &["temprature", "--timeout", "3s", "--domain", &domain_id]].concat();
        cli(&args).fails_with(1, &["`temprature`", "domain", "did you mean `temperature`?"]);
    }

    let empty_domain = free_domain().to_string();
    cli(&["topic", "echo", "t", "--timeout", "1s", "--domain", &empty_domain])
        .fails_with(1, &["`t`", "--domain"]);
}

#[test]
fn an_invalid_filter_is_reported_with_its_location() {
    let domain_id = free_domain().to_string();
    let bus = participant(domain_id.parse().unwrap(), "boiler");
    let writer = bus.writer::<Temperature>("temperature", &Qos::event()).unwrap();
    writer.write(&Temperature { point: "boiler".into(), celsius: 90.0 }).unwrap();
    let raw = tidewire_bus::RawTopic::new("blob", "vendor::Blob", false);
    let _blob = bus.raw_writer(&raw, &Qos::event()).unwrap();
    let echo = |topic: &str, filter: &str| {
        cli(&[
            "topic",
            "echo",
            topic,
            "--filter",
            filter,
            "--timeout",
            "5s",
            "--domain",
            &domain_id,
        ])
    };

    echo("temperature", "celsius == 3").fails_with(2, &["--filter", "filter:1:9", "write `=`"]);
    echo("temperature", "celcius > 3").fails_with(2, &["filter:1:1", "did you mean `celsius`?"]);
    echo("blob", "x > 3").fails_with(1, &["type is not known", "--types"]);

    let dir = scratch();
    for (filter, message) in [("temperature:=celsius >", "filter:1:10"), ("celsius > 3", ":=")] {
        cli(&["record", "-o", &path_in(&dir, "run"), "--filter", filter, "--domain", &domain_id])
            .fails_with(2, &["--filter", message]);
    }
}

// --- SQL ---------------------------------------------------------------------------------------

/// A closed recording of 20,000 vibrations and 200 temperatures.
fn healthy_recording(dir: &TempDir, name: &str) -> PathBuf {
    let path = dir.path().join(name);
    let store = Recording::open(&path);
    append_samples(&store);
    store.close().unwrap();
    path
}

fn append_samples(store: &tidewire_store::Store) {
    Recording::append(store, "vibration", 20_000, 1_000_000, |i| {
        let t = i as f32 * 0.01;
        Vibration { point: "plant/pump1".into(), x: t.sin(), y: t.cos(), z: (t * 7.3).sin() * t }
    });
    Recording::append(store, "plant/temperature", 200, 100_000_000, |i| Temperature {
        point: "plant/pump1".into(),
        celsius: 40.0 + i as f64 * 0.01,
    });
}

#[test]
fn invalid_sql_is_reported_with_the_remedy() {
    let dir = scratch();
    let recording = healthy_recording(&dir, "recording");
    let select = |sql: &str| cli(&["query", "-d", text(&recording), sql]);

    select("SELECT * FROM vibraton")
        .fails_with(1, &["vibraton", "did you mean \"vibration\"?", "plant/temperature"]);
    select("SELECT xx FROM vibration").fails_with(1, &["\"xx\"", "did you mean \"x\"?", "point"]);
    select("SELECT *\nFORM vibration").fails_with(1, &["line 2, column 1", "FORM"]);
    select("SELECT * FROM plant/temperature").fails_with(1, &["quote", "\"plant/temperature\""]);
    select("DROP TABLE vibration").fails_with(1, &["is read-only", "SELECT"]);
    select("SELECT x + 'a' FROM vibration").fails(1);
    select("SELECT nosuch(x) FROM vibration").fails_with(1, &["nosuch"]);
    select("").fails_with(2, &["empty"]);

    let select = |influxql: &str| cli(&["query", "-d", text(&recording), "--influxql", influxql]);
    select("SELECT x FROM vibration LIMIT 1").succeeds();
    select("SELECT xx FROM vibration").fails_with(1, &["`xx`", "did you mean `x`?"]);
    select("DROP MEASUREMENT vibration").fails_with(1, &["is read-only", "SELECT"]);

    cli(&["query", "-d", text(&recording), "-f", "xml", "SELECT 1"])
        .fails_with(2, &["csv", "json"]);
    cli(&["query", "SELECT 1"]).fails_with(2, &["--dir"]);
}

// --- ports -------------------------------------------------------------------------------------

#[test]
fn a_busy_port_is_named() {
    let busy = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = busy.local_addr().unwrap().port().to_string();
    let domain = free_domain().to_string();

    for option in ["--web-port", "--port"] {
        cli(&["view", "--web", option, &port, "--domain", &domain])
            .fails_with(1, &[&port, "busy", option]);
    }

    let listen = format!("tcp/127.0.0.1:{port}");
    cli(&["bridge", "--site", "plant", "--listen", &listen, "--domain", &domain])
        .fails_with(1, &[&listen, "port"]);
    let wrong = "tpc/127.0.0.1:7447";
    cli(&["bridge", "--site", "plant", "--listen", wrong, "--domain", &domain])
        .fails_with(1, &[wrong, "tcp/"]);
}

// --- recordings --------------------------------------------------------------------------------

/// The command line of each command that reads the recording in `dir`.
fn reading_commands(dir: &str) -> Vec<Vec<String>> {
    let domain = free_domain().to_string();
    [
        &["info", dir][..],
        &["verify", dir],
        &["query", "-d", dir, "SELECT count(*) FROM vibration"],
        &["replay", dir, "--domain", &domain],
        &["view", "-d", dir, "--web"],
    ]
    .iter()
    .map(|args| args.iter().map(|arg| (*arg).to_owned()).collect())
    .collect()
}

fn run(args: &[String]) -> CommandOutput {
    cli(&args.iter().map(String::as_str).collect::<Vec<_>>())
}

#[test]
fn a_folder_that_is_no_recording_is_reported() {
    let dir = scratch();
    let plain_file = write_file(&dir, "notes.txt", "nothing to see");
    let nowhere = path_in(&dir, "nowhere");

    for folder in [text(dir.path()), &nowhere] {
        for args in reading_commands(folder) {
            run(&args).fails_with(1, &[folder, "not a recording", "tidewire record"]);
        }
    }
    for args in reading_commands(&plain_file) {
        run(&args).fails_with(1, &[&plain_file]);
    }

    let domain = free_domain().to_string();
    cli(&["record", "-o", text(dir.path()), "--for", "1s", "--domain", &domain])
        .fails_with(1, &[text(dir.path()), "not a recording", "new folder"]);
    cli(&["record", "-o", &format!("{plain_file}/run"), "--for", "1s", "--domain", &domain])
        .fails_with(1, &[&plain_file]);
}

#[test]
fn a_recording_from_a_newer_version_is_left_alone() {
    let dir = scratch();
    let recording = healthy_recording(&dir, "recording");
    let manifest = recording.join("tidewire.json");
    let mut json: Value =
        serde_json::from_str(&std::fs::read_to_string(&manifest).unwrap()).unwrap();
    json["format"] = 99.into();
    json["something_new"] = "unheard of".into();
    std::fs::write(&manifest, json.to_string()).unwrap();
    let out = text(&recording);

    for args in reading_commands(out) {
        run(&args).fails_with(1, &[out, "format version 99", "newer"]);
    }

    let domain = free_domain().to_string();
    let before = std::fs::read(&manifest).unwrap();
    cli(&["record", "-o", out, "--for", "1s", "--domain", &domain])
        .fails_with(1, &["format version 99"]);
    assert_eq!(std::fs::read(&manifest).unwrap(), before);

    std::fs::write(&manifest, "{\"kind\": ").unwrap();
    for args in reading_commands(out) {
        run(&args).fails_with(1, &["tidewire.json", "not JSON", "restore"]);
    }
}

/// The problems that `tidewire verify` finds. Asserts that each has its place and a remedy.
fn verify_problems(dir: &Path) -> Vec<Value> {
    let output = cli(&["verify", text(dir), "--json"]);
    let json = output.json();
    assert_eq!(output.code, Some(i32::from(json["ok"] == false)), "{output}");

    let problems = json["problems"].as_array().unwrap().clone();
    for problem in &problems {
        assert!(problem["offset"].is_u64(), "{problem}");
        for key in ["file", "what", "remedy"] {
            assert!(problem[key].as_str().is_some_and(|text| !text.is_empty()), "{problem}");
        }
    }
    problems
}

/// Runs `query` and `info`, and asserts that each succeeds or fails with a message, without a
/// crash.
fn read_without_crash(dir: &Path) -> [CommandOutput; 2] {
    let sql = "SELECT count(*), sum(x), max(z) FROM vibration";
    let output = [cli(&["query", "-d", text(dir), sql]), cli(&["info", text(dir)])];
    for output in &output {
        assert!(matches!(output.code, Some(0 | 1)), "{output}");
        assert!(!output.err.contains("panicked"), "{output}");
    }
    output
}

/// The largest file of samples in a recording.
fn sample_file(dir: &Path) -> PathBuf {
    files(dir).into_iter().find(|file| file.extension().is_some_and(|kind| kind == "tws")).unwrap()
}

#[test]
fn a_truncated_file_is_found_and_crashes_no_command() {
    let dir = scratch();
    let recording = healthy_recording(&dir, "recording");
    assert_eq!(verify_problems(&recording), Vec::<Value>::new());

    let data = sample_file(&recording);
    let whole = std::fs::read(&data).unwrap();
    let sizes = [whole.len() / 2, whole.len() - 4096, whole.len() - 1, 10_000, 4096, 100, 0];
    for size in sizes {
        std::fs::write(&data, &whole[..size]).unwrap();
        let problems = verify_problems(&recording);
        assert!(!problems.is_empty(), "{size} of {} bytes and no problem", whole.len());
        assert_eq!(problems[0]["file"], text(&data));
        for output in read_without_crash(&recording) {
            let output = output.fails_with(1, &[text(data.parent().unwrap())]);
            assert_eq!(output.err.matches(text(&data)).count(), 1, "reported once: {output}");
        }
    }

    std::fs::write(&data, &whole).unwrap();
    let [undamaged, _] = read_without_crash(&recording);
    // The index can be rebuilt from the files, so results stay the same without it.
    let index = recording.join("index/data.mdb");
    let whole = std::fs::read(&index).unwrap();
    for size in [whole.len() - 4096, 4096, 100, 0] {
        std::fs::write(&index, &whole[..size]).unwrap();
        assert_eq!(
            verify_problems(&recording)[0]["file"],
            text(&index),
            "{size} of {}",
            whole.len()
        );
        let [query, info] = read_without_crash(&recording);
        assert_eq!(query.succeeds().out, undamaged.out);
        info.fails_with(1, &[text(&index)]);
    }
}

#[test]
fn flipped_bytes_in_a_file_are_found_and_crash_no_command() {
    let dir = scratch();
    let recording = healthy_recording(&dir, "recording");
    let data = sample_file(&recording);
    let whole = std::fs::read(&data).unwrap();

    let mut found = 0;
    let mut silent = Vec::new();
    // Odd steps: the head, blocks and the directory are all hit.
    let positions = (17..whole.len()).step_by(whole.len() / 12 + 1);
    for position in positions {
        let mut bytes = whole.clone();
        bytes[position] ^= 0x5a;
        std::fs::write(&data, &bytes).unwrap();
        let [query, _] = read_without_crash(&recording);
        if verify_problems(&recording).is_empty() {
            // An unused byte: then the query must succeed.
            query.succeeds();
            silent.push(position);
        } else {
            found += 1;
        }
    }

    assert!(found > silent.len(), "only {found} found; unseen: {silent:?}");
}

#[test]
fn flipped_bytes_in_a_journal_are_found_and_affect_nothing_else() {
    let dir = scratch();
    let live = dir.path().join("live");
    let store = Recording::open(&live);
    append_samples(&store);
    // A copy of an open recording is what a killed recorder leaves.
    let recording = dir.path().join("recording");
    tidewire_tests::copy(&live, &recording);
    store.close().unwrap();
    assert_eq!(
        verify_problems(&recording),
        Vec::<Value>::new(),
        "a recording whose recorder was killed"
    );
    let journal = files(&recording.join("journal")).remove(0);
    let whole = std::fs::read(&journal).unwrap();
    assert!(whole.len() > 500_000, "the samples are in the journal: {} bytes", whole.len());

    for position in [whole.len() / 3, whole.len() / 2 + 11] {
        let mut bytes = whole.clone();
        bytes[position] ^= 1;
        std::fs::write(&journal, &bytes).unwrap();

        let problems = verify_problems(&recording);
        assert_eq!(problems.len(), 1, "{problems:?}");
        assert_eq!(problems[0]["file"], text(&journal));
        let offset = problems[0]["offset"].as_u64().unwrap() as usize;
        assert!(offset <= position && position - offset < 1000, "{position} reported as {offset}");
        read_without_crash(&recording);
    }
}

#[test]
fn two_recorders_do_not_share_a_folder() {
    let dir = scratch();
    let out = path_in(&dir, "recording");
    let domain = free_domain().to_string();
    let first = Child::spawn(&mut tidewire(&["record", "-o", &out, "--domain", &domain]));
    let lock = dir.path().join("recording/lock");
    let holder = first.pid().to_string();
    until("the first recorder takes the lock", || {
        std::fs::read_to_string(&lock).is_ok_and(|pid| pid.trim() == holder)
    });

    cli(&["record", "-o", &out, "--domain", &domain, "--for", "1s"])
        .fails_with(1, &[&out, &format!("process {holder} is recording"), "another folder"]);
}

#[test]
fn an_empty_recording_has_nothing_to_replay() {
    let dir = scratch();
    let recording = dir.path().join("empty");
    Recording::open(&recording).close().unwrap();
    let out = text(&recording);
    let domain = free_domain().to_string();

    cli(&["replay", out, "--domain", &domain]).fails_with(1, &["no", "topic"]);
    cli(&["info", out]).succeeds();
    cli(&["verify", out]).succeeds();
    cli(&["query", "-d", out, "SELECT 1 AS one"]).succeeds();
    cli(&["query", "-d", out, "SELECT * FROM vibration"]).fails_with(1, &["vibration", "none"]);
}

// --- arguments ---------------------------------------------------------------------------------

#[test]
fn invalid_arguments_are_usage_errors() {
    let dir = scratch();
    let recording = healthy_recording(&dir, "recording");
    let recording = text(&recording);
    let out = path_in(&dir, "out");

    for (args, words) in [
        // Domains and sites.
        (&["record", "-o", &out, "--domain", "300"][..], &["300", "0..=232"][..]),
        (&["topic", "list", "--domain", "-1"], &["-1"]),
        (&["view", "--site", "plant=300"], &["plant=300", "232"]),
        (&["view", "--site", "plant"], &["plant=42"]),
        // Durations.
        (&["record", "-o", &out, "--for", "soon"], &["`soon`", "10s"]),
        (&["record", "-o", &out, "--for=-5s"], &["-5s", "10s"]),
        (&["up", "launch/demo.yaml", "--for", "5 parsecs"], &["5 parsecs", "10s"]),
        // Missing and misspelt words.
        (&["record"], &["--dir"]),
        (&["recrod", "-o", &out], &["recrod", "record"]),
        (&["record", "-o", &out, "--domian", "1"], &["--domian", "--domain"]),
        // The options of a replay.
        (&["replay", recording, "--rate", "0"], &["--rate"]),
        (&["replay", recording, "--rate", "fast"], &["fast"]),
        (&["replay", recording, "--remap", "vibration=v"], &["vibration=v", ":="]),
        (&["replay", recording, "--regex", "vib("], &["vib("]),
        (&["replay", recording, "--start-offset", "-1"], &["-1"]),
        // The arguments of other commands.
        (&["qos", "check", "Event"], &["READER"]),
        (&["bench", "fastest"], &["bus", "store"]),
        (&["topic", "list", "--dds", "fastdds"], &["`fastdds`", "rustdds", "cyclone"]),
    ] {
        cli(args).fails_with(2, words);
    }
    assert!(!Path::new(&out).exists(), "wrong usage leaves nothing behind");

    let mut command = tidewire(&["topic", "list"]);
    CommandOutput::of(command.env("TIDEWIRE_DOMAIN", "300")).fails_with(2, &["300"]);
}

#[test]
fn unknown_names_are_reported_with_those_in_the_recording() {
    let dir = scratch();
    let recording = healthy_recording(&dir, "recording");
    let domain = free_domain().to_string();
    let replay =
        |more: &[&str]| cli(&[&["replay", text(&recording), "--domain", &domain], more].concat());

    replay(&["--topics", "vibraton"]).fails_with(1, &["vibraton", "vibration"]);
    replay(&["--remap", "vibraton:=v"]).fails_with(1, &["vibraton", "vibration"]);
    replay(&["--regex", "^nothing$"]).fails_with(1, &["vibration"]);

    cli(&["sim", "csv", &path_in(&dir, "none.csv"), "--domain", &domain])
        .fails_with(1, &["none.csv"]);
    let out = path_in(&dir, "x");
    cli(&["record", "-o", &out, "--interface", "nope0", "--for", "1s", "--domain", &domain])
        .fails_with(1, &["nope0"]);
}
