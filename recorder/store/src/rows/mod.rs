//! Rows of tables: memtables, `.twp` files, and snapshots of both.
//!
//! A write arrives as a [`batch`], and waits in the [`memtable`] until a flush divides its rows
//! into [`windows`] of time, with one file each. [`state`] has the current memtables and files, and
//! a query reads a [`snapshot`] of them. The crate `tidewire_table` has the format of the files.

pub mod batch;
mod file;
pub mod memtable;
mod remote;
pub mod shipping;
pub mod snapshot;
pub mod state;
pub mod windows;

pub(crate) use batch::{invalid_batch, tags_of, to_bytes};
pub(crate) use file::{Parts, RowFile, table_error};
pub(crate) use memtable::Memtable;
pub(crate) use remote::Borrowed;
pub(crate) use shipping::{OnPacked, Packed, ShippedFile, Shipping};
pub(crate) use snapshot::Tables;
pub(crate) use state::{FlushControl, TableState};
pub(crate) use windows::{TableRuns, max_days};
