//! Query results and their formats: text, CSV, JSON, Arrow and Parquet.
//!
//! A [`Table`] holds a whole result in memory, and an [`Encoder`] streams one batch by batch. The
//! text formats read each value through `cell`, so that they agree on how it is written.

mod cell;
mod csv;
mod encode;
mod json;
mod table;
mod text;
mod time;

pub(crate) use cell::{JSON_MARK, cell};
pub use encode::{Encoder, Encoding};
pub use table::{Format, Table};
pub(crate) use time::rfc3339;
