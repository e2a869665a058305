//! Parsers for data points: line protocol, JSON, CSV, Protobuf and Prometheus remote write, into
//! batches of rows.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! A [`Reader`] takes bytes in a [`Format`], chunk by chunk, and fills a
//! [`Batch`](tidewire_table::Batch) for a store. An invalid point is rejected without affecting the
//! others. Start at `reader.rs`; `lines` parses line protocol, and the other formats share
//! `row_builder.rs`.
//!
//! ```
//! use std::sync::Arc;
//! use tidewire_points::{Heads, Lines, Target};
//! use tidewire_table::Batch;
//!
//! let heads = Heads::default();
//! let registry = Arc::default();
//! let mut lines = Lines::new(&heads, Batch::new(registry), Target::default());
//! lines.read(b"tide,gauge=pier level=1.25 1700000000000000000\ntide level=\n", true);
//! let (batch, report) = lines.end();
//! assert_eq!(batch.len(), 1);
//! assert!(report.to_string().starts_with("unable to parse 'tide level=': line 2, column 12:"));
//! ```

mod csv;
mod deprecated;
mod heads;
pub mod json;
mod lines;
mod name;
mod number;
mod position;
pub mod prometheus;
mod protobuf;
mod reader;
mod report;
mod retry;
mod row;
mod row_builder;
mod target;
mod timestamp;

pub use csv::CsvOptions;
#[allow(deprecated)]
pub use deprecated::*;
pub use heads::Heads;
pub use lines::Lines;
pub use reader::{Format, Reader};
pub use report::{PointError, Refusal, Report, TOO_OLD};
pub use target::Target;
