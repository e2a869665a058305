//! Finds the signals in a statement's expressions, and makes these refer to held values.
//!
//! A *signal* is a value that changes within a series, usually a field. The sweep, which computes
//! totals, *holds* each signal from one reading to the next. So `volts * amps` has a value even if
//! the two never share a row: it becomes `"signal 0" * "signal 1"`.
//!
//! A *context* is an expression on held values that the statement groups or filters by. The sweep
//! returns *spans*, the pieces of time in which no context changes, with a column for each context.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Column, DFSchemaRef, ExprSchema, Result};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator, cast, when};

use super::call::TotalCall;
use super::lower::has_only_columns_of;
use crate::source::lists::list_type;
use crate::source::{needs_outer_context, time_type};
use crate::sql::series::measure::Course;
use crate::sql::series::plans::{column_named, contains, intern};
use crate::sql::series::sweep::{SPAN_TIME, SweptTotal, context_name, series_name, signal_name};
use crate::sql::series::trace::ReplayPurpose;
use crate::sql::walk::WalkDyn;

/// What is computed from each row, and then held.
#[derive(PartialEq)]
pub(super) struct Signal {
    pub expr: Expr,
    /// Which total the readings must give, if they are replayed from a rollup's summaries.
    pub purpose: ReplayPurpose,
}

/// An expression on held values, and the indices of the signals in it.
#[derive(PartialEq)]
pub(super) struct HeldExpr {
    pub expr: Expr,
    pub signals: Vec<usize>,
}

/// Collects the signals and contexts of one sweep. Their positions give the names of their columns.
pub(super) struct Signals {
    pub schema: DFSchemaRef,
    pub time: Expr,
    pub series: Vec<Expr>,
    /// Whether rollups stand in for expired rows. Only then does the purpose of a signal matter.
    pub reads_rollups: bool,
    pub all: Vec<Signal>,
    pub contexts: Vec<HeldExpr>,
}

impl Signals {
    pub fn new(schema: DFSchemaRef, time: Expr, series: Vec<Expr>) -> Self {
        Self { schema, time, series, reads_rollups: false, all: Vec::new(), contexts: Vec::new() }
    }

    /// The columns of an expression that change within a series, in order.
    pub fn fields_of<'e>(&self, expr: &'e Expr) -> Vec<&'e Column> {
        let mut fields = Vec::from_iter(expr.column_refs());
        fields.retain(|field| !self.series.iter().any(|key| key.try_as_col() == Some(field)));
        fields.sort();
        fields
    }

    /// Whether a condition says which readings of a value are valid, as `kwh > 0` does for `kwh`.
    pub fn is_guard(&self, condition: &Expr, value: &Expr) -> bool {
        let fields = self.fields_of(condition);
        !fields.is_empty()
            && fields == self.fields_of(value)
            && !contains(condition, &self.time)
            && !needs_outer_context(condition)
    }

    /// Restates an expression on rows as one on spans. Its largest parts without the time become
    /// contexts.
    pub fn on_spans(&mut self, expr: &Expr) -> Result<Expr> {
        let restated = expr.clone().transform_down_dyn(|part| {
            if part == self.time {
                let data_type = part.get_type(&self.schema)?;
                let time = column_named(SPAN_TIME);
                return Ok(replaced(if data_type == time_type() {
                    time
                } else {
                    cast(time, data_type)
                }));
            }

            let is_context = part.any_column_refs()
                && has_only_columns_of(&part, &self.schema)
                && !contains(&part, &self.time)
                && !needs_outer_context(&part);
            if !is_context {
                return Ok(Transformed::no(part));
            }
            let context = self.hold(part, ReplayPurpose::States)?;
            Ok(replaced(column_named(context_name(intern(&mut self.contexts, context)))))
        });
        restated.data()
    }

    /// Returns a call's description for the sweep, and its value in terms of held ones. A reading
    /// is valid only if it passes all `guards`.
    ///
    /// IMPORTANT: all contexts must be known by now, because a constant value takes their signals.
    pub fn total(&mut self, call: &TotalCall, mut guards: Vec<Expr>) -> Result<(SweptTotal, Expr)> {
        let course = call.measure.course;
        // A row without the value is no reading anyway.
        guards.retain(
            |guard| !matches!(guard, Expr::IsNotNull(operand) if operand.try_as_col().is_some()),
        );
        // A counter's invalid readings are left out at once, so that its neighbours outside the
        // range are valid ones.
        let drops_readings = course == Course::Counter
            && !guards.is_empty()
            && self.fields_of(&call.value).len() == 1;
        let value = match conjunction(guards) {
            Some(is_valid) => when(is_valid, call.value.clone()).end()?,
            None => call.value.clone(),
        };

        let is_affine = self.is_affine(if drops_readings { &call.value } else { &value });
        let purpose = self.purpose(&value, course, is_affine);
        let mut held = if drops_readings || needs_outer_context(&value) {
            self.add_signal(value, purpose)
        } else {
            self.hold(value, purpose)?
        };
        if held.signals.is_empty() {
            held.signals = self.signals_for_constant();
        }

        // A rollup summarizes each field alone. Only means of values that hold can be combined.
        let is_single = held.signals.len() == 1;
        let trusts_summaries =
            if course == Course::Step { is_affine || is_single } else { is_affine && is_single };
        let total = SweptTotal { measure: call.measure, signals: held.signals, trusts_summaries };
        Ok((total, cast(held.expr, DataType::Float64)))
    }

    /// The signals whose readings count as readings of a constant value.
    fn signals_for_constant(&mut self) -> Vec<usize> {
        // A constant, as in `time_in_state(true) … GROUP BY state`, is known as long as the state
        // is.
        let mut signals = Vec::new();
        for signal in self.contexts.iter().flat_map(|context| &context.signals) {
            intern(&mut signals, *signal);
        }
        if signals.is_empty() {
            // Without a state, every row is a reading.
            return self.add_signal(self.time.clone(), ReplayPurpose::States).signals;
        }
        signals
    }

    fn purpose(&self, value: &Expr, course: Course, is_affine: bool) -> ReplayPurpose {
        if !self.reads_rollups {
            return ReplayPurpose::States;
        }

        // Means and growth are replayed as floats, which the value must be able to compute with.
        let is_float =
            |field: &Column| self.schema.data_type(field).is_ok_and(DataType::is_floating);
        let takes_fractions = is_affine || self.fields_of(value).into_iter().all(is_float);
        match course {
            Course::Step if is_affine => ReplayPurpose::StepMean,
            Course::Linear if takes_fractions => ReplayPurpose::LinearMean,
            Course::Counter if takes_fractions => ReplayPurpose::Growth,
            _ => ReplayPurpose::States,
        }
    }

    /// Whether the mean of an expression is the expression of the means.
    fn is_affine(&self, expr: &Expr) -> bool {
        let Ok(data_type) = expr.get_type(&self.schema) else { return false };
        if !data_type.is_numeric() {
            return false;
        }

        let is_constant = |part: &Expr| self.fields_of(part).is_empty();
        match expr {
            Expr::Column(_) => true,
            _ if is_constant(expr) => true,
            Expr::Negative(inner) => self.is_affine(inner),
            Expr::Cast(conversion) => data_type.is_floating() && self.is_affine(&conversion.expr),
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                let keeps_means = match op {
                    Operator::Plus | Operator::Minus => true,
                    Operator::Multiply => is_constant(left) || is_constant(right),
                    Operator::Divide => is_constant(right) && data_type.is_floating(),
                    _ => false,
                };
                keeps_means && self.is_affine(left) && self.is_affine(right)
            }
            _ => false,
        }
    }

    /// Restates an expression on what identifies a series in terms of the sweep's columns.
    pub fn on_series_columns(&self, expr: &Expr) -> Result<Expr> {
        let restated = expr.clone().transform_down_dyn(|part| {
            Ok(match self.series.iter().position(|key| *key == part) {
                Some(index) => replaced(column_named(series_name(index))),
                None => Transformed::no(part),
            })
        });
        restated.data()
    }

    /// Restates an expression in terms of the sweep's columns, and registers the signals in it.
    fn hold(&mut self, expr: Expr, purpose: ReplayPurpose) -> Result<HeldExpr> {
        let mut signals = Vec::new();
        let held = expr.transform_down_dyn(|part| {
            if let Some(index) = self.series.iter().position(|key| *key == part) {
                return Ok(replaced(column_named(series_name(index))));
            }
            if !self.is_signal(&part) {
                return Ok(Transformed::no(part));
            }
            let signal = self.add_signal(part, purpose);
            intern(&mut signals, signal.signals[0]);
            Ok(replaced(signal.expr))
        })?;
        Ok(HeldExpr { expr: held.data, signals })
    }

    /// Whether an expression is held as a whole, and not computed from held parts.
    fn is_signal(&self, expr: &Expr) -> bool {
        match expr {
            Expr::Column(_) => true,
            // One signal may be spread over columns, as after a field was renamed.
            Expr::ScalarFunction(call) if call.name() == "coalesce" => {
                call.args.iter().all(|arg| arg.try_as_col().is_some())
                    && !self.fields_of(expr).is_empty()
            }
            Expr::BinaryExpr(_) | Expr::Not(_) | Expr::Case(_) => false,
            // Only the scan can give a list its type.
            _ => expr.column_refs().into_iter().any(|column| {
                self.schema.field_from_column(column).is_ok_and(|field| list_type(field).is_some())
            }),
        }
    }

    /// Registers a whole expression as one signal.
    fn add_signal(&mut self, expr: Expr, purpose: ReplayPurpose) -> HeldExpr {
        let index = intern(&mut self.all, Signal { expr, purpose });
        HeldExpr { expr: column_named(signal_name(index)), signals: vec![index] }
    }

    /// The type in which a signal is held. A mean is a float, even that of integers.
    pub fn type_of(&self, expr: &Expr, purpose: ReplayPurpose) -> Result<DataType> {
        if purpose == ReplayPurpose::States {
            expr.get_type(&self.schema)
        } else {
            Ok(DataType::Float64)
        }
    }
}

/// A replacement into which the traversal does not descend.
fn replaced(expr: Expr) -> Transformed<Expr> {
    Transformed::new(expr, true, TreeNodeRecursion::Jump)
}
