//! `docs/guides/fleet.md`, as typed: three rclpy robots and their office, each in a network
//! namespace. The office has `tidewire`, and the robots have only `tidewire-edge`.
//!
//! The one test runs the guide's `sh` blocks in order. Between them it cuts the links, breaks a
//! motor, and checks what the office has recorded and what the robots have received.

use std::collections::{BTreeSet, VecDeque};
use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use tidewire_tests::{
    Child, CommandOutput, Impairment, Mesh, Namespace, Peer, TIMEOUT, binary, edge_binary, poll,
    root, scratch, until,
};

use super::request;

/// The office's index in the mesh. The robots follow it.
const OFFICE: usize = 0;

const ROBOT_NAMES: [&str; 3] = ["robot1", "robot2", "robot3"];

/// The index of the robot whose motor fails.
const FAULTY: usize = 1;

/// The index of the robot that has another version of the motor's message.
const UPDATED: usize = 2;

/// A robot's motor publishes at most this many messages in a second.
const MESSAGES_PER_SECOND: u64 = 100;

/// Two seconds of the camera.
const FRAMES_AROUND_FAULT: u64 = 20;

// The levels of `diagnostic_msgs/DiagnosticStatus` that count as a warning.
const WARN: u8 = 1;
const ERROR: u8 = 2;

// The guide uses these examples, which the test replaces with real values.
const EXAMPLE_OFFICE_ADDRESS: &str = "10.0.0.7";
const EXAMPLE_INCIDENT: &str = "3f09a1c27b";

/// The `sh` blocks of the guide that have not run yet.
struct Guide(VecDeque<String>);

impl Guide {
    fn read() -> Self {
        let page = std::fs::read_to_string(root().join("docs/guides/fleet.md")).unwrap();
        let page = page.replace(EXAMPLE_OFFICE_ADDRESS, &Mesh::address(OFFICE));
        let blocks = page.split("```sh\n").skip(1).map(|rest| rest.split("```").next().unwrap());
        Self(blocks.map(str::to_owned).collect())
    }

    /// Takes the commands of the next block, which must contain `command`. The block's first line
    /// is a comment that must name the `place` where they run.
    fn next(&mut self, place: &str, command: &str) -> String {
        let block = self.0.pop_front().expect("the guide has another block");
        let (comment, commands) = block.split_once('\n').unwrap();
        assert!(comment.contains(place) && commands.contains(command), "{block}");
        commands.to_owned()
    }
}

/// A computer with its own network, programs, working directory and shared memory.
struct Host<'a> {
    network: &'a Namespace,
    programs: TempDir,
    home: TempDir,
    shared_memory: TempDir,
}

impl<'a> Host<'a> {
    fn new(network: &'a Namespace, installed: &Path) -> Self {
        let programs = scratch();
        let link = programs.path().join(installed.file_name().unwrap());
        std::os::unix::fs::symlink(installed, link).unwrap();
        let shared_memory = tempfile::tempdir_in("/dev/shm").unwrap();
        Self { network, programs, home: scratch(), shared_memory }
    }

    fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let folder = self.programs.path().display();
        let mut command = self.network.command(program);
        command.current_dir(&self.home);
        command.env("PATH", format!("{folder}:{}", std::env::var("PATH").unwrap()));
        command.env("XDG_CACHE_HOME", self.home.path().join("cache"));
        command.env("TIDEWIRE_SHM_DIR", self.shared_memory.path());
        for name in ["TIDEWIRE_DDS", "TIDEWIRE_DOMAIN", "ROS_DOMAIN_ID", "AMENT_PREFIX_PATH"] {
            command.env_remove(name);
        }
        command
    }

    fn run(&self, script: &str) -> CommandOutput {
        CommandOutput::of(self.command("bash").args(["-ec", script])).succeeds()
    }

    /// Starts a command that runs until Ctrl-C.
    fn start(&self, line: &str) -> Child {
        Child::spawn(self.command("bash").args(["-c", &format!("exec {line}")]))
    }

    /// The rows of a query on the office's recording; null while that lacks the topic.
    fn query(&self, sql: &str) -> Value {
        let mut command = self.command(binary());
        let output =
            CommandOutput::of(command.args(["query", "-d", "office/recording", "--json", sql]));
        serde_json::from_str(&output.out).unwrap_or_default()
    }

    /// The TCP addresses on which it listens, other than those of loopback.
    fn open_ports(&self) -> Vec<String> {
        let sockets = self.run("ss --listening --tcp --numeric --no-header").out;
        let addresses = sockets.lines().map(|line| line.split_whitespace().nth(3).unwrap());
        addresses.filter(|address| !address.starts_with("127.")).map(str::to_owned).collect()
    }
}

/// A failed test shows the logs of the launched nodes.
impl Drop for Host<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let logs = self.command("sh").args(["-c", "tail recordings/*/logs/*.log"]).output();
            eprintln!(
                "{}",
                String::from_utf8_lossy(&logs.map(|output| output.stdout).unwrap_or_default())
            );
        }
    }
}

/// A robot with its launcher and its ROS 2 node: see `tests/interop/ros/fleet.py`.
struct Robot<'a> {
    name: &'static str,
    launcher: Child,
    node: Child,
    host: Host<'a>,
}

impl<'a> Robot<'a> {
    fn start(index: usize, mesh: &'a Mesh, office: &Host<'_>, up: &str) -> Self {
        let name = ROBOT_NAMES[index];
        // The release check names the binary for aarch64, as in TIDEWIRE_ROBOT1_BINARY.
        let variable = format!("TIDEWIRE_{}_BINARY", name.to_uppercase());
        let program = std::env::var_os(variable).map_or_else(edge_binary, Into::into);
        let host = Host::new(&mesh.hosts[OFFICE + 1 + index], &program);
        for file in ["fleet-robot.yaml", &format!("{name}.pem")] {
            std::fs::copy(office.home.path().join(file), host.home.path().join(file)).unwrap();
        }
        let launcher = host.start(&up.replace(ROBOT_NAMES[0], name));

        let ros = Peer::ros_command("kilted", 0, &[]);
        let mut python = host.command(ros.get_program());
        python.envs(ros.get_envs().filter_map(|(name, value)| Some((name, value?))));
        if index == UPDATED {
            use_updated_type(&mut python);
        }
        python.arg("-B").arg(root().join("tests/interop/ros/fleet.py"));
        let node = Child::spawn(python.arg((index + 1).to_string()));
        node.send_line("start");
        Self { name, launcher, node, host }
    }

    fn point(&self) -> String {
        format!("{}/base", self.name)
    }

    fn request(&self, command: &str) -> Value {
        request(&self.node, command, "report")
    }

    /// The messages that its motor has published.
    fn sent(&self) -> u64 {
        self.request("report")["sent"].as_u64().unwrap()
    }

    /// The diagnostic statuses that its node has received.
    fn statuses(&self) -> Vec<Value> {
        self.request("report")["statuses"].as_array().unwrap().clone()
    }

    /// Whether its node has received a status for the second time.
    fn has_repeated_status(&self) -> bool {
        let statuses = self.statuses();
        let distinct: BTreeSet<String> = statuses.iter().map(Value::to_string).collect();
        distinct.len() < statuses.len()
    }

    /// The messages of its motor in the office's recording.
    fn recorded(&self, office: &Host<'_>) -> u64 {
        let sql = format!(r#"SELECT count(*) AS n FROM "/motor" WHERE point = '{}'"#, self.point());
        office.query(&sql)[0]["n"].as_u64().unwrap_or(0)
    }
}

/// Puts the updated message before that of the installed release.
fn use_updated_type(python: &mut Command) {
    let entries = |dir: &Path| std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let packages_in = |libraries: &Path| {
        let mut candidates = entries(libraries).map(|path| path.join("site-packages"));
        candidates.find(|path| path.is_dir()).unwrap()
    };
    let prefix = Peer::ros_prefix("kilted");
    let (updated, installed) = (prefix.join("updated/lib"), prefix.join("lib"));
    let bundled = entries(&packages_in(&installed))
        .filter(|path| path.extension().is_some_and(|ending| ending == "libs"));

    python.env("PYTHONPATH", packages_in(&updated));
    // The wheels would otherwise set the path themselves, in a random order.
    python.env("_ROS_WHEELS_BOOTSTRAP_COMPLETE", "1");
    let libraries = [updated, installed].into_iter().chain(bundled);
    python.env("LD_LIBRARY_PATH", std::env::join_paths(libraries).unwrap());
}

/// Waits until the office has recorded what the robots have sent, and so many seconds more.
fn await_recording(office: &Host<'_>, robots: &[Robot<'_>], seconds: u64) {
    let goals: Vec<u64> =
        robots.iter().map(|robot| robot.sent() + seconds * MESSAGES_PER_SECOND).collect();
    for (robot, goal) in robots.iter().zip(goals) {
        let what = format!("the office has {goal} messages of {}", robot.name);
        until(&what, || robot.recorded(office) >= goal);
    }
}

/// Presses Ctrl-C. The launcher then compares the counts of its samples.
fn stop(mut launcher: Child) {
    launcher.signal(libc::SIGINT);
    let summary = launcher.rest(2 * TIMEOUT).join("\n");
    assert!(launcher.wait(TIMEOUT).success(), "{summary}");
}

fn cut_links(mesh: &Mesh, is_cut: bool) {
    for robot in OFFICE + 1..mesh.hosts.len() {
        mesh.cut(OFFICE, robot, is_cut);
        mesh.cut(robot, OFFICE, is_cut);
    }
}

/// Cuts all links for four seconds of the robots' messages.
fn survive_an_outage(mesh: &Mesh, office: &Host<'_>, robots: &[Robot<'_>]) {
    cut_links(mesh, true);
    let sent_at_cut: Vec<u64> = robots.iter().map(Robot::sent).collect();
    for (robot, sent) in robots.iter().zip(sent_at_cut) {
        until("the robot goes on", || robot.sent() >= sent + 4 * MESSAGES_PER_SECOND);
        // It counts a message after it has published it.
        assert!(robot.recorded(office) <= sent + 1, "the link of {} is cut", robot.name);
    }
    let status = robots[0].host.run("tidewire-edge bridge status robot/bridge");
    assert!(status.out.contains("office"), "{status}");

    cut_links(mesh, false);
    await_recording(office, robots, 0);
}

/// Injects the fault during an outage, and waits until the robot is warned and the office has its
/// camera's frames. Returns the incident's id.
fn report_a_fault(mesh: &Mesh, office: &Host<'_>, robot: &Robot<'_>) -> String {
    cut_links(mesh, true);
    let before = robot.request("fail");
    let known = before["statuses"].as_array().unwrap().len();
    // The warning will come later than a snapshot reaches back.
    let goal = before["sent"].as_u64().unwrap() + 13 * MESSAGES_PER_SECOND;
    until("the fault is long past", || robot.sent() >= goal);
    cut_links(mesh, false);

    // A link that was cut during an upload returns only when that send has timed out.
    let warning = poll(2 * TIMEOUT, Duration::from_millis(50), "the robot is warned", || {
        let is_warning = |status: &Value| status["level"] == WARN || status["level"] == ERROR;
        let is_fault =
            |status: &Value| status["fields"].as_str().unwrap().contains("float64_value");
        robot
            .statuses()
            .into_iter()
            .skip(known)
            .find(|status| is_warning(status) && is_fault(status))
    });

    let sql = format!(
        "SELECT count(*) > 0 AS found FROM anomaly \
         WHERE point = '{}' AND model LIKE '%-relations/%'",
        robot.point()
    );
    until("the model has found the fault", || office.query(&sql)[0]["found"] == true);

    // The model has also read the robot with the other version, up to its outage.
    let sql =
        "SELECT count(DISTINCT point) AS robots FROM anomaly WHERE model LIKE '%-relations/silent'";
    until("the model has missed all robots", || office.query(sql)[0]["robots"] == 3);

    let frame = before["frame"].as_u64().unwrap();
    let frames = frame - FRAMES_AROUND_FAULT..=frame + FRAMES_AROUND_FAULT;
    let sql = format!(
        r#"SELECT * FROM (SELECT CAST(header.frame_id AS INT) AS frame FROM "/camera" WHERE point = '{}')
           WHERE frame BETWEEN {} AND {} ORDER BY frame"#,
        robot.point(),
        frames.start(),
        frames.end()
    );
    let expected: Value = frames.map(|frame| json!({ "frame": frame })).collect();
    until("the office has each frame around the fault once", || office.query(&sql) == expected);
    warning["incident"].as_str().unwrap().to_owned()
}

/// Stops the motors. The noise makes each of their messages unique.
fn assert_recorded_once(office: &Host<'_>, robots: &[Robot<'_>]) {
    let mut expected = Vec::new();
    for robot in robots {
        let sent = &robot.request("stop")["sent"];
        expected.push(json!({ "point": robot.point(), "messages": sent, "currents": sent }));
    }
    await_recording(office, robots, 0);

    let sql = r#"SELECT point, count(*) AS messages, count(DISTINCT float64_value) AS currents
                 FROM "/motor" GROUP BY point ORDER BY point"#;
    assert_eq!(office.query(sql), json!(expected));

    let sql = r#"SELECT DISTINCT point, celsius, abs(float32_value) < 2 AS is_speed FROM "/motor" ORDER BY point"#;
    let of_robot = |(index, robot): (usize, &Robot<'_>)| json!({ "point": robot.point(), "celsius": (index == UPDATED).then_some(60.0), "is_speed": true });
    assert_eq!(office.query(sql), Value::from_iter(robots.iter().enumerate().map(of_robot)));
}

/// Sends a robot a status. Once that has arrived, so has whatever the office sent before.
fn send_marker(office: &Host<'_>, robot: &str) {
    let status = format!("{{status: [{{hardware_id: {robot}/marker}}]}}");
    let topic = format!("/{robot}/diagnostics diagnostic_msgs/msg/DiagnosticArray");
    office.run(&format!("tidewire topic pub --ros {topic} '{status}' --once"));
}

/// Asserts that the guide's `replay` reaches no robot, and that one of an exported file does.
fn replay_at_the_office(office: &Host<'_>, robots: &[Robot<'_>], replay: &str) {
    office.run("tidewire export -d office/recording --topic /robot2/diagnostics -o own.mcap");
    let played =
        office.run(replay).stderr_contains(&["kept from the bridge", "/robot2/diagnostics"]);
    assert!(
        played.out.contains("robot1/cmd_vel") && !played.err.contains("will forward"),
        "{played}"
    );

    std::thread::scope(|scope| {
        for robot in robots {
            let name = robot.name;
            scope.spawn(move || send_marker(office, name));
        }
    });
    for robot in robots {
        let marker = format!("{}/marker", robot.name);
        until("the marker arrives", || {
            robot.statuses().iter().any(|status| status["hardware_id"] == *marker)
        });
        assert_eq!(robot.request("report")["repeated_commands"], 0, "{}", robot.name);
        assert!(!robot.has_repeated_status(), "the replay has reached {}", robot.name);
    }

    // Nothing shows that this file is an office's, so it crosses, and the replay says so.
    let replay = "tidewire replay --ros -d own.mcap --rate inf --json";
    office
        .run(replay)
        .stderr_contains(&["will forward the replay of /robot2/diagnostics", "--local"]);
    until("the old diagnostics arrive", || robots[FAULTY].has_repeated_status());
}

/// Asserts that the output of the guide's queries has each robot and its battery, which has 21, 22
/// or 23 V.
fn assert_answers_cover_all_robots(answers: &str, robots: &[Robot<'_>]) {
    let words = Vec::from_iter(answers.split_whitespace()).join(" ");
    for (robot, voltage) in robots.iter().zip(21..) {
        let battery = format!("/{}/battery_state {voltage}", robot.name);
        assert!(words.contains(&robot.point()) && words.contains(&battery), "{answers}");
    }
}

fn assert_incident_has_camera_snapshot(shown: &str) {
    let (_, snapshot) = shown.split_once("\nsnapshot ").unwrap_or_else(|| panic!("{shown}"));
    assert!(snapshot.contains("/camera") && snapshot.contains("robot2/"), "{shown}");
}

/// Runs `tests/dashboard/fleet.py` on the office's dashboard.
fn look_at_the_dashboard(office: &Host<'_>, incident: &str) {
    if Peer::program("chromium").is_none() {
        return;
    }
    let script = Peer::python("../dashboard/fleet.py");
    let mut python = office.command(script.get_program());
    python.args(script.get_args());
    python.envs(script.get_envs().filter_map(|(name, value)| Some((name, value?))));
    python.env("OFFICE_URL", "http://127.0.0.1:8080/").env("INCIDENT", incident);
    CommandOutput::of(python.env("PYTHONDONTWRITEBYTECODE", "1")).succeeds();
}

fn assert_robots_got_only_their_own_statuses(robots: &[Robot<'_>]) {
    for robot in robots {
        for status in robot.statuses() {
            let about = status["hardware_id"].as_str().unwrap();
            assert!(about.starts_with(robot.name), "{} has got {status}", robot.name);
        }
    }
}

#[test]
fn the_fleet_guide_works_as_typed() {
    let Some(mesh) = Mesh::of(1 + ROBOT_NAMES.len(), Impairment::default()) else { return };
    let mut guide = Guide::read();
    let office = Host::new(&mesh.hosts[OFFICE], &binary());

    // Start the fleet. Only the office's bridge listens to the network.
    office.run(&guide.next("office", "init fleet"));
    office.run(&guide.next("office", "fleet issue"));
    let office_launcher = office.start(&guide.next("office", "up fleet-office.yaml"));
    let up = guide.next("each robot", "tidewire-edge up fleet-robot.yaml");
    let robots = [0, 1, 2].map(|index| Robot::start(index, &mesh, &office, &up));
    for robot in &robots {
        robot.node.event("report", 2 * TIMEOUT);
    }
    await_recording(&office, &robots, 3);
    assert_eq!(office.open_ports(), [format!("{}:7447", Mesh::address(OFFICE))]);
    assert_eq!(robots[0].host.open_ports(), [""; 0]);

    survive_an_outage(&mesh, &office, &robots);

    // A robot's samples can arrive before the office has joined it again and updated its status.
    let fleet_status = guide.next("office", "fleet status");
    until("all robots are up", || office.run(&fleet_status).out.matches(" up ").count() == 3);

    let answers = office.run(&guide.next("office", "query")).out;
    assert_answers_cover_all_robots(&answers, &robots);

    // Restart the office with a model of the healthy motors, and then break one.
    office.run(&guide.next("office", "train"));
    stop(office_launcher);
    let office_launcher = office.start(&guide.next("office", "model:=motor.twm"));
    // A detector takes a fault in its first three seconds for a new baseline.
    await_recording(&office, &robots, 4);
    let incident = report_a_fault(&mesh, &office, &robots[FAULTY]);
    let show = guide.next("office", "incident show").replace(EXAMPLE_INCIDENT, &incident);
    assert_incident_has_camera_snapshot(&office.run(&show).out);

    let fetched = office.run(&guide.next("office", "fleet fetch")).out;
    assert!(fetched.contains("robot2: fetched"), "{fetched}");
    look_at_the_dashboard(&office, &incident);
    let sql = r#"SELECT count(*) = count(DISTINCT header.frame_id) AS is_once FROM "/camera" WHERE point = 'robot2/base'"#;
    assert_eq!(office.query(sql)[0]["is_once"], true);

    assert_recorded_once(&office, &robots);
    replay_at_the_office(&office, &robots, &guide.next("office", "replay"));
    office.run(&guide.next("office", "--robot"));
    office.run(&guide.next("office", "fleet revoke"));
    until("the robot is out", || office.run("tidewire fleet status").out.contains(" down "));
    assert!(guide.0.is_empty(), "not run: {:?}", guide.0);
    assert_robots_got_only_their_own_statuses(&robots);

    stop(office_launcher);
    for robot in robots {
        stop(robot.launcher);
    }
}
