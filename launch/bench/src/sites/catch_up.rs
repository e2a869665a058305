//! Measures how a durable bridge catches up over a slow link after an outage. The *backlog* should
//! fill the link, without delaying the *live* samples that are written meanwhile.

use std::time::{Duration, Instant};

use super::link::Link;
use super::ours::{BridgedSites, BridgedTopic};
use super::{DURABLE, SitesBench, Way, payload};
use crate::{BenchError, Figure};

const LINK_BYTES_PER_SECOND: f64 = 1.25e6;
/// The link has this delay in each direction.
const LINK_DELAY: Duration = Duration::from_millis(300);

const LIMIT_OPTIONS: &[&str] = &["--bandwidth", "2Mbit"];
const LIMIT_BYTES_PER_SECOND: f64 = 250e3;

const OBSERVED_TIME: Duration = Duration::from_secs(20);
const BACKLOG_SAMPLE_BYTES: usize = 1000;
const LIVE_SAMPLE_BYTES: usize = 64;
const LIVE_INTERVAL: Duration = Duration::from_millis(20);

const RATE_NAME: &str = "catching up, 10 Mbit/s, 300 ms";
const LATENCY_NAME: &str = "catching up: the latest live sample";
const LIMIT_NAME: &str = "limit of 2 Mbit/s";

struct CatchUpRun {
    backlog_bytes_per_second: f64,
    slowest_live_ms: f64,
    /// This counts all bytes on the link, in the second half of the run.
    link_bytes_per_second: f64,
}

pub(super) fn measure(bench: &mut SitesBench<'_>) -> Result<Vec<Figure>, BenchError> {
    let mut figures = Vec::new();
    if RATE_NAME.contains(bench.only) || LATENCY_NAME.contains(bench.only) {
        let runs = repeat(bench, RATE_NAME, &[])?;
        let rates: Vec<f64> = runs.iter().map(|run| run.backlog_bytes_per_second).collect();
        let link_rate = vec![LINK_BYTES_PER_SECOND; runs.len()];
        figures.push(Figure::of_runs(RATE_NAME, "B/s", &rates, "the link", &link_rate));

        let latencies: Vec<f64> = runs.iter().map(|run| run.slowest_live_ms).collect();
        let link_delay = vec![LINK_DELAY.as_secs_f64() * 1e3; runs.len()];
        figures.push(Figure::of_runs(LATENCY_NAME, "ms", &latencies, "the link", &link_delay));
    }
    if LIMIT_NAME.contains(bench.only) {
        let runs = repeat(bench, LIMIT_NAME, LIMIT_OPTIONS)?;
        let rates: Vec<f64> = runs.iter().map(|run| run.link_bytes_per_second).collect();
        let limit = vec![LIMIT_BYTES_PER_SECOND; runs.len()];
        figures.push(Figure::of_runs(LIMIT_NAME, "B/s", &rates, "the limit", &limit));
    }
    Ok(figures)
}

fn repeat(
    bench: &mut SitesBench<'_>,
    name: &str,
    options: &[&str],
) -> Result<Vec<CatchUpRun>, BenchError> {
    let mut runs = Vec::new();
    for run in 1..=bench.runs {
        (bench.progress)(&format!("{name}: run {run} of {}", bench.runs));
        runs.push(run_once(bench, options)?);
    }
    Ok(runs)
}

fn run_once(bench: &SitesBench<'_>, options: &[&str]) -> Result<CatchUpRun, BenchError> {
    let link = Link::new(LINK_BYTES_PER_SECOND, LINK_DELAY)?;
    let options = [DURABLE, options].concat();
    let sites = BridgedSites::start(bench.program, bench.scratch, &options, Some(&link))?;
    let backlog = sites.topic("old")?;
    let live = sites.topic("live")?;
    let live_payload = &payload(LIVE_SAMPLE_BYTES);

    // The link is still closed. This backlog fills it for the whole run, since noise does not compress.
    let backlog_bytes = (LINK_BYTES_PER_SECOND * OBSERVED_TIME.as_secs_f64()) as usize;
    for _ in 0..backlog_bytes / BACKLOG_SAMPLE_BYTES {
        backlog.send(&payload(BACKLOG_SAMPLE_BYTES))?;
    }
    // The other site must discover the writer of live samples before they are timed.
    live.send(live_payload)?;

    link.open();
    backlog.receive()?;
    live.receive()?;
    // What has arrived before the clock starts does not count.
    backlog.take_latencies();
    observe(&link, &backlog, &live, live_payload)
}

fn observe(
    link: &Link,
    backlog: &BridgedTopic,
    live: &BridgedTopic,
    live_payload: &[u8],
) -> Result<CatchUpRun, BenchError> {
    let begun = Instant::now();
    let mut next_live = begun;
    let mut backlog_bytes = 0;
    let mut slowest_live_ns = 0;
    let mut halfway = None;
    while begun.elapsed() < OBSERVED_TIME {
        if Instant::now() >= next_live {
            live.send(live_payload)?;
            next_live += LIVE_INTERVAL;
        }
        std::thread::sleep(Duration::from_millis(1));

        backlog_bytes += backlog.take_latencies().len() * BACKLOG_SAMPLE_BYTES;
        slowest_live_ns = live.take_latencies().into_iter().fold(slowest_live_ns, i64::max);
        if begun.elapsed() >= OBSERVED_TIME / 2 {
            halfway.get_or_insert_with(|| (Instant::now(), link.carried()));
        }
    }

    let (halfway_time, first_half_bytes) = halfway.unwrap_or((begun, 0));
    let second_half_bytes = link.carried() - first_half_bytes;
    Ok(CatchUpRun {
        backlog_bytes_per_second: backlog_bytes as f64 / OBSERVED_TIME.as_secs_f64(),
        slowest_live_ms: slowest_live_ns as f64 / 1e6,
        link_bytes_per_second: second_half_bytes as f64 / halfway_time.elapsed().as_secs_f64(),
    })
}
