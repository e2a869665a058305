//! Row tables: time series with tags and typed fields, in memory and in columnar files.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! A [`Batch`] collects rows, a [`Run`] holds them sorted, [`wire`] encodes them for the journal, and [`part`] stores millions of them
//! compressed in a file. [`Registry`] numbers tables, columns and series. Threads and file locks belong to the store. `docs/reference/file-formats.md`
//! describes the bytes.

mod batch;
mod cells;
mod decimal;
mod error;
mod events;
mod logical;
mod name;
pub mod part;
mod pending;
pub mod registry;
mod run;
mod schema;
mod series;
pub mod stream;
mod tag_values;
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
pub use tidewire_text::Decimal;
pub use view::{Layer, Piece, TableView, Take, Want};
pub use watch::Columns;
