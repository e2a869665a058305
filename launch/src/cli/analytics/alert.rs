//! `tidewire alert`: evaluates a file of alert rules.
//!
//! It runs the node kind `alert` in the foreground, and prints each alert that fires or is
//! resolved. With `--once` it only runs each rule's query, and notifies no receiver.

use std::sync::mpsc::Sender;

use serde_json::{Value, json};
use tidewire_alert::{Alert, Rules, once};
use tidewire_edge::base::output::number;
use tidewire_edge::base::{AlreadyReported, Bus, Counts, NodeSpec, Report, Stop, Usage, output};
use tidewire_edge::cli::foreground;
use tidewire_edge::cli::foreground::TimeLimit;
use tidewire_edge::kinds::params::Declared;

use crate::kinds::alert;

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  tidewire alert rules.yaml -d plant --once\n  \
                  tidewire alert rules.yaml -d plant\n  \
                  tidewire alert rules.yaml -d plant --output alert --domain 42 --state alerts.json\n\n\
                  A line is printed when an alert fires and when it is resolved. The rules name further receivers. `tidewire \
                  check rules.yaml` finds errors in them.\n\
                  Exit code 1 if --once finds an alert that would fire.")]
pub struct Args {
    #[command(flatten)]
    pub params: alert::Params,
    /// Run each query once and print what would fire; rules about anomalies are skipped
    #[arg(long, conflicts_with_all = ["output", "state", "for_"])]
    pub once: bool,
    #[command(flatten)]
    pub limit: TimeLimit,
    #[command(flatten)]
    pub bus: Bus,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let rules = alert::load_rules(&args.params.rules)?;
    if rules.needs_recording() && args.params.dir.is_none() {
        let message = "the rules query a recording: name its folder with -d DIR";
        return Err(Usage(message.to_owned()).into());
    }
    if args.once { evaluate_once(args, &rules, json) } else { evaluate_continuously(args, json) }
}

fn evaluate_continuously(args: &Args, json: bool) -> anyhow::Result<()> {
    let spec = NodeSpec::of(&args.bus, "alert", alert::KIND.name, args.params.to_params()?);
    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let print = |alert: Alert| {
        if json {
            output::say(&alert_json(&alert).to_string());
        } else {
            output::event(&alert::line(&alert));
        }
    };
    let node = |sender: Sender<Alert>| {
        // The receiver outlives the node.
        alert::run(&spec, &stop, &counts, |alert| drop(sender.send(alert.clone())))
    };
    let status = |report: &Report| report.note.clone();
    let activity = args.limit.of(format!("evaluating {}", args.params.rules.display()));
    foreground::run_printing(node, &stop, &counts, &activity, json, print, status)
}

fn evaluate_once(args: &Args, rules: &Rules, json: bool) -> anyhow::Result<()> {
    let results = once(rules, args.params.dir.as_deref());
    let evaluated = results.len();
    let mut alerts = Vec::new();
    let mut failed = 0;
    for result in results {
        match result.alerts {
            Ok(firing) => alerts.extend(firing),
            Err(error) => {
                failed += 1;
                output::note(&format!(
                    "error: the alert {} cannot be evaluated: {error}",
                    result.rule
                ));
            }
        }
    }

    if json {
        output::json(&alerts.iter().map(alert_json).collect::<Vec<_>>())?;
    } else if !alerts.is_empty() {
        output::print(&output::table(&["ALERT", "LABELS", "TEXT"], alerts.iter().map(row)));
    } else if failed == 0 {
        output::say(&format!("{}: nothing would fire", number(evaluated as u64, "rule")));
    }
    if alerts.is_empty() && failed == 0 { Ok(()) } else { Err(AlreadyReported.into()) }
}

fn row(alert: &Alert) -> Vec<String> {
    // The label `alertname` is the rule's name, which has a column of its own.
    let labels = alert.labels.iter().filter(|(name, _)| *name != "alertname");
    let labels: Vec<String> = labels.map(|(name, value)| format!("{name}={value}")).collect();
    vec![alert.rule().to_owned(), labels.join(" "), alert.text().to_owned()]
}

fn alert_json(alert: &Alert) -> Value {
    json!({
        "rule": alert.rule(),
        "id": alert.id(),
        "state": alert.state(),
        "start_ns": alert.starts,
        "end_ns": alert.ends,
        "text": alert.text(),
        "labels": alert.labels,
        "annotations": alert.annotations,
        "values": alert.values,
    })
}
