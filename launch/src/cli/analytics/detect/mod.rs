//! `tidewire detect`: anomaly detection on live topics, in a recording or in a CSV file.

mod file;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::Sender;

use anyhow::Context;
use serde_json::json;
use tidewire_detect::{DetectOptions, DetectStats, Detection, Near, Phase};
use tidewire_novelty::Likeness;
use tidewire_types::event::Anomaly;

use super::chart::{short, sparks};
use super::series::is_table;
use crate::base::output::{self, count, paint};
use crate::base::{Bus, Counts, NodeSpec, Report, Stop, error};
use crate::cli::foreground::{self, TimeLimit};
use crate::cli::recording::import_cache;
use crate::kinds::csv::CsvFormat;
use crate::kinds::detect;
use crate::kinds::params::Declared;
use file::format_duration;

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  tidewire detect data.csv --plot\n  \
                  tidewire detect --live vibration --domain 42\n  tidewire detect -d recordings/run1\n  \
                  tidewire detect launch/models/vibration.twm --domain 42\n  \
                  tidewire detect skab.twm -d recordings/skab --json\n\n\
                  Without a model it detects novelty: values unlike all earlier ones.\n\
                  Live, anomalies are published on --output; from a recording they are printed.")]
pub struct Args {
    #[command(flatten)]
    pub params: detect::Params,
    /// CSV file: plot the anomalies
    #[arg(long)]
    pub plot: bool,
    /// CSV file: write an HTML report with charts
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Scan this recording instead of live topics; without a model, all of it
    #[arg(short, long, value_name = "DIR", conflicts_with = "topics")]
    pub dir: Option<PathBuf>,
    /// Recording: scan this topic or table without a model (repeatable)
    #[arg(long, value_name = "TOPIC", requires = "dir")]
    pub topic: Vec<String>,
    #[command(flatten)]
    pub limit: TimeLimit,
    /// Without a model: show all anomalies, not only the most unusual
    #[arg(long)]
    pub all: bool,
    #[command(flatten)]
    pub reading: CsvFormat,
    #[command(flatten)]
    pub bus: Bus,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let tables = args.params.models.iter().filter(|path| is_table(path)).count();
    if let ([table], 1, None, []) =
        (&args.params.models[..], tables, &args.dir, &args.params.topics[..])
    {
        if import_cache::is_other(table) {
            anyhow::ensure!(
                !args.plot && args.html.is_none(),
                "--plot and --html are for CSV files"
            );
            anyhow::ensure!(
                args.reading.options() == Default::default(),
                "the CSV format options are for CSV files here; for other files: tidewire import {} -d DIR, then detect -d DIR",
                table.display()
            );
            return scan_recording(args, table, json);
        }
        return file::run(table, args, json);
    }
    if let Some(dir) = args.params.models.iter().find(|path| path.is_dir()) {
        anyhow::bail!("{0} is a folder: for a recording write -d {0}", dir.display());
    }
    anyhow::ensure!(tables == 0, "one CSV file at a time, without models, --live and -d");
    anyhow::ensure!(!args.plot && args.html.is_none(), "--plot and --html are for CSV files");
    match &args.dir {
        Some(dir) => scan_recording(args, dir, json),
        None if args.params.models.is_empty() && args.params.topics.is_empty() => {
            let what = "name an input: a CSV file, --live TOPIC, -d RECORDING, or a model";
            Err(error::Usage(what.into()).into())
        }
        None => live(args, json),
    }
}

fn live(args: &Args, json: bool) -> anyhow::Result<()> {
    let spec = NodeSpec::of(&args.bus, "detect", detect::KIND.name, args.params.to_params()?);
    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let show = !args.params.topics.is_empty();
    let node = |sender: Sender<(Detection, Option<Near>)>| {
        detect::run(&spec, &stop, &counts, |found, near| {
            if show {
                let _ = sender.send((found.clone(), near.cloned()));
            }
        })
    };
    let print = |(found, near): (Detection, Option<Near>)| say(&found, near.as_ref(), json);
    let status = |report: &Report| {
        let written: u64 = report.topics.values().map(|t| t.written).sum();
        format!("{} anomaly samples written  {}", count(written), report.note)
    };
    foreground::run_printing(node, &stop, &counts, args.limit.for_, json, print, status)?;
    let note = counts.get().note;
    if !json && !note.is_empty() {
        output::note(&note);
    }
    if json && !show {
        output::json(&counts.get())?;
    }
    Ok(())
}

/// Prints an anomaly of a live topic, when it opens and when it closes.
fn say(Detection { phase, anomaly, .. }: &Detection, near: Option<&Near>, json: bool) {
    if json {
        let phase = if *phase == Phase::Opened { "begins" } else { "ends" };
        let mut object = object(anomaly, near);
        object["phase"] = json!(phase);
        return output::say(&object.to_string());
    }
    let Anomaly { point, topic, start_ns, end_ns, score, fields, model, .. } = anomaly;
    let what = model.rsplit('/').next().unwrap_or_default();
    let line = match phase {
        Phase::Opened => format!(
            "{}  {topic} {point}  {what}, score {score:.1}: {}",
            output::time(*start_ns),
            fields.join(", ")
        ),
        Phase::Closed => format!(
            "{}  {topic} {point}  {what} is over after {}, score {score:.1}: {}",
            output::time(*end_ns),
            format_duration(end_ns.saturating_sub(*start_ns)),
            fields.join(", ")
        ),
    };
    let line = output::plain(&line).into_owned();
    if *phase == Phase::Closed {
        return output::say(&line);
    }
    output::say(&paint("33", &line));
    if let Some(Near { field, like }) = near {
        let (now, then) = sparks(&like.now, &like.then);
        let last = |values: &[f64]| values.last().map(|value| short(*value)).unwrap_or_default();
        output::say(&format!(
            "  {now}  {} to {}\n  {then}  to {}: nearest match, at {}",
            output::plain(field),
            last(&like.now),
            last(&like.then),
            output::time(like.time)
        ));
    }
}

fn object(a: &Anomaly, near: Option<&Near>) -> serde_json::Value {
    let mut object = json!({
        "point": a.point, "topic": a.topic, "start_ns": a.start_ns, "end_ns": a.end_ns,
        "score": a.score, "threshold": a.threshold, "fields": a.fields, "model": a.model,
    });
    if let Some(Near { field, like }) = near {
        object["like"] = file::like(field, like);
    }
    object
}

fn scan_recording(args: &Args, dir: &std::path::Path, json: bool) -> anyhow::Result<()> {
    let models = args.params.models.iter().filter(|path| !is_table(path));
    let models: Vec<_> = models.cloned().map(Into::into).collect();
    let without_model = models.is_empty();
    let options = DetectOptions {
        topics: match (&models[..], &args.topic[..]) {
            ([], []) => vec!["*".into()],
            (_, topics) => topics.to_vec(),
        },
        models,
        fields: args.params.fields.clone(),
        false_alarms: args.params.false_alarms,
        points: args.params.points.clone(),
        output: args.params.output.clone(),
        ..DetectOptions::default()
    };
    let dir = &import_cache::folder(dir, json)?;
    let types = args.bus.registry()?;
    let stats = Arc::new(DetectStats::default());
    let mut found = Vec::new();
    tidewire_detect::scan_explained(
        dir,
        &types,
        &options,
        (None, None),
        &stats,
        |detection, near| {
            if detection.phase == Phase::Closed {
                found.push((detection.anomaly, near.cloned()));
            }
        },
    )
    .with_context(|| format!("cannot scan {}", dir.display()))?;
    found.sort_by_key(|(it, _)| it.start_ns);
    if json {
        let found = found.iter().map(|(it, near)| object(it, near.as_ref()));
        output::json(&found.collect::<Vec<_>>())?;
        return error::left_out(stats.snapshot().damaged, dir);
    }
    let all = found.len();
    if without_model && !args.all && all > file::MAX_SHOWN {
        found.sort_by(|(one, _), (other, _)| other.score.total_cmp(&one.score));
        found.truncate(file::MAX_SHOWN);
        found.sort_by_key(|(it, _)| it.start_ns);
    }
    if !found.is_empty() {
        output::print(&if without_model { novelty_table(&found) } else { model_table(&found) });
    }
    let s = stats.snapshot();
    output::say(&paint(
        "2",
        &format!("{} samples, {} windows, {} found", count(s.samples), count(s.windows), all),
    ));
    if found.len() < all {
        let max = file::MAX_SHOWN;
        output::note(&format!("showing the {max} highest scores: --all shows all"));
    }
    error::left_out(s.damaged, dir)
}

fn model_table(found: &[(Anomaly, Option<Near>)]) -> String {
    let rows = found.iter().map(|(a, _)| {
        vec![
            output::time(a.start_ns),
            format!("{:.1} s", a.end_ns.saturating_sub(a.start_ns) as f64 / 1e9),
            a.point.clone(),
            a.topic.clone(),
            format!("{:.2}", a.score),
            format!("{:.2}", a.threshold),
            a.fields.join(", "),
            a.model.clone(),
        ]
    });
    let headers = ["START", ">LASTS", "POINT", "TOPIC", ">SCORE", ">THRESHOLD", "FIELDS", "MODEL"];
    format!("{}{}", output::table(&headers, rows), beside(likes(found)))
}

fn novelty_table(found: &[(Anomaly, Option<Near>)]) -> String {
    let rows = found.iter().map(|(a, _)| {
        vec![
            output::time(a.start_ns),
            format_duration(a.end_ns.saturating_sub(a.start_ns)),
            a.point.clone(),
            a.topic.clone(),
            a.model.rsplit('/').next().unwrap_or_default().to_owned(),
            format!("{:.1}", a.score),
            a.fields.join(", "),
        ]
    });
    let headers = ["START", ">LASTS", "POINT", "TOPIC", "WHAT", ">SCORE", "FIELDS"];
    format!("{}{}", output::table(&headers, rows), beside(likes(found)))
}

fn likes(found: &[(Anomaly, Option<Near>)]) -> impl Iterator<Item = (i64, String, &Likeness)> {
    found.iter().filter_map(|(a, near)| {
        let Near { field, like } = near.as_ref()?;
        Some((a.start_ns, field.clone(), like))
    })
}

/// A table that compares each anomaly's values with the most similar earlier ones.
fn beside<'a>(likes: impl Iterator<Item = (i64, String, &'a Likeness)>) -> String {
    /// The last values are the most informative.
    const SPARKLINE_VALUES: usize = 12;
    let end = |values: &[f64]| values[values.len().saturating_sub(SPARKLINE_VALUES)..].to_vec();
    let rows = likes.map(|(start, field, like)| {
        let (now, then) = (end(&like.now), end(&like.then));
        let last = |values: &[f64]| values.last().map(|value| short(*value)).unwrap_or_default();
        let (drawn, before) = sparks(&now, &then);
        let (is, was) = (last(&now), last(&then));
        vec![output::time(start), field, drawn, is, before, was, output::time(like.time)]
    });
    let rows: Vec<_> = rows.collect();
    match rows.is_empty() {
        true => String::new(),
        false => {
            let headers =
                ["START", "FIELD", "VALUES", ">LAST", "NEAREST MATCH", ">LAST", "MATCH TIME"];
            format!("\n{}", output::table(&headers, rows))
        }
    }
}
