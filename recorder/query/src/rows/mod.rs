//! A table of rows as SQL sees it: its name, its columns, its scan, its row batches.

mod batch;
mod extent;
mod provider;
mod scan;
mod shape;

use std::ops::RangeInclusive;

pub(crate) use batch::Batch;
pub(crate) use extent::Extent;
pub(crate) use provider::{RowTable, asks_more};
pub(crate) use scan::RowScan;

/// No time at all: enough for the fields and tags of a table, without a look into its files.
pub(crate) const NEVER: RangeInclusive<i64> = RangeInclusive::new(i64::MAX, i64::MIN);
pub(crate) use shape::Shape as RowShape;
pub(crate) use shape::Shape;
