//! Runs a built-in node in the foreground, for commands such as `tidewire record`.
//!
//! The node is the same code that `tidewire up` runs from a launch file. Here it gets a thread, and
//! the calling thread polls its report ([`Counts`]), shows the progress and enforces `--for`. An
//! [`Activity`] is the sentence that tells the user what has started and what will end it.

use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use crate::base::{Activity, Counts, NodeSpec, Progress, Report, Stop, time};
use crate::kinds;

/// A node that is not ready after this time says so.
const SLOW_START: Duration = Duration::from_secs(1);

/// How often the report of the node is read, and the time limit checked.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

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
    run_with(|| kinds::run(spec, stop, counts), stop, counts, activity, watch)
}

/// Does what [`run`] does, but the node is the function `node`.
pub fn run_with(
    node: impl FnOnce() -> anyhow::Result<()> + Send,
    stop: &Stop,
    counts: &Counts,
    activity: &Activity,
    mut watch: impl FnMut(Duration, &Report),
) -> anyhow::Result<()> {
    std::thread::scope(|scope| {
        let node = scope.spawn(node);
        // The clock starts when the node is ready, not while it waits for the bus.
        let mut ready_since = None;
        let spawned_at = Instant::now();
        let mut has_announced_delay = false;

        while !node.is_finished() {
            let report = counts.get();
            if report.ready {
                if ready_since.is_none() {
                    activity.announce();
                }
                let since = *ready_since.get_or_insert_with(Instant::now);
                watch(since.elapsed(), &report);
                if !activity.limit.is_zero() && since.elapsed() >= activity.limit {
                    stop.set();
                }
            } else if ready_since.is_none()
                && !has_announced_delay
                && spawned_at.elapsed() >= SLOW_START
            {
                has_announced_delay = true;
                activity.announce_delay();
            }
            std::thread::sleep(POLL_INTERVAL);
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
