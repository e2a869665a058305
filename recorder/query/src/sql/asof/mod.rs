//! `ASOF JOIN`: joins each row with the last row of another table at or before its time, or the first at or after it.
//!
//! `rewrite` turns it into a LEFT JOIN whose condition calls [`ASOF`]. Here such a join becomes a table provider, so that the planner
//! pushes columns and filters into it. `merge` reads both sides once, in order.

mod merge;

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Column, Result, ScalarValue, plan_err};
use datafusion::datasource::provider_as_source;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::binary::comparison_coercion;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::utils::{conjunction, split_conjunction};
use datafusion::logical_expr::{
    BinaryExpr, ColumnarValue, Expr, ExprSchemable, Join, LogicalPlan, LogicalPlanBuilder,
    Operator, ScalarFunctionArgs, ScalarUDFImpl, Signature, TableProviderFilterPushDown, TableType,
    Volatility, binary_expr, cast, lit,
};
use datafusion::physical_plan::ExecutionPlan;
use futures::future::BoxFuture;

use merge::{AsOfJoinExec, Condition, Side};

use crate::source::{needs_outer_context, time_type};
use crate::sql::{events, interval};

/// The function that marks the condition on times.
pub(crate) const ASOF: &str = "asof";

pub(crate) const USAGE: &str = "write ASOF JOIN b MATCH_CONDITION (a.time >= b.time) ON a.pump = b.pump; rows that are too old are left out \
                   with AND a.time - b.time <= INTERVAL '10 minutes' in MATCH_CONDITION";

pub(crate) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    let signature = Signature::any(1, Volatility::Immutable);
    registry.register_udf(Arc::new(Mark { signature }.into())).map(drop)
}

/// Wraps the time condition until the join is planned.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Mark {
    signature: Signature,
}

impl ScalarUDFImpl for Mark {
    fn name(&self) -> &str {
        ASOF
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        plan_err!("{ASOF} is not a callable function: {USAGE}")
    }
}

/// Replaces the marked joins of a plan.
pub(crate) fn join(plan: LogicalPlan) -> Result<LogicalPlan> {
    let joined = plan.transform_up_with_subqueries(|node| match node {
        LogicalPlan::Join(own) if own.filter.as_ref().is_some_and(has_mark) => {
            AsOf::plan(own).map(Transformed::yes)
        }
        other => Ok(Transformed::no(other)),
    })?;
    Ok(joined.data)
}

fn has_mark(filter: &Expr) -> bool {
    split_conjunction(filter).iter().any(|condition| marked(condition).is_some())
}

fn marked(condition: &Expr) -> Option<&Expr> {
    match condition {
        Expr::ScalarFunction(ScalarFunction { func, args }) if func.name() == ASOF => args.first(),
        _ => None,
    }
}

#[derive(Debug)]
struct AsOf {
    left: LogicalPlan,
    right: LogicalPlan,
    keys: Vec<(Expr, Expr)>,
    times: (Expr, Expr),
    condition: Condition,
    /// The columns of both sides, named by index.
    schema: SchemaRef,
}

impl AsOf {
    fn plan(own: Join) -> Result<LogicalPlan> {
        let (left, right) = (own.left.as_ref().clone(), own.right.as_ref().clone());
        let sides = |one: &Expr, other: &Expr| {
            let (one, other) = (one.clone(), other.clone());
            match () {
                () if is_of(&one, &left) && is_of(&other, &right) => Some((one, other)),
                () if is_of(&other, &left) && is_of(&one, &right) => Some((other, one)),
                () => None,
            }
        };
        let (mut keys, mut times, mut matching) = (own.on.clone(), None, Condition::default());
        for condition in own.filter.iter().flat_map(split_conjunction) {
            let Some(condition) = marked(condition) else {
                let pair = match condition {
                    Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
                        sides(left, right)
                    }
                    _ => None,
                };
                match pair {
                    Some(pair) => keys.push(pair),
                    None => {
                        return plan_err!(
                            "ON of an ASOF JOIN takes equal columns only, not {condition}"
                        );
                    }
                }
                continue;
            };
            for part in split_conjunction(condition) {
                let Expr::BinaryExpr(BinaryExpr { left: one, op, right: other }) = part else {
                    return plan_err!("{part} is not a time condition: {USAGE}");
                };
                let span = match (&**one, op, interval(other)) {
                    (Expr::BinaryExpr(it), Operator::LtEq, Some(span))
                        if it.op == Operator::Minus =>
                    {
                        Some((sides(&it.left, &it.right), span))
                    }
                    _ => None,
                };
                let found = match op {
                    Operator::GtEq | Operator::Gt | Operator::LtEq | Operator::Lt => {
                        sides(one, other)
                    }
                    _ => None,
                };
                match (span, found) {
                    (Some((Some(_), span)), _) => matching.max_gap = Some(span),
                    (None, Some(found)) if times.is_none() => {
                        let is_less = matches!(op, Operator::LtEq | Operator::Lt);
                        matching.is_forward = is_less == (found.0 == **one);
                        times = Some(found);
                        matching.is_strict = matches!(op, Operator::Gt | Operator::Lt);
                    }
                    _ => {
                        return plan_err!(
                            "MATCH_CONDITION takes one comparison of the two times, and a tolerance with <= and an interval without months: {USAGE}"
                        );
                    }
                }
            }
        }
        let Some(times) = times else { return plan_err!("ASOF JOIN needs both times: {USAGE}") };
        for (time, plan) in [(&times.0, &left), (&times.1, &right)] {
            if !matches!(time.get_type(plan.schema())?, DataType::Timestamp(..)) {
                return plan_err!("{time} is not a time: {USAGE}");
            }
        }
        let fields = own.schema.fields().iter().enumerate();
        let fields =
            fields.map(|(at, it)| Field::new(at.to_string(), it.data_type().clone(), true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let table = Self { left, right, keys, times, condition: matching, schema };
        let names = own.schema.iter().enumerate().map(|(at, (table, field))| {
            Expr::Column(Column::new(Some(ASOF), at.to_string()))
                .alias_qualified(table.cloned(), field.name())
        });
        LogicalPlanBuilder::scan(ASOF, provider_as_source(Arc::new(table)), None)?
            .project(names.collect::<Vec<_>>())?
            .build()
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
            self.keys.iter().find(is_it).map(|key| key.1.clone())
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

/// Whether an expression refers to the columns of this plan alone.
fn is_of(expr: &Expr, plan: &LogicalPlan) -> bool {
    let columns = expr.column_refs();
    !columns.is_empty() && columns.into_iter().all(|column| plan.schema().has_column(column))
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
            left_keys.push(cast(one.clone(), kind.clone()));
            right_keys.push(cast(other.clone(), kind));
        }
        left_keys.push(cast(self.times.0.clone(), time_type()));
        right_keys.push(cast(self.times.1.clone(), time_type()));
        let named = |plan: &LogicalPlan, places: Vec<usize>| -> Vec<Column> {
            places.into_iter().map(|at| plan.schema().qualified_field(at).into()).collect()
        };
        let (wider, arrival) = events::with_arrivals(&self.right, &self.times.1)?;
        let condition =
            Condition { arrival: arrival.as_ref().map(|_| right.len()), ..self.condition };
        let left = side(&self.left, own, named(&self.left, left), left_keys)?;
        let right = [named(&self.right, right), Vec::from_iter(arrival)].concat();
        let right = side(&wider, across, right, right_keys)?;
        let schema = match projection {
            Some(projection) => Arc::new(self.schema.project(projection)?),
            None => self.schema.clone(),
        };
        let left = state.create_physical_plan(&left).await?;
        let right = state.create_physical_plan(&right).await?;
        Ok(Arc::new(AsOfJoinExec::new([left, right], self.keys.len(), columns, schema, condition)))
    }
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
