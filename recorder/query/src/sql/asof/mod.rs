//! `ASOF JOIN`: joins each row with the last row of another table at or before its time, or the first at or after it.
//!
//! `rewrite` turns it into a LEFT JOIN whose condition calls [`ASOF`]. Here such a join becomes a table provider, so that the planner
//! pushes columns and filters into it. `merge` reads both sides once, in order.

pub(crate) mod mark;
mod merge;
mod rule;

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Column, Result, ScalarValue, internal_err, plan_err};
use datafusion::datasource::provider_as_source;
use datafusion::execution::{SessionState, SessionStateBuilder};
use datafusion::logical_expr::binary::comparison_coercion;
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{
    BinaryExpr, Expr, ExprSchemable, Join, JoinType, LogicalPlan, LogicalPlanBuilder, Operator,
    TableProviderFilterPushDown, TableType, binary_expr, cast, lit, when,
};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::prelude::SessionConfig;
use futures::future::BoxFuture;

use mark::has_mark;
pub(crate) use mark::{ASOF, USAGE, register};
pub(crate) use merge::AsOfJoinExec;
use merge::{Condition, Side};
use rule::MatchRule;

use crate::source::{needs_outer_context, time_type};
use crate::sql::events;
use crate::sql::workarounds::types::CANONICAL_FLOAT;

/// DataFusion lets rows that are partitioned by some of an operator's keys pass as partitioned by all, except for its own joins. The rows
/// of our two sides would then not meet.
pub(crate) fn configure(mut config: SessionConfig) -> SessionConfig {
    config.options_mut().optimizer.subset_repartition_threshold = usize::MAX;
    config
}

/// Replaces the marked joins of a plan.
pub(crate) fn join(plan: LogicalPlan) -> Result<LogicalPlan> {
    replace_joins(plan, &mut 0)
}

/// Goes from the top down, since the arrival numbers of a side cannot be passed up through a join that is replaced already.
fn replace_joins(plan: LogicalPlan, added_columns: &mut usize) -> Result<LogicalPlan> {
    let joined = plan.transform_down_with_subqueries(|node| match node {
        LogicalPlan::Join(own) if own.filter.as_ref().is_some_and(has_mark) => {
            AsOf::plan(own, added_columns).map(Transformed::yes)
        }
        other => Ok(Transformed::no(other)),
    })?;
    Ok(joined.data)
}

#[derive(Debug)]
struct AsOf {
    left: LogicalPlan,
    right: LogicalPlan,
    /// The columns of `right` that the statement sees.
    right_columns: Vec<Column>,
    /// The column of `right` that orders its rows of equal time.
    arrival: Option<Column>,
    keys: Vec<(Expr, Expr)>,
    times: (Expr, Expr),
    condition: Condition,
    /// The columns of both sides, named by index.
    schema: SchemaRef,
}

impl AsOf {
    fn plan(join: Join, added_columns: &mut usize) -> Result<LogicalPlan> {
        if !LogicalPlan::Join(join.clone()).all_out_ref_exprs().is_empty() {
            return plan_err!(
                "an ASOF JOIN cannot refer to an outer query: put that condition in WHERE, after the join"
            );
        }
        let MatchRule { keys, times, condition, checks } = MatchRule::of(&join)?;
        let has_match = times.1.clone().is_not_null();
        let (right, arrival) =
            events::with_arrivals(&join.right, &times.1, "joined arrival", added_columns)?;
        let fields = join.schema.fields().iter().enumerate();
        let fields =
            fields.map(|(at, it)| Field::new(at.to_string(), it.data_type().clone(), true));
        let table = Self {
            left: replace_joins(LogicalPlan::clone(&join.left), added_columns)?,
            right: replace_joins(right, added_columns)?,
            right_columns: join.right.schema().columns(),
            arrival,
            keys,
            times,
            condition,
            schema: Arc::new(Schema::new(fields.collect::<Vec<_>>())),
        };
        let names = join.schema.iter().enumerate().map(|(at, (table, field))| {
            Expr::Column(Column::new(Some(ASOF), at.to_string()))
                .alias_qualified(table.cloned(), field.name())
        });
        let rows = LogicalPlanBuilder::scan(ASOF, provider_as_source(Arc::new(table)), None)?
            .project(names.collect::<Vec<_>>())?;
        let check = conjunction(checks);
        if join.join_type == JoinType::Inner {
            return rows.filter(check.into_iter().fold(has_match, Expr::and))?.build();
        }
        match check {
            Some(check) => rows.project(columns_if_matched(&join, &check)?)?.build(),
            None => rows.build(),
        }
    }

    /// Translates a filter on the join to one on its left side, if possible.
    fn own(&self, filter: &Expr) -> Option<Expr> {
        let columns = self.left.schema().columns();
        let own = filter.clone().transform(|expr| match &expr {
            Expr::Column(column) => {
                let own = column.name.parse().ok().and_then(|at: usize| columns.get(at));
                match own {
                    Some(own) => Ok(Transformed::yes(Expr::Column(own.clone()))),
                    None => plan_err!("the column is on the right side"),
                }
            }
            _ => Ok(Transformed::no(expr)),
        });
        own.ok().map(|own| own.data)
    }

    /// The filter on the right side that a filter on the left implies.
    fn across(&self, own: &Expr) -> Option<Expr> {
        let columns = own.column_refs();
        let key = |column: &Column| {
            let is_it = |key: &&(Expr, Expr)| key.0 == Expr::Column(column.clone());
            let (left, right) = self.keys.iter().find(is_it)?;
            // Equal values of different types may differ in a function, as 1 and 1.0 do in their text.
            let left_type = left.get_type(self.left.schema()).ok()?;
            let right_type = right.get_type(self.right.schema()).ok()?;
            (value_type(&left_type) == value_type(&right_type)).then(|| right.clone())
        };
        if !columns.is_empty() && columns.iter().all(|column| key(column).is_some()) {
            let there = own.clone().transform(|expr| match &expr {
                Expr::Column(column) => {
                    Ok(key(column).map_or(Transformed::no(expr), Transformed::yes))
                }
                _ => Ok(Transformed::no(expr)),
            });
            return there.ok().map(|there| there.data);
        }
        let Expr::BinaryExpr(BinaryExpr { left, op, right }) = own else { return None };
        if **left != self.times.0 || !right.column_refs().is_empty() {
            return None;
        }
        let is_upper = match op {
            Operator::Lt | Operator::LtEq => true,
            Operator::Gt | Operator::GtEq => false,
            _ => return None,
        };
        let (time, bound) = (self.times.1.clone(), (**right).clone());
        if is_upper != self.condition.is_forward {
            return Some(binary_expr(time, *op, bound));
        }
        // In the direction of the search, only the tolerance bounds the right side.
        let max_gap = lit(ScalarValue::new_interval_mdn(0, 0, self.condition.max_gap?));
        Some(if is_upper { time.lt_eq(bound + max_gap) } else { time.gt_eq(bound - max_gap) })
    }
}

/// The type of a column, whichever way it is encoded.
fn value_type(encoded: &DataType) -> &DataType {
    match encoded {
        DataType::Dictionary(_, values) => value_type(values),
        text if text.is_string() => &DataType::Utf8,
        other => other,
    }
}

/// The columns of a join. Those of the right side are NULL unless the match passes a check.
fn columns_if_matched(join: &Join, check: &Expr) -> Result<Vec<Expr>> {
    let mut columns: Vec<Expr> = join.left.schema().columns().into_iter().map(Expr::from).collect();
    for column in join.right.schema().columns() {
        let value = when(check.clone(), column.clone().into()).end()?;
        columns.push(value.alias_qualified(column.relation, column.name));
    }
    Ok(columns)
}

/// The session that plans the sides. The physical optimiser sees them later as parts of the whole plan, and must not see them twice: it
/// would take a merge that carries a limit for one that it may remove.
fn without_physical_rules(session: &dyn Session) -> Result<SessionState> {
    let Some(state) = session.as_any().downcast_ref::<SessionState>() else {
        return internal_err!("an as-of join needs the state of its session");
    };
    let builder = SessionStateBuilder::new_from_existing(state.clone());
    Ok(builder.with_physical_optimizer_rules(Vec::new()).build())
}

impl TableProvider for AsOf {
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
        let support = |filter: &&Expr| match self.own(filter) {
            Some(_) if !filter.is_volatile() && !needs_outer_context(filter) => {
                TableProviderFilterPushDown::Exact
            }
            _ => TableProviderFilterPushDown::Unsupported,
        };
        Ok(filters.iter().map(support).collect())
    }

    /// Not an `async fn`, for which rustc takes seconds to prove that the expressions are `Send`.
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

impl AsOf {
    /// With a single lifetime, rustc can reuse its proofs.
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
        let own: Vec<Expr> = filters.iter().filter_map(|filter| self.own(filter)).collect();
        let across = own.iter().filter_map(|own| self.across(own)).collect::<Vec<_>>();
        let all = (0..self.schema.fields().len()).collect();
        let (mut left, mut right, mut columns) = (Vec::new(), Vec::new(), Vec::new());
        let first = self.left.schema().fields().len();
        for at in projection.unwrap_or(&all) {
            let (side, place): (fn(usize) -> Side, _) = match at.checked_sub(first) {
                None => (Side::Left, (&mut left, *at)),
                Some(at) => (Side::Right, (&mut right, at)),
            };
            columns.push(side(place.0.len()));
            place.0.push(place.1);
        }
        // Keys need one type on both sides, and times need ours.
        let (mut left_keys, mut right_keys) = (Vec::new(), Vec::new());
        for (one, other) in &self.keys {
            let own = one.get_type(self.left.schema())?;
            let theirs = other.get_type(self.right.schema())?;
            let Some(kind) = comparison_coercion(&own, &theirs) else {
                return plan_err!("{one} and {other} cannot be compared");
            };
            left_keys.push(comparable(one, &kind));
            right_keys.push(comparable(other, &kind));
        }
        left_keys.push(cast(self.times.0.clone(), time_type()));
        right_keys.push(cast(self.times.1.clone(), time_type()));
        let condition =
            Condition { arrival: self.arrival.as_ref().map(|_| right.len()), ..self.condition };
        let left = left.into_iter().map(|at| self.left.schema().qualified_field(at).into());
        let left = side(&self.left, own, left.collect(), left_keys)?;
        let right = right.into_iter().map(|at| self.right_columns[at].clone());
        let right =
            side(&self.right, across, right.chain(self.arrival.clone()).collect(), right_keys)?;
        let schema = match projection {
            Some(projection) => Arc::new(self.schema.project(projection)?),
            None => self.schema.clone(),
        };
        let state = without_physical_rules(state)?;
        let left = state.create_physical_plan(&left).await?;
        let right = state.create_physical_plan(&right).await?;
        Ok(Arc::new(AsOfJoinExec::new([left, right], self.keys.len(), columns, schema, condition)))
    }
}

/// The merge compares the bits of its keys, in which -0.0 differs from 0.
fn comparable(key: &Expr, kind: &DataType) -> Expr {
    let key = cast(key.clone(), kind.clone());
    if kind.is_floating() { CANONICAL_FLOAT.call([key]) } else { key }
}

/// The needed columns of one side, followed by its keys and its time.
fn side(
    plan: &LogicalPlan,
    filters: Vec<Expr>,
    columns: Vec<Column>,
    keys: Vec<Expr>,
) -> Result<LogicalPlan> {
    let wanted = columns.into_iter().map(Expr::Column).chain(keys);
    let wanted = wanted.enumerate().map(|(at, expr)| expr.alias(at.to_string()));
    let mut plan = LogicalPlanBuilder::from(plan.clone());
    if let Some(filter) = conjunction(filters) {
        plan = plan.filter(filter)?;
    }
    plan.project(wanted.collect::<Vec<_>>())?.build()
}
