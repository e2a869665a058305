//! A *job* is one run of Tidewire in the DDS benchmark. The *near* process starts the *far* one
//! with the job as text. That prints `ready`, and then echoes samples, or counts them and prints
//! the rate.

use std::fmt;
use std::process::Command;
use std::str::FromStr;

use super::ddsperf::ReadMode;
use super::{cyclone, fail};
use crate::BenchError;
use crate::process::{FarProcess, await_command, print_line};
use crate::side::Side;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    Latency,
    Throughput,
}

/// Everything both processes must agree on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Job {
    pub measure: Measure,
    pub mode: ReadMode,
    pub bytes: usize,
    pub domain: u16,
}

impl fmt::Display for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let measure = match self.measure {
            Measure::Latency => "latency",
            Measure::Throughput => "throughput",
        };
        write!(f, "{measure}:{}:{}:{}", self.mode.name(), self.bytes, self.domain)
    }
}

impl FromStr for Job {
    type Err = BenchError;

    fn from_str(text: &str) -> Result<Self, BenchError> {
        let invalid = || fail(format!("`{text}` is no job"));
        let fields: Vec<&str> = text.split(':').collect();
        let [measure, mode, bytes, domain] = fields[..] else { return Err(invalid()) };
        Ok(Self {
            measure: match measure {
                "latency" => Measure::Latency,
                "throughput" => Measure::Throughput,
                _ => return Err(invalid()),
            },
            mode: [ReadMode::Listener, ReadMode::WaitSet]
                .into_iter()
                .find(|known| known.name() == mode)
                .ok_or_else(invalid)?,
            bytes: bytes.parse().map_err(|_| invalid())?,
            domain: domain.parse().map_err(|_| invalid())?,
        })
    }
}

impl Job {
    /// The near side; `far` starts the other one.
    pub fn measure(self, far: &dyn Fn(&str) -> Command) -> Result<f64, BenchError> {
        let mut far_process = FarProcess::start(far(&self.to_string()))?;
        let _pinned = Side::Near.pin();
        let parse_rate = |line: String| {
            line.parse().map_err(|_| fail(format!("the second process printed `{line}`")))
        };
        match self.measure {
            Measure::Latency => {
                cyclone::ping(self.domain, self.bytes, self.mode, || far_process.read_line())
            }
            Measure::Throughput => cyclone::flood(self.domain, self.bytes, || {
                far_process.read_line()?;
                parse_rate(far_process.read_line()?)
            }),
        }
    }

    /// The far side.
    pub fn run_far_side(self) -> Result<(), BenchError> {
        let Self { domain, mode, .. } = self;
        let _pinned = Side::Far.pin();
        match self.measure {
            Measure::Latency => cyclone::pong(domain, mode, || {
                print_line("ready");
                // This returns when the near process closes our input.
                let _ = await_command("");
                Ok(())
            }),
            Measure::Throughput => {
                let rate = cyclone::count(domain, mode, || {
                    print_line("ready");
                    Ok(())
                })?;
                print_line(&rate.to_string());
                Ok(())
            }
        }
    }
}
