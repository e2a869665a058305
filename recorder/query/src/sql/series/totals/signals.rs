//! Finds the signals in a statement's expressions, and makes these refer to held values.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::common::{Column, DFSchemaRef, ExprSchema, Result};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator, cast, when};

use super::call::Call;
use super::lower::is_of;
use crate::source::lists::list_type;
use crate::source::{needs_outer_context, time_type};
use crate::sql::series::measure::Course;
use crate::sql::series::plans::{contains, intern, named};
use crate::sql::series::sweep::{SPAN_TIME, SweptTotal, context_name, series_name, signal_name};
use crate::sql::series::trace::Purpose;

/// What is computed from each row, and then held.
#[derive(PartialEq)]
pub(super) struct Signal {
    pub expr: Expr,
    pub purpose: Purpose,
}

/// An expression on held values, and the indices of the signals in it.
#[derive(PartialEq)]
pub(super) struct HeldExpr {
    pub expr: Expr,
    pub signals: Vec<usize>,
}

pub(super) struct Signals {
    pub schema: DFSchemaRef,
    pub time: Expr,
    pub series: Vec<Expr>,
    /// Only then does the purpose of a signal matter.
    pub reads_rollups: bool,
    pub all: Vec<Signal>,
    pub contexts: Vec<HeldExpr>,
}

impl Signals {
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

    /// Restates an expression on rows as one on spans. Its largest parts without the time become contexts.
    pub fn on_spans(&mut self, expr: &Expr) -> Result<Expr> {
        let restated = expr.clone().transform_down(|part| {
            if part == self.time {
                let own_type = part.get_type(&self.schema)?;
                let time = named(SPAN_TIME);
                return Ok(replaced(if own_type == time_type() {
                    time
                } else {
                    cast(time, own_type)
                }));
            }
            let is_context = part.any_column_refs()
                && is_of(&part, &self.schema)
                && !contains(&part, &self.time)
                && !needs_outer_context(&part);
            if !is_context {
                return Ok(Transformed::no(part));
            }
            let context = self.hold(part, Purpose::States)?;
            Ok(replaced(named(context_name(intern(&mut self.contexts, context)))))
        });
        restated.data()
    }

    /// A total, and its value in terms of held ones. IMPORTANT: all contexts must be known by now.
    pub fn total(&mut self, call: &Call, mut guards: Vec<Expr>) -> Result<(SweptTotal, Expr)> {
        let course = call.measure.course;
        // A row without the value is no reading anyway.
        guards.retain(|guard| !matches!(guard, Expr::IsNotNull(it) if it.try_as_col().is_some()));
        // A counter's invalid readings are left out at once, so that its neighbours outside the range are valid ones.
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
            self.add(value, purpose)
        } else {
            self.hold(value, purpose)?
        };
        if held.signals.is_empty() {
            // A constant, as in `time_in_state(true) … GROUP BY state`, is known as long as the state is.
            for signal in self.contexts.iter().flat_map(|context| &context.signals) {
                intern(&mut held.signals, *signal);
            }
        }
        if held.signals.is_empty() {
            held.signals = self.add(self.time.clone(), Purpose::States).signals;
        }
        let is_single = held.signals.len() == 1;
        let trusts_summaries =
            if course == Course::Step { is_affine || is_single } else { is_affine && is_single };
        let total = SweptTotal { measure: call.measure, signals: held.signals, trusts_summaries };
        Ok((total, cast(held.expr, DataType::Float64)))
    }

    fn purpose(&self, value: &Expr, course: Course, is_affine: bool) -> Purpose {
        let is_float =
            |field: &Column| self.schema.data_type(field).is_ok_and(DataType::is_floating);
        let takes_fractions = is_affine || self.fields_of(value).into_iter().all(is_float);
        match course {
            _ if !self.reads_rollups => Purpose::States,
            Course::Step if is_affine => Purpose::StepMean,
            Course::Linear if takes_fractions => Purpose::LinearMean,
            Course::Counter if takes_fractions => Purpose::Growth,
            _ => Purpose::States,
        }
    }

    /// Whether the mean of an expression is the expression of the means.
    fn is_affine(&self, expr: &Expr) -> bool {
        let Ok(own_type) = expr.get_type(&self.schema) else { return false };
        let is_constant = |part: &Expr| self.fields_of(part).is_empty();
        match expr {
            _ if !own_type.is_numeric() => false,
            Expr::Column(_) => true,
            _ if is_constant(expr) => true,
            Expr::Negative(inner) => self.is_affine(inner),
            Expr::Cast(it) => own_type.is_floating() && self.is_affine(&it.expr),
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => {
                let keeps_means = match op {
                    Operator::Plus | Operator::Minus => true,
                    Operator::Multiply => is_constant(left) || is_constant(right),
                    Operator::Divide => is_constant(right) && own_type.is_floating(),
                    _ => false,
                };
                keeps_means && self.is_affine(left) && self.is_affine(right)
            }
            _ => false,
        }
    }

    fn hold(&mut self, expr: Expr, purpose: Purpose) -> Result<HeldExpr> {
        let mut signals = Vec::new();
        let held = expr.transform_down(|part| {
            if let Some(at) = self.series.iter().position(|key| *key == part) {
                return Ok(replaced(named(series_name(at))));
            }
            if !self.is_signal(&part) {
                return Ok(Transformed::no(part));
            }
            let signal = self.add(part, purpose);
            intern(&mut signals, signal.signals[0]);
            Ok(replaced(signal.expr))
        })?;
        Ok(HeldExpr { expr: held.data, signals })
    }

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

    fn add(&mut self, expr: Expr, purpose: Purpose) -> HeldExpr {
        let at = intern(&mut self.all, Signal { expr, purpose });
        HeldExpr { expr: named(signal_name(at)), signals: vec![at] }
    }

    /// The type in which a signal is held. The mean of integers is none itself.
    pub fn type_of(&self, expr: &Expr, purpose: Purpose) -> Result<DataType> {
        if purpose == Purpose::States { expr.get_type(&self.schema) } else { Ok(DataType::Float64) }
    }
}

fn replaced(expr: Expr) -> Transformed<Expr> {
    Transformed::new(expr, true, TreeNodeRecursion::Jump)
}
