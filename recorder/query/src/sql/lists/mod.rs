//! The sequences and arrays of a topic's messages as SQL lists.
//!
//! Their columns are JSON text. Where a statement needs a list, [`TO_LIST`] is put around the text,
//! and [`plan`] lets the scan produce the list in place of that call. See
//! `docs/decisions/0026-lists-in-sql.md`.
//!
//! The subscripts of a topic's list count from 0, as in IDL, while those of DataFusion's own lists
//! count from 1. The Arrow type of a list tells which kind it is.

mod access;
mod as_text;
mod builtin;
mod convert;
mod lateral;
mod padded;
mod pushdown;
mod syntax;
mod totals;

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::registry::FunctionRegistry;

pub(crate) use access::ListAccess;
pub(crate) use as_text::note_on_order;
pub(crate) use builtin::original;
pub(crate) use convert::TO_LIST;
use convert::as_list;
pub(crate) use lateral::lateral_unnest;
pub(crate) use pushdown::{plan, with_lists};
pub(crate) use syntax::{wants_lists, wrap_operands};

/// Registers the functions that plans may have.
pub(crate) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    totals::register(registry)?;
    registry.register_udf(Arc::new(padded::PADDED.function()))?;
    registry.register_udf(convert::to_list())?;
    registry.register_udf(access::element()).map(drop)
}

/// Makes the list functions take the JSON text of a sequence. [`plan`] removes what this adds to a
/// plan.
pub(crate) fn accept_text(registry: &mut dyn FunctionRegistry) -> Result<()> {
    registry.register_udf(Arc::new(convert::ToList::implicit().into()))?;
    builtin::wrap(registry)
}
