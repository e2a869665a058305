//! What Tidewire's own commands publish is recorded and read with its columns, without an IDL file.
//!
//! Each test runs real commands in a [`Site`]. `sim csv` publishes a file on the topic `rows`.

use std::io::Write;
use std::os::unix::net::UnixStream;
use std::process::{Child, Stdio};

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, TopicInfo};
use tidewire_tests::process::{
    command_from_line, exits_with, finish, interrupt, query, recorded_samples, sees_participant,
    stdout_of, until,
};

/// How the samples of a command reach the other commands.
#[derive(Clone, Copy)]
struct Reach {
    /// Without shared memory, only DDS is left.
    shared_memory: bool,
}

/// A folder and a domain, in which commands run on one DDS backend. The folder has `tank.csv` with
/// the column `level` and `oven.csv` with `celsius`. Both hold the values 7 and 8.
struct Site {
    dir: tempfile::TempDir,
    backend: &'static str,
    /// The test's own participant, which watches the commands join.
    bus: Participant,
}

impl Site {
    fn new(backend: &'static str) -> Self {
        let bus = Participant::builder().domain(free_domain()).build().unwrap();
        let site = Self { dir: tempfile::tempdir().unwrap(), backend, bus };
        for (name, column) in [("tank.csv", "level"), ("oven.csv", "celsius")] {
            let rows = "2026-02-03T04:05:06Z,7\n2026-02-03T04:05:07Z,8\n";
            site.write(name, &format!("time,{column}\n{rows}"));
        }
        site
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.dir.path().join(name), text).unwrap();
    }

    fn spawn(&self, line: &str, reach: Reach) -> Child {
        let mut command = command_from_line(line);
        command.current_dir(&self.dir).stdout(Stdio::piped()).stderr(Stdio::piped());
        command.env("TIDEWIRE_DDS", self.backend);
        command.env("TIDEWIRE_DOMAIN", self.bus.domain().to_string());
        if !reach.shared_memory {
            command.env("TIDEWIRE_SHM_DIR", self.dir.path().join("shm"));
        }
        command.spawn().unwrap()
    }

    fn start(&self, line: &str) -> Child {
        self.spawn(line, Reach { shared_memory: true })
    }

    fn run(&self, line: &str) -> String {
        stdout_of(&finish(self.start(line)))
    }

    /// Starts a recorder that is named after its folder, and waits until it has joined.
    fn start_recorder(&self, dir: &str) -> Child {
        let recorder = self.start(&format!("record -d {dir} --name {dir}"));
        until("the recorder", || sees_participant(&self.bus, dir));
        recorder
    }

    fn until_rows_topic(&self, what: &str, done: impl Fn(&TopicInfo) -> bool) {
        until(what, || self.bus.topics().iter().any(|topic| topic.name == "rows" && done(topic)));
    }

    fn query(&self, dir: &str, sql: &str) -> String {
        query(&self.dir.path().join(dir), sql)
    }

    fn until_recorded(&self, dir: &str, samples: u64) {
        until("samples", || recorded_samples(&self.dir.path().join(dir)) >= samples);
    }
}

fn readers_get_the_columns_of_a_csv_file(backend: &'static str, player_reach: Reach) {
    let site = Site::new(backend);

    // One recorder starts before the writer, and one after it.
    let early = site.start_recorder("early");
    let player = site.spawn("sim csv tank.csv --rate 20 --loop", player_reach);
    site.until_recorded("early", 2);
    let late = site.start_recorder("late");
    // These two open a reader only for a topic whose type they know.
    let detector = site.start("detect --live rows --name detector");
    let viewer = site.start("view --save rows.rrd --name viewer");
    site.until_rows_topic("the detector and the viewer", |topic| {
        let reads =
            |name: &str| topic.readers.iter().any(|reader| &*reader.participant_name == name);
        reads("detector") && reads("viewer")
    });

    let echoed: Value = serde_json::from_str(&site.run("topic echo rows --json -n 1")).unwrap();
    assert!(echoed["value"]["level"].is_number(), "{echoed}");

    site.until_recorded("late", 2);
    for child in [player, detector, viewer, early, late] {
        exits_with(0, &interrupt(child));
    }

    for dir in ["early", "late"] {
        assert_eq!(site.query(dir, "SELECT min(level), max(level) FROM rows"), "7,8", "{dir}");
    }
}

#[test]
fn types_pass_through_shared_memory() {
    // RustDDS announces no types.
    readers_get_the_columns_of_a_csv_file("rustdds", Reach { shared_memory: true });
}

#[cfg(feature = "cyclone")]
#[test]
fn types_pass_over_cyclone_dds() {
    readers_get_the_columns_of_a_csv_file("cyclone", Reach { shared_memory: false });
}

#[test]
fn topic_pub_ingress_and_replay_announce_their_types() {
    let site = Site::new("rustdds");
    site.write("valve.idl", "struct Valve { double open; };");

    // The recorder is not given the IDL file: only the two writers are.
    let recorder = site.start_recorder("first");
    site.run("topic pub published Valve {\"open\":1} --types valve.idl --once");
    let socket = site.dir.path().join("in.sock");
    let listen = format!("line+unix://{}", socket.display());
    let ingress =
        site.start(&format!("ingress --listen {listen} --map sent=Valve --types valve.idl"));
    until("the ingress", || {
        UnixStream::connect(&socket)
            .is_ok_and(|mut client| client.write_all(b"sent open=2\n").is_ok())
    });

    site.until_recorded("first", 2);
    for child in [ingress, recorder] {
        exits_with(0, &interrupt(child));
    }

    // A replay passes the recorded types on to another recorder.
    let recorder = site.start_recorder("second");
    site.run("replay -d first --rate inf --wait 30");
    exits_with(0, &interrupt(recorder));

    for dir in ["first", "second"] {
        assert_eq!(site.query(dir, "SELECT a.open, b.open FROM published a, sent b"), "1,2");
    }
}

#[test]
fn files_with_other_columns_are_not_confused_on_one_topic() {
    let site = Site::new("rustdds");
    let recorder = site.start_recorder("run");
    site.run("sim csv oven.csv --rate inf");

    // The tank's player has the topic to itself, and sends its second row after the end of the
    // test.
    let tank = site.start("sim csv tank.csv --rate 0.001");
    site.until_recorded("run", 3);
    site.run("sim csv oven.csv --rate inf --name intruder");
    site.until_recorded("run", 5);
    let stderr = exits_with(0, &interrupt(recorder));
    exits_with(0, &interrupt(tank));

    assert!(!stderr.contains("without columns"), "{stderr}");

    // The oven's two rows come twice, the second time beside the tank's writer.
    let sql = "SELECT count(*), count(celsius), count(level) FROM rows";
    assert_eq!(site.query("run", sql), "5,4,1");
}

#[test]
fn the_recorders_of_a_launch_file_have_the_columns_at_both_ends_of_a_bridge() {
    let site = Site::new("rustdds");
    let near = site.bus.domain();
    let far = free_domain();
    let port = tidewire_skip::free_port();
    site.write(
        "sites.yaml",
        &format!(
            "\
sites: {{near: {{domain: {near}}}, far: {{domain: {far}}}}}
nodes:
  here: {{kind: record, site: near}}
  there: {{kind: record, site: far}}
  out: {{kind: bridge, site: near, params: {{listen: 'tcp/127.0.0.1:{port}'}}}}
  in: {{kind: bridge, site: far, needs: [out, there], params: {{connect: 'tcp/127.0.0.1:{port}'}}}}
  tank: {{kind: csv, site: near, needs: here, params: {{file: tank.csv, speed: 20, loop: true}}}}
"
        ),
    );
    let launcher = site.start("up sites.yaml --for 0 --unmanaged -o run");
    site.until_recorded("run/far", 2);
    exits_with(0, &interrupt(launcher));
    for dir in ["run/near", "run/far"] {
        assert_eq!(site.query(dir, "SELECT max(level) FROM rows"), "8", "{dir}");
    }
}

#[test]
fn a_recorder_of_a_cluster_says_that_no_type_reaches_it_over_rustdds() {
    let site = Site::new("rustdds");
    let port = tidewire_skip::free_port();
    let recorder = site.start(&format!("record -d run --cluster 127.0.0.1:{port}"));
    let player = site.start("sim csv tank.csv --rate 20 --loop");
    site.until_recorded("run", 2);
    exits_with(0, &interrupt(player));
    let stderr = exits_with(0, &interrupt(recorder));

    assert_eq!(stderr.matches("\"rows\" is recorded without columns").count(), 1, "{stderr}");
    assert!(stderr.contains("--types"), "{stderr}");
}
