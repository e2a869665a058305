//! The measurements of one period of the simulated day.

use std::fmt;
use std::time::Duration;

use serde::Serialize;

/// Sizes are peak values, in bytes.
#[derive(Default, Serialize)]
pub struct Period {
    hour: usize,
    pub samples: u64,
    pub memory: u64,
    pub disk: u64,
    pub archive: u64,
    pub p50_ms: f64,
    p99_ms: f64,
    #[serde(skip)]
    writes: Vec<Duration>,
}

impl Period {
    pub const HEAD: &str = " HOUR      SAMPLES    MEMORY      DISK  WRITE p50    p99";

    /// Records a durable write and its latency.
    pub fn wrote(&mut self, samples: u64, took: Duration) {
        self.samples += samples;
        self.writes.push(took);
    }

    /// Records memory, disk and tier size, in bytes.
    pub fn saw(&mut self, memory: u64, disk: u64, archive: u64) {
        self.archive = self.archive.max(archive);
        self.memory = self.memory.max(memory);
        self.disk = self.disk.max(disk);
    }

    pub fn end(mut self, hour: usize) -> Self {
        self.writes.sort_unstable();
        let at = |percent: usize| {
            let place = self.writes.len() * percent / 100;
            self.writes.get(place).map_or(0.0, |took| took.as_secs_f64() * 1e3)
        };
        Self { hour, p50_ms: at(50), p99_ms: at(99), ..self }
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { hour, samples, memory, disk, p50_ms, p99_ms, .. } = self;
        let (memory, disk) = (*memory as f64 / 1e6, *disk as f64 / 1e6);
        write!(
            f,
            "{hour:5} {samples:12} {memory:6.0} MB {disk:6.0} MB {p50_ms:8.1} ms {p99_ms:6.1}"
        )
    }
}
