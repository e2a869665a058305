//! `tidewire detect`: anomaly models on live topics, or over a recording by the same code; tables without any.

mod file;

use file::lasts;

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use serde_json::json;
use tidewire_detect::options::FALSE_ALARMS;
use tidewire_detect::{DetectOptions, DetectStats, Detection, Near, Phase};
use tidewire_novelty::Likeness;
use tidewire_types::event::Anomaly;

use crate::base::bus::Bus;
use super::chart::{short, sparks};
use crate::base::{error, time};
use crate::base::output::{self, count, paint};
use crate::base::progress::Progress;
use super::series::is_table;
use crate::kinds::csv::CsvFormat;
use crate::cli::recording::import_cache;
use crate::base::node::{Counts, Stop};
use crate::kinds::{detect, self};
use crate::base::spec::NodeSpec;

/// `tidewire detect`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  tidewire detect data.csv --plot\n  \
                  tidewire detect --live vibration --domain 42\n  tidewire detect -d recordings/run1\n  \
                  tidewire detect launch/models/vibration.twm --domain 42\n  \
                  tidewire detect skab.twm -d recordings/skab --json\n\n\
                  Without a model it shows what is unlike everything before.\n\
                  Live, anomalies are published on --output; from a recording they are printed.")]
pub struct Args {
    /// Model files made by `tidewire train`, or one CSV file to look through without any
    #[arg(value_name = "MODEL")]
    pub models: Vec<PathBuf>,
    /// Watch a topic of the bus without a model; patterns such as `*` will do (may be given again)
    #[arg(long, value_name = "TOPIC", conflicts_with = "dir")]
    pub live: Vec<String>,
    /// Without a model: look only at this field (may be given again)
    #[arg(long, value_name = "FIELD")]
    pub field: Vec<String>,
    /// Without a model: about how many false alarms a day there may be, for each point
    #[arg(long, value_name = "N", value_parser = alarms, default_value_t = FALSE_ALARMS)]
    pub sensitivity: f64,
    /// Of a CSV file, draw where something was found
    #[arg(long)]
    pub plot: bool,
    /// Of a CSV file, write a page with pictures
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Look at this recording instead of live topics; without a model at all of it
    #[arg(short, long, value_name = "DIR")]
    pub dir: Option<PathBuf>,
    /// Of a recording, look at this topic or table without a model (may be given again)
    #[arg(long, value_name = "TOPIC", requires = "dir")]
    pub topic: Vec<String>,
    /// Only this collection point; may be given again
    #[arg(long, value_name = "POINT")]
    pub point: Vec<String>,
    /// Topic the anomalies go to
    #[arg(long, default_value = "anomaly")]
    pub output: String,
    /// Stop after this time, e.g. 10s; 0: run until Ctrl-C
    #[arg(long = "for", value_name = "TIME", value_parser = time::duration, default_value = "0")]
    pub for_: std::time::Duration,
    /// Without a model: show everything that was found, not only the most unusual
    #[arg(long)]
    pub all: bool,
    #[command(flatten)]
    pub reading: CsvFormat,
    #[command(flatten)]
    pub bus: Bus,
}

/// Detects.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let tables = args.models.iter().filter(|path| is_table(path)).count();
    if let ([table], 1, None, []) = (&args.models[..], tables, &args.dir, &args.live[..]) {
        if import_cache::is_other(table) {
            anyhow::ensure!(
                !args.plot && args.html.is_none(),
                "--plot and --html are for CSV files"
            );
            anyhow::ensure!(
                args.reading.options() == Default::default(),
                "options that say how to read a table are for CSV files here; for others: tidewire import {} -d DIR, then detect -d DIR",
                table.display()
            );
            return past(args, table, json);
        }
        return file::run(table, args, json);
    }
    if let Some(dir) = args.models.iter().find(|path| path.is_dir()) {
        anyhow::bail!("{0} is a folder: for a recording write -d {0}", dir.display());
    }
    anyhow::ensure!(tables == 0, "one CSV file at a time, without models, --live and -d");
    anyhow::ensure!(!args.plot && args.html.is_none(), "--plot and --html are for CSV files");
    match &args.dir {
        Some(dir) => past(args, dir, json),
        None if args.models.is_empty() && args.live.is_empty() => {
            let what = "say what to look at: a CSV file, --live TOPIC, -d RECORDING, or a model";
            Err(error::Usage(what.into()).into())
        }
        None => live(args, json),
    }
}

fn live(args: &Args, json: bool) -> anyhow::Result<()> {
    let spec = NodeSpec::of(
        &args.bus,
        "detect",
        "detect",
        json!({
            "models": args.models, "topics": args.live, "fields": args.field,
            "false_alarms": args.sensitivity, "points": args.point, "output": args.output,
        }),
    );
    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let mut progress = Progress::new(json);
    let (tell, told) = std::sync::mpsc::channel();
    let show = !args.live.is_empty();
    let node = || {
        let tell = tell;
        detect::run_telling(&spec, &stop, &counts, |found, near| {
            let _ = tell.send((found.clone(), near.cloned()));
        })
    };
    let outcome = kinds::watched(node, &stop, &counts, args.for_, |elapsed, report| {
        for (found, near) in told.try_iter().filter(|_| show) {
            progress.clear();
            say(&found, near.as_ref(), json);
        }
        progress.show(|| {
            let said: u64 = report.topics.values().map(|t| t.written).sum();
            format!(
                "{:.0} s  {} anomaly samples written  {}",
                elapsed.as_secs_f64(),
                count(said),
                report.note
            )
        });
    });
    progress.clear();
    told.try_iter().filter(|_| show).for_each(|(found, near)| say(&found, near.as_ref(), json));
    outcome?;
    let note = counts.get().note;
    if !json && !note.is_empty() {
        output::note(&note);
    }
    if json && !show {
        output::json(&counts.get())?;
    }
    Ok(())
}

/// Shows an anomaly of a live topic: when it begins, and when it is over.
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
            lasts(end_ns.saturating_sub(*start_ns)),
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
            "  {now}  {} to {}\n  {then}  to {}: most like it, at {}",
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

/// A number of false alarms as people type it.
fn alarms(text: &str) -> Result<f64, String> {
    let number = text.parse().ok().filter(|alarms| (0.001..=10_000.0).contains(alarms));
    number.ok_or_else(|| "write a number of false alarms a day, such as 1 or 0.1".to_owned())
}

fn past(args: &Args, dir: &std::path::Path, json: bool) -> anyhow::Result<()> {
    let models = args.models.iter().filter(|path| !is_table(path));
    let models: Vec<_> = models.cloned().map(Into::into).collect();
    let without_model = models.is_empty();
    let options = DetectOptions {
        topics: match (&models[..], &args.topic[..]) {
            ([], []) => vec!["*".into()],
            (_, topics) => topics.to_vec(),
        },
        models,
        fields: args.field.clone(),
        false_alarms: args.sensitivity,
        points: args.point.clone(),
        output: args.output.clone(),
        ..DetectOptions::default()
    };
    let dir = &import_cache::folder(dir, json)?;
    let types = args.bus.registry()?;
    let stats = Arc::new(DetectStats::default());
    let mut found = Vec::new();
    tidewire_detect::scan_telling(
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
    .with_context(|| format!("cannot look through {}", dir.display()))?;
    found.sort_by_key(|(it, _)| it.start_ns);
    if json {
        let found = found.iter().map(|(it, near)| object(it, near.as_ref()));
        output::json(&found.collect::<Vec<_>>())?;
        return error::left_out(stats.snapshot().damaged, dir);
    }
    let all = found.len();
    if without_model && !args.all && all > file::MOST {
        found.sort_by(|(one, _), (other, _)| other.score.total_cmp(&one.score));
        found.truncate(file::MOST);
        found.sort_by_key(|(it, _)| it.start_ns);
    }
    if !found.is_empty() {
        output::print(&if without_model { unlike(&found) } else { unfit(&found) });
    }
    let s = stats.snapshot();
    output::say(&paint(
        "2",
        &format!("{} samples, {} windows, {} found", count(s.samples), count(s.windows), all),
    ));
    if found.len() < all {
        let most = file::MOST;
        output::note(&format!("these are the {most} most unusual: --all shows the others, too"));
    }
    error::left_out(s.damaged, dir)
}

/// Found by models.
fn unfit(found: &[(Anomaly, Option<Near>)]) -> String {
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

/// Found without any.
fn unlike(found: &[(Anomaly, Option<Near>)]) -> String {
    let rows = found.iter().map(|(a, _)| {
        vec![
            output::time(a.start_ns),
            lasts(a.end_ns.saturating_sub(a.start_ns)),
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

/// What fields did, beside what was most like it before: when it began, the field, and both.
fn beside<'a>(likes: impl Iterator<Item = (i64, String, &'a Likeness)>) -> String {
    /// The end of a stretch tells most.
    const SHOWN: usize = 12;
    let end = |values: &[f64]| values[values.len().saturating_sub(SHOWN)..].to_vec();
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
            let headers = ["START", "FIELD", "IT DID", ">TO", "MOST LIKE IT", ">TO", "AT"];
            format!("\n{}", output::table(&headers, rows))
        }
    }
}
