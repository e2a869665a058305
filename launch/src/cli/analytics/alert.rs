//! `tidewire alert`: alert rules, evaluated until stopped or once.

use std::sync::mpsc::Sender;

use serde_json::{Value, json};
use tidewire_alert::{Alert, Rules, once};

use crate::base::output::{self, number};
use crate::base::{AlreadyReported, Bus, Counts, NodeSpec, Report, Stop, Usage};
use crate::cli::foreground::{self, TimeLimit};
use crate::kinds::alert;
use crate::kinds::params::Declared;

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
        let what = "the rules query a recording: name its folder with -d DIR";
        return Err(Usage(what.to_owned()).into());
    }
    if args.once { evaluate_once(args, &rules, json) } else { live(args, json) }
}

fn live(args: &Args, json: bool) -> anyhow::Result<()> {
    let spec = NodeSpec::of(&args.bus, "alert", alert::KIND.name, args.params.to_params()?);
    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let say = |alert: Alert| match json {
        true => output::say(&value(&alert).to_string()),
        false => output::event(&alert::line(&alert)),
    };
    let node = |sender: Sender<Alert>| {
        // The receiver outlives the node.
        alert::run(&spec, &stop, &counts, |alert| drop(sender.send(alert.clone())))
    };
    let status = |report: &Report| report.note.clone();
    let activity = args.limit.of(format!("evaluating {}", args.params.rules.display()));
    foreground::run_printing(node, &stop, &counts, &activity, json, say, status)
}

fn evaluate_once(args: &Args, rules: &Rules, json: bool) -> anyhow::Result<()> {
    let found = once(rules, args.params.dir.as_deref());
    let (evaluated, mut alerts) = (found.len(), Vec::new());
    let mut failed = 0;
    for found in found {
        match found.alerts {
            Ok(more) => alerts.extend(more),
            Err(why) => {
                failed += 1;
                output::note(&format!(
                    "error: the alert {} cannot be evaluated: {why}",
                    found.rule
                ));
            }
        }
    }
    if json {
        output::json(&alerts.iter().map(value).collect::<Vec<_>>())?;
    } else if alerts.is_empty() && failed == 0 {
        output::say(&format!("{}: nothing would fire", number(evaluated as u64, "rule")));
    } else if !alerts.is_empty() {
        let labels = |alert: &Alert| {
            let labels = alert.labels.iter().filter(|(name, _)| *name != "alertname");
            labels.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
        };
        let rows = alerts.iter().map(|a| vec![a.rule().to_owned(), labels(a), a.text().to_owned()]);
        output::print(&output::table(&["ALERT", "LABELS", "TEXT"], rows));
    }
    if alerts.is_empty() && failed == 0 { Ok(()) } else { Err(AlreadyReported.into()) }
}

fn value(alert: &Alert) -> Value {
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
