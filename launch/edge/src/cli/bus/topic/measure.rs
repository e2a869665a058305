//! Runs `topic hz`, `bw` and `delay`, which differ only in the statistics that they show.
//!
//! One loop subscribes to new topics, takes their samples and updates the display: a table that is
//! redrawn on a terminal, or else a progress line. At the end it prints the table, or JSON.

use std::time::{Duration, Instant};

use anyhow::bail;
use serde_json::{Map, Value, json};
use tidewire_bus::{RawReader, TopicInfo, now_ns};
use tidewire_idl::Sample;

use super::follow::Subscriptions;
use super::stats::{SampleSummary, TopicStats};
use crate::base::table::Column;
use crate::base::{Activity, Bus, Progress, Screen, Stop, output, time};
use crate::cli::bus::ros::Names;

/// How often the loop looks for new topics.
const DISCOVERY_INTERVAL: Duration = Duration::from_millis(100);
const REDRAW_INTERVAL: Duration = Duration::from_millis(500);
const MAX_SAMPLES_PER_TAKE: usize = 4096;

/// This is shown until a readable topic has been discovered.
const NOTHING_YET: &str = "nothing to measure yet";

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Topic names, or patterns such as `plant/*`
    #[arg(required = true, value_name = "TOPIC")]
    pub topics: Vec<String>,
    /// Statistics of the last N samples instead of all
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(u32).range(2..=10_000_000))]
    pub window: Option<u32>,
    /// How long to measure; 0: until Ctrl-C
    #[arg(long = "for", value_name = "TIME", value_parser = time::duration, default_value = "0")]
    pub for_: Duration,
    /// Give up when no sample comes for this long
    #[arg(long, value_name = "TIME", value_parser = time::duration)]
    pub timeout: Option<Duration>,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub bus: Bus,
}

/// How one of the three commands displays the statistics.
pub struct StatsView {
    /// The name under which the command joins the bus.
    pub name: &'static str,
    /// The columns after the topic. `>` marks numbers, and `?` a column that may be left out.
    pub headers: &'static [&'static str],
    /// The cells under `headers`. The last argument is the present time in ns.
    pub cells: fn(&MeasuredTopic, &SampleSummary, i64) -> Vec<String>,
    /// The members of the JSON object beside `topic`.
    pub json: fn(&MeasuredTopic, &SampleSummary, i64) -> Value,
    /// A note below the table.
    pub note: fn(&[(&MeasuredTopic, SampleSummary)]) -> Option<String>,
}

/// A topic that is being measured.
pub struct MeasuredTopic {
    /// The name that the user sees, which differs from that on the bus with `--ros`.
    pub name: String,
    pub info: TopicInfo,
    pub reader: RawReader,
    pub stats: TopicStats,
}

/// Measures until Ctrl-C, `--for` or `--timeout`.
pub fn run(args: &Args, json: bool, view: &StatsView) -> anyhow::Result<()> {
    let stop = Stop::at_keyboard()?;
    let mut topics = Subscriptions::new(args, view.name)?;
    Activity::new(format!(
        "measuring `{}` in domain {}",
        args.topics.join("`, `"),
        args.bus.domain
    ))
    .lasting(args.for_)
    .announce();

    let mut screen = Screen::new();
    let mut progress = Progress::new(json || screen.live());
    let mut arrivals = Arrivals::new();
    let mut last_discovery: Option<Instant> = None;
    let mut last_redraw = Instant::now();
    let mut has_reported_missing = false;
    while !stop.is_set() {
        if last_discovery.is_none_or(|time| time.elapsed() >= DISCOVERY_INTERVAL) {
            last_discovery = Some(Instant::now());
            for warning in topics.refresh()? {
                screen.clear();
                progress.clear();
                output::note(&warning);
            }
            if !has_reported_missing {
                has_reported_missing = topics.report_missing(arrivals.silence());
            }
        }

        topics.wait();
        arrivals.take_from(&mut topics.measured);
        if is_time_up(args.for_, &arrivals, &topics)? {
            break;
        }
        if args.timeout.is_some_and(|timeout| arrivals.silence() >= timeout) {
            screen.clear();
            progress.clear();
            return topics.give_up(arrivals.silence());
        }

        if screen.live() && !json && last_redraw.elapsed() >= REDRAW_INTERVAL {
            last_redraw = Instant::now();
            screen.put(&table_text(view, &topics.measured));
        }
        progress.show(|| progress_line(view, &topics.measured));
    }
    progress.clear();
    screen.clear();

    for warning in topics.cancel_type_requests()? {
        output::note(&warning);
    }
    if json {
        return print_json(view, &topics.measured);
    }
    output::print(&table_text(view, &topics.measured));
    Ok(())
}

/// Takes the samples of all topics, and remembers when they came.
struct Arrivals {
    first: Option<Instant>,
    /// Before the first sample, this is the start of the command.
    latest: Instant,
    /// The buffer is kept to reuse its memory.
    batch: Vec<Sample>,
}

impl Arrivals {
    fn new() -> Self {
        Self { first: None, latest: Instant::now(), batch: Vec::new() }
    }

    fn take_from(&mut self, topics: &mut [MeasuredTopic]) {
        for topic in topics {
            while topic.reader.take_into(&mut self.batch, MAX_SAMPLES_PER_TAKE) > 0 {
                self.latest = Instant::now();
                self.first.get_or_insert(self.latest);
                for sample in self.batch.drain(..) {
                    topic.stats.add(&sample);
                }
            }
        }
    }

    /// For how long no sample has come.
    fn silence(&self) -> Duration {
        self.latest.elapsed()
    }
}

/// Whether the time of `--for` is over. It counts from the first sample, or from the start if
/// topics are there but silent. Fails if it is over and all topics were unreadable.
fn is_time_up(
    limit: Duration,
    arrivals: &Arrivals,
    topics: &Subscriptions<'_>,
) -> anyhow::Result<bool> {
    if limit.is_zero() {
        return Ok(false);
    }
    if let Some(first) = arrivals.first {
        return Ok(first.elapsed() >= limit);
    }
    let is_up = topics.has_discovered_any() && arrivals.silence() >= limit;
    if is_up && topics.measured.is_empty() {
        bail!("none of the discovered topics can be measured");
    }
    Ok(is_up)
}

fn print_json(view: &StatsView, measured: &[MeasuredTopic]) -> anyhow::Result<()> {
    for topic in measured {
        let mut line = Map::new();
        line.insert("topic".to_owned(), json!(topic.name));
        if let Value::Object(members) = (view.json)(topic, &topic.stats.summary(), now_ns()) {
            line.extend(members);
        }
        output::say(&serde_json::to_string(&line)?);
    }
    Ok(())
}

fn table_text(view: &StatsView, measured: &[MeasuredTopic]) -> String {
    if measured.is_empty() {
        return format!("{NOTHING_YET}\n");
    }
    let now = now_ns();
    let summaries: Vec<(&MeasuredTopic, SampleSummary)> =
        measured.iter().map(|topic| (topic, topic.stats.summary())).collect();
    let rows = summaries.iter().map(|(topic, summary)| {
        let mut cells = (view.cells)(topic, summary, now);
        cells.insert(0, topic.name.clone());
        cells
    });
    let headers: Vec<&str> = std::iter::once("TOPIC").chain(view.headers.iter().copied()).collect();
    let mut table_text = output::table(&headers, rows);
    if let Some(note) = (view.note)(&summaries) {
        table_text.push_str(&output::prose(&note));
    }
    table_text
}

/// One line for a log, with the statistics of all topics.
fn progress_line(view: &StatsView, measured: &[MeasuredTopic]) -> String {
    let now = now_ns();
    let mut parts = Vec::new();
    for topic in measured {
        let cells = (view.cells)(topic, &topic.stats.summary(), now);
        let titles = view.headers.iter().map(|header| Column::marked(header).title.to_lowercase());
        let labelled: Vec<String> =
            titles.zip(cells).map(|(title, cell)| format!("{title} {cell}")).collect();
        parts.push(format!("{}: {}", topic.name, labelled.join("  ")));
    }
    if parts.is_empty() { NOTHING_YET.to_owned() } else { parts.join("  |  ") }
}

/// A quantile in microseconds, for JSON.
pub fn to_micros(ns: Option<i64>) -> Option<f64> {
    ns.map(|ns| ns as f64 / 1e3)
}

/// A duration for a table.
pub fn duration_cell(ns: Option<i64>) -> String {
    to_micros(ns).map_or_else(|| "-".to_owned(), output::micros)
}
