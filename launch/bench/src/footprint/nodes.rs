//! Starts the programs that stand in for a robot's nodes, and the plain reader. Both are processes
//! on Cyclone DDS without Tidewire.

use serde::{Deserialize, Serialize};
use tidewire_bus::testing::Domain;

use super::fail;
use crate::BenchError;
use crate::flow::program::Program;
use crate::flow::rig::{CYCLONE_ON_LOOPBACK, Rig};

pub const NEEDS_CYCLONE: &str =
    "this program has no Cyclone backend: build it with `--features cyclone`";

/// A process prints this once each of its endpoints has a match.
pub const READY: &str = "ready";

/// It selects the topics of any load.
pub const PATTERN: &str = "rt/footprint/*";

const RANDOM_BYTES: usize = 88;

/// Topics of ROS 2, each with samples of 100 bytes.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Load {
    pub topics: u32,
    /// The rate of each topic. With 0, the writers exist but write nothing.
    pub hertz: u32,
}

impl Load {
    pub fn samples_per_second(self) -> u32 {
        self.topics * self.hertz
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Job {
    pub role: Role,
    pub domain: u16,
    pub load: Load,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Role {
    Nodes,
    PlainReader,
}

/// Returns once each endpoint has a match.
pub fn start(
    rig: &Rig<'_>,
    role: Role,
    domain: &Domain,
    load: Load,
) -> Result<Program, BenchError> {
    let name = match role {
        Role::Nodes => "the robot's nodes",
        Role::PlainReader => "the plain reader",
    };
    let job = serde_json::to_string(&Job { role, domain: domain.id(), load }).map_err(fail)?;
    let mut command = rig.command(rig.programs.tidewire);
    command.args(["bench", "footprint", "--far-end", &job]).envs([CYCLONE_ON_LOOPBACK]);

    let mut program = Program::start(name, command, rig.scratch)?;
    rig.wait_for(&format!("a match on each topic of {name}"), || {
        program.require_running()?;
        Ok(program.output().lines().any(|line| line == READY).then_some(()))
    })?;
    Ok(program)
}

/// Runs the robot's nodes or the plain reader, until the process is ended.
///
/// # Errors
/// An endpoint cannot be created, or the Cyclone backend is not built in.
pub fn far_end(job: &str) -> Result<(), BenchError> {
    serve(serde_json::from_str(job).map_err(|_| fail(format!("`{job}` is no job")))?)
}

#[cfg(feature = "cyclone")]
use super::plain::serve;

#[cfg(not(feature = "cyclone"))]
fn serve(_: Job) -> Result<(), BenchError> {
    Err(fail(NEEDS_CYCLONE))
}

/// A `std_msgs/msg/UInt8MultiArray` as CDR in little endian. Its data cannot be compressed.
pub fn sample() -> Vec<u8> {
    let dimensions = 0;
    let data_offset = 0;
    let mut bytes = vec![0, 1, 0, 0];
    bytes.extend([dimensions, data_offset, RANDOM_BYTES as u32].map(u32::to_le_bytes).concat());
    bytes.extend(rand::random::<[u8; RANDOM_BYTES]>());
    bytes
}
