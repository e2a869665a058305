//! The variables of ROS 2 decide whom Tidewire reaches, as they do for an rclpy node. Each host is
//! a network namespace.
//!
//! Writers run on the laptop of a [`Site`], each with its own variables and topic. A listener on
//! each of the four hosts subscribes to all topics. A topic's audience is the hosts that hear it.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;
use tidewire_idl::{Sample, SampleInfo};
use tidewire_ros::settings::VARIABLES;
use tidewire_store::TopicMeta;
use tidewire_tests::{
    Child, CommandOutput, EPOCH, Namespace, Peer, Recording, TIMEOUT, binary, root, scratch, until,
};

use super::{on_both_releases, request};

on_both_releases!(
    tidewire_reaches_the_hosts_that_rclpy_reaches,
    a_robot_forgets_a_replay_that_has_ended
);

/// Every program gets this variable. Its value is octal, so a program that takes it for domain 10
/// reaches nobody.
const DOMAIN: &str = "ROS_DOMAIN_ID=010";

const LOCALHOST: &str = "ROS_AUTOMATIC_DISCOVERY_RANGE=LOCALHOST";

/// The variables of the host that names the laptop.
const CALLING: &str = "ROS_AUTOMATIC_DISCOVERY_RANGE=LOCALHOST ROS_STATIC_PEERS=10.81.3.1";

const SECURED: &str = "ROS_SECURITY_ENABLE=true ROS_SECURITY_STRATEGY=Enforce \
                       ROS_SECURITY_KEYSTORE=keystore ROS_SECURITY_ENCLAVE_OVERRIDE=/tidewire";

/// Each expected listener gets this many messages, so that a wrong one has time to get its first.
const MESSAGES: u64 = 10;

/// A writer on the laptop, and who must hear it. The lists are separated by spaces.
#[derive(Clone, Copy)]
struct Case {
    topic: &'static str,
    variables: &'static str,
    audience: &'static str,
}

/// A case whose writer is `tidewire replay` with these options.
struct ReplayCase {
    case: Case,
    options: &'static str,
}

/// rclpy and Tidewire both write these. 10.81.2.2 is the host `peer`.
const CASES: [Case; 9] = [
    // The defaults, and another domain.
    Case { topic: "unset", variables: "", audience: "caller laptop robot" },
    Case { topic: "domain", variables: "ROS_DOMAIN_ID=9", audience: "" },
    // A range alone. One that is misspelt acts as LOCALHOST.
    Case { topic: "localhost", variables: LOCALHOST, audience: "caller laptop" },
    Case {
        topic: "misspelt",
        variables: "ROS_AUTOMATIC_DISCOVERY_RANGE=subnet",
        audience: "caller laptop",
    },
    // A static peer in each range.
    Case {
        topic: "off",
        variables: "ROS_AUTOMATIC_DISCOVERY_RANGE=OFF ROS_STATIC_PEERS=10.81.2.2",
        audience: "",
    },
    Case {
        topic: "peer",
        variables: "ROS_STATIC_PEERS=10.81.2.2",
        audience: "caller laptop peer robot",
    },
    Case {
        topic: "localhost_and_peer",
        variables: "ROS_AUTOMATIC_DISCOVERY_RANGE=LOCALHOST ROS_STATIC_PEERS=10.81.2.2",
        audience: "caller laptop peer",
    },
    Case {
        topic: "system_default",
        variables: "ROS_AUTOMATIC_DISCOVERY_RANGE=SYSTEM_DEFAULT ROS_STATIC_PEERS=10.81.2.2",
        audience: "caller laptop robot",
    },
    // Security that is not enforced.
    Case {
        topic: "permissive",
        variables: "ROS_SECURITY_ENABLE=true",
        audience: "caller laptop robot",
    },
];

/// A laptop with a link to each of three other hosts, and a folder with a recording.
struct Site {
    laptop: Namespace,
    /// This host's listener has the default settings, like the laptop's.
    robot: Namespace,
    /// This host's listener keeps to localhost, so it hears only writers that name it.
    peer: Namespace,
    /// This host's listener keeps to localhost, and names the laptop. A robot that still calls a
    /// killed node sends the same packets.
    caller: Namespace,
    folder: TempDir,
    shared_memory: TempDir,
}

impl Site {
    fn new() -> Option<Self> {
        let laptop = Namespace::new()?;
        let site = Self {
            robot: laptop.neighbour("10.81.1"),
            peer: laptop.neighbour("10.81.2"),
            caller: laptop.neighbour("10.81.3"),
            laptop,
            folder: scratch(),
            shared_memory: tempfile::tempdir_in("/dev/shm").unwrap(),
        };
        site.record_commands();
        Some(site)
    }

    /// Makes the recording `drive`, with ten texts `go` on `/cmd`, 200 ms apart.
    fn record_commands(&self) {
        let store = Recording::open(&self.folder.path().join("drive"));
        let meta = TopicMeta::raw("rt/cmd", "std_msgs::msg::dds_::String_");
        let topic = store.register_topic(&meta).unwrap();
        for index in 0..10 {
            let time = EPOCH + index * 200_000_000;
            let info = SampleInfo {
                source_time: time,
                reception_time: time,
                writer: Default::default(),
                sequence: index as u64 + 1,
                key: Default::default(),
                state: Default::default(),
                point: "teleop".into(),
            };
            let payload = b"\0\x01\0\0\x03\0\0\0go\0\0".as_slice().into();
            store.append(topic, &Sample { info, payload }).unwrap();
        }
        store.close().unwrap();
    }

    fn make_keystore(&self) {
        let enclaves = self.folder.path().join("keystore/enclaves");
        let script = || Command::new(root().join("deploy/security.sh"));
        CommandOutput::of(script().arg("new").arg(&enclaves)).succeeds();
        CommandOutput::of(script().arg("add").arg(&enclaves).arg("tidewire")).succeeds();
    }

    /// Writes a launch file that replays the recording on `topic`, and names neither a domain nor a
    /// network.
    fn write_launch_file(&self, topic: &str) {
        let params =
            json!({ "dir": "drive", "loop": true, "remap": [format!("rt/cmd:=rt/{topic}")] });
        let file = json!({ "nodes": { "player": { "kind": "replay", "params": params } } });
        std::fs::write(self.folder.path().join("replay.yaml"), file.to_string()).unwrap();
    }

    /// Returns a command for `host` that inherits no ROS 2 setting, and gets [`DOMAIN`] and
    /// `variables`.
    fn command(&self, host: &Namespace, program: impl AsRef<OsStr>, variables: &str) -> Command {
        let mut command = host.command(program);
        for name in VARIABLES.into_iter().chain(["TIDEWIRE_DDS", "TIDEWIRE_DOMAIN"]) {
            command.env_remove(name);
        }
        command.envs(assignments(DOMAIN)).envs(assignments(variables));
        command.env("TIDEWIRE_SHM_DIR", self.shared_memory.path());
        command.env("ROS_LOG_DIR", self.folder.path().join("log"));
        command.current_dir(&self.folder);
        command
    }

    fn tidewire(&self, host: &Namespace, variables: &str, line: &str) -> Command {
        let mut command = self.command(host, binary(), variables);
        command.args(line.split_whitespace());
        command
    }

    fn run(&self, variables: &str, line: &str) -> CommandOutput {
        CommandOutput::of(&mut self.tidewire(&self.laptop, variables, line))
    }

    fn replay(&self, topic: &str, variables: &str, options: &str) -> Child {
        let line = format!("replay -d drive --loop --remap rt/cmd:=rt/{topic} {options}");
        Child::spawn(&mut self.tidewire(&self.laptop, variables, &line))
    }

    /// Starts `reach.py` with a `/dev/shm` of its own, through which Fast DDS would otherwise reach
    /// all hosts.
    fn rclpy(&self, host: &Namespace, release: &str, variables: &str, args: &[String]) -> Child {
        let mut command = self.command(host, "unshare", variables);
        command.args([
            "--mount",
            "sh",
            "-c",
            r#"mount -t tmpfs tmpfs /dev/shm && exec "$@""#,
            "sh",
        ]);
        command.arg(Peer::ros_prefix(release).join("bin/python")).arg("-B");
        Child::spawn(command.arg(root().join("tests/interop/ros/reach.py")).args(args))
    }

    /// A command that only reads answers the host that calls it, as a node does.
    fn assert_reader_hears_caller(&self, release: &str) {
        let talk = ["talk".to_owned(), json!({ "called": {} }).to_string()];
        let talker = self.rclpy(&self.caller, release, CALLING, &talk);
        talker.event("ready", TIMEOUT);
        self.run(LOCALHOST, "topic echo --ros /called -n 1").succeeds();
    }

    fn listeners(&self, release: &str, topics: impl Iterator<Item = String>) -> Listeners {
        let args: Vec<String> = std::iter::once("listen".to_owned()).chain(topics).collect();
        let hosts = [
            ("laptop", &self.laptop, "FASTDDS_BUILTIN_TRANSPORTS=UDPv4"),
            ("robot", &self.robot, ""),
            ("peer", &self.peer, LOCALHOST),
            ("caller", &self.caller, CALLING),
        ];
        let listeners = hosts
            .map(|(name, host, variables)| (name, self.rclpy(host, release, variables, &args)));
        for (_, listener) in &listeners {
            listener.event("ready", TIMEOUT);
        }
        Listeners(listeners.into())
    }
}

/// Parses `NAME=value NAME=value`.
fn assignments(variables: &str) -> BTreeMap<&str, &str> {
    variables.split_whitespace().filter_map(|word| word.split_once('=')).collect()
}

/// The listeners that hear each topic.
type Audiences = BTreeMap<String, BTreeSet<&'static str>>;

struct Listeners(Vec<(&'static str, Child)>);

impl Listeners {
    /// Who has got at least `minimum` messages.
    fn audiences(&self, minimum: u64) -> Audiences {
        let mut audiences = Audiences::new();
        for (name, listener) in &self.0 {
            let heard = request(listener, "report", "heard");
            for (topic, count) in heard["counts"].as_object().unwrap() {
                let audience = audiences.entry(topic.clone()).or_default();
                if count.as_u64().unwrap() >= minimum {
                    audience.insert(*name);
                }
            }
        }
        audiences
    }

    fn assert_hear_exactly(&self, expected: &Audiences) {
        for (topic, audience) in expected {
            for listener in audience {
                let what = format!("{listener} hears {topic}");
                until(&what, || self.audiences(MESSAGES)[topic].contains(listener));
            }
        }
        assert_eq!(&self.audiences(1), expected);
    }
}

/// The releases disagree on this variable. Tidewire keeps to loopback, as Humble does.
fn localhost_only(release: &str) -> Case {
    let audience = if release == "jazzy" { "caller laptop" } else { "caller laptop peer robot" };
    Case {
        topic: "localhost_only",
        variables: "ROS_LOCALHOST_ONLY=1 ROS_STATIC_PEERS=10.81.2.2",
        audience,
    }
}

/// The one difference from a node: in a local range, a replay does not answer a host that it has
/// not named (decision 35).
fn as_replay(mut case: Case) -> ReplayCase {
    let range = assignments(case.variables).remove("ROS_AUTOMATIC_DISCOVERY_RANGE");
    let is_local = !matches!(range, None | Some("SYSTEM_DEFAULT"));
    if is_local {
        case.audience = case.audience.trim_start_matches("caller");
    }
    ReplayCase { case, options: "--ros" }
}

/// Returns [`CASES`], and those that only a replay has.
fn replay_cases(release: &str) -> Vec<ReplayCase> {
    let with_uri = "ROS_AUTOMATIC_DISCOVERY_RANGE=LOCALHOST CYCLONEDDS_URI=cyclone.xml";
    let replay_only = [
        // A local range holds without `--ros`, on RustDDS, and against a peer in Cyclone's
        // configuration.
        ReplayCase {
            case: Case { audience: "laptop", ..localhost_only(release) },
            options: "--ros",
        },
        ReplayCase {
            case: Case { topic: "without_ros", variables: LOCALHOST, audience: "laptop" },
            options: "",
        },
        ReplayCase {
            case: Case { topic: "rustdds", variables: LOCALHOST, audience: "laptop" },
            options: "--ros --dds rustdds",
        },
        ReplayCase {
            case: Case { topic: "cyclonedds_uri", variables: with_uri, audience: "laptop" },
            options: "--ros",
        },
        // An option overrides a variable.
        ReplayCase {
            case: Case {
                topic: "option",
                variables: "ROS_LOCALHOST_ONLY=1",
                audience: "caller laptop peer",
            },
            options: "--ros --peer 10.81.2.2",
        },
        // No listener has the keys.
        ReplayCase {
            case: Case { topic: "secured", variables: SECURED, audience: "" },
            options: "--ros",
        },
    ];
    CASES.into_iter().map(as_replay).chain(replay_only).collect()
}

fn tidewire_reaches_the_hosts_that_rclpy_reaches(release: &str) {
    let Some(site) = Site::new() else { return };
    site.make_keystore();
    site.write_launch_file("launched");
    let peers = r#"<CycloneDDS><Domain><Discovery><Peers>
                   <Peer Address="10.81.2.2"/>
                   </Peers></Discovery></Domain></CycloneDDS>"#;
    std::fs::write(site.folder.path().join("cyclone.xml"), peers).unwrap();
    let replays = replay_cases(release);

    let mut expected = Audiences::new();
    let mut expect = |topic: &str, audience: &'static str| {
        expected.insert(topic.to_owned(), audience.split_whitespace().collect());
    };
    let mut environments = BTreeMap::new();
    for Case { topic, variables, audience } in CASES.into_iter().chain([localhost_only(release)]) {
        let topic = format!("rclpy_{topic}");
        expect(&topic, audience);
        environments.insert(topic, assignments(variables));
    }
    for ReplayCase { case, .. } in &replays {
        expect(case.topic, case.audience);
    }
    expect("launched", "laptop");

    let listeners = site.listeners(release, expected.keys().cloned());
    site.assert_reader_hears_caller(release);

    // All writers run at once: those of rclpy, the replays, and a launched one.
    let talk = ["talk".to_owned(), json!(environments).to_string()];
    let talker = site.rclpy(&site.laptop, release, "", &talk);
    talker.event("ready", TIMEOUT);
    let _replays: Vec<Child> = replays
        .iter()
        .map(|ReplayCase { case, options }| site.replay(case.topic, case.variables, options))
        .collect();
    let up = "up replay.yaml --for 0 --json";
    let mut launcher = Child::spawn(&mut site.tidewire(&site.laptop, LOCALHOST, up));

    // These builds of Fast DDS have no DDS Security, so Tidewire is the reader that has the keys.
    let echo = "topic echo --ros /secured -n 1";
    CommandOutput::of(&mut site.tidewire(&site.robot, SECURED, echo)).succeeds();
    listeners.assert_hear_exactly(&expected);
    launcher.signal(libc::SIGINT);
    launcher.wait(TIMEOUT);
}

/// Until then it would call the replay's port, and the next node on the laptop would answer in any
/// range.
fn a_robot_forgets_a_replay_that_has_ended(release: &str) {
    let Some(site) = Site::new() else { return };
    let listener = site.rclpy(&site.robot, release, "", &["listen".into(), "cmd_vel".into()]);
    listener.event("ready", TIMEOUT);
    let has_publishers =
        |count: u64| request(&listener, "report", "heard")["publishers"]["cmd_vel"] == count;
    // With a lease of an hour, the robot cannot forget the replay by a timeout.
    let long_lease = "CYCLONEDDS_URI=<Discovery><LeaseDuration>1hr</LeaseDuration></Discovery>";
    let mut replay = site.replay("cmd_vel", long_lease, "--ros --interface 10.81.1.1");
    until("the robot knows the replay", || has_publishers(1));

    replay.stop(libc::SIGINT);
    until("the robot has forgotten the replay", || has_publishers(0));
}

#[test]
fn a_setting_that_cannot_be_honoured_stops_a_command_before_it_sends() {
    let Some(site) = Site::new() else { return };
    site.write_launch_file("cmd");
    site.make_keystore();
    let profile = r#"<interfaceWhiteList/><participant is_default_profile="true"/>"#;
    std::fs::write(site.folder.path().join("local.xml"), profile).unwrap();
    let commands = [
        "replay -d drive",
        "record --ros -d new",
        "topic pub --ros /cmd std_msgs/msg/String {} --once",
        "bridge --ros --site laptop --listen tcp/127.0.0.1:7447",
        "why --ros /cmd",
        "up replay.yaml",
    ];
    let received_before = site.robot.received("eth0");

    for (variables, cause) in [
        ("ROS_DISCOVERY_SERVER=127.0.0.1:11811", "ROS_DISCOVERY_SERVER"),
        ("RMW_IMPLEMENTATION=rmw_zenoh_cpp", "rmw_zenoh_cpp"),
        ("ROS_AUTOMATIC_DISCOVERY_RANGE=OFF", "OFF"),
        ("FASTRTPS_DEFAULT_PROFILES_FILE=local.xml", "interfaceWhiteList"),
        ("ROS_SECURITY_ENABLE=true ROS_SECURITY_STRATEGY=Enforce", "ROS_SECURITY_KEYSTORE"),
        ("ROS_STATIC_PEERS=10.81.2.2 TIDEWIRE_DDS=rustdds", "ROS_STATIC_PEERS"),
    ] {
        for line in commands {
            site.run(variables, line).fails_with(1, &[cause, "try:"]);
        }
    }
    site.run(SECURED, "replay -d drive --dds rustdds").fails_with(1, &["DDS Security"]);

    assert_eq!(site.robot.received("eth0"), received_before);
}

#[test]
fn doctor_and_why_name_the_variables() {
    let Some(site) = Site::new() else { return };
    let server = "ROS_DISCOVERY_SERVER=127.0.0.1:11811";

    // With its loopback the laptop has four interfaces, the most that Cyclone DDS takes.
    let checks = site.run(server, "doctor --json").json();
    let is_ros = |check: &&Value| check["name"] == "ROS 2";
    let check = checks.as_array().unwrap().iter().find(is_ros).unwrap();
    assert_eq!(check["verdict"], "warn");
    assert!(check["found"].as_str().unwrap().contains(server), "{check}");

    let why = "why rt/cmd --timeout 100ms";
    site.run(server, why).fails_with(1, &[server]);
    site.run(LOCALHOST, why).fails_with(1, &["domain 8", LOCALHOST, "only with --ros"]);
}
