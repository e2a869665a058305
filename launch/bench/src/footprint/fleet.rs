//! The robot of `tidewire init fleet`, connected to its office, beside a plain reader.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tidewire_bus::testing::Domain;

use super::family::{Activity, FamilyMeter, memory_megabytes};
use super::nodes::{self, Load, Role};
use super::{Lab, Quantity, Reading, Scenario, fail, wear};
use crate::BenchError;
use crate::flow::program::Program;
use crate::flow::rig::CYCLONE_ON_LOOPBACK;
use crate::sites::link::Link;

const PLAIN_READER: &str = "plain reader";
const CPU: Quantity = Quantity { name: "CPU", unit: "%", peer: PLAIN_READER };
const WAKE_UPS: Quantity = Quantity { name: "wake-ups", unit: "1/s", peer: PLAIN_READER };
const MEMORY: Quantity = Quantity { name: "memory (PSS)", unit: "MB", peer: PLAIN_READER };
const IDLE_LINK: Quantity = Quantity { name: "idle link", unit: "MB/h", peer: "" };

pub const NO_NODES: Scenario = Scenario {
    name: "no nodes",
    quantities: &[CPU, WAKE_UPS, wear::WRITTEN, IDLE_LINK],
    measure: no_nodes,
};

pub const SILENT_TOPICS: Scenario =
    Scenario { name: "300 silent topics", quantities: &[CPU, WAKE_UPS], measure: silent_topics };

pub const ACTIVE_TOPICS: Scenario =
    Scenario { name: "170 topics at 1 Hz", quantities: &[MEMORY], measure: active_topics };

fn no_nodes(lab: &Lab<'_>) -> Result<Vec<Reading>, BenchError> {
    let mut fleet = Fleet::start(lab, Load { topics: 0, hertz: 0 })?;
    let writes = lab.device.meter()?;
    let began = Instant::now();
    let link_bytes_before = fleet.link.carried_both_ways();

    let mut readings = fleet.measure_activity(lab)?;
    let link_bytes = fleet.link.carried_both_ways() - link_bytes_before;
    let hours = began.elapsed().as_secs_f64() / 3600.0;
    readings.push(Reading::alone(writes.gigabytes_a_day()?));
    readings.push(Reading::alone(link_bytes as f64 / 1e6 / hours));
    Ok(readings)
}

fn silent_topics(lab: &Lab<'_>) -> Result<Vec<Reading>, BenchError> {
    Fleet::start(lab, Load { topics: 300, hertz: 0 })?.measure_activity(lab)
}

/// The samples are few and small, so that those in flight hardly count.
fn active_topics(lab: &Lab<'_>) -> Result<Vec<Reading>, BenchError> {
    let mut fleet = Fleet::start(lab, Load { topics: 170, hertz: 1 })?;
    lab.rig.pause(lab.rig.writing_time())?;
    fleet.require_running()?;
    let ours = memory_megabytes(fleet.robot.id())?;
    let theirs = memory_megabytes(fleet.plain_reader.id())?;
    Ok(vec![Reading { ours, theirs }])
}

/// The fields are dropped in their order: the processes end before their folders and domains are
/// released.
struct Fleet {
    plain_reader: Program,
    nodes: Option<Program>,
    robot: Program,
    office: Program,
    link: Link,
    _folders: [TempDir; 2],
    _domains: [Domain; 2],
}

impl Fleet {
    /// Returns once all has settled.
    fn start(lab: &Lab<'_>, load: Load) -> Result<Self, BenchError> {
        let rig = &lab.rig;
        let office_folder = rig.folder()?;
        let office_domain = rig.domain()?;
        let robot_folder = lab.device.folder()?;
        let robot_domain = rig.domain()?;
        let link = Link::new(f64::INFINITY, Duration::ZERO)?;
        link.open();

        let tidewire = rig.programs.tidewire;
        let mut command = launch(lab, tidewire, office_folder.path(), "office", &office_domain)?;
        command.arg(format!("listen:=127.0.0.1:{}", link.to));
        let mut office = Program::start("the office", command, rig.scratch)?;

        let edge = &lab.robot_program;
        let mut command = launch(lab, edge, robot_folder.path(), "robot", &robot_domain)?;
        command.args(["name:=robot1", &format!("office:=127.0.0.1:{}", link.from)]);
        let mut robot = Program::start("the robot", command, rig.scratch)?;

        // On both sides the bridge is the last node to start.
        rig.wait_for("the robot to reach the office", || {
            office.require_running()?;
            robot.require_running()?;
            Ok((link.carried() > 0).then_some(()))
        })?;

        // The plain reader comes last, so that the nodes' first matches are with Tidewire.
        let nodes = if load.topics > 0 {
            Some(nodes::start(rig, Role::Nodes, &robot_domain, load)?)
        } else {
            None
        };
        let plain_reader = nodes::start(rig, Role::PlainReader, &robot_domain, load)?;
        lab.settle()?;
        Ok(Self {
            plain_reader,
            nodes,
            robot,
            office,
            link,
            _folders: [office_folder, robot_folder],
            _domains: [office_domain, robot_domain],
        })
    }

    /// Returns the readings of [`CPU`] and [`WAKE_UPS`].
    fn measure_activity(&mut self, lab: &Lab<'_>) -> Result<Vec<Reading>, BenchError> {
        let robot = FamilyMeter::start(self.robot.id())?;
        let plain_reader = FamilyMeter::start(self.plain_reader.id())?;
        lab.rig.pause(lab.rig.writing_time())?;
        self.require_running()?;
        Ok(compare(&robot.activity()?, &plain_reader.activity()?))
    }

    fn require_running(&mut self) -> Result<(), BenchError> {
        let programs = [&mut self.robot, &mut self.office, &mut self.plain_reader];
        programs.into_iter().chain(&mut self.nodes).try_for_each(Program::require_running)
    }
}

fn compare(ours: &Activity, theirs: &Activity) -> Vec<Reading> {
    vec![
        Reading { ours: ours.cpu_percent, theirs: theirs.cpu_percent },
        Reading { ours: ours.wake_ups_per_second, theirs: theirs.wake_ups_per_second },
    ]
}

/// Writes the fleet's launch files into `folder`, and returns the command that runs one of them.
fn launch(
    lab: &Lab<'_>,
    program: &Path,
    folder: &Path,
    site: &str,
    domain: &Domain,
) -> Result<Command, BenchError> {
    let mut init = Command::new(lab.rig.programs.tidewire);
    let init = init.args(["init", "fleet"]).current_dir(folder).output().map_err(fail)?;
    if !init.status.success() {
        let reason = String::from_utf8_lossy(&init.stderr);
        return Err(fail(format!("`tidewire init fleet` failed: {reason}")));
    }

    let mut up = lab.rig.command(program);
    up.current_dir(folder).env_remove(CYCLONE_ON_LOOPBACK.0);
    up.args(["up", &format!("fleet-{site}.yaml"), "--for", "0"]);
    up.args(["interface:=lo", &format!("domain:={}", domain.id())]);
    Ok(up)
}
