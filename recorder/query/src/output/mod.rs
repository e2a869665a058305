//! Query results and their formats: text, CSV, JSON, Arrow and Parquet.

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
