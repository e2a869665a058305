//! `tidewire up`: runs a launch file.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;
use tidewire_graph::Graph;
use tidewire_store::{StoreReader, TopicSummary};

use super::{dashboard, latency, verdict};
use crate::base::output::{self, count, paint, plain, shell_word};
use crate::base::wrap::continued;
use crate::base::{Activity, AlreadyReported, Stop, time};
use crate::up::file_staging::Folders;
use crate::up::load;
use crate::up::plan::{self, Plan};
use crate::up::protocol::Management;
use crate::up::ros;
use crate::up::run::{self, Dashboard, Display, Outcome};
use crate::up::supervisor::STEPS;

const DAY_S: i64 = 86_400;

/// The `time` of an anomaly is that of its publication, and all its columns are too wide for most terminals.
const ANOMALIES: &str = "SELECT to_timestamp_nanos(start_ns) AS start, point, topic, score\n     \
                         FROM anomaly ORDER BY start LIMIT 10";

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire up launch/demo.yaml\n  tidewire up launch/demo.yaml --for 0\n  \
                  tidewire up launch/demo.yaml --for 10s --json\n  tidewire up launch/demo.yaml rate:=8000 -o /data/run1\n\n\
                  -v shows the steps of the resource manager. Exit code 1 if a node failed and a restart did not help, or if the counts of written, received, recorded and queried samples differ."
)]
pub struct Args {
    /// The launch file
    pub file: PathBuf,
    #[command(flatten)]
    run: Run,
    /// After the run, keep its dashboards up until Ctrl-C
    #[arg(long)]
    keep_dashboard: bool,
}

/// What every run of a launch file takes.
#[derive(Debug, clap::Args)]
pub struct Run {
    /// Values for the file's arguments
    #[arg(value_name = "NAME:=VALUE")]
    pub args: Vec<String>,
    /// How long to run; 0: until Ctrl-C
    #[arg(long = "for", value_name = "TIME", value_parser = time::duration, default_value = "60s")]
    pub for_: Duration,
    /// Folder of the recordings and logs [default: recordings/<file>-<time>]
    #[arg(short, long, value_name = "DIR")]
    pub output: Option<PathBuf>,
    /// Folder with IDL (*.idl) or ROS 2 (*.msg, *.srv, *.action) types for all nodes (repeatable)
    #[arg(long, value_name = "DIR")]
    pub types: Vec<PathBuf>,
    /// Report samples lost while a recorder was restarting, but do not fail the run
    #[arg(long)]
    pub allow_gaps: bool,
    /// Give nodes the resources that they declare, and do not adapt them to the load
    #[arg(long)]
    pub frozen: bool,
    /// Manage no resources at all, for comparison
    #[arg(long, conflicts_with = "frozen")]
    pub unmanaged: bool,
    /// Print the latency of each stage at the end
    #[arg(long)]
    pub latency: bool,
}

/// Runs the launch file and prints the summary.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let output = args.run.output.clone().unwrap_or_else(|| default_output(&args.file));
    let steps = tracing::enabled!(tracing::Level::INFO);
    let display = Display { quiet: json, links_first: false, board: None, resources: true, steps };
    let finished = launch(&args.file, &output, &args.run, display)?;
    if args.keep_dashboard {
        finished.keep_dashboards(None);
    }
    finished.result()
}

/// A run whose nodes have stopped, and whose summary is printed.
pub struct FinishedRun {
    pub dashboards: Vec<Dashboard>,
    stop: Stop,
    is_success: bool,
}

impl FinishedRun {
    /// Serves the recordings until Ctrl-C, unless that has ended the run. The links open `board`.
    pub fn keep_dashboards(&self, board: Option<&str>) {
        if !self.stop.is_set() {
            dashboard::keep(&self.dashboards, board, &self.stop);
        }
    }

    pub fn result(&self) -> anyhow::Result<()> {
        if self.is_success { Ok(()) } else { Err(AlreadyReported.into()) }
    }
}

/// Runs a launch file; recordings and logs go to `output`. A quiet display ends with JSON.
pub fn launch(
    file: &Path,
    output: &Path,
    args: &Run,
    display: Display,
) -> anyhow::Result<FinishedRun> {
    let all = load::load(file, &args.args)?;
    for warning in &all.warnings {
        output::note(&format!("warning: {warning}\n"));
    }
    let management = match (args.unmanaged, args.frozen) {
        (true, _) => Management::Off,
        (_, true) => Management::Frozen,
        _ => Management::Adaptive,
    };
    let launch = if crate::base::stdio::is_input(file) {
        std::env::current_dir()?
    } else {
        std::path::absolute(file)?.parent().map(Path::to_owned).unwrap_or_default()
    };
    let mut plan = Plan::new(
        &all,
        Folders { launch, output: output.to_owned(), remote: default_output(file) },
        &args.types,
        management,
    );
    let graph = &all.graph;
    ros::prepare(graph, &mut plan)?;
    let activity =
        Activity::new(format!("running {} into {}", load::size(graph), output.display()))
            .lasting(args.for_)
            .ending(plan.has_finite_sources().then_some("when its sources end"));
    // A signal that ends the run ends the command.
    let stop = Stop::on_signals()?;
    let outcome = run::run(plan, management, &activity, display)?;
    let is_success = verdict::is_success(&outcome, args.allow_gaps);
    latency::save(&outcome.latencies, output)
        .unwrap_or_else(|error| output::note(&format!("warning: {error:#}")));
    if display.quiet {
        let mut summary = json!(outcome.summary);
        summary["ok"] = json!(is_success);
        summary["failures"] = json!(outcome.failures);
        summary["nodes"] = json!(outcome.nodes);
        summary["steps"] = json!(outcome.changes);
        if args.latency {
            summary["latency"] = json!(outcome.latencies.lines());
        }
        output::say(&summary.to_string());
        for line in notes(&outcome) {
            output::note(&line);
        }
    } else {
        if args.latency {
            output::print(&format!("\n{}", latency::table(&outcome.latencies)));
        }
        print_summary(&outcome, output, display);
        print_next(&outcome, graph);
        output::say(&format!("\n{}", verdict::last_line(&outcome, is_success)));
    }
    Ok(FinishedRun { dashboards: outcome.dashboards, stop, is_success })
}

/// `recordings/demo-20261122-001530`.
pub fn default_output(file: &Path) -> PathBuf {
    let stem = file.file_stem().map_or_else(|| "run".into(), |s| s.to_string_lossy().into_owned());
    let now = jiff::Zoned::now().strftime("%Y%m%d-%H%M%S").to_string();
    PathBuf::from("recordings").join(format!("{stem}-{now}"))
}

fn notes(outcome: &Outcome) -> Vec<String> {
    let mut lines = outcome.why_empty.clone();
    for gap in &outcome.gaps {
        let again = match gap.again {
            0 => String::new(),
            n => format!(", {} recorded twice (TRANSIENT_LOCAL history)", count(n)),
        };
        lines.push(format!(
            "{} was down for {:.1} s: {} samples not recorded{again}",
            gap.node,
            gap.down.as_secs_f64(),
            count(gap.missing)
        ));
    }
    lines.extend(outcome.warnings.iter().cloned());
    for line in outcome.latencies.lines() {
        let Some(missed) = line.missed.filter(|missed| *missed > 0) else { continue };
        let what = if line.topic.is_empty() {
            "cycles".to_owned()
        } else {
            format!("samples of {}", line.topic)
        };
        lines.push(format!(
            "{} missed its deadline for {} of {} {what}",
            line.node,
            count(missed),
            count(line.samples)
        ));
    }
    lines.extend(outcome.failures.iter().map(|failure| failure.text.clone()));
    lines.extend(outcome.problems.iter().map(|p| format!("could not be queried: {p}")));
    lines
}

fn print_counts(outcome: &Outcome) {
    let summary = &outcome.summary;
    let rows = summary.topics.iter().map(|b| {
        let verdict = if b.counts_match() { paint("32", "balanced") } else { paint("31", "OFF") };
        vec![
            b.site.clone(),
            plain(&b.topic).into_owned(),
            count(b.written),
            count(b.received),
            count(b.recorded),
            count(b.queried),
            verdict,
        ]
    });
    let headers = ["SITE", "TOPIC", ">WRITTEN", ">RECEIVED", ">RECORDED", ">QUERIED", ""];
    output::print(&format!("\n{}", output::painted_table(&headers, rows)));
    let score = &summary.anomalies;
    let delay =
        score.delay_ms_p50.map_or_else(String::new, |ms| format!(", median delay {ms:.0} ms"));
    output::say(&format!(
        "\n{:.0} samples/s, {:.1} bytes per sample on disk",
        summary.samples_per_s, summary.bytes_per_sample,
    ));
    output::say(&match score.injected {
        // Data with labels of its own, or no data at all: nothing here is false or missed.
        0 if score.false_alarms == 1 => {
            "1 anomaly; no injected fault to compare it with".to_owned()
        }
        0 => format!("{} anomalies; no injected fault to compare them with", score.false_alarms),
        injected => format!(
            "{} injected: {} found, {} missed; {}{delay}",
            output::number(injected as u64, "fault"),
            score.found,
            score.missed,
            output::number(score.false_alarms as u64, "false alarm"),
        ),
    });
}

fn print_summary(outcome: &Outcome, folder: &Path, display: Display) {
    if outcome.summary.topics.is_empty() {
        output::say("");
    } else {
        print_counts(outcome);
    }
    for line in notes(outcome) {
        output::say(&paint("33", &output::plain_lines(&line)));
    }
    for line in &outcome.served {
        output::say(&plain(line));
    }
    if display.resources && outcome.changes > 0 {
        let steps = output::number(outcome.changes, "step");
        output::say(&format!(
            "the resource manager made {steps} after the start: {}",
            folder.join(STEPS).display()
        ));
    }
    if !outcome.latencies.lines().is_empty() {
        output::say(&format!("latency report: {}", folder.join(latency::PAGE).display()));
    }
}

/// Prints commands that show the first recording.
fn print_next(outcome: &Outcome, graph: &Graph) {
    let summary = &outcome.summary;
    if summary.topics.is_empty() {
        return;
    }
    if let Some((site, dir)) = outcome.recordings.first() {
        // So that the replay printed goes where the data came from.
        let known = graph.nodes.iter().find(|node| {
            node.site.as_deref().unwrap_or_default() == site && plan::records_topics(node)
        });
        let interfaces = known.iter().flat_map(|node| &node.interfaces);
        let interfaces: String =
            interfaces.map(|name| format!(" --interface {}", shell_word(name))).collect();
        let domain = known.map_or(0, |node| node.domain);
        let topics = StoreReader::open(dir).map(|reader| reader.topics()).unwrap_or_default();
        let replay_offsets = replay_offsets(&topics);
        // A viewer shows events at their own timestamps, once it has received them.
        let rate = if replay_offsets.is_empty() { "" } else { " --rate inf" };
        let dir = shell_word(&dir.display().to_string());
        let topic = summary.topics.iter().filter(|b| b.site == *site).max_by_key(|b| b.recorded);
        let topic = topic.map_or("vibration", |b| b.topic.as_str());
        let anomaly = summary.topics.iter().any(|b| b.site == *site && b.topic == "anomaly");
        let sql = match anomaly {
            true => ANOMALIES.to_owned(),
            false => format!("SELECT * FROM \"{}\" LIMIT 10", plain(topic)),
        };
        output::say("\nTry next:");
        for command in [
            format!("query -d {dir} {}", shell_word(&sql)),
            format!("replay -d {dir} --domain {domain}{interfaces}{replay_offsets}"),
            format!("view -d {dir}{rate}"),
        ] {
            output::print(&(continued(&format!("  tidewire {command}"), output::columns()) + "\n"));
        }
    }
}

/// Options that limit a replay to the time range of the busiest topic, if other topics lie more than a day from it. Otherwise today's
/// anomalies about a file from another year would play years later.
fn replay_offsets(topics: &[TopicSummary]) -> String {
    let busiest = topics.iter().max_by_key(|t| t.samples).and_then(|t| t.first.zip(t.last));
    let begin = topics.iter().filter_map(|t| t.first).min();
    let end = topics.iter().filter_map(|t| t.last).max();
    let (Some((first, last)), Some(begin), Some(end)) = (busiest, begin, end) else {
        return String::new();
    };
    let seconds = |from: i64, to: i64| to.saturating_sub(from) / 1_000_000_000;
    let mut options = String::new();
    if seconds(begin, first) > DAY_S {
        options.push_str(&format!(" --start-offset {}", seconds(begin, first)));
    }
    if seconds(last, end) > DAY_S {
        options.push_str(&format!(" --end-offset {}", seconds(begin, last) + 1));
    }
    options
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tidewire_store::TopicMeta;

    use super::*;

    fn topic(samples: u64, seconds: [i64; 2]) -> TopicSummary {
        let [first, last] = seconds.map(|second| Some(second * 1_000_000_000));
        let meta = Arc::new(TopicMeta::raw("topic", "Type"));
        TopicSummary { meta, samples, alive: samples, bytes: 0, first, last, points: Vec::new() }
    }

    #[test]
    fn the_replay_to_try_next_waits_for_no_other_year() {
        let year = 365 * DAY_S;
        let (file, report) = (topic(900, [0, 600]), topic(5, [year, year + 9]));
        assert_eq!(replay_offsets(&[file.clone(), topic(5, [300, 700])]), "");
        assert_eq!(replay_offsets(&[report, file]), " --end-offset 601");
        let (old, live) = (topic(5, [0, 9]), topic(900, [year, year + 600]));
        assert_eq!(replay_offsets(&[old, live]), format!(" --start-offset {year}"));
        assert_eq!(replay_offsets(&[]), "");
    }
}
