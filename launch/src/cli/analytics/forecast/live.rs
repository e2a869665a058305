//! `tidewire forecast --live`: runs the node kind `forecast`, and shows what it publishes.
//!
//! With `--json` each forecast is printed as it comes. Otherwise a table has the latest forecast of
//! each series: a terminal gets it redrawn, and a pipe gets it once, at the end.

use std::time::Duration;

use serde_json::json;
use tidewire_edge::base::{Counts, NodeSpec, Progress, Report, Screen, Stop, output};
use tidewire_edge::cli::foreground;
use tidewire_types::event::Forecast;

use super::{Args, show};
use crate::kinds::forecast;

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    anyhow::ensure!(!args.plot && args.html.is_none(), "--plot and --html are for CSV files");
    args.file_options.require_only_csv_format()?;
    let mut params = json!(args.options());
    params["zone"] = json!(args.zone());
    params["model"] = json!(args.params.model);
    let spec = NodeSpec::of(&args.bus, "forecast", forecast::KIND.name, params);

    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let mut progress = Progress::new(json);
    let (sender, received) = std::sync::mpsc::channel();
    let node = || {
        // The closure takes the sender, and only borrows the rest.
        let sender = sender;
        forecast::run(&spec, &stop, &counts, |forecast| {
            let _ = sender.send(forecast.clone());
        })
    };
    let topics = args.params.topics.join(", ");
    let domain = args.bus.domain;
    let activity = args.limit.of(format!("forecasting {topics} in domain {domain}"));

    let mut latest: Vec<Forecast> = Vec::new();
    let mut screen = Screen::new();
    let outcome = foreground::run_with(node, &stop, &counts, &activity, |elapsed, report| {
        let mut has_changed = false;
        for forecast in received.try_iter() {
            if json {
                output::say(&show::to_json(&forecast).to_string());
            } else {
                update(&mut latest, forecast);
                has_changed = true;
            }
        }
        if has_changed && screen.live() {
            screen.put(&show::table(&latest));
        }
        if latest.is_empty() || !screen.live() {
            progress.show(|| progress_line(elapsed, report));
        }
    });
    progress.clear();
    outcome?;
    if !json && !screen.live() {
        show::print(&latest);
    }
    Ok(())
}

/// Replaces the earlier forecast of the same series, so that the table's rows keep their order.
fn update(latest: &mut Vec<Forecast>, new: Forecast) {
    let earlier = latest
        .iter_mut()
        .find(|old| old.topic == new.topic && old.point == new.point && old.field == new.field);
    match earlier {
        Some(old) => *old = new,
        None => latest.push(new),
    }
}

fn progress_line(elapsed: Duration, report: &Report) -> String {
    let written: u64 = report.topics.values().map(|topic| topic.written).sum();
    format!(
        "{:.0} s  {} written  {}",
        elapsed.as_secs_f64(),
        output::number(written, "forecast"),
        report.note
    )
}
