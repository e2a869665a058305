//! The write load of a plant with a hundred pumps.

use std::fmt::Write;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::ensure;
use tidewire_bench::tsdb::Client;
use tidewire_tests::Server;

/// Number of pumps. Each has the same number of rows in a write.
const PUMPS: u64 = 100;

/// Rows of one write.
pub const ROWS: u64 = PUMPS * PUMPS;

/// One in this many writes has late timestamps.
const LATE: u64 = 50;

/// Writes rows that cover the time since the previous write.
pub struct Writer {
    client: Client,
    lines: String,
    /// End of the previous write, in ns since the Unix epoch.
    until: u64,
    count: u64,
}

impl Writer {
    pub fn new(http: &str) -> Self {
        Self { client: Server::client(http), lines: String::new(), until: now(), count: 0 }
    }

    /// No row so far is later than this, in ns since the Unix epoch.
    pub fn last_time(&self) -> i64 {
        self.until as i64
    }

    /// Writes one row. Each move to the tier flushes the newest rows, and those cause the next move; a pause would end that.
    pub fn heartbeat(&mut self) -> anyhow::Result<()> {
        let line = format!("plant running=true {}", now());
        ensure!(Server::write(&mut self.client, &line), "the server refuses rows");
        Ok(())
    }

    /// Makes the server flush, which it does before a delete. The tier moves only rows that are in files.
    pub fn flush(&mut self) -> anyhow::Result<()> {
        let time = now();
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
        let (from, until) = (self.until, now().max(self.until + PUMPS));
        (self.until, self.count) = (until, self.count + 1);
        let late = if self.count.is_multiple_of(LATE) { 1_500_000_000 } else { 0 };
        self.lines.clear();
        for pump in 0..PUMPS {
            for row in 0..PUMPS {
                let time = from + (until - from) * row / PUMPS - late;
                // Two decimals that go up and down, and a counter.
                let (turn, total) = ((self.count * PUMPS + row) % 1009, self.count * PUMPS + row);
                let bar = turn.abs_diff(504) + pump;
                let (whole, part) = (bar / 100, bar % 100);
                writeln!(
                    self.lines,
                    "pump,site=p{pump} bar={whole}.{part:02},total={total}i {time}"
                )?;
            }
        }
        let started = Instant::now();
        ensure!(Server::write(&mut self.client, &self.lines), "the server refuses rows");
        Ok(started.elapsed())
    }
}

fn now() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_nanos()).unwrap_or(u64::MAX)
}
