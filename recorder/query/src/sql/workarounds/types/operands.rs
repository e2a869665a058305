//! Gives values that are compared, or of which one is chosen, a common type that loses nothing.
//!
//! DataFusion compares timestamps in the coarser of their units, a date with a local time in UTC, floats with decimals by rounding
//! the floats, and intervals field by field.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::functions::core::coalesce::CoalesceFunc;
use datafusion::functions::core::greatest::GreatestFunc;
use datafusion::functions::core::least::LeastFunc;
use datafusion::functions::core::nullif::NullIfFunc;
use datafusion::functions::core::nvl::NVLFunc;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{
    Expr, ExprSchemable, LogicalPlan, Operator, Projection, Subquery, Union, cast, lit,
};
use tidewire_table::Decimal;

use super::casts::{exact_cast, is_placed_clock_time};
use super::interval_order;
use crate::source::time_type;
use crate::sql::decimals::decimal_literal;
use crate::sql::temporal::clock::{
    CLOCK_TIME, is_clock_time, is_date, is_local, is_timestamp, timestamp_type, zone_name,
};
use crate::sql::temporal::constant_interval;
use crate::sql::temporal::literals::{is_clock_text, text_of};
use crate::sql::temporal::span::{self, DURATION, INTERVAL, span_type};
use crate::sql::temporal::time_text::{complete_literal, date_of};
use crate::sql::workarounds::inspect::calls;

struct Operand<'e> {
    expr: &'e mut Expr,
    ty: DataType,
    /// Whether clock times beside it are in UTC, whichever zone it is shown in.
    has_utc_clock: bool,
}

impl<'e> Operand<'e> {
    fn new(expr: &'e mut Expr, schema: &DFSchema) -> Self {
        let ty = expr.get_type(schema).unwrap_or(DataType::Null);
        let has_utc_clock = is_placed_clock_time(expr, schema);
        Self { expr, ty, has_utc_clock }
    }

    fn all(exprs: impl IntoIterator<Item = &'e mut Expr>, schema: &DFSchema) -> Vec<Self> {
        exprs.into_iter().map(|expr| Self::new(expr, schema)).collect()
    }

    fn convert(&mut self, to: &DataType) {
        *self.expr = exact_cast(std::mem::take(self.expr), &self.ty, to);
        self.ty = to.clone();
    }

    fn is_clock_time(&self) -> bool {
        is_clock_time(&self.ty) || is_clock_text(self.expr)
    }
}

fn any(operands: &[Operand<'_>], is_of_kind: impl Fn(&DataType) -> bool) -> bool {
    operands.iter().any(|operand| is_of_kind(&operand.ty))
}

/// Whether each operand is of a kind, or can be read as it. DataFusion reports the other combinations.
fn all_fit(operands: &[Operand<'_>], is_of_kind: impl Fn(&DataType) -> bool) -> bool {
    !any(operands, |ty| !is_of_kind(ty) && !ty.is_string() && !ty.is_null())
}

fn convert_all(operands: &mut [Operand<'_>], to: &DataType) {
    operands.iter_mut().for_each(|operand| operand.convert(to));
}

pub(super) fn align(mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let has_changed = match &mut expr {
        Expr::BinaryExpr(it) if is_comparison(it.op) => {
            compare(Operand::all([&mut *it.left, &mut *it.right], schema))
        }
        Expr::Between(it) => {
            compare(Operand::all([&mut *it.expr, &mut *it.low, &mut *it.high], schema))
        }
        Expr::InList(it) => {
            compare(Operand::all([&mut *it.expr].into_iter().chain(&mut it.list), schema))
        }
        Expr::InSubquery(it) => compare_with_rows(&mut it.expr, &mut it.subquery, schema)?,
        Expr::SetComparison(it) => compare_with_rows(&mut it.expr, &mut it.subquery, schema)?,
        Expr::Case(it) => {
            let (cases, results): (Vec<_>, Vec<_>) = it
                .when_then_expr
                .iter_mut()
                .map(|(case, result)| (&mut **case, &mut **result))
                .unzip();
            let has_new_cases = it.expr.as_deref_mut().is_some_and(|subject| {
                compare(Operand::all([subject].into_iter().chain(cases), schema))
            });
            let results = results.into_iter().chain(it.else_expr.as_deref_mut());
            choose(&mut Operand::all(results, schema)) || has_new_cases
        }
        Expr::ScalarFunction(call) if is_choice(call) => {
            let has_changed = choose(&mut Operand::all(&mut call.args, schema));
            let chosen = interval_order::choose_by_length(call, schema);
            return Ok(
                chosen.map_or(Transformed::new_transformed(expr, has_changed), Transformed::yes)
            );
        }
        Expr::WindowFunction(call) => match &mut call.params.args[..] {
            [value, _, default] => align_default(value, default, schema),
            _ => false,
        },
        _ => false,
    };
    Ok(Transformed::new_transformed(expr, has_changed))
}

/// `lag` and `lead` cast their default to the type of the value themselves. Returns whether it has changed.
fn align_default(value: &Expr, default: &mut Expr, schema: &DFSchema) -> bool {
    let Some(date) = text_of(default).and_then(date_of) else { return false };
    let is_of_dates = value.get_type(schema).is_ok_and(|ty| is_date(&ty));
    if is_of_dates {
        *default = lit(date);
    }
    is_of_dates
}

/// Aligns the keys of a join and the columns of a union.
pub(super) fn align_inputs(mut node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let mut has_changed = false;
    match &mut node {
        LogicalPlan::Join(join) => {
            for (left, right) in &mut join.on {
                let left = Operand::new(left, join.left.schema());
                let right = Operand::new(right, join.right.schema());
                has_changed |= compare(vec![left, right]);
            }
        }
        LogicalPlan::Union(union) => has_changed = align_union(union)?,
        _ => {}
    }
    Ok(Transformed::new_transformed(node, has_changed))
}

fn align_union(union: &mut Union) -> Result<bool> {
    let mut columns: Vec<Vec<Expr>> = Vec::new();
    for input in &union.inputs {
        columns.push(input.schema().columns().into_iter().map(Expr::from).collect());
    }
    let mut has_changed = false;
    for at in 0..union.schema.fields().len() {
        let of_inputs = columns.iter_mut().zip(&union.inputs);
        let operands =
            of_inputs.map(|(columns, input)| Operand::new(&mut columns[at], input.schema()));
        has_changed |= choose(&mut operands.collect::<Vec<_>>());
    }
    if !has_changed {
        return Ok(false);
    }
    for (input, columns) in union.inputs.iter_mut().zip(columns) {
        *input = Arc::new(project_as(columns, input.schema(), input.clone())?);
    }
    Ok(true)
}

/// A projection whose columns have the names of a schema.
pub fn project_as(
    columns: Vec<Expr>,
    names: &DFSchema,
    input: Arc<LogicalPlan>,
) -> Result<LogicalPlan> {
    let named = columns.into_iter().zip(names.columns()).map(|(expr, name)| match expr {
        Expr::Column(column) if column == name => Expr::Column(column),
        other => other.alias_qualified(name.relation, name.name),
    });
    Projection::try_new(named.collect(), input).map(LogicalPlan::Projection)
}

pub(super) fn is_comparison(operator: Operator) -> bool {
    use Operator::{Eq, Gt, GtEq, IsDistinctFrom, IsNotDistinctFrom, Lt, LtEq, NotEq};
    matches!(operator, Eq | NotEq | Lt | LtEq | Gt | GtEq | IsDistinctFrom | IsNotDistinctFrom)
}

pub(super) fn is_choice(call: &ScalarFunction) -> bool {
    calls::<CoalesceFunc>(call)
        || calls::<NVLFunc>(call)
        || calls::<NullIfFunc>(call)
        || calls::<GreatestFunc>(call)
        || calls::<LeastFunc>(call)
}

fn compare_with_rows(value: &mut Expr, rows: &mut Subquery, schema: &DFSchema) -> Result<bool> {
    let [column] = &rows.subquery.schema().columns()[..] else { return Ok(false) };
    let mut column = Expr::from(column.clone());
    let operands =
        vec![Operand::new(value, schema), Operand::new(&mut column, rows.subquery.schema())];
    if !compare(operands) {
        return Ok(false);
    }
    if !matches!(column, Expr::Column(_)) {
        rows.subquery =
            project_as(vec![column], rows.subquery.schema(), rows.subquery.clone())?.into();
    }
    Ok(true)
}

/// Aligns operands of which the first is compared with the others. Returns whether any has changed.
fn compare(mut operands: Vec<Operand<'_>>) -> bool {
    if any(&operands, is_timestamp) {
        let has_new_text = complete_texts(&mut operands);
        return compare_times(&mut operands) || has_new_text;
    }
    if any(&operands, |ty| span_type(ty).is_some()) {
        return compare_spans(&mut operands);
    }
    any(&operands, DataType::is_decimal) && compare_decimals(&mut operands)
}

/// Writes out the short forms of times. Returns whether there were any.
fn complete_texts(operands: &mut [Operand<'_>]) -> bool {
    let mut has_changed = false;
    for operand in operands {
        has_changed |= complete_literal(operand.expr);
    }
    has_changed
}

fn compare_decimals(operands: &mut [Operand<'_>]) -> bool {
    let has_floats = any(operands, DataType::is_floating);
    let mut has_changed = has_floats;
    for operand in operands {
        if has_floats && operand.ty.is_decimal() {
            operand.convert(&DataType::Float64);
        } else if let Some(number) = text_of(operand.expr).and_then(Decimal::parse) {
            // The text would be rounded to the scale of the other operand.
            *operand.expr = if has_floats { lit(number.to_f64()) } else { decimal_literal(number) };
            has_changed = true;
        }
    }
    has_changed
}

fn compare_times(operands: &mut [Operand<'_>]) -> bool {
    if !any(operands, is_local) || !operands.iter().any(Operand::is_clock_time) {
        return choose_time(operands);
    }
    for operand in operands.iter_mut().filter(|operand| operand.has_utc_clock) {
        operand.convert(&time_type());
    }
    // A clock time may stand for two instants or none, so the clocks are compared where all operands have one.
    if operands.iter().all(|it| is_local(&it.ty) || it.is_clock_time() || it.ty.is_null()) {
        convert_all(operands, &CLOCK_TIME);
    } else {
        choose_time(operands);
    }
    true
}

fn compare_spans(operands: &mut [Operand<'_>]) -> bool {
    let is_duration = |ty: &DataType| matches!(ty, DataType::Duration(_));
    if !all_fit(operands, |ty| span_type(ty).is_some()) || !any(operands, |ty| *ty != DURATION) {
        return false;
    }
    // Beside constants, durations are compared as they are, which is fastest.
    let has_lengths =
        operands.iter().all(|it| is_duration(&it.ty) || constant_length(it.expr).is_some());
    for operand in operands {
        if !has_lengths {
            operand.convert(&INTERVAL);
            *operand.expr = interval_order::KEY.call([std::mem::take(operand.expr)]);
        } else if let Some(length) = constant_length(operand.expr) {
            *operand.expr = lit(ScalarValue::DurationNanosecond(Some(length)));
        } else if operand.ty != DURATION {
            *operand.expr = cast(std::mem::take(operand.expr), DURATION);
        }
    }
    true
}

fn constant_length(expr: &Expr) -> Option<i64> {
    span::length(constant_interval(expr)?).try_into().ok()
}

/// Aligns operands of which one becomes the result. Returns whether any has changed.
fn choose(operands: &mut [Operand<'_>]) -> bool {
    if any(operands, is_timestamp) {
        let has_new_text = complete_texts(operands);
        return choose_time(operands) || has_new_text;
    }
    let has_both_kinds =
        any(operands, |ty| span_type(ty) == Some(DURATION)) && any(operands, |ty| *ty == INTERVAL);
    if !has_both_kinds || !all_fit(operands, |ty| span_type(ty).is_some()) {
        return false;
    }
    convert_all(operands, &INTERVAL);
    true
}

/// Converts to nanoseconds in the first zone, unless DataFusion's choice is as good.
fn choose_time(operands: &mut [Operand<'_>]) -> bool {
    let is_coarse = |ty: &DataType| is_timestamp(ty) && *ty != timestamp_type(zone_name(ty));
    let is_mixed = any(operands, |ty| *ty != operands[0].ty && !ty.is_null());
    let loses_digits = any(operands, is_coarse);
    let loses_zone = any(operands, is_local) && operands.iter().any(Operand::is_clock_time);
    if !is_mixed
        || !(loses_digits || loses_zone)
        || !all_fit(operands, |ty| is_timestamp(ty) || is_date(ty))
    {
        return false;
    }
    let common = timestamp_type(operands.iter().find_map(|operand| zone_name(&operand.ty)));
    convert_all(operands, &common);
    true
}
