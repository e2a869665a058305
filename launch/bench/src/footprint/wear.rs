//! The bytes that a recorder, a durable bridge and an MQTT subscriber write to the device for a
//! steady load of small samples.

use std::fs::File;
use std::io::BufWriter;
use std::path::Path;
use std::process::Command;

use tidewire_bus::now_ns;
use tidewire_bus::testing::Domain;
use tidewire_store::StoreReader;

use super::mqtt::{self, Broker};
use super::nodes::{self, Load, PATTERN, Role};
use super::{Lab, Quantity, Reading, Scenario, fail};
use crate::BenchError;
use crate::flow::program::Program;
use crate::port::free_port;

const RECORD_LOAD: Load = Load { topics: 1, hertz: 200 };
const BRIDGE_LOAD: Load = Load { topics: 6, hertz: 10 };

pub const WRITTEN: Quantity = Quantity { name: "written", unit: "GB/day", peer: "" };

pub const RECORD: Scenario = Scenario {
    name: "record of 1.7 GB a day",
    quantities: &[Quantity { peer: "mcap", ..WRITTEN }],
    measure: record,
};

pub const BRIDGE: Scenario =
    Scenario { name: "durable bridge of 0.5 GB a day", quantities: &[WRITTEN], measure: bridge };

pub const MQTT: Scenario =
    Scenario { name: "MQTT of 0.09 GB a day", quantities: &[WRITTEN], measure: subscribe };

fn record(lab: &Lab<'_>) -> Result<Vec<Reading>, BenchError> {
    let domain = lab.rig.domain()?;
    let folder = lab.device.folder()?;
    let mut command = lab.rig.on_loopback(&lab.robot_program, "record", &domain);
    command.arg("--dir").arg(folder.path());
    let recorder = lab.rig.start_node("the recorder", command)?;
    let ours = written_for(lab, RECORD_LOAD, &domain, folder.path())?;
    recorder.stop()?;

    let writes = lab.device.meter()?;
    let samples = RECORD_LOAD.samples_per_second() * lab.rig.seconds;
    write_mcap(&folder.path().join("peer.mcap"), samples).map_err(fail)?;
    let theirs = writes.gigabytes_a_day_over(lab.rig.writing_time())?;
    Ok(vec![Reading { ours, theirs }])
}

/// The crate writes a chunk only when it is full, so the pace of the samples makes no difference.
fn write_mcap(path: &Path, samples: u32) -> Result<(), mcap::McapError> {
    let options = mcap::WriteOptions::new().compression(Some(mcap::Compression::Zstd));
    let mut writer = options.create(BufWriter::new(File::create(path)?))?;
    let channel_id = writer.add_channel(0, PATTERN, "cdr", &Default::default())?;
    for sequence in 0..samples {
        let time = now_ns() as u64;
        let header = mcap::records::MessageHeader {
            channel_id,
            sequence,
            log_time: time,
            publish_time: time,
        };
        writer.write_to_known_channel(&header, &nodes::sample())?;
    }
    writer.finish().map(drop)
}

fn bridge(lab: &Lab<'_>) -> Result<Vec<Reading>, BenchError> {
    let rig = &lab.rig;
    let endpoint = format!("tcp/127.0.0.1:{}", free_port().map_err(fail)?);

    let office_domain = rig.domain()?;
    let office_folder = rig.folder()?;
    let recording = office_folder.path().join("recording");
    let mut command = rig.tidewire("bridge", &office_domain);
    command.args(["--site", "office", "--listen", &endpoint, "--receive", PATTERN]);
    command.arg("--durable").arg(office_folder.path().join("log"));
    command.arg("--record").arg(&recording);
    let office = rig.start_node("the office's bridge", command)?;

    let robot_domain = rig.domain()?;
    let robot_folder = lab.device.folder()?;
    let mut command = rig.on_loopback(&lab.robot_program, "bridge", &robot_domain);
    command.args(["--site", "robot1", "--connect", &endpoint, "--send", PATTERN]);
    command.arg("--durable").arg(robot_folder.path());
    let robot = rig.start_node("the robot's bridge", command)?;

    let written = written_for(lab, BRIDGE_LOAD, &robot_domain, &recording)?;
    robot.stop()?;
    office.stop()?;
    Ok(vec![Reading::alone(written)])
}

fn subscribe(lab: &Lab<'_>) -> Result<Vec<Reading>, BenchError> {
    let rig = &lab.rig;
    let Some(program) = &lab.broker else { return Ok(vec![Reading::MISSING]) };
    let broker = Broker::start(rig, program)?;

    let folder = lab.device.folder()?;
    let address = format!("127.0.0.1:{}", free_port().map_err(fail)?);
    let mut command = rig.command(rig.programs.tidewire);
    command.args(["serve", "--http", &address, "--mqtt", &broker.url()]);
    command.arg("--dir").arg(folder.path());
    let mut server = Program::start("the server", command, rig.scratch)?;

    let publisher = broker.start_publisher()?;
    let written = written_under_load(lab, publisher, mqtt::HERTZ, || {
        server.require_running()?;
        Ok(stored_messages(lab, folder.path()))
    })?;
    server.stop()?;
    Ok(vec![Reading::alone(written)])
}

/// A table that does not exist yet has no rows.
fn stored_messages(lab: &Lab<'_>, recording: &Path) -> u64 {
    let statement = format!("SELECT count(*) FROM {}", mqtt::TABLE);
    let mut query = Command::new(lab.rig.programs.tidewire);
    query.args(["query", "--format", "csv", &statement]).arg("--dir").arg(recording);
    let answer = query.output().map(|output| output.stdout).unwrap_or_default();
    let count = String::from_utf8_lossy(&answer).lines().last().and_then(|row| row.parse().ok());
    count.unwrap_or(0)
}

/// The gigabytes a day while nodes publish `load`, which must end up in `recording`.
fn written_for(
    lab: &Lab<'_>,
    load: Load,
    domain: &Domain,
    recording: &Path,
) -> Result<f64, BenchError> {
    let nodes = nodes::start(&lab.rig, Role::Nodes, domain, load)?;
    written_under_load(lab, nodes, load.samples_per_second(), || {
        let recording = StoreReader::open(recording).map_err(fail)?;
        Ok(recording.topics().iter().map(|topic| topic.alive).sum())
    })
}

/// The gigabytes a day while `source` sends, which it does until it is dropped.
fn written_under_load<Source>(
    lab: &Lab<'_>,
    source: Source,
    samples_per_second: u32,
    mut count_stored: impl FnMut() -> Result<u64, BenchError>,
) -> Result<f64, BenchError> {
    let rig = &lab.rig;
    rig.wait_for("the first sample to be stored", || Ok((count_stored()? > 0).then_some(())))?;
    lab.settle()?;

    let writes = lab.device.meter()?;
    rig.pause(rig.writing_time())?;
    let written = writes.gigabytes_a_day()?;

    // A program that drops its samples would write little, too.
    drop(source);
    let sent = u64::from(samples_per_second * rig.seconds);
    rig.wait_for("the samples to be stored", || Ok((count_stored()? >= sent).then_some(())))?;
    Ok(written)
}
