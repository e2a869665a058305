//! Plays a CSV file onto the bus: one sample per row, at the pace of its time column.
//!
//! The IDL type of a row comes from the registry (`type: skab::Row`): columns and members are
//! paired by name, ignoring case and punctuation ([`columns`]). Label columns (`anomaly`,
//! `changepoint`) are not sensor values: they are published on `<topic>_label`. Without a type, one
//! is derived from the header. The writer announces the type, so that its readers need no IDL.
//!
//! ```
//! use tidewire_sim::csv::Table;
//!
//! let text = "datetime;Volume Flow RateRMS;anomaly\n2020-03-09 12:14:36;76.5;0\n2020-03-09 12:14:37;76.9;1\n";
//! let table = Table::parse("run.csv".as_ref(), text.as_bytes(), &["anomaly".into()])?;
//! assert_eq!(table.columns, ["Volume Flow RateRMS"]);
//! assert_eq!(table.rows[1].time_ns - table.rows[0].time_ns, 1_000_000_000);
//! assert_eq!(table.rows[1].labels, [1.0]);
//! # Ok::<(), tidewire_sim::SimError>(())
//! ```

pub mod columns;
mod feed;
mod node;
mod preview;
mod read;

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

pub use node::run;
pub use preview::{Preview, Shown};
pub use read::{Row, Table};

/// What a launch file or `tidewire sim csv` may set.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Options {
    /// The file; its layout is detected from its cells.
    pub file: PathBuf,
    /// The IDL type of a row, as `module::Name`. If it is empty, `csv::Row` is derived from the
    /// header. With `idl_out` it may be the name of a new type.
    #[serde(rename = "type")]
    pub type_name: String,
    /// Topic of the rows.
    pub topic: String,
    /// Collection point: the value of the type's member `point`, if it has one.
    pub point: String,
    /// How many times faster than recorded; 0: as fast as the readers take it.
    pub speed: f64,
    /// Starts over at the end of the file.
    #[serde(rename = "loop")]
    pub repeat: bool,
    /// Columns that go to `<topic>_label` instead.
    pub labels: Vec<String>,
    /// Which time samples carry.
    pub stamp: Stamp,
    /// Writes the row type as IDL to this file.
    pub idl_out: Option<PathBuf>,
    /// The delimiter. This and the following options are detected from the file if empty.
    pub separator: String,
    /// The decimal sign, `.` or `,`.
    pub decimal: String,
    /// The column of the time, or several, such as date and time.
    pub time: Vec<String>,
    /// How times are written: `ms`, `day-first`, `%d/%m/%y %H:%M` and the like.
    pub time_format: String,
    /// The time zone of times that name none. The default is UTC.
    pub zone: String,
    /// The file's encoding, if it is not Unicode.
    pub encoding: String,
    /// Cells that stand for no value.
    pub missing: Vec<String>,
    /// Columns to publish as text, whatever they hold.
    pub text: Vec<String>,
}

impl Options {
    /// The options for the CSV reader.
    pub fn reading(&self) -> tidewire_csv::Options {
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

/// The source time of a row's sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stamp {
    /// The time in the file, so that a query shows the experiment's own clock.
    #[default]
    File,
    /// The time of writing.
    Now,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            file: PathBuf::new(),
            type_name: String::new(),
            topic: "rows".into(),
            point: "csv".into(),
            speed: 1.0,
            repeat: false,
            labels: tidewire_csv::LABELS.map(str::to_owned).to_vec(),
            stamp: Stamp::File,
            idl_out: None,
            separator: String::new(),
            decimal: String::new(),
            time: Vec::new(),
            time_format: String::new(),
            zone: String::new(),
            encoding: String::new(),
            missing: Vec::new(),
            text: Vec::new(),
        }
    }
}
