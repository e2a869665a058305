//! `tidewire rules`: tests rules for rows before they are deployed.

use std::fs::File;
use std::io::{IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use clap::{Subcommand, ValueEnum};
use serde_json::{Value, json};
use tidewire_points::{CsvOptions, Format, Heads, Reader, Report, Target};
use tidewire_rules::{RuleEngine, Rules, Trial};
use tidewire_store::{Batch, StoreReader, TopicSummary};

use crate::base::AlreadyReported;
use crate::base::output::{self, number};
use crate::kinds::csv::CsvFormat;
use crate::kinds::shared::rules::object;

const READ_BYTES: usize = 1 << 20;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show the effect of rules on some rows; nothing is stored
    Test(Test),
}

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  tidewire rules test rules.yaml points.txt\n  \
                  echo 'pump,site=oslo level=212' | tidewire rules test rules.yaml\n  \
                  tidewire rules test rules.yaml tanks.csv --tags site,tank\n  \
                  tidewire rules test rules.yaml -d run1\n\n\
                  Rows that no rule changes or rejects are only counted. `tidewire serve --rules rules.yaml` applies\n\
                  the rules.")]
pub struct Test {
    /// File of rules
    #[arg(value_name = "RULES")]
    pub rules: PathBuf,
    /// Line protocol, CSV or JSON lines [default: standard input]
    #[arg(value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Test the rules of topics on this recording
    #[arg(short, long, value_name = "DIR", conflicts_with = "file")]
    pub dir: Option<PathBuf>,
    /// Format of the file [default: by its extension, else lines]
    #[arg(long, value_name = "FORMAT")]
    pub format: Option<Form>,
    /// CSV: the table of the rows [default: the file's name]
    #[arg(long, value_name = "NAME")]
    pub table: Option<String>,
    /// CSV: columns that are tags
    #[arg(long, value_name = "COLUMN", value_delimiter = ',')]
    pub tags: Vec<String>,
    /// Show this many rows
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub rows: usize,
    #[command(flatten)]
    pub reading: CsvFormat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Form {
    /// Line protocol
    Lines,
    /// A table with a header
    Csv,
    /// JSON objects
    Json,
}

pub fn run(command: &Command, json: bool) -> anyhow::Result<()> {
    let Command::Test(args) = command;
    let engine = Arc::new(RuleEngine::new(&Rules::load(&args.rules)?));
    let mut shown = Vec::new();
    let mut touched = 0;
    let mut on_row = |row: Trial| {
        if row.after.as_ref() != Some(&row.before) || !row.failures.is_empty() {
            touched += 1;
            if !json && touched <= args.rows {
                output::print(&text(&row));
            } else if json && shown.len() < args.rows {
                shown.push(value(&row));
            }
        }
    };
    let report = match args.dir.as_ref().or(args.file.as_ref().filter(|it| it.is_dir())) {
        Some(dir) => read_recording(dir, &engine, &mut on_row)?,
        None => read(args, &engine, &mut on_row)?,
    };
    let counts = engine.counts();
    // If no row can be read, the rules were not tested.
    let done =
        if report.taken == 0 && report.refused > 0 { Err(AlreadyReported.into()) } else { Ok(()) };
    if json {
        output::json(&json!({
            "read": report.taken,
            "touched": touched,
            "rows": shown,
            "rules": counts.iter().map(object).collect::<Vec<_>>(),
            "mistakes": report.mistakes,
        }))?;
        return done;
    }
    if touched > args.rows {
        output::say(&format!(
            "… and {} more: see --rows",
            output::count((touched - args.rows) as u64)
        ));
    }
    let row = |it: &tidewire_rules::Count| {
        vec![it.rule.clone(), output::count(it.changed), output::count(it.failed)]
    };
    output::print(&output::table(&["RULE", ">CHANGED", ">FAILED"], counts.iter().map(row)));
    let same = report.taken - touched as u64;
    output::say(&format!(
        "{} read, {} unchanged",
        number(report.taken, "row"),
        output::count(same)
    ));
    let refused = report.refused;
    if refused > 0 {
        let report = as_options(&report.to_string());
        output::note(&format!("{} cannot be read:\n{report}", number(refused, "row")));
    }
    done
}

/// Replaces the URL parameters in the server's messages with this command's options.
fn as_options(words: &str) -> String {
    let options =
        ["time", "time-format", "zone", "decimal", "separator", "encoding", "missing", "text"];
    let named = options.iter().fold(words.to_owned(), |words, option| {
        words.replace(&format!("`{option}="), &format!("`--{option} "))
    });
    let signs = [("%23", "#"), ("%26", "&"), ("%2B", "+"), ("%25", "%")];
    signs.iter().fold(named, |words, (code, sign)| words.replace(code, sign))
}

/// Applies the rules to all rows of the input.
fn read(
    args: &Test,
    engine: &Arc<RuleEngine>,
    on_row: &mut dyn FnMut(Trial),
) -> anyhow::Result<Report> {
    let mut input: Box<dyn Read> = match &args.file {
        Some(path) => {
            Box::new(File::open(path).with_context(|| format!("cannot read {}", path.display()))?)
        }
        None => {
            if std::io::stdin().is_terminal() {
                output::note("type rows of line protocol, and Ctrl-D at the end");
            }
            Box::new(std::io::stdin())
        }
    };
    let (heads, registry) = (Heads::default(), engine.registry());
    let empty = || Batch::new(registry.clone());
    let mut reader = Reader::new(&format(args), &heads, empty(), Target::default());
    let (mut bytes, mut last) = (Vec::new(), false);
    while !last {
        last = input.by_ref().take(READ_BYTES as u64).read_to_end(&mut bytes)? == 0;
        let mut used = reader.read(&bytes, last);
        while reader.is_full() {
            engine.try_on(&mut reader.take(empty()), on_row)?;
            used += reader.read(&bytes[used..], last);
        }
        bytes.drain(..used);
        engine.try_on(&mut reader.take(empty()), on_row)?;
    }
    let (mut batch, report) = reader.end();
    engine.try_on(&mut batch, on_row)?;
    Ok(report)
}

/// Applies the rules to the samples of a recording, topic by topic.
fn read_recording(
    dir: &Path,
    engine: &RuleEngine,
    on_row: &mut dyn FnMut(Trial),
) -> anyhow::Result<Report> {
    crate::base::shards::warn_if_share(dir);
    let reader = StoreReader::open(dir)?;
    let (mut report, mut names) = (Report::default(), Vec::new());
    let mut is_meant = false;
    for TopicSummary { meta, .. } in reader.topics() {
        names.push(meta.name.clone());
        let Some(mut look) = engine.try_topic(&meta) else { continue };
        is_meant = true;
        for sample in reader.merged(&[&meta.name], None, None)? {
            if let Some(trial) = look(&sample?.1) {
                report.taken += 1;
                on_row(trial);
            }
        }
    }
    anyhow::ensure!(
        is_meant,
        "no rule applies to a topic of {}: write `topic:` with one of {}",
        dir.display(),
        names.join(", ")
    );
    Ok(report)
}

fn format(args: &Test) -> Format {
    let file = args.file.as_deref().unwrap_or(Path::new(""));
    let ending = file.extension().and_then(|it| it.to_str()).unwrap_or_default();
    let form = args.format.unwrap_or(match ending.to_ascii_lowercase().as_str() {
        "csv" | "tsv" => Form::Csv,
        "json" | "jsonl" | "ndjson" => Form::Json,
        _ => Form::Lines,
    });
    match form {
        Form::Lines => Format::Lines,
        Form::Json => Format::Json,
        Form::Csv => {
            let name = file.file_stem().map_or("rows".into(), |name| name.to_string_lossy());
            let measurement = args.table.clone().unwrap_or_else(|| name.into_owned());
            let reading = args.reading.options();
            Format::Csv(CsvOptions {
                measurement,
                tags: args.tags.clone(),
                time: reading.time,
                time_format: reading.time_format,
                zone: reading.zone,
                decimal: reading.decimal,
                separator: reading.separator,
                encoding: reading.encoding,
                missing: reading.missing,
                text: reading.text,
            })
        }
    }
}

fn text(row: &Trial) -> String {
    let mut text = format!("{}\n", output::plain(&row.before));
    text += &match &row.after {
        Some(after) if *after == row.before => "  stays\n".to_owned(),
        Some(after) => format!("  {} {}\n", output::paint("32", "becomes"), output::plain(after)),
        None => format!("  {}\n", output::paint("31", "is not stored")),
    };
    for (rule, reason) in &row.failures {
        text += &format!("  {}: {}\n", output::plain(rule), output::plain(reason));
    }
    text
}

fn value(row: &Trial) -> Value {
    let failure = |(rule, reason): &(String, String)| json!({ "rule": rule, "reason": reason });
    json!({
        "before": row.before,
        "after": row.after,
        "failures": row.failures.iter().map(failure).collect::<Vec<_>>(),
    })
}

/// Prints how many rows failed, and where they are. `counts` come from a node's report.
pub fn report_failures(counts: &Value, dir: &Path) {
    let failed = |count: &Value| count["failed"].as_u64().unwrap_or(0);
    report_failure_count(counts.as_array().into_iter().flatten().map(failed).sum(), dir);
}

pub fn report_failure_count(failed: u64, dir: &Path) {
    if failed > 0 {
        output::note(&format!(
            "the rules found {}: tidewire query -d {} 'SELECT * FROM quarantine'",
            number(failed, "error"),
            dir.display()
        ));
    }
}
