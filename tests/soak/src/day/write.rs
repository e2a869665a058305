//! The write load of the simulated day: a plant with a hundred pumps, sent to the server as line
//! protocol over HTTP.

use std::fmt::Write;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::ensure;
use tidewire_tests::{Client, Server};

const PUMPS: u64 = 100;
const ROWS_PER_PUMP: u64 = 100;
pub const ROWS_PER_WRITE: u64 = PUMPS * ROWS_PER_PUMP;

/// One in this many writes has timestamps that are [`LATENESS_NS`] in the past.
const LATE_WRITE_INTERVAL: u64 = 50;
const LATENESS_NS: u64 = 1_500_000_000;

/// Writes rows that cover the time since the previous write.
pub struct Writer {
    client: Client,
    lines: String,
    /// End of the previous write, in ns since the Unix epoch.
    until: u64,
    batches: u64,
}

impl Writer {
    pub fn new(http: &str) -> Self {
        Self { client: Server::client(http), lines: String::new(), until: now_ns(), batches: 0 }
    }

    /// No row so far is later than this, in ns since the Unix epoch.
    pub fn last_time(&self) -> i64 {
        self.until as i64
    }

    /// Writes one row. Each move to the tier flushes the newest rows, and those cause the next
    /// move; a pause would end that.
    pub fn heartbeat(&mut self) -> anyhow::Result<()> {
        let line = format!("plant running=true {}", now_ns());
        ensure!(Server::write(&mut self.client, &line), "the server refuses rows");
        Ok(())
    }

    /// Makes the server flush, which it does before a delete. The tier moves only rows that are in
    /// files.
    pub fn flush(&mut self) -> anyhow::Result<()> {
        let time = now_ns();
        let lines = format!("flush n=1 {}\nflush n=2 {time}", time - 1);
        ensure!(Server::write(&mut self.client, &lines), "the server refuses rows");
        let delete = format!("DELETE FROM flush WHERE time = {}", time - 1);
        let (status, response) = self.client.post("/query", &[("q", delete)], b"")?;
        let response = String::from_utf8_lossy(&response);
        ensure!(
            status == 200 && !response.contains("error"),
            "the server refuses a delete: {response}"
        );
        Ok(())
    }

    /// Writes a batch and returns the time until it was durable.
    pub fn write(&mut self) -> anyhow::Result<Duration> {
        self.format_next_batch()?;

        let started = Instant::now();
        ensure!(Server::write(&mut self.client, &self.lines), "the server refuses rows");
        Ok(started.elapsed())
    }

    fn format_next_batch(&mut self) -> std::fmt::Result {
        let from = self.until;
        // Each row of a pump needs a nanosecond of its own.
        self.until = now_ns().max(from + ROWS_PER_PUMP);
        self.batches += 1;
        let lateness =
            if self.batches.is_multiple_of(LATE_WRITE_INTERVAL) { LATENESS_NS } else { 0 };

        self.lines.clear();
        for pump in 0..PUMPS {
            for row in 0..ROWS_PER_PUMP {
                let time = from + (self.until - from) * row / ROWS_PER_PUMP - lateness;
                let total = self.batches * ROWS_PER_PUMP + row;
                // The pressure is a triangle wave with a period of 1,009 rows.
                let centibar = (total % 1009).abs_diff(504) + pump;
                let (whole, part) = (centibar / 100, centibar % 100);
                writeln!(
                    self.lines,
                    "pump,site=p{pump} bar={whole}.{part:02},total={total}i {time}"
                )?;
            }
        }
        Ok(())
    }
}

fn now_ns() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_nanos()).unwrap_or(u64::MAX)
}
