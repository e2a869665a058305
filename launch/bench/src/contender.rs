//! The measurements of the bus benchmark, which are the same code for every *contender*: for each
//! transport that is compared.
//!
//! Two processes take part. The *near* one sends pings, and the *far* one echoes or counts them.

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

/// A polling reader looks at the clock only this rarely, so that it notices a sample sooner.
const POLLS_PER_CLOCK_READ: u32 = 1024;
const TIMEOUT: Duration = Duration::from_secs(10);
/// A paced sample that is later than this is lost.
const LOSS_TIMEOUT: Duration = Duration::from_secs(2);
/// A paced writer that is ahead of its schedule sleeps this long.
const MIN_PACING_INTERVAL: Duration = Duration::from_micros(500);

/// The number of warm-up rounds for this many measured ones: the first rounds fault in new pages.
fn warm_up(rounds: usize) -> usize {
    (rounds / 5).max(200)
}

/// This is long enough for a blocked reader to have fallen asleep.
const WAKE_DELAY: Duration = Duration::from_micros(50);

/// A measurement that both processes carry out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// Echo each sample, this many times.
    Latency(usize),
    /// Echo each sample, and let the other side fall asleep before each is sent.
    Wake(usize),
    /// Count this many samples, and report how long they took.
    Throughput(usize),
    /// Count samples that are sent at a fixed rate.
    Paced { count: usize, per_second: u32 },
}

impl Measure {
    /// The near side's part; `far_result` gives what the far side reports once it is done.
    ///
    /// # Errors
    /// A sample does not come back in 10 s.
    pub fn ping(
        self,
        endpoint: &mut dyn Endpoint,
        far_result: impl FnOnce() -> Result<f64, BenchError>,
    ) -> Result<f64, BenchError> {
        match self {
            Self::Latency(rounds) | Self::Wake(rounds) => {
                let latencies = ping_rounds(endpoint, rounds, self.delay())?;
                far_result()?;
                Ok(crate::median(&latencies))
            }
            Self::Throughput(count) => {
                for number in 0..count {
                    endpoint.send(number as u8)?;
                }
                far_result()
            }
            Self::Paced { count, per_second } => {
                send_paced(endpoint, count, per_second)?;
                far_result()
            }
        }
    }

    /// The far side's part. Returns samples per second, which only a throughput uses.
    ///
    /// # Errors
    /// Nothing arrives for 10 s. At a paced rate, a lost sample makes the result 0 instead.
    pub fn pong(self, endpoint: &mut dyn Endpoint) -> Result<f64, BenchError> {
        match self {
            Self::Latency(rounds) | Self::Wake(rounds) => {
                for round in 0..rounds + warm_up(rounds) {
                    receive(endpoint, TIMEOUT)?;
                    spin_for(self.delay());
                    endpoint.send(round as u8)?;
                }
                Ok(0.0)
            }
            Self::Throughput(count) => {
                let start = Instant::now();
                for _ in 0..count {
                    receive(endpoint, TIMEOUT)?;
                }
                Ok(count as f64 / start.elapsed().as_secs_f64())
            }
            Self::Paced { count, .. } => {
                receive(endpoint, TIMEOUT)?;
                let start = Instant::now();
                for _ in 1..count {
                    if receive(endpoint, LOSS_TIMEOUT).is_err() {
                        return Ok(0.0);
                    }
                }
                Ok((count - 1) as f64 / start.elapsed().as_secs_f64())
            }
        }
    }

    /// How long each side keeps the other waiting before it sends; not counted.
    fn delay(self) -> Duration {
        if matches!(self, Self::Wake(_)) { WAKE_DELAY } else { Duration::ZERO }
    }
}

/// Returns half of each round trip after the warm-up, in ns, without the far side's `delay`.
fn ping_rounds(
    endpoint: &mut dyn Endpoint,
    rounds: usize,
    delay: Duration,
) -> Result<Vec<f64>, BenchError> {
    let warm_up = warm_up(rounds);
    let mut latencies = Vec::with_capacity(rounds);
    for round in 0..rounds + warm_up {
        spin_for(delay);
        let start = Instant::now();
        endpoint.send(round as u8)?;
        receive(endpoint, TIMEOUT)?;
        if round >= warm_up {
            let round_trip = start.elapsed().saturating_sub(delay);
            latencies.push(round_trip.as_nanos() as f64 / 2.0);
        }
    }
    Ok(latencies)
}

fn send_paced(
    endpoint: &mut dyn Endpoint,
    count: usize,
    per_second: u32,
) -> Result<(), BenchError> {
    let start = Instant::now();
    for number in 0..count {
        let due = Duration::from_secs(number as u64) / per_second;
        // A sleep overshoots, so all samples that are due by then are sent at once.
        if due > start.elapsed() {
            std::thread::sleep(MIN_PACING_INTERVAL);
        }
        endpoint.send(number as u8)?;
    }
    Ok(())
}

/// Busy-waits: a sleep would add its own wake-up latency.
fn spin_for(delay: Duration) {
    let start = Instant::now();
    while start.elapsed() < delay {
        std::hint::spin_loop();
    }
}

fn receive(endpoint: &mut dyn Endpoint, timeout: Duration) -> Result<u64, BenchError> {
    let start = Instant::now();
    let mut spins = 0_u32;
    loop {
        if let Some(sum) = endpoint.poll()? {
            return Ok(sum);
        }
        spins = spins.wrapping_add(1);
        if spins.is_multiple_of(POLLS_PER_CLOCK_READ) && start.elapsed() > timeout {
            return Err(BenchError { bench: "bus", what: format!("no sample for {timeout:?}") });
        }
        std::hint::spin_loop();
    }
}

/// Waits for the other side.
///
/// # Errors
/// It does not come in 10 s.
pub fn connect(endpoint: &mut dyn Endpoint) -> Result<(), BenchError> {
    let start = Instant::now();
    while !endpoint.connected() {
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
