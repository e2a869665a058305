//! The `csv` kind: publishes the rows of a CSV file.

use std::path::PathBuf;

use serde::Serializer;
use serde_json::Value;
use tidewire_graph::{Class, TopicHint};
use tidewire_sim::csv;

use super::kind::{Hooks, Kind, ParamMap, Phase, Placement, Profile, UrgentThread};
use super::params::{self, Declared};
use super::shared::simulator;
use crate::base::{Counts, NodeSpec, Stop, bus};

pub static KIND: Kind = Kind {
    name: "csv",
    summary: "Publishes a CSV file, one sample per row",
    command: Some("sim csv"),
    params: Params::keys,
    takes_types: true,
    check: |params| params::check::<csv::Options>(params).map(drop),
    run,
    stop_phase: Phase::Source,
    resources: Profile::new(Class::Record, UrgentThread::Unknown),
    placement: Placement::AnyHost,
    reads: &[],
    writes: &[TopicHint::ParamOr("topic", "rows")],
    hooks: Hooks { remapped_topics, ..simulator::HOOKS },
};

params::declare! {
    /// Parameters of a `csv` node.
    pub struct Params {
        /// The CSV file; its format is detected
        pub file: PathBuf => required(InputFile),
        /// IDL type of a row, or with --idl-out a name for the one derived from the header [default: csv::Row]
        #[arg(long, value_name = "NAME")]
        pub r#type: Option<String> => optional(Text)
            .help("IDL type of a row [default: derived from the header]"),
        /// Topic of the rows
        #[arg(long, default_value = "rows")]
        pub topic: String => optional(Text),
        /// Collection point
        #[arg(long, default_value = "csv")]
        pub point: String => optional(Text)
            .help("Collection point [default: the node's full name]"),
        /// Playback speed factor; `inf`: as fast as possible
        #[arg(short = 'r', long = "rate", alias = "speed", value_name = "FACTOR", default_value_t = 1.0, value_parser = speed)]
        pub speed: f64 => optional(Float).help("Playback speed factor; 0: as fast as possible"),
        /// Start over at the end
        #[arg(long)]
        pub r#loop: bool => optional(Bool),
        /// Columns that go to <TOPIC>_label instead, comma-separated
        #[arg(long, value_delimiter = ',', default_value = "anomaly,changepoint")]
        pub labels: Vec<String> => optional(List(&Text))
            .help("Columns that go to `TOPIC_label` instead"),
        /// Stamp samples with the time of writing, not the file's
        #[arg(long = "stamp-now")]
        #[serde(serialize_with = "stamp")]
        pub stamp: bool => optional(Choice(&["file", "now"]))
            .help("Source of timestamps [default: file]"),
        /// Write the derived row type to this IDL file
        #[arg(long, value_name = "FILE")]
        pub idl_out: Option<PathBuf> => optional(Path),
        #[command(flatten)]
        #[serde(flatten)]
        pub csv_format: CsvFormat => group(),
    }
}

params::declare! {
    /// Overrides for what the CSV reader detects.
    #[command(next_help_heading = "CSV format (detected unless given)")]
    pub struct CsvFormat {
        /// Time column, or two: date,time of day
        #[arg(long, value_delimiter = ',', value_name = "COLUMN")]
        pub time: Vec<String> => optional(List(&Text)),
        /// s, ms, us, ns, excel, day-first, month-first, year-first, or a pattern such as `%d/%m/%y %H:%M`
        #[arg(long, default_value = "", hide_default_value = true, value_name = "FORMAT")]
        pub time_format: String => optional(Text),
        /// Time zone of times without one, such as Europe/Berlin or +01:00 [default: UTC]
        #[arg(long, default_value = "", hide_default_value = true, value_name = "ZONE", allow_hyphen_values = true)]
        pub zone: String => optional(Text),
        /// Decimal separator: `.` or `,`
        #[arg(long, default_value = "", hide_default_value = true, value_name = "SIGN")]
        pub decimal: String => optional(Text),
        /// Cell separator: one character, or `tab`
        #[arg(long, default_value = "", hide_default_value = true, value_name = "CHARACTER")]
        pub separator: String => optional(Text),
        /// Encoding other than Unicode, such as windows-1252
        #[arg(long, default_value = "", hide_default_value = true, value_name = "NAME")]
        pub encoding: String => optional(Text),
        /// Marker of missing values, besides NaN, NULL, N/A and the like (repeatable)
        #[arg(long, value_name = "WORD", allow_negative_numbers = true)]
        pub missing: Vec<String> => optional(List(&Text)),
        /// Column to read as strings (repeatable)
        #[arg(long, value_name = "COLUMN")]
        pub text: Vec<String> => optional(List(&Text)),
    }
}

impl CsvFormat {
    pub fn options(&self) -> tidewire_csv::Options {
        tidewire_csv::Options {
            separator: self.separator.clone(),
            decimal: self.decimal.clone(),
            time: self.time.clone(),
            time_format: self.time_format.clone(),
            zone: self.zone.clone(),
            encoding: self.encoding.clone(),
            missing: self.missing.clone(),
            text: self.text.clone(),
        }
    }
}

/// JSON has no infinity, so the node takes 0 for it.
fn speed(text: &str) -> Result<f64, &'static str> {
    let factor = text.parse::<f64>().ok().filter(|factor| *factor >= 0.0);
    let factor = factor.ok_or("write a playback speed factor, such as 10, or `inf`")?;
    Ok(if factor == f64::INFINITY { 0.0 } else { factor })
}

fn stamp<S: Serializer>(now: &bool, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(if *now { "now" } else { "file" })
}

fn remapped_topics(params: &ParamMap) -> Vec<String> {
    let topic = params.get("topic").and_then(Value::as_str).unwrap_or("rows");
    vec![topic.to_owned(), format!("{topic}_label")]
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let (participant, wiring, stats) = simulator::connect(spec, counts)?;
    Ok(csv::run(
        &participant,
        &params::parse(spec)?,
        &bus::registry(&spec.types)?,
        &wiring,
        stop.flag(),
        &stats,
    )?)
}
