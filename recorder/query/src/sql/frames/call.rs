//! Marks the calls that the frame operator evaluates.
//!
//! An analyser rule wraps each window function that uses its frame in a [`FrameCall`]. DataFusion
//! then plans the partitions and sorts as for any aggregate, and `EvaluateFrames` finds the
//! wrappers in the physical plan.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef, IntervalMonthDayNano};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result, ScalarValue, internal_err, plan_err};
use datafusion::config::ConfigOptions;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::expr::{WindowFunction, WindowFunctionParams};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{
    Accumulator, AggregateUDFImpl, Expr, ExprSchemable, LogicalPlan, ReversedUDAF, Signature,
    Volatility, WindowFrameBound, WindowFunctionDefinition,
};
use datafusion::optimizer::AnalyzerRule;
use datafusion::physical_planner::is_window_frame_bound_valid;

use super::functions::FunctionKind;
use crate::sql::length;
use crate::sql::temporal::clock::zone_of;
use crate::sql::walk::{WalkDyn, map_expressions, transform_up_with_subqueries};

/// Puts a [`FrameCall`] in the place of each function that uses its frame. It runs after the
/// arguments have got their types.
#[derive(Debug)]
pub struct FrameCalls {
    kinds: Vec<(WindowFunctionDefinition, FunctionKind)>,
}

impl FrameCalls {
    /// The registry must have all functions in their final form, since calls are compared with
    /// them.
    pub fn new(registry: &dyn FunctionRegistry) -> Result<Self> {
        let mut kinds = Vec::new();
        for (name, kind) in FunctionKind::all() {
            let function = match kind {
                FunctionKind::Position { .. } => registry.udwf(name)?.into(),
                _ => registry.udaf(name)?.into(),
            };
            kinds.push((function, kind));
        }
        Ok(Self { kinds })
    }

    /// `None` for a window function that has no frame, or that is marked already.
    fn kind_of(&self, function: &WindowFunctionDefinition) -> Option<FunctionKind> {
        let known = self.kinds.iter().find(|(known, _)| known == function);
        match (known, function) {
            (Some((_, kind)), _) => Some(*kind),
            (None, WindowFunctionDefinition::AggregateUDF(aggregate)) => {
                let is_marked = aggregate.inner().downcast_ref::<FrameCall>().is_some();
                (!is_marked).then_some(FunctionKind::Other)
            }
            (None, WindowFunctionDefinition::WindowUDF(_)) => None,
        }
    }

    fn mark(&self, expr: Expr, schema: &DFSchema, number: usize) -> Result<Transformed<Expr>> {
        let Expr::WindowFunction(mut call) = expr else { return Ok(Transformed::no(expr)) };
        let WindowFunction { fun, params } = &mut *call;
        let Some(kind) = self.kind_of(fun) else {
            return Ok(Transformed::no(Expr::WindowFunction(call)));
        };
        if params.args.is_empty() {
            return plan_err!("{0} needs a value: write {0}(value) OVER (…)", fun.name());
        }

        simplify_intervals(params, schema)?;
        let has_filter = params.filter.is_some();
        if let Some(filter) = params.filter.take() {
            params.args.push(as_condition(*filter, schema)?);
        }

        let signature = Signature::variadic_any(Volatility::Immutable);
        let marked = FrameCall { function: fun.clone(), kind, has_filter, number, signature };
        *fun = WindowFunctionDefinition::AggregateUDF(Arc::new(marked.into()));
        Ok(Transformed::yes(Expr::WindowFunction(call)))
    }
}

impl AnalyzerRule for FrameCalls {
    fn name(&self) -> &str {
        "frame_calls"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        let mut number = 0;
        let marked = transform_up_with_subqueries(plan, |node| {
            let LogicalPlan::Window(window) = &node else { return Ok(Transformed::no(node)) };
            let schema = window.input.schema().clone();
            let names = NamePreserver::new(&node);
            map_expressions(node, |expr| {
                let name = names.save(&expr);
                number += 1;
                let marked = expr.transform_up_dyn(|expr| self.mark(expr, &schema, number))?;
                Ok(marked.update_data(|expr| name.restore(expr)))
            })
        });
        marked.data()
    }
}

fn as_condition(filter: Expr, schema: &DFSchema) -> Result<Expr> {
    match filter.get_type(schema)? {
        DataType::Boolean | DataType::Null => filter.cast_to(&DataType::Boolean, schema),
        _ => plan_err!("FILTER needs a condition, such as FILTER (WHERE size > 0)"),
    }
}

/// Where all days have 24 hours, states them in nanoseconds. Frames are then found without a
/// calendar, and `36 hours` is known to be longer than `1 day`.
fn simplify_intervals(params: &mut WindowFunctionParams, schema: &DFSchema) -> Result<()> {
    let Some(key) = params.order_by.first() else { return Ok(()) };
    let frame = &mut params.window_frame;
    let mut has_intervals = false;
    for bound in [&mut frame.start_bound, &mut frame.end_bound] {
        let (WindowFrameBound::Preceding(offset) | WindowFrameBound::Following(offset)) = bound
        else {
            continue;
        };
        has_intervals |= matches!(offset, ScalarValue::IntervalMonthDayNano(Some(_)));
        if let Some(nanoseconds) = length(offset)
            && has_equal_days(&key.expr.get_type(schema)?)?
        {
            let interval = IntervalMonthDayNano::new(0, 0, nanoseconds);
            *offset = ScalarValue::IntervalMonthDayNano(Some(interval));
        }
    }

    if has_intervals && !is_window_frame_bound_valid(frame) {
        return plan_err!(
            "a frame must not start after its end: after BETWEEN, write the earlier bound first, and both intervals in the same unit"
        );
    }
    Ok(())
}

/// Whether all days have 24 hours in the zone of a type, which holds for a fixed offset.
fn has_equal_days(key: &DataType) -> Result<bool> {
    Ok(zone_of(key)?.to_fixed_offset().is_ok())
}

/// A function over a frame.
///
/// DataFusion takes it for an aggregate of which it knows nothing. So it does not assume that the
/// results are sorted, as it wrongly does for `count`, `min` and `max`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct FrameCall {
    pub function: WindowFunctionDefinition,
    pub kind: FunctionKind,
    /// The last argument is the condition of `FILTER`. DataFusion's physical plan does not show its
    /// own.
    pub has_filter: bool,
    /// Keeps any two calls from being equal. DataFusion would move equal ones to a projection,
    /// which cannot compute them.
    number: usize,
    signature: Signature,
}

impl FrameCall {
    /// The function's own arguments.
    pub fn without_filter<'a, T>(&self, args: &'a [T]) -> &'a [T] {
        &args[..args.len() - usize::from(self.has_filter)]
    }
}

impl AggregateUDFImpl for FrameCall {
    fn name(&self) -> &str {
        self.function.name()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("the type of {} depends on the fields of its arguments", self.name())
    }

    fn return_field(&self, args: &[FieldRef]) -> Result<FieldRef> {
        self.function.return_field(self.without_filter(args), self.name())
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        internal_err!("{} has not got the frame operator", self.name())
    }

    /// A function that can run in the opposite order shares the sort of another window.
    fn reverse_expr(&self) -> ReversedUDAF {
        match self.kind {
            FunctionKind::Position { is_from_end } => {
                let kind = FunctionKind::Position { is_from_end: !is_from_end };
                ReversedUDAF::Reversed(Arc::new(Self { kind, ..self.clone() }.into()))
            }
            FunctionKind::TimeSeries | FunctionKind::ArgExtreme { .. } | FunctionKind::Other => {
                ReversedUDAF::NotSupported
            }
            _ => ReversedUDAF::Identical,
        }
    }
}
