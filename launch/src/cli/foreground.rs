//! Runs a node in the foreground, as a subcommand.

use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use crate::base::{Activity, Counts, NodeSpec, Progress, Report, Stop, time};
use crate::kinds;

/// A node that is not ready after this time says so.
const SLOW_START: Duration = Duration::from_secs(1);

/// The option `--for`.
#[derive(Clone, Copy, Debug, clap::Args)]
#[command(next_help_heading = None::<&str>)]
pub struct TimeLimit {
    /// Stop after this time, such as 10s; 0: run until Ctrl-C
    #[arg(long = "for", value_name = "TIME", value_parser = time::duration, default_value = "0")]
    pub for_: Duration,
}

impl TimeLimit {
    /// An activity with this limit.
    pub fn of(self, doing: String) -> Activity {
        Activity::new(doing).lasting(self.for_)
    }
}

/// Runs a node within the limit of its activity, announces that, and passes its reports to `watch`.
pub fn run(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    activity: &Activity,
    watch: impl FnMut(Duration, &Report),
) -> anyhow::Result<()> {
    run_with(|| kinds::run(spec, stop, counts), stop, counts, activity, watch)
}

/// As [`run`], for a node that the caller starts itself.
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
        let (mut since, mut spawned) = (None, Some(Instant::now()));
        let limit = activity.limit;
        while !node.is_finished() {
            let report = counts.get();
            if report.ready {
                let since = *since.get_or_insert_with(|| {
                    activity.announce();
                    Instant::now()
                });
                watch(since.elapsed(), &report);
                if !limit.is_zero() && since.elapsed() >= limit {
                    stop.set();
                }
            } else if since.is_none() && spawned.take_if(|at| at.elapsed() >= SLOW_START).is_some()
            {
                activity.announce_delay();
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        node.join().map_err(|_| anyhow::anyhow!("the node panicked"))?
    })
}

/// As [`run_with`], for a node that sends events to `print`. A progress line below them shows the time and `status`.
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
    events.try_iter().for_each(print);
    outcome
}
