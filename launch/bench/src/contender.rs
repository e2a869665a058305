//! The interface of the bus benchmark's contenders, and the measurements.

use std::time::{Duration, Instant};

use crate::BenchError;

/// Which way an endpoint's samples go: `Ping` writes the ping topic and reads the pong topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Ping,
    Pong,
}

impl Role {
    /// The topics that it writes and reads.
    pub fn topics(self) -> (&'static str, &'static str) {
        match self {
            Self::Ping => ("ping", "pong"),
            Self::Pong => ("pong", "ping"),
        }
    }
}

/// One process's end of a pair of topics.
pub trait Endpoint {
    /// Fills a sample with `fill` in every byte and sends it.
    fn send(&mut self, fill: u8) -> Result<(), BenchError>;
    /// Takes a sample if one has come, reading every byte of it; gives its sum.
    fn poll(&mut self) -> Result<Option<u64>, BenchError>;
    /// Whether the other side has matched.
    fn connected(&mut self) -> bool;
}

/// A transport for samples of one size.
pub trait Contender {
    fn endpoint(&self, role: Role) -> Result<Box<dyn Endpoint + '_>, BenchError>;
}

const TIMEOUT: Duration = Duration::from_secs(10);
/// A paced sample that is later than this is lost.
const LOSS_TIMEOUT: Duration = Duration::from_secs(2);
/// Time between paced samples, at least.
const MIN_PACING_INTERVAL: Duration = Duration::from_micros(500);
/// The number of warm-up rounds for this many measured ones: the first rounds fault in new pages.
fn warm_up(rounds: usize) -> usize {
    (rounds / 5).max(200)
}

/// Long enough for a blocked reader to have fallen asleep.
const WAKE_DELAY: Duration = Duration::from_micros(50);

/// A measurement that both processes carry out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// Echo each sample, this many times.
    Latency(usize),
    /// As `Latency`, but each side lets the other fall asleep before it sends.
    Wake(usize),
    /// Count this many samples, and report how long they took.
    Throughput(usize),
    /// As `Throughput`, but at this many samples a second.
    Paced(usize, u32),
}

impl Measure {
    /// The near side's part; `theirs` gives what the far side reports once it is done.
    ///
    /// # Errors
    /// A sample does not come back in 10 s.
    pub fn ping(
        self,
        end: &mut dyn Endpoint,
        theirs: impl FnOnce() -> Result<f64, BenchError>,
    ) -> Result<f64, BenchError> {
        match self {
            Self::Latency(rounds) | Self::Wake(rounds) => {
                let delay = self.delay();
                let warm_up = warm_up(rounds);
                let mut halves = Vec::with_capacity(rounds);
                for round in 0..rounds + warm_up {
                    pause(delay);
                    let start = Instant::now();
                    end.send(round as u8)?;
                    receive(end, TIMEOUT)?;
                    if round >= warm_up {
                        let way = start.elapsed().saturating_sub(delay);
                        halves.push(way.as_nanos() as f64 / 2.0);
                    }
                }
                theirs()?;
                Ok(crate::median(&halves))
            }
            Self::Throughput(count) => {
                for i in 0..count {
                    end.send(i as u8)?;
                }
                theirs()
            }
            Self::Paced(count, rate) => {
                let start = Instant::now();
                for i in 0..count {
                    let due = Duration::from_secs(i as u64) / rate;
                    // Send all due samples at once, since a sleep overshoots.
                    if due > start.elapsed() {
                        std::thread::sleep(MIN_PACING_INTERVAL);
                    }
                    end.send(i as u8)?;
                }
                theirs()
            }
        }
    }

    /// The far side's part. Returns samples per second, which only a throughput uses.
    ///
    /// # Errors
    /// Nothing arrives for 10 s. At a paced rate, a lost sample makes the result 0 instead.
    pub fn pong(self, end: &mut dyn Endpoint) -> Result<f64, BenchError> {
        match self {
            Self::Latency(rounds) | Self::Wake(rounds) => {
                for round in 0..rounds + warm_up(rounds) {
                    receive(end, TIMEOUT)?;
                    pause(self.delay());
                    end.send(round as u8)?;
                }
                Ok(0.0)
            }
            Self::Throughput(count) => {
                let start = Instant::now();
                for _ in 0..count {
                    receive(end, TIMEOUT)?;
                }
                Ok(count as f64 / start.elapsed().as_secs_f64())
            }
            Self::Paced(count, _) => {
                receive(end, TIMEOUT)?;
                let start = Instant::now();
                for _ in 1..count {
                    if receive(end, LOSS_TIMEOUT).is_err() {
                        return Ok(0.0);
                    }
                }
                Ok((count - 1) as f64 / start.elapsed().as_secs_f64())
            }
        }
    }
}

impl Measure {
    /// How long each side keeps the other waiting before it sends; not counted.
    fn delay(self) -> Duration {
        if matches!(self, Self::Wake(_)) { WAKE_DELAY } else { Duration::ZERO }
    }
}

/// Busy-waits: a sleep would add its own wake-up latency.
fn pause(delay: Duration) {
    let start = Instant::now();
    while start.elapsed() < delay {
        std::hint::spin_loop();
    }
}

fn receive(end: &mut dyn Endpoint, timeout: Duration) -> Result<u64, BenchError> {
    let start = Instant::now();
    let mut spins = 0_u32;
    loop {
        if let Some(sum) = end.poll()? {
            return Ok(sum);
        }
        spins = spins.wrapping_add(1);
        if spins.is_multiple_of(1024) && start.elapsed() > timeout {
            return Err(BenchError { bench: "bus", what: format!("no sample for {timeout:?}") });
        }
        std::hint::spin_loop();
    }
}

/// Waits for the other side.
///
/// # Errors
/// It does not come in 10 s.
pub fn connect(end: &mut dyn Endpoint) -> Result<(), BenchError> {
    let start = Instant::now();
    while !end.connected() {
        if start.elapsed() > TIMEOUT {
            return Err(BenchError {
                bench: "bus",
                what: "the two endpoints never matched".into(),
            });
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    Ok(())
}
