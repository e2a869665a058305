//! The `csv` kind: publishes the rows of a CSV file with the player of `tidewire_sim`.
//!
//! [`Params`] only declares the options and keys; [`options`] reads their values. Other commands
//! that read CSV share [`CsvFormat`].

use std::path::PathBuf;

use serde::Serializer;
use serde_json::Value;
use tidewire_edge::base::{Counts, NodeSpec, Stop, bus};
use tidewire_edge::kinds::kind::{
    KindHooks, NodeKind, ParamMap, Placement, ResourceProfile, StopPhase, UrgentThread,
};
use tidewire_edge::kinds::params;
use tidewire_edge::kinds::params::Declared;
use tidewire_graph::{Class, TopicHint};
use tidewire_sim::csv;

use super::shared::simulator;

pub static KIND: NodeKind = NodeKind {
    name: "csv",
    summary: "Publishes a CSV file, one sample per row",
    command: Some("sim csv"),
    params: Params::keys,
    takes_types: true,
    check: |params| options(params).map(drop).map_err(anyhow::Error::from),
    run,
    stop_phase: StopPhase::Source,
    resources: ResourceProfile::new(Class::Record, UrgentThread::Unknown),
    placement: Placement::AnyHost,
    reads: &[],
    writes: &[TopicHint::ParamOr("topic", "rows")],
    hooks: KindHooks { remapped_topics, ..simulator::HOOKS },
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
        #[arg(short = 'r', long = "rate", alias = "speed", value_name = "FACTOR", default_value = "1", value_parser = parse_rate)]
        pub rate: String => optional(Text),
        /// Older spelling of `rate`, with 0 for `inf`
        #[arg(skip)]
        pub speed: Option<f64> => optional(Float),
        /// Start over at the end
        #[arg(long)]
        pub r#loop: bool => optional(Bool),
        /// Columns that go to <TOPIC>_label instead, comma-separated
        #[arg(long, value_delimiter = ',', default_value = "anomaly,changepoint")]
        pub labels: Vec<String> => optional(List(&Text))
            .help("Columns that go to `TOPIC_label` instead"),
        /// Stamp samples with the time of writing, not the file's
        #[arg(long = "stamp-now")]
        #[serde(serialize_with = "serialize_stamp")]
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
    #[derive(Default, serde::Deserialize)]
    #[command(next_help_heading = "CSV format (detected unless given)")]
    pub struct CsvFormat {
        /// Time column, or several: date,time or year,month,day
        #[arg(long, value_delimiter = ',', value_name = "COLUMN")]
        pub time: Vec<String> => optional(List(&Text)),
        /// s, ms, us, ns, excel, day-first, month-first, year-first, or a pattern such as `%d/%m/%y %H:%M`
        #[arg(long, default_value = "", hide_default_value = true, value_name = "FORMAT")]
        pub time_format: String => optional(Text),
        /// Time zone of times without one, such as Europe/Berlin or +01:00 [default: UTC]
        #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
        pub zone: Option<String> => optional(Text),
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
            zone: self.zone.clone().unwrap_or_default(),
            encoding: self.encoding.clone(),
            missing: self.missing.clone(),
            text: self.text.clone(),
        }
    }
}

/// Parses `--rate`. The result is text, since JSON has no infinity.
fn parse_rate(text: &str) -> Result<String, &'static str> {
    match text.parse::<f64>() {
        // The older `--speed` spells infinity as 0.
        Ok(0.0) => Ok(f64::INFINITY.to_string()),
        Ok(factor) if factor > 0.0 => Ok(factor.to_string()),
        _ => Err(RATE_REMEDY),
    }
}

const RATE_REMEDY: &str = "write a playback speed factor above 0, such as 10, or `inf`";

#[derive(Debug, thiserror::Error)]
pub enum CsvParamError {
    #[error("`rate` cannot be `{0}`: {RATE_REMEDY}")]
    InvalidRate(String),
    #[error("`speed` is the older spelling of `rate`: leave it out")]
    RateAndSpeed,
    #[error("`speed` cannot be `{0}`: write 0 or more")]
    NegativeSpeed(f64),
    #[error(transparent)]
    Malformed(#[from] serde_json::Error),
}

/// Reads a node's parameters as the player's options. The player knows only `speed`, where 0 means
/// no pauses, so `rate` is translated.
pub fn options(params: &Value) -> Result<csv::Options, CsvParamError> {
    let mut params = params.as_object().cloned().unwrap_or_default();
    if let Some(rate) = params.remove("rate") {
        let text = params::text_of(&rate);
        let speed = match text.parse::<f64>() {
            Ok(f64::INFINITY) => 0.0,
            Ok(factor) if factor > 0.0 => factor,
            _ => return Err(CsvParamError::InvalidRate(text)),
        };
        let given_speed = params.insert("speed".into(), speed.into());
        if given_speed.is_some() {
            return Err(CsvParamError::RateAndSpeed);
        }
    }

    let options: csv::Options = params::from_json(&params.into())?;
    if options.speed < 0.0 {
        return Err(CsvParamError::NegativeSpeed(options.speed));
    }
    Ok(options)
}

/// Turns the flag `--stamp-now` into the value of the key `stamp`.
fn serialize_stamp<S: Serializer>(now: &bool, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str(if *now { "now" } else { "file" })
}

/// The topics of the rows and of their labels, which a launch file may rename.
fn remapped_topics(params: &ParamMap) -> Vec<String> {
    let topic = params.get("topic").and_then(Value::as_str).unwrap_or("rows");
    vec![topic.to_owned(), format!("{topic}_label")]
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let participant = spec.join()?;
    let (wiring, stats) = simulator::wire(spec, counts)?;
    let options = params::validated(spec, options(&spec.params))?;
    let types = bus::registry(&spec.types)?;
    Ok(csv::run(&participant, &options, &types, &wiring, stop.flag(), &stats)?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_pace_is_a_rate_or_the_older_speed() {
        let speed = |params: Value| {
            options(&params).map(|options| options.speed).map_err(|error| error.to_string())
        };
        assert_eq!(speed(json!({})), Ok(1.0));
        assert_eq!(
            [speed(json!({"rate": "2.5"})), speed(json!({"speed": 2.5}))],
            [Ok(2.5), Ok(2.5)]
        );
        assert_eq!([speed(json!({"rate": "inf"})), speed(json!({"speed": 0}))], [Ok(0.0), Ok(0.0)]);
        for wrong in ["-1", "0", "-inf", "NaN", "fast"] {
            assert!(speed(json!({"rate": wrong})).unwrap_err().contains("`inf`"), "{wrong}");
        }
        assert!(speed(json!({"speed": -1})).is_err());
        assert!(speed(json!({"speed": 1, "rate": "2"})).is_err());
    }
}
