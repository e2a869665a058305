//! Runs a node in the foreground, as a subcommand.

use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

use crate::base::{Counts, NodeSpec, Progress, Report, Stop, time};
use crate::kinds;

/// The option `--for`.
#[derive(Clone, Copy, Debug, clap::Args)]
#[command(next_help_heading = None::<&str>)]
pub struct TimeLimit {
    /// Stop after this time, such as 10s; 0: run until Ctrl-C
    #[arg(long = "for", value_name = "TIME", value_parser = time::duration, default_value = "0")]
    pub for_: Duration,
}

/// Runs a node for at most `limit` (zero: no limit), and passes its reports to `watch`.
pub fn run(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    limit: Duration,
    watch: impl FnMut(Duration, &Report),
) -> anyhow::Result<()> {
    run_with(|| kinds::run(spec, stop, counts), stop, counts, limit, watch)
}

/// As [`run`], for a node that the caller starts itself.
pub fn run_with(
    node: impl FnOnce() -> anyhow::Result<()> + Send,
    stop: &Stop,
    counts: &Counts,
    limit: Duration,
    mut watch: impl FnMut(Duration, &Report),
) -> anyhow::Result<()> {
    std::thread::scope(|scope| {
        let node = scope.spawn(node);
        // The clock starts when the node is ready, not while it waits for the bus.
        let mut since = None;
        while !node.is_finished() {
            let report = counts.get();
            if report.ready {
                let since = *since.get_or_insert_with(Instant::now);
                watch(since.elapsed(), &report);
                if !limit.is_zero() && since.elapsed() >= limit {
                    stop.set();
                }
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
    limit: Duration,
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
    let outcome = run_with(|| node(sender), stop, counts, limit, watch);
    progress.clear();
    events.try_iter().for_each(print);
    outcome
}
