//! Corrections of how DataFusion casts, compares and adds times, spans and decimals. A *span* is a
//! duration or an interval. *Coercion* is DataFusion's analyzer rule that casts operands to a
//! common type.
//!
//! They apply at three stages. What decides the type of a column is settled while the statement is
//! read, so that clients are told the right type. [`BeforeCoercion`] then gives operands their
//! types before DataFusion picks others, and [`AfterCoercion`] treats the operators that order,
//! group and sum.

mod aggregate_calls;
mod calendar_addition;
mod cast_kernels;
mod casts;
mod coalesced_text;
mod common_type;
mod decimal_rounding;
mod distinct_mean;
mod duration_patterns;
mod epoch;
mod float_keys;
mod float_order;
mod instants;
mod interval_order;
mod interval_sums;
mod negation;
mod operands;
mod span_aggregates;
mod span_kernels;
mod span_parts;
mod time_arithmetic;
mod unsigned_difference;

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result};
use datafusion::config::ConfigOptions;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::execution::{SessionState, SessionStateBuilder};
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::AnalyzerRule;
use datafusion::optimizer::analyzer::type_coercion::TypeCoercion;

pub(in crate::sql) use self::float_order::CANONICAL as CANONICAL_FLOAT;
pub(super) use self::interval_sums::admit_interval_sums;
pub(crate) use self::interval_sums::statement_to_plan;
pub(super) use self::operands::project_as;
use self::span_aggregates::SpanAggregates;
use super::function_shortcuts;
use super::inspect::input_schema;
use super::union_types::with_current_schema;
use crate::sql::hidden::{has_expression, rewrite_expressions};
use crate::sql::temporal::{patterns, time_text};
use crate::sql::walk::transform_up_with_subqueries;

/// Registers what the corrected plans call. Other recorders need these, too.
pub(crate) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    let kernels = [
        &calendar_addition::ADD,
        &cast_kernels::CAST,
        &cast_kernels::TRY_CAST,
        &decimal_rounding::TRUNCATE,
        &distinct_mean::MARK,
        &epoch::SECONDS,
        &float_order::CANONICAL,
        &interval_order::KEY,
        &interval_order::PACK,
        &interval_order::UNPACK,
        &interval_order::NULL_IF,
        &span_kernels::FIELD,
        &span_kernels::TOTAL,
        &span_parts::SECONDS,
        &time_arithmetic::ADD_TO_TIME_OF_DAY,
        &unsigned_difference::SUBTRACT,
    ];
    for kernel in kernels {
        registry.register_udf(Arc::new(kernel.function()))?;
    }
    instants::register(registry)?;
    registry.register_expr_planner(Arc::new(unsigned_difference::UnsignedDifference))?;
    registry.register_expr_planner(Arc::new(time_arithmetic::TimeArithmetic))
}

/// Adds what must be there when a session is built.
pub(crate) fn configure(builder: &mut SessionStateBuilder) {
    instants::use_utc(builder.config().get_or_insert_default().options_mut());
    let rules = &mut builder.analyzer().get_or_insert_default().rules;
    // Our rule goes just before coercion and no earlier: the rule before that matches the arguments
    // of `grouping` with the keys as they were written.
    let coercion = rules.iter().position(|rule| rule.name() == TypeCoercion::new().name());
    rules.insert(coercion.unwrap_or_default(), Arc::new(BeforeCoercion));
}

/// Adds what needs the session's final aggregate functions.
pub(crate) fn complete(state: &mut SessionState) -> Result<()> {
    let aggregates = SpanAggregates::new(state)?;
    state.add_analyzer_rule(Arc::new(AfterCoercion { aggregates }));
    Ok(())
}

/// Rewrites the nodes of a plan from its leaves up, and keeps the schemas above a change current.
fn rewrite_nodes(
    plan: LogicalPlan,
    rewrite: impl Fn(LogicalPlan) -> Result<Transformed<LogicalPlan>>,
) -> Result<LogicalPlan> {
    let mut has_changed = false;
    let rewritten = transform_up_with_subqueries(plan, |node| {
        let node = rewrite(node)?;
        // A union still has the types of its first branch.
        has_changed |= node.transformed || matches!(node.data, LogicalPlan::Union(_));
        if has_changed { with_current_schema(node.data).map(Transformed::yes) } else { Ok(node) }
    });
    rewritten.data()
}

/// The sides of an as-of join are analysed twice, so this rule and [`AfterCoercion`] must also be
/// right on a plan that they have already rewritten.
#[derive(Debug)]
struct BeforeCoercion;

impl AnalyzerRule for BeforeCoercion {
    fn name(&self) -> &str {
        "operand_types"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        rewrite_nodes(plan, |node| {
            // The filters of a scan have been corrected before they were pushed there.
            if matches!(node, LogicalPlan::TableScan(_)) {
                return Ok(Transformed::no(node));
            }
            let schema = input_schema(&node);
            rewrite_expressions(node, |expr| correct(expr, &schema))?
                .transform_data(operands::align_inputs)
        })
    }
}

/// Passes one expression through all corrections. One that has no type is left for DataFusion to
/// report.
fn correct(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    duration_patterns::check(&expr, schema)?;
    operands::align(expr, schema)?
        .transform_data(|expr| Ok(time_text::complete_cast(expr)))?
        .transform_data(|expr| Ok(casts::correct(expr, schema)))?
        .transform_data(|expr| Ok(calendar_addition::correct(expr, schema)))?
        .transform_data(|expr| Ok(negation::correct(expr, schema)))?
        .transform_data(|expr| Ok(span_parts::correct(expr, schema)))?
        .transform_data(|expr| Ok(patterns::translate(expr)))?
        .transform_data(|expr| Ok(epoch::correct(expr, schema)))?
        .transform_data(|expr| Ok(function_shortcuts::guard_date_part(expr)))?
        .transform_data(|expr| Ok(decimal_rounding::correct(expr, schema)))?
        .transform_data(|expr| Ok(distinct_mean::mark(expr, schema)))?
        .transform_data(|expr| Ok(interval_sums::correct(expr, schema)))?
        .transform_data(|expr| Ok(interval_order::order_call(expr, schema)))
}

/// Writes out the short forms of times in the texts that coercion has cast.
fn complete_coerced_times(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !has_expression(&node, time_text::is_cast_of_text)? {
        return Ok(Transformed::no(node));
    }
    rewrite_expressions(node, |expr| Ok(time_text::complete_cast(expr)))
}

/// Corrects the casts to dates that coercion has added.
fn correct_coerced_dates(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if matches!(node, LogicalPlan::TableScan(_)) || !has_expression(&node, casts::is_cast_to_date)?
    {
        return Ok(Transformed::no(node));
    }
    let schema = input_schema(&node);
    rewrite_expressions(node, |expr| {
        Ok(if casts::is_cast_to_date(&expr) {
            casts::correct(expr, &schema)
        } else {
            Transformed::no(expr)
        })
    })
}

#[derive(Debug)]
struct AfterCoercion {
    aggregates: SpanAggregates,
}

impl AnalyzerRule for AfterCoercion {
    fn name(&self) -> &str {
        "span_operators"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let plan = rewrite_nodes(plan, |node| {
            complete_coerced_times(node)?
                .transform_data(correct_coerced_dates)?
                .transform_data(interval_order::order_by_length)?
                .transform_data(|node| self.aggregates.correct(node))
        })?;
        // The steps above may put a projection on top of the node that they correct.
        rewrite_nodes(plan, float_order::correct)
    }
}
