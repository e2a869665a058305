//! `tidewire rules test`: shows what a file of rules would do to some rows, before it is deployed.
//!
//! Rules validate and correct rows as they are written. A [`Trial`] is one row before and after the
//! rules; the row is *touched* if a rule has changed it or failed on it. At the end of the file is
//! the note on failed rows for the commands that do apply rules.

use std::fs::File;
use std::io::{IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use clap::{Subcommand, ValueEnum};
use serde_json::{Value, json};
use tidewire_edge::base::output::{GREEN, RED, number};
use tidewire_edge::base::{AlreadyReported, output};
use tidewire_points::{CsvOptions, Format, Heads, Reader, Report, Target};
use tidewire_rules::{RuleEngine, Rules, Trial};
use tidewire_store::{Batch, StoreReader, TopicSummary};
use tidewire_tiers::TIERS;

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
    pub format: Option<InputFormat>,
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
pub enum InputFormat {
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
    let mut touched = TouchedRows { json, max_shown: args.rows, count: 0, shown: Vec::new() };
    let on_row = &mut |row: Trial| touched.add(&row);

    // A folder in place of the file is a recording too.
    let recording = args.dir.as_ref().or(args.file.as_ref().filter(|path| path.is_dir()));
    let report = match recording {
        Some(dir) => read_recording(dir, &engine, on_row)?,
        None => read_rows(args, &engine, on_row)?,
    };

    let counts = engine.counts();
    if json {
        output::json(&json!({
            "read": report.taken,
            "touched": touched.count,
            "rows": touched.shown,
            "rules": counts.iter().map(object).collect::<Vec<_>>(),
            "mistakes": report.mistakes,
        }))?;
    } else {
        print_summary(&touched, &counts, &report);
    }
    // If no row can be read, the rules were not tested.
    if report.taken == 0 && report.refused > 0 { Err(AlreadyReported.into()) } else { Ok(()) }
}

/// Counts the touched rows, and shows the first of them.
struct TouchedRows {
    json: bool,
    max_shown: usize,
    count: usize,
    /// The rows for `--json`. As text they are printed at once.
    shown: Vec<Value>,
}

impl TouchedRows {
    fn add(&mut self, row: &Trial) {
        if row.after.as_ref() == Some(&row.before) && row.failures.is_empty() {
            return;
        }
        self.count += 1;
        if self.count > self.max_shown {
            return;
        }
        if self.json {
            self.shown.push(trial_json(row));
        } else {
            output::print(&trial_text(row));
        }
    }
}

fn print_summary(touched: &TouchedRows, counts: &[tidewire_rules::Count], report: &Report) {
    if touched.count > touched.max_shown {
        let hidden = output::count((touched.count - touched.max_shown) as u64);
        output::say(&format!("… and {hidden} more: see --rows"));
    }

    let rows = counts.iter().map(|count| {
        vec![count.rule.clone(), output::count(count.changed), output::count(count.failed)]
    });
    output::print(&output::table(&["RULE", ">CHANGED", ">FAILED"], rows));
    let unchanged = output::count(report.taken - touched.count as u64);
    output::say(&format!("{} read, {unchanged} unchanged", number(report.taken, "row")));

    if report.refused > 0 {
        let errors = as_options(&report.to_string());
        output::note(&format!("{} cannot be read:\n{errors}", number(report.refused, "row")));
    }
}

/// The rows are parsed by the server's code, whose messages suggest URL parameters. This turns them
/// into options of this command.
fn as_options(message: &str) -> String {
    let mut message = message.to_owned();
    for option in
        ["time", "time-format", "zone", "decimal", "separator", "encoding", "missing", "text"]
    {
        message = message.replace(&format!("`{option}="), &format!("`--{option} "));
    }
    // `%25` comes last, so that no percent sign is decoded twice.
    for (code, sign) in [("%23", "#"), ("%26", "&"), ("%2B", "+"), ("%25", "%")] {
        message = message.replace(code, sign);
    }
    message
}

fn open_input(file: Option<&Path>) -> anyhow::Result<Box<dyn Read>> {
    if let Some(path) = file {
        let file = File::open(path).with_context(|| format!("cannot read {}", path.display()))?;
        return Ok(Box::new(file));
    }
    if std::io::stdin().is_terminal() {
        output::note("type rows of line protocol, and Ctrl-D at the end");
    }
    Ok(Box::new(std::io::stdin()))
}

/// Applies the rules to all rows of the input.
fn read_rows(
    args: &Test,
    engine: &Arc<RuleEngine>,
    on_row: &mut dyn FnMut(Trial),
) -> anyhow::Result<Report> {
    let mut input = open_input(args.file.as_deref())?;
    let heads = Heads::default();
    let registry = engine.registry();
    let empty_batch = || Batch::new(registry.clone());
    let mut reader = Reader::new(&format(args), &heads, empty_batch(), Target::default());

    let mut bytes = Vec::new();
    let mut is_at_end = false;
    while !is_at_end {
        is_at_end = input.by_ref().take(READ_BYTES as u64).read_to_end(&mut bytes)? == 0;
        let mut used = reader.read(&bytes, is_at_end);
        // The reader stops at a full batch, and goes on when it has been given an empty one.
        while reader.is_full() {
            engine.try_on(&mut reader.take(empty_batch()), on_row)?;
            used += reader.read(&bytes[used..], is_at_end);
        }
        // An incomplete row stays for the next round.
        bytes.drain(..used);
        engine.try_on(&mut reader.take(empty_batch()), on_row)?;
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
    tidewire_edge::base::shards::warn_if_share(dir);
    let reader = StoreReader::open_tiered(dir, TIERS)?;
    let mut report = Report::default();
    let mut names = Vec::new();
    let mut has_matching_rule = false;
    for TopicSummary { meta, .. } in reader.topics() {
        names.push(meta.name.clone());
        let Some(mut try_sample) = engine.try_topic(&meta) else { continue };
        has_matching_rule = true;
        for sample in reader.merged(&[&meta.name], None, None)? {
            let (_, sample) = sample?;
            if let Some(trial) = try_sample(&sample) {
                report.taken += 1;
                on_row(trial);
            }
        }
    }
    anyhow::ensure!(
        has_matching_rule,
        "no rule applies to a topic of {}: write `topic:` with one of {}",
        dir.display(),
        names.join(", ")
    );
    Ok(report)
}

fn format(args: &Test) -> Format {
    let file = args.file.as_deref().unwrap_or(Path::new(""));
    let extension = file.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
    let input_format = args.format.unwrap_or(match extension.to_ascii_lowercase().as_str() {
        "csv" | "tsv" => InputFormat::Csv,
        "json" | "jsonl" | "ndjson" => InputFormat::Json,
        _ => InputFormat::Lines,
    });
    match input_format {
        InputFormat::Lines => Format::Lines,
        InputFormat::Json => Format::Json,
        InputFormat::Csv => {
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

fn trial_text(row: &Trial) -> String {
    let mut text = format!("{}\n", output::plain(&row.before));
    text += &match &row.after {
        Some(after) if *after == row.before => "  stays\n".to_owned(),
        Some(after) => format!("  {} {}\n", output::paint(GREEN, "becomes"), output::plain(after)),
        None => format!("  {}\n", output::paint(RED, "is not stored")),
    };
    for (rule, reason) in &row.failures {
        text += &format!("  {}: {}\n", output::plain(rule), output::plain(reason));
    }
    text
}

fn trial_json(row: &Trial) -> Value {
    let failure = |(rule, reason): &(String, String)| json!({ "rule": rule, "reason": reason });
    json!({
        "before": row.before,
        "after": row.after,
        "failures": row.failures.iter().map(failure).collect::<Vec<_>>(),
    })
}
