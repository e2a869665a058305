//! Lets `sum` and `avg` of intervals pass DataFusion's checks of types, until `span_aggregates` replaces them.
//!
//! Shortcuts and rollups recognise the session's own functions, so the stand-in is left only in calls on intervals.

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
    TypeSignature, WindowFunctionDefinition,
};
use datafusion::sql::parser::Statement;

use super::coalesced_text;
use super::interval_order::is_interval;
use crate::sql::hidden::rewrite_expressions;
use crate::sql::temporal::span::INTERVAL;
use crate::sql::workarounds::inspect::input_schema;

/// Plans a statement. The types of arguments are not known before, so only one that fails is planned again with stand-ins.
pub(crate) async fn statement_to_plan(
    state: &SessionState,
    statement: Statement,
) -> Result<LogicalPlan> {
    if let Ok(plan) = state.statement_to_plan(statement.clone()).await {
        return Ok(plan);
    }
    let mut lenient = state.clone();
    for name in ["sum", "avg"] {
        lenient.register_udaf(StandIn::wrap(state.udaf(name)?))?;
    }
    lenient.register_udf(Arc::new(coalesced_text::STAND_IN.function()))?;
    let plan = lenient.statement_to_plan(statement).await?;
    let restored = plan.transform_up_with_subqueries(|node| {
        let schema = merge_schema(&node.inputs());
        rewrite_expressions(node, |expr| {
            restore(expr, &schema).transform_data(|expr| coalesced_text::restore(expr, &schema))
        })
    });
    restored.data()
}

/// Removes the stand-in from a call on other values than intervals.
fn restore(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    if let Some((function, argument)) = aggregate_call(&mut expr)
        && let Some(original) = original_of(function).cloned()
        && !is_interval(argument, schema)
    {
        *function = original;
        return Transformed::yes(expr);
    }
    Transformed::no(expr)
}

/// Adds the stand-in where an argument was planned as a duration and has become an interval, as a `CASE` of both does.
pub(super) fn correct(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let has_interval =
        aggregate_call(&mut expr).is_some_and(|(_, argument)| is_interval(argument, schema));
    if has_interval
        && expr.get_type(schema).is_err()
        && let Some((function, _)) = aggregate_call(&mut expr)
    {
        *function = StandIn::wrap(function.clone());
        return Transformed::yes(expr);
    }
    Transformed::no(expr)
}

/// Does the same for the calls of a node, whose input may be a union of durations and intervals.
pub(crate) fn admit_interval_sums(node: LogicalPlan) -> Result<LogicalPlan> {
    if !matches!(node, LogicalPlan::Aggregate(_) | LogicalPlan::Window(_)) {
        return Ok(node);
    }
    let schema = input_schema(&node);
    rewrite_expressions(node, |expr| Ok(correct(expr, &schema))).data()
}

/// The function that a stand-in stands for.
pub(super) fn original_of(function: &AggregateUDF) -> Option<&Arc<AggregateUDF>> {
    function.inner().downcast_ref::<StandIn>().map(|stand_in| &stand_in.original)
}

/// The function and the only argument of an aggregate, over a group or a frame.
pub(super) fn aggregate_call(expr: &mut Expr) -> Option<(&mut Arc<AggregateUDF>, &mut Expr)> {
    let (function, arguments) = match expr {
        Expr::AggregateFunction(call) => (&mut call.func, &mut call.params.args),
        Expr::WindowFunction(call) => match &mut call.fun {
            WindowFunctionDefinition::AggregateUDF(function) => (function, &mut call.params.args),
            WindowFunctionDefinition::WindowUDF(_) => return None,
        },
        _ => return None,
    };
    let [argument] = &mut arguments[..] else { return None };
    Some((function, argument))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct StandIn {
    original: Arc<AggregateUDF>,
    signature: Signature,
}

impl StandIn {
    fn wrap(original: Arc<AggregateUDF>) -> Arc<AggregateUDF> {
        let Signature { type_signature, volatility, .. } = original.signature().clone();
        let signature = Signature::one_of(
            vec![type_signature, TypeSignature::Exact(vec![INTERVAL])],
            volatility,
        );
        Arc::new(Self { original, signature }.into())
    }
}

impl AggregateUDFImpl for StandIn {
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
