//! Tables in CSV files as instruments, spreadsheets and loggers write them: columns with names,
//! units and kinds, and rows with their times.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! [`Table::open`] scans the file once, and infers from all its cells the delimiter, the header,
//! and the formats of times and numbers. If a file is ambiguous, it stops with an error that names
//! the line, the value and the option that resolves it. [`Table::rows`] reads the file again, row
//! by row, so that its size does not matter.
//!
//! [`Sheet`] is for lists without times. [`Reading`] is for streamed tables: it infers the format
//! from their beginning.
//!
//! ```
//! use tidewire_csv::{Cell, Kind, Options, Table};
//!
//! let text = "Tank 4, north side\r\n\r\nDatum;Zeit;Level [m];Pump\r\n\
//!             31.05.2022;06:30:00;1.024,5;on\r\n31.05.2022;06:30:10;998,25;off\r\n";
//! let table = Table::parse("tank.csv".as_ref(), text.as_bytes(), &Options::default())?;
//! assert_eq!(table.columns()[0].name, "Level [m]");
//! assert_eq!(table.columns()[0].unit.as_deref(), Some("m"));
//! assert_eq!(table.columns()[1].kind, Kind::Text);
//! let rows = table.rows()?.collect::<Result<Vec<_>, _>>()?;
//! assert_eq!(rows[1].cells, [Cell::Number(998.25), Cell::Text("off".into())]);
//! assert_eq!(rows[0].time_ns, 1_653_978_600_000_000_000);
//!
//! // Is this 5 June or 6 May? No row shows it.
//! let text = "time,level\n05/06/2022 06:30,1\n05/06/2022 06:40,2\n";
//! let wrong = Table::parse("tank.csv".as_ref(), text.as_bytes(), &Options::default()).unwrap_err();
//! assert!(wrong.to_string().contains("--time-format day-first"), "{wrong}");
//! # Ok::<(), tidewire_csv::CsvError>(())
//! ```
//!
//! Inside, a file passes through these modules: `source` decodes it, `records` splits it into
//! cells, `layout` finds the header and the first row, `time` chooses the time columns, and
//! `inference` scans the rows for the types of the columns and the format of the times.

mod cell;
mod column;
mod deprecated;
mod each;
pub mod epoch;
mod error;
mod fast_path;
pub mod historian;
mod inference;
mod layout;
mod measurement;
mod number;
mod options;
mod precision;
mod reading;
mod records;
mod rows;
mod sheet;
mod source;
mod table;
mod time;
pub mod unit;

pub use column::{Cell, Column, Kind, Whole};
#[allow(deprecated)]
pub use deprecated::*;
pub use each::Line;
pub use error::CsvError;
pub use measurement::is_bookkeeping;
pub use options::{Options, normal};
pub use precision::Precision;
pub use reading::{Lines, Reading, RowError, Times, text};
pub use rows::{Row, Rows};
pub use sheet::Sheet;
pub use source::no_text;
pub use table::Table;
pub use time::names::mentions_time;
pub use time::{is_iso_time, is_time_of_day, may_complete_time, zone};

/// Columns that hold labels of anomalies, not measurements.
pub const LABELS: [&str; 2] = ["anomaly", "changepoint"];
