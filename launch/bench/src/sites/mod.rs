//! Two sites on this host: bridges beside raw zenoh, and a durable bridge that catches up over a slow link.

mod link;
mod ours;

use std::path::Path;
use std::time::{Duration, Instant};

use tidewire_bridge::bare::Pair;

use crate::{BenchError, Figure, median};
use link::Link;
use ours::Bridged;

const BENCH: &str = "sites";

const TIMEOUT: Duration = Duration::from_secs(60);

/// The slow link: bytes a second, and the one-way delay.
const LINK_RATE: f64 = 1.25e6;
const LINK_DELAY: Duration = Duration::from_millis(300);

/// How long catching up is observed, and the bandwidth limit.
const CATCH_UP_TIME: Duration = Duration::from_secs(20);
const BANDWIDTH_LIMIT: f64 = 250e3;

/// A transport from one site to another.
trait Way: Sync {
    fn send(&self, payload: &[u8]) -> Result<(), BenchError>;
    /// Waits for the next sample.
    fn receive(&self) -> Result<(), BenchError>;
}

impl Way for Pair {
    fn send(&self, payload: &[u8]) -> Result<(), BenchError> {
        self.put(payload).map_err(|error| BenchError::of(BENCH)(&error))
    }

    fn receive(&self) -> Result<(), BenchError> {
        let fail = BenchError::of(BENCH);
        let has_come = self.take(TIMEOUT).map_err(|error| fail(&error))?;
        has_come.then_some(()).ok_or_else(|| fail(&"zenoh has lost a sample"))
    }
}

/// Runs the measurements whose name contains `only`, `runs` times. `program` is `tidewire`; logs
/// lie below `scratch`.
///
/// # Errors
/// A bridge cannot be started, or samples do not arrive.
pub fn run(
    program: &Path,
    scratch: &Path,
    runs: usize,
    only: &str,
    progress: &mut dyn FnMut(&str),
) -> Result<Vec<Figure>, BenchError> {
    let mut figures = Vec::new();
    for (kind, is_durable) in [("durable", true), ("plain", false)] {
        for (size, bytes, count) in [("64 B", 64, 100_000), ("64 KB", 64 << 10, 4000)] {
            let names = ["one way", "samples"].map(|what| format!("{kind} bridge, {what}, {size}"));
            if !names.iter().any(|name| name.contains(only)) {
                continue;
            }
            let options: &[&str] = if is_durable { &["--durable", "log"] } else { &[] };
            let (ours, theirs) = (
                Bridged::start(program, scratch, options, None)?,
                Pair::start(free_port()?, TIMEOUT)
                    .map_err(|error| BenchError::of(BENCH)(&error))?,
            );
            let ways: [&dyn Way; 2] = [&ours.topic("bench")?, &theirs];
            let (payload, mut times, mut rates) =
                (payload(bytes), [vec![], vec![]], [vec![], vec![]]);
            for round in 0..runs {
                progress(&format!("{kind} bridge, {size}: run {} of {runs}", round + 1));
                for side in [round % 2, 1 - round % 2] {
                    times[side].push(one_way(ways[side], &payload)?);
                    rates[side].push(rate(ways[side], &payload, count)?);
                }
            }
            let [time, rate] = names;
            figures.push(Figure::of_runs(time, "µs", &times[0], "zenoh", &times[1]));
            figures.push(Figure::of_runs(rate, "1/s", &rates[0], "zenoh", &rates[1]));
        }
    }
    let names = [
        "catching up, 10 Mbit/s, 300 ms",
        "catching up: the latest live sample",
        "limit of 2 Mbit/s",
    ];
    let mut watch = |name: &str, options: &[&str]| -> Result<Vec<[f64; 3]>, BenchError> {
        let once = |round| {
            progress(&format!("{name}: run {} of {runs}", round + 1));
            catch_up(program, scratch, options)
        };
        (0..runs).map(once).collect()
    };
    let each = |all: &[[f64; 3]], at: usize| all.iter().map(|run| run[at]).collect::<Vec<_>>();
    if names[..2].iter().any(|name| name.contains(only)) {
        let (all, delay) = (watch(names[0], &[])?, LINK_DELAY.as_secs_f64() * 1e3);
        figures.push(Figure::of_runs(
            names[0],
            "B/s",
            &each(&all, 0),
            "the link",
            &vec![LINK_RATE; runs],
        ));
        figures.push(Figure::of_runs(
            names[1],
            "ms",
            &each(&all, 1),
            "the link",
            &vec![delay; runs],
        ));
    }
    if names[2].contains(only) {
        let all = watch(names[2], &["--bandwidth", "2Mbit"])?;
        figures.push(Figure::of_runs(
            names[2],
            "B/s",
            &each(&all, 2),
            "the limit",
            &vec![BANDWIDTH_LIMIT; runs],
        ));
    }
    figures.retain(|figure| figure.name.contains(only));
    Ok(figures)
}

fn payload(bytes: usize) -> Vec<u8> {
    [0, 1, 0, 0].into_iter().chain(std::iter::repeat_with(rand::random)).take(bytes).collect()
}

/// The median of samples that go one by one, in µs.
fn one_way(way: &dyn Way, payload: &[u8]) -> Result<f64, BenchError> {
    let once = |_| {
        std::thread::sleep(Duration::from_millis(1));
        let begun = Instant::now();
        way.send(payload).and_then(|()| way.receive())?;
        Ok(begun.elapsed().as_secs_f64() * 1e6)
    };
    Ok(median(&(0..500).map(once).collect::<Result<Vec<_>, BenchError>>()?))
}

/// Samples a second, until the last one has arrived.
fn rate(way: &dyn Way, payload: &[u8], count: usize) -> Result<f64, BenchError> {
    let begun = Instant::now();
    std::thread::scope(|scope| {
        let sending = scope.spawn(|| (0..count).try_for_each(|_| way.send(payload)));
        (0..count).try_for_each(|_| way.receive())?;
        sending.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })?;
    Ok(count as f64 / begun.elapsed().as_secs_f64())
}

/// After an outage: the bytes of old samples that arrive in a second, from the first one on; how long the latest live sample took, in
/// ms; and all bytes on the link in a second of the second half.
fn catch_up(program: &Path, scratch: &Path, options: &[&str]) -> Result<[f64; 3], BenchError> {
    let link = Link::new(LINK_RATE, LINK_DELAY)?;
    let sites =
        Bridged::start(program, scratch, &[&["--durable", "log"], options].concat(), Some(&link))?;
    let (old, live, payload) = (sites.topic("old")?, sites.topic("live")?, payload(1000));
    (0..(LINK_RATE * CATCH_UP_TIME.as_secs_f64()) as usize / payload.len())
        .try_for_each(|_| old.send(&payload))?;
    // The other site must discover the writer of live samples before they are timed.
    live.send(&payload[..64])?;
    link.open();
    old.receive().and_then(|()| live.receive())?;
    old.arrived();
    let (begun, mut arrived, mut latest, mut half) = (Instant::now(), 0, 0, None);
    let mut due = begun;
    while begun.elapsed() < CATCH_UP_TIME {
        if Instant::now() >= due {
            live.send(&payload[..64])?;
            due += Duration::from_millis(20);
        }
        std::thread::sleep(Duration::from_millis(1));
        arrived += old.arrived().len();
        latest = live.arrived().into_iter().fold(latest, i64::max);
        if begun.elapsed() >= CATCH_UP_TIME / 2 {
            half.get_or_insert_with(|| (Instant::now(), link.carried()));
        }
    }
    let (then, before) = half.unwrap_or((begun, 0));
    let carried = (link.carried() - before) as f64 / then.elapsed().as_secs_f64();
    Ok([
        (arrived * payload.len()) as f64 / CATCH_UP_TIME.as_secs_f64(),
        latest as f64 / 1e6,
        carried,
    ])
}

fn free_port() -> Result<u16, BenchError> {
    crate::port::free_port().map_err(|error| BenchError::of(BENCH)(&error))
}
