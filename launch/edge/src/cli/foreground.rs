//! Runs a built-in node in the foreground, for commands such as `tidewire record`.
//!
//! The node is the same code that `tidewire up` runs from a launch file. Here it gets a thread, and
//! the calling thread polls its report ([`Counts`]), shows the progress and enforces `--for`. An
//! [`Activity`] is the sentence that tells the user what has started and what will end it.

use std::io::IsTerminal;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use crate::base::health::Answering;
use crate::base::report_pace::ReportPace;
use crate::base::{Activity, Counts, NodeSpec, Progress, Report, Stop, time};
use crate::kinds;

/// A node that is not ready after this time says so.
const SLOW_START: Duration = Duration::from_secs(1);

/// How often the report of the node is read while it changes.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How often a report is read that stays the same: in front of a user, and in a service.
const TERMINAL_POLL_INTERVAL: Duration = Duration::from_millis(200);
const SERVICE_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The option `--for`.
#[derive(Clone, Copy, Debug, clap::Args)]
#[command(next_help_heading = None::<&str>)]
pub struct TimeLimit {
    /// Stop after this time, such as 10s; 0: run until Ctrl-C
    #[arg(long = "for", value_name = "TIME", value_parser = time::duration, default_value = "0")]
    pub for_: Duration,
}

impl TimeLimit {
    /// An activity that ends at this limit. `doing` begins with a participle: `recording run1`.
    pub fn of(self, doing: String) -> Activity {
        Activity::new(doing).lasting(self.for_)
    }
}

/// Runs the node of `spec` until it ends, `stop` is set, or the activity's time is over.
///
/// While the node is ready, `watch` gets the time since it first was, and its latest report.
pub fn run(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    activity: &Activity,
    watch: impl FnMut(Duration, &Report),
) -> anyhow::Result<()> {
    let is_watched = std::io::stderr().is_terminal();
    let max_pause = if is_watched { TERMINAL_POLL_INTERVAL } else { SERVICE_POLL_INTERVAL };
    supervise(|| kinds::run(spec, stop, counts), stop, counts, activity, max_pause, watch)
}

/// Does what [`run`] does, but the node is the function `node`. It may pass more to `watch` than its
/// report, so `watch` is called as often while that stays the same.
pub fn run_with(
    node: impl FnOnce() -> anyhow::Result<()> + Send,
    stop: &Stop,
    counts: &Counts,
    activity: &Activity,
    watch: impl FnMut(Duration, &Report),
) -> anyhow::Result<()> {
    supervise(node, stop, counts, activity, POLL_INTERVAL, watch)
}

fn supervise(
    node: impl FnOnce() -> anyhow::Result<()> + Send,
    stop: &Stop,
    counts: &Counts,
    activity: &Activity,
    max_pause: Duration,
    mut watch: impl FnMut(Duration, &Report),
) -> anyhow::Result<()> {
    let _health = Answering::for_node(counts);
    let has_returned = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let node = scope.spawn(|| {
            let outcome = node();
            has_returned.store(true, Ordering::Release);
            stop.nudge();
            outcome
        });
        // The clock starts when the node is ready, not while it waits for the bus.
        let mut ready_since = None;
        let spawned_at = Instant::now();
        let mut has_announced_delay = false;

        let mut pace = ReportPace::new();
        loop {
            let nudges = stop.nudges();
            // A node that has panicked has not returned.
            if has_returned.load(Ordering::Acquire) || node.is_finished() {
                break;
            }
            let report = counts.get();
            pace.observe(&report);
            let mut pause = POLL_INTERVAL;
            if report.ready {
                pause = pace.pause(POLL_INTERVAL, max_pause);
                if ready_since.is_none() {
                    activity.announce();
                }
                let since = *ready_since.get_or_insert_with(Instant::now);
                watch(since.elapsed(), &report);
                if !activity.limit.is_zero() && !stop.is_set() {
                    match activity.limit.checked_sub(since.elapsed()) {
                        Some(time_left) => pause = pause.min(time_left),
                        None => stop.set(),
                    }
                }
            } else if ready_since.is_none()
                && !has_announced_delay
                && spawned_at.elapsed() >= SLOW_START
            {
                has_announced_delay = true;
                activity.announce_delay();
            }
            if stop.sleep(nudges, pause) {
                pace.restart();
            }
        }
        node.join().map_err(|_| anyhow::anyhow!("the node panicked"))?
    })
}

/// Runs a node that sends events, and passes them to `print` on the calling thread. A progress line
/// below them shows the elapsed time and `status`.
pub fn run_printing<T: Send>(
    node: impl FnOnce(Sender<T>) -> anyhow::Result<()> + Send,
    stop: &Stop,
    counts: &Counts,
    activity: &Activity,
    json: bool,
    print: impl Fn(T),
    status: impl Fn(&Report) -> String,
) -> anyhow::Result<()> {
    let mut progress = Progress::new(json);
    let (sender, events) = channel();
    let watch = |elapsed: Duration, report: &Report| {
        for event in events.try_iter() {
            progress.clear();
            print(event);
        }
        progress.show(|| format!("{:.0} s  {}", elapsed.as_secs_f64(), status(report)));
    };
    let outcome = run_with(|| node(sender), stop, counts, activity, watch);
    progress.clear();

    // The node may have sent more events since the last poll.
    events.try_iter().for_each(print);
    outcome
}
