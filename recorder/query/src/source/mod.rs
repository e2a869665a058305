//! The tables of a recording, behind one interface.
//!
//! A recording stores topics, which have encoded samples, and row tables, which have columns.
//! [`Catalog`] resolves a name to a [`TableSource`], which `topic` and `rows` implement. No code
//! outside this module knows which of the two it reads.
//!
//! - Finding tables: `catalog`, `scope`, `snapshot`, `sql_names`, and `store` for the writer.
//! - The interface: `table`, `scan`, `filter`, `summary` and `extent`.
//! - Its implementations: `topic` and `rows`, and in a sharded cluster `shards` and `copies`.
//! - Building Arrow arrays: `column`, `lists`, and `live` for data that has just been written.

mod catalog;
mod column;
mod copies;
mod diagnostics;
mod extent;
mod filter;
mod id;
pub(crate) mod lists;
mod live;
mod open_ends;
mod rows;
mod scan;
mod scope;
pub(crate) mod shards;
mod snapshot;
mod sql_names;
mod store;
mod summary;
mod table;
mod topic;

pub(crate) use catalog::Catalog;
pub(crate) use column::lists_from_json;
pub(crate) use copies::IncomingMove;
pub(crate) use diagnostics::{Diagnostics, SeriesFindings};
pub(crate) use extent::Extent;
pub(crate) use filter::{
    IndexFilter, ValueBound, depends_only_on, matching_rows, needs_outer_context,
};
pub(crate) use id::TableId;
pub use live::{Live, LiveRows};
pub use open_ends::OpenEnds;
pub use rows::ROLLUP;
pub(crate) use rows::{ARRIVAL_COLUMN, FieldTypeChanged};
pub(crate) use scan::{BatchScan, BatchSink, Partition, ScanRequest, SeriesRun, WantedEnds};
pub use scope::{ReadScope, TimeRange};
pub(crate) use snapshot::{ReaderPool, Snapshot};
pub(crate) use sql_names::SqlNameCache;
pub(crate) use store::{LazyCatalog, OpenStore, StoredNames};
pub(crate) use summary::{BlockSummary, ColumnSummary, Number};
pub(crate) use table::{
    ColumnRole, IsInOneWindow, TableSource, TableSummary, time_literal, time_type,
};
