//! How the benchmark controls the writers' and the readers' process: one line of JSON for each
//! request and each answer.

use std::process::Command;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::BenchError;
use crate::flow::fail;
use crate::flow::rig::{CYCLONE_ON_LOOPBACK, Rig};
use crate::flow::tally::{Faults, Tally};
use crate::process::FarProcess;

pub const TOPICS: usize = 500;
pub const PATTERN: &str = "flow/*";

pub fn topic_name(index: usize) -> String {
    format!("flow/topic{index}")
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Job {
    pub role: Role,
    pub domain: u16,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Role {
    /// They answer [`Request::Status`] with [`Written`].
    Writers,
    /// They answer [`Request::Status`] with [`Arrived`].
    Readers,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Request {
    SetPace(Pace),
    Status,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pace {
    /// Writers begin slowly, so that the load does not delay discovery.
    Slow,
    Unthrottled,
    Stopped,
}

/// What all writers together have written.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Written {
    pub samples: u64,
    /// No writer has anything to send again.
    pub is_acknowledged: bool,
}

/// What has arrived on all topics together.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Arrived {
    pub flowing_topics: usize,
    /// When the last of those topics had its first sample, in ns since the Unix epoch.
    pub all_flowing_since_ns: i64,
    pub samples: u64,
    accounted_for: u64,
    out_of_order: u64,
}

impl Arrived {
    pub fn add_topic(&mut self, tally: &Tally, first_arrival_ns: i64) {
        self.flowing_topics += 1;
        self.all_flowing_since_ns = self.all_flowing_since_ns.max(first_arrival_ns);
        self.samples += tally.count();
        self.accounted_for += tally.accounted_for();
        self.out_of_order += tally.faults().out_of_order;
    }

    pub fn faults(&self, written: u64) -> Faults {
        Faults { lost: written.saturating_sub(self.accounted_for), out_of_order: self.out_of_order }
    }
}

/// The process of the writers or of the readers. It ends when this is dropped.
pub struct EndProcess(FarProcess);

impl EndProcess {
    /// Returns once its endpoints exist.
    pub fn start(rig: &Rig<'_>, role: Role, domain: u16) -> Result<Self, BenchError> {
        let job = serde_json::to_string(&Job { role, domain }).map_err(fail)?;
        let mut command = Command::new(rig.programs.tidewire);
        command.args(["bench", "flow", "--far-end", &job]).envs([CYCLONE_ON_LOOPBACK]);
        let mut end = Self(FarProcess::start(command)?);
        end.status::<serde_json::Value>()?;
        Ok(end)
    }

    pub fn id(&self) -> u32 {
        self.0.id()
    }

    pub fn set_pace(&mut self, pace: Pace) -> Result<(), BenchError> {
        self.send(Request::SetPace(pace))
    }

    pub fn written(&mut self) -> Result<Written, BenchError> {
        self.status()
    }

    pub fn arrived(&mut self) -> Result<Arrived, BenchError> {
        self.status()
    }

    fn status<T: DeserializeOwned>(&mut self) -> Result<T, BenchError> {
        self.send(Request::Status)?;
        serde_json::from_str(&self.0.read_line()?).map_err(fail)
    }

    fn send(&mut self, request: Request) -> Result<(), BenchError> {
        self.0.send_command(&serde_json::to_string(&request).map_err(fail)?)
    }
}
