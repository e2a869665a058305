//! Row tables: time series with tags and typed fields, in memory and in columnar files.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! # The path of a row
//!
//! 1. A [`Batch`] collects rows in the order in which they arrive.
//! 2. It sorts them into [`Run`]s, which [`wire`] encodes for the journal.
//! 3. [`part`] stores millions of rows in a compressed file, with the codecs of [`stream`].
//! 4. A [`TableView`] reads runs and files together as one table.
//!
//! Threads and file locks belong to the store. `docs/development/file-formats.md` describes the
//! bytes.
//!
//! # Terms
//!
//! - A *series* is a distinct set of tag values. Series and time identify a row, except in an
//!   *event table*, which also gives each row an arrival number and so keeps them all.
//! - A *field* is what readers see under one name. It is stored in one *column* for each [`Kind`]
//!   of value that was written to it.
//! - A *cell* is a column's value or NULL in one row.
//! - The [`Registry`] gives a *number* to each table, column and series. Numbers are valid only
//!   within a process, so the journal and the files store names.

mod batch;
mod batch_schema;
pub mod cast;
mod cells;
mod decimal;
mod error;
mod events;
mod former_series;
mod logical;
mod name;
pub mod part;
mod pending;
pub mod registry;
mod run;
mod schema;
mod series;
mod series_memory;
pub mod stream;
mod tag_values;
mod ties;
mod view;
mod watch;
pub mod wire;

pub use batch::{Batch, Rows};
pub use cells::{Cells, Kind, Texts, Value, Values};
pub use decimal::{DecimalOverflow, DecimalType};
pub use error::TableError;
pub use events::{ARRIVAL, arrival};
pub use logical::{LogicalType, timestamp_text};
pub use name::{DATABASE, POLICY, TIME, TableName};
pub use registry::{MAX_TAGS, Registry, Table};
pub use run::{Run, Span, combine, combine_fields, combine_in_parts, combine_in_slices, within};
pub use schema::{Column, Field, Schema};
pub use series::Series;
pub use series_memory::SeriesRefusal;
pub use tidewire_text::Decimal;
pub use view::{Layer, Piece, ReadRequest, TableView, Take};
pub use watch::Columns;

#[doc(hidden)]
#[deprecated(note = "use `ReadRequest`")]
pub use view::ReadRequest as Want;
