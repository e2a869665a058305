//! The measurements of one simulated hour of the day, and its row in the printed table.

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
    /// The size of the storage tier to which old rows move.
    pub archive: u64,
    pub p50_ms: f64,
    p99_ms: f64,
    #[serde(skip)]
    write_latencies: Vec<Duration>,
}

impl Period {
    pub const TABLE_HEADER: &str = " HOUR      SAMPLES    MEMORY      DISK  WRITE p50    p99";

    /// Records a durable write and its latency.
    pub fn record_write(&mut self, samples: u64, took: Duration) {
        self.samples += samples;
        self.write_latencies.push(took);
    }

    /// Records memory, disk and tier size, in bytes.
    pub fn record_sizes(&mut self, memory: u64, disk: u64, archive: u64) {
        self.archive = self.archive.max(archive);
        self.memory = self.memory.max(memory);
        self.disk = self.disk.max(disk);
    }

    /// Completes the period by computing its latency percentiles.
    pub fn finish(mut self, hour: usize) -> Self {
        self.write_latencies.sort_unstable();
        Self { hour, p50_ms: self.percentile_ms(50), p99_ms: self.percentile_ms(99), ..self }
    }

    /// The latencies must be sorted.
    fn percentile_ms(&self, percent: usize) -> f64 {
        let index = self.write_latencies.len() * percent / 100;
        self.write_latencies.get(index).map_or(0.0, |took| took.as_secs_f64() * 1e3)
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { hour, samples, memory, disk, p50_ms, p99_ms, .. } = self;
        let memory = *memory as f64 / 1e6;
        let disk = *disk as f64 / 1e6;
        write!(
            f,
            "{hour:5} {samples:12} {memory:6.0} MB {disk:6.0} MB {p50_ms:8.1} ms {p99_ms:6.1}"
        )
    }
}
