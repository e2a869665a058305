//! An as-of join in the form of a table, into which the optimiser can push columns and filters.
//!
//! The table has one row for each row of the left side, with the nearest right row in time. It
//! takes only filters on the left side: one on the right would change which row is the nearest.
//! From those it derives filters that spare the right side rows that could not match anyway.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, Result, ScalarValue, internal_err, plan_err};
use datafusion::datasource::source_as_provider;
use datafusion::execution::{SessionState, SessionStateBuilder};
use datafusion::logical_expr::binary::comparison_coercion;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, Operator,
    TableProviderFilterPushDown, TableScan, TableType, binary_expr, cast, lit,
};
use datafusion::optimizer::push_down_filter::PushDownFilter;
use datafusion::optimizer::simplify_expressions::SimplifyExpressions;
use datafusion::optimizer::{Optimizer, OptimizerConfig};
use datafusion::physical_plan::ExecutionPlan;
use futures::future::BoxFuture;

use super::exec::AsOfJoinExec;
use super::merge::{MatchCondition, OutputColumn};
use super::rule::ExprPair;
use crate::source::{needs_outer_context, time_type};
use crate::sql::walk::WalkDyn;
use crate::sql::workarounds::types::CANONICAL_FLOAT;

#[derive(Debug)]
pub(super) struct AsOfTable {
    pub left: LogicalPlan,
    pub right: LogicalPlan,
    /// The columns of `right` that the statement sees.
    pub right_columns: Vec<Column>,
    /// The column of `right` that orders its rows of equal time.
    pub arrival: Option<Column>,
    pub keys: Vec<ExprPair>,
    pub times: ExprPair,
    pub condition: MatchCondition,
    /// The columns of the left side, then those of the right. Each has its index as its name.
    pub schema: SchemaRef,
}

/// The type of a column, whichever way it is encoded.
fn value_type(encoded: &DataType) -> &DataType {
    match encoded {
        DataType::Dictionary(_, values) => value_type(values),
        text if text.is_string() => &DataType::Utf8,
        other => other,
    }
}

/// The session that plans the sides. The physical optimiser sees them later as parts of the whole
/// plan, and must not see them twice: it would take a merge that carries a limit for one that it
/// may remove.
fn without_physical_rules(session: &dyn Session) -> Result<SessionState> {
    let Some(state) = session.as_any().downcast_ref::<SessionState>() else {
        return internal_err!("an as-of join needs the state of its session");
    };
    let builder = SessionStateBuilder::new_from_existing(state.clone());
    Ok(builder.with_physical_optimizer_rules(Vec::new()).build())
}

/// The rows that a scan reads of the left side, if it is one of an as-of join. Its filters are
/// pushed down as far as they go.
pub(crate) fn left_rows(
    scan: &TableScan,
    config: &dyn OptimizerConfig,
) -> Result<Option<LogicalPlan>> {
    let Ok(provider) = source_as_provider(&scan.source) else { return Ok(None) };
    let Some(join) = provider.downcast_ref::<AsOfTable>() else { return Ok(None) };
    let mut rows = LogicalPlanBuilder::from(join.left.clone());
    if let Some(filter) =
        conjunction(scan.filters.iter().filter_map(|filter| join.left_filter(filter)))
    {
        rows = rows.filter(filter)?;
    }
    let optimizer = Optimizer::with_rules(vec![
        Arc::new(SimplifyExpressions::new()),
        Arc::new(PushDownFilter::new()),
    ]);
    optimizer.optimize(rows.build()?, config, |_, _| {}).map(Some)
}

impl TableProvider for AsOfTable {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }

    fn table_type(&self) -> TableType {
        TableType::View
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        let support = |filter: &&Expr| match self.left_filter(filter) {
            Some(_) if !filter.is_volatile() && !needs_outer_context(filter) => {
                TableProviderFilterPushDown::Exact
            }
            _ => TableProviderFilterPushDown::Unsupported,
        };
        Ok(filters.iter().map(support).collect())
    }

    /// This is not an `async fn`, for which rustc takes seconds to prove that the expressions are
    /// `Send`.
    fn scan<
        'table: 'future,
        'session: 'future,
        'projection: 'future,
        'filters: 'future,
        'future,
    >(
        &'table self,
        state: &'session dyn Session,
        projection: Option<&'projection Vec<usize>>,
        filters: &'filters [Expr],
        _: Option<usize>,
    ) -> BoxFuture<'future, Result<Arc<dyn ExecutionPlan>>> {
        self.boxed_join(state, projection, filters)
    }
}

impl AsOfTable {
    /// Boxes the future under a single lifetime, with which rustc can reuse its proofs of `Send`.
    fn boxed_join<'a>(
        &'a self,
        state: &'a dyn Session,
        projection: Option<&'a Vec<usize>>,
        filters: &'a [Expr],
    ) -> BoxFuture<'a, Result<Arc<dyn ExecutionPlan>>> {
        Box::pin(self.join(state, projection, filters))
    }

    async fn join(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let mut left = SideRequest::default();
        let mut right = SideRequest::default();
        for filter in filters.iter().filter_map(|filter| self.left_filter(filter)) {
            right.filters.extend(self.implied_right_filter(&filter));
            left.filters.push(filter);
        }
        let columns = self.request_columns(projection, &mut left, &mut right);
        self.request_sort_keys(&mut left, &mut right)?;
        let mut condition = self.condition;
        if let Some(arrival) = &self.arrival {
            condition.arrival = Some(right.add_column(arrival.clone()));
        }

        let left = left.plan(&self.left)?;
        let right = right.plan(&self.right)?;
        let schema = match projection {
            Some(projection) => Arc::new(self.schema.project(projection)?),
            None => self.schema.clone(),
        };

        let state = without_physical_rules(state)?;
        let left = state.create_physical_plan(&left).await?;
        let right = state.create_physical_plan(&right).await?;
        Ok(Arc::new(AsOfJoinExec::new([left, right], self.keys.len(), columns, schema, condition)))
    }

    /// Requests each projected column from its side, and returns where the merge will find them.
    fn request_columns(
        &self,
        projection: Option<&Vec<usize>>,
        left: &mut SideRequest,
        right: &mut SideRequest,
    ) -> Vec<OutputColumn> {
        let every_column = (0..self.schema.fields().len()).collect();
        let left_width = self.left.schema().fields().len();
        let mut outputs = Vec::new();
        for &index in projection.unwrap_or(&every_column) {
            if index < left_width {
                let column = self.left.schema().qualified_field(index).into();
                outputs.push(OutputColumn::Left(left.add_column(column)));
            } else {
                let column = self.right_columns[index - left_width].clone();
                outputs.push(OutputColumn::Right(right.add_column(column)));
            }
        }
        outputs
    }

    /// The merge needs each key in one type on both sides, and the times in [`time_type`].
    fn request_sort_keys(&self, left: &mut SideRequest, right: &mut SideRequest) -> Result<()> {
        for key in &self.keys {
            let left_type = key.left.get_type(self.left.schema())?;
            let right_type = key.right.get_type(self.right.schema())?;
            let Some(common_type) = comparison_coercion(&left_type, &right_type) else {
                return plan_err!("{} and {} cannot be compared", key.left, key.right);
            };
            left.sort_keys.push(comparable(&key.left, &common_type));
            right.sort_keys.push(comparable(&key.right, &common_type));
        }
        left.sort_keys.push(cast(self.times.left.clone(), time_type()));
        right.sort_keys.push(cast(self.times.right.clone(), time_type()));
        Ok(())
    }

    /// Translates a filter on the join to one on its left side. `None` if it reads a right column.
    fn left_filter(&self, filter: &Expr) -> Option<Expr> {
        let left_columns = self.left.schema().columns();
        replace_columns(filter, |column| {
            let index: usize = column.name.parse().ok()?;
            left_columns.get(index).cloned().map(Expr::Column)
        })
    }

    /// The filter on the right side that a filter on the keys or the time of the left implies.
    fn implied_right_filter(&self, left_filter: &Expr) -> Option<Expr> {
        if left_filter.any_column_refs()
            && let Some(filter) = replace_columns(left_filter, |column| self.right_key(column))
        {
            return Some(filter);
        }
        self.implied_time_bound(left_filter)
    }

    /// The key of the right side that can stand in for a column of the left.
    fn right_key(&self, left_column: &Column) -> Option<Expr> {
        let left_column = Expr::Column(left_column.clone());
        let key = self.keys.iter().find(|key| key.left == left_column)?;
        // Equal values of different types may differ in a function, as 1 and 1.0 do in their text.
        let left_type = key.left.get_type(self.left.schema()).ok()?;
        let right_type = key.right.get_type(self.right.schema()).ok()?;
        (value_type(&left_type) == value_type(&right_type)).then(|| key.right.clone())
    }

    /// The bound on the right time that follows from a constant bound on the left time.
    fn implied_time_bound(&self, left_filter: &Expr) -> Option<Expr> {
        let Expr::BinaryExpr(BinaryExpr { left, op, right: bound }) = left_filter else {
            return None;
        };
        if **left != self.times.left || !bound.column_refs().is_empty() {
            return None;
        }
        let is_upper = match op {
            Operator::Lt | Operator::LtEq => true,
            Operator::Gt | Operator::GtEq => false,
            _ => return None,
        };
        let time = self.times.right.clone();
        let bound = Expr::clone(bound);

        // A backward match is never later than its left row, and a forward match never earlier.
        if is_upper != self.condition.is_forward {
            return Some(binary_expr(time, *op, bound));
        }
        // In the direction of the search, only the tolerance bounds the right side.
        let max_gap = lit(ScalarValue::new_interval_mdn(0, 0, self.condition.max_gap?));
        Some(if is_upper { time.lt_eq(bound + max_gap) } else { time.gt_eq(bound - max_gap) })
    }
}

/// Casts a key for the merge. That compares bits, in which -0.0 differs from 0, so floats are made
/// canonical.
fn comparable(key: &Expr, ty: &DataType) -> Expr {
    let key = cast(key.clone(), ty.clone());
    if ty.is_floating() { CANONICAL_FLOAT.call([key]) } else { key }
}

/// What the merge needs of one side.
#[derive(Default)]
struct SideRequest {
    filters: Vec<Expr>,
    columns: Vec<Column>,
    /// The keys of the join, then the time.
    sort_keys: Vec<Expr>,
}

impl SideRequest {
    /// Adds a column, and returns its index in the side's batches.
    fn add_column(&mut self, column: Column) -> usize {
        self.columns.push(column);
        self.columns.len() - 1
    }

    /// A plan that returns the columns, followed by the sort keys.
    fn plan(self, side: &LogicalPlan) -> Result<LogicalPlan> {
        let mut plan = LogicalPlanBuilder::from(side.clone());
        if let Some(filter) = conjunction(self.filters) {
            plan = plan.filter(filter)?;
        }
        let outputs = self.columns.into_iter().map(Expr::Column).chain(self.sort_keys);
        let outputs = outputs.enumerate().map(|(index, expr)| expr.alias(index.to_string()));
        plan.project(outputs.collect::<Vec<_>>())?.build()
    }
}

/// Replaces all columns of an expression. `None` if one of them has no replacement.
fn replace_columns(expr: &Expr, replacement: impl Fn(&Column) -> Option<Expr>) -> Option<Expr> {
    let replaced = expr.clone().transform_up_dyn(|part| {
        let Expr::Column(column) = &part else { return Ok(Transformed::no(part)) };
        match replacement(column) {
            Some(replacement) => Ok(Transformed::yes(replacement)),
            None => plan_err!("the column has no replacement"),
        }
    });
    replaced.data().ok()
}
