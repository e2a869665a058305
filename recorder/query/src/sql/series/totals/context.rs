//! What the planning of totals (`integral`, `increase`, …) needs from outside the statement.
//!
//! Above all, that is which rows have *expired*: retention has deleted them, and only the windows
//! of rollups still stand for them. The `rollup` module knows this, but is a layer above `sql`, so
//! it is reached through the trait [`ExpiredRows`].

use std::cell::{Cell, OnceCell};
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DataFusionError, Result, ScalarValue};
use datafusion::datasource::source_as_provider;
use datafusion::execution::context::SessionContext;
use datafusion::logical_expr::{Expr, LogicalPlanBuilder, TableScan, cast, lit, when};
use tidewire_store::description::Descriptions;
use tidewire_store::rollups::Ranges;

use crate::source::{ColumnRole, Diagnostics, SeriesFindings, TableSource, needs_outer_context};
use crate::sql::SourceProvider;

pub(crate) struct PlanContext<'a> {
    pub session: &'a SessionContext,
    pub diagnostics: &'a Arc<Diagnostics>,
    pub expired: &'a dyn ExpiredRows,
    /// Whether the statement runs as a continuous query.
    pub is_continuous: bool,
    /// What earlier runs of the statement have shown about its series.
    pub findings: SeriesFindings,
    /// The recording's folder, and the descriptions of its tables once a total has needed them.
    pub dir: &'a Path,
    pub descriptions: OnceCell<Descriptions>,
    /// The planner sets this. The rows of a total may add to the findings, so that the statement
    /// has to run again, and they may add notes.
    pub has_totals: Cell<bool>,
}

impl PlanContext<'_> {
    /// The columns that a table has declared to identify its machines.
    pub(super) fn declared_machine(&self, table: &dyn TableSource) -> Result<Option<Vec<String>>> {
        let descriptions = match self.descriptions.get() {
            Some(descriptions) => descriptions,
            None => {
                let read = Descriptions::read(self.dir)
                    .map_err(|error| DataFusionError::External(error.into()))?;
                self.descriptions.get_or_init(|| read)
            }
        };
        let id = table.id();
        let (database, name, _policy) = id.location();
        Ok(descriptions.of(database, name).machine)
    }

    /// The value of an expression that needs no rows.
    pub(super) fn constant(&self, expr: &Expr) -> Option<ScalarValue> {
        if let Some(value) = expr.as_literal() {
            return Some(value.clone());
        }
        if expr.any_column_refs() || needs_outer_context(expr) {
            return None;
        }

        // The optimizer folds `SELECT expr` into a literal.
        let plan = LogicalPlanBuilder::empty(true).project([expr.clone()]).ok()?.build().ok()?;
        let folded = self.session.state_ref().read().optimize(&plan).ok()?;
        folded.expressions().pop()?.unalias().as_literal().cloned()
    }
}

/// Knows the rollups that stand for expired rows.
pub(crate) trait ExpiredRows {
    /// The parts of a table that may have rows for some conditions on tags, each with the windows
    /// that replace its expired rows. Empty if there are no such windows. It warns of what the
    /// rollups lack within `times`.
    fn shares(
        &self,
        table: &Arc<dyn TableSource>,
        conditions: &[Expr],
        times: &RangeInclusive<i64>,
    ) -> Result<Vec<Share>>;

    /// The end of the expired rows within `times`, if there are any.
    fn end(
        &self,
        table: &Arc<dyn TableSource>,
        conditions: &[Expr],
        times: &RangeInclusive<i64>,
    ) -> Result<Option<i64>>;

    /// Warns that the result lacks rows before this time.
    fn warn_of_missing(&self, end: i64);
}

/// A table, or the part of it that one replica group has.
pub(crate) struct Share {
    pub table: Arc<dyn TableSource>,
    pub rollups: Vec<RollupPart>,
}

/// A rollup, and the `times` for which it is read in place of rows.
pub(crate) struct RollupPart {
    /// The window length in ns.
    pub every: i64,
    pub table: Arc<dyn TableSource>,
    pub times: Ranges,
}

/// The table or topic that a scan reads. `None` if it is none of Tidewire's.
pub(crate) fn source_of(scan: &TableScan) -> Option<Arc<dyn TableSource>> {
    let provider = source_as_provider(&scan.source).ok()?;
    Some(provider.downcast_ref::<SourceProvider>()?.table.clone())
}

/// Converts a tag of a rollup back into the column `name` of its source.
///
/// A rollup stores all that identifies a series as tags, which are strings and NULL if empty. The
/// source's column may have another type, or hold empty strings.
pub(crate) fn restore_key(source: &dyn TableSource, name: &str, tag: Expr) -> Result<Expr> {
    let schema = source.schema();
    let index = schema.index_of(name)?;
    let is_non_tag_key =
        source.identifies_series(index) && source.role_at(index) != ColumnRole::Tag;
    match schema.field(index).data_type() {
        DataType::Utf8 if is_non_tag_key || !schema.field(index).is_nullable() => {
            when(tag.clone().is_null(), lit("")).otherwise(tag)
        }
        other if is_non_tag_key => Ok(cast(tag, other.clone())),
        _ => Ok(tag),
    }
}
