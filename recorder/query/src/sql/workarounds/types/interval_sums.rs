//! Lets `sum` and `avg` of intervals pass DataFusion's checks of types.
//!
//! Such a call gets a *stand-in*: a function of the same name that also accepts intervals, but
//! cannot be computed. `span_aggregates` replaces it later. Shortcuts and rollups recognise the
//! session's own functions, so the stand-in is left only in calls on intervals.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result, internal_err};
use datafusion::execution::SessionState;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{
    Accumulator, AggregateUDF, AggregateUDFImpl, Expr, ExprSchemable, LogicalPlan, Signature,
    TypeSignature,
};
use datafusion::sql::parser::Statement;

use super::aggregate_calls::unary_aggregate_mut;
use super::coalesced_text;
use super::interval_order::is_interval;
use crate::sql::hidden::rewrite_expressions;
use crate::sql::limits::Cancellation;
use crate::sql::temporal::span::INTERVAL;
use crate::sql::walk::transform_up_with_subqueries;
use crate::sql::workarounds::inspect::input_schema;

/// Plans a statement. The types of arguments are not known before, so only one that fails is
/// planned again with stand-ins.
pub(crate) async fn statement_to_plan(
    state: &SessionState,
    statement: Statement,
) -> Result<LogicalPlan> {
    if let Ok(plan) = state.statement_to_plan(statement.clone()).await {
        return Ok(plan);
    }
    Cancellation::check()?;

    let mut lenient = state.clone();
    for name in ["sum", "avg"] {
        lenient.register_udaf(IntervalStandIn::wrap(state.udaf(name)?))?;
    }
    // `coalesce` of a time and a string needs the same second attempt.
    lenient.register_udf(Arc::new(coalesced_text::STAND_IN.function()))?;
    let plan = lenient.statement_to_plan(statement).await?;

    let restored = transform_up_with_subqueries(plan, |node| {
        let schema = merge_schema(&node.inputs());
        rewrite_expressions(node, |expr| {
            restore(expr, &schema).transform_data(|expr| coalesced_text::restore(expr, &schema))
        })
    });
    restored.data()
}

/// Removes the stand-in from a call on other values than intervals.
fn restore(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    if let Some((function, argument)) = unary_aggregate_mut(&mut expr)
        && let Some(original) = original_of(function).cloned()
        && !is_interval(argument, schema)
    {
        *function = original;
        return Transformed::yes(expr);
    }
    Transformed::no(expr)
}

/// Adds the stand-in where an argument was planned as a duration and has become an interval, as a
/// `CASE` of both does.
pub(super) fn correct(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let has_interval =
        unary_aggregate_mut(&mut expr).is_some_and(|(_, argument)| is_interval(argument, schema));
    if has_interval
        && expr.get_type(schema).is_err()
        && let Some((function, _)) = unary_aggregate_mut(&mut expr)
    {
        *function = IntervalStandIn::wrap(function.clone());
        return Transformed::yes(expr);
    }
    Transformed::no(expr)
}

/// Applies [`correct`] to the calls of a node, whose input may be a union of durations and
/// intervals.
pub(crate) fn admit_interval_sums(node: LogicalPlan) -> Result<LogicalPlan> {
    if !matches!(node, LogicalPlan::Aggregate(_) | LogicalPlan::Window(_)) {
        return Ok(node);
    }
    let schema = input_schema(&node);
    rewrite_expressions(node, |expr| Ok(correct(expr, &schema))).data()
}

/// The function that a stand-in stands for.
pub(super) fn original_of(function: &AggregateUDF) -> Option<&Arc<AggregateUDF>> {
    function.inner().downcast_ref::<IntervalStandIn>().map(|stand_in| &stand_in.original)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct IntervalStandIn {
    original: Arc<AggregateUDF>,
    signature: Signature,
}

impl IntervalStandIn {
    fn wrap(original: Arc<AggregateUDF>) -> Arc<AggregateUDF> {
        let Signature { type_signature, volatility, .. } = original.signature().clone();
        let signature = Signature::one_of(
            vec![type_signature, TypeSignature::Exact(vec![INTERVAL])],
            volatility,
        );
        Arc::new(Self { original, signature }.into())
    }
}

impl AggregateUDFImpl for IntervalStandIn {
    fn name(&self) -> &str {
        self.original.name()
    }

    fn aliases(&self) -> &[String] {
        self.original.aliases()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        if types == [INTERVAL] { Ok(INTERVAL) } else { self.original.return_type(types) }
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        internal_err!("{} of intervals was not replaced", self.name())
    }
}
