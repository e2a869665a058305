//! Lets -0.0 equal 0, and makes every NaN the greatest number.
//!
//! DataFusion compares, sorts and groups floats by their bits. So `round(-0.2) = 0` is false, and
//! the NaN that x86 computes for `0.0 / 0.0`, which has its sign bit set, is less than any number.
//! Computed floats are therefore brought into the *canonical* form, in which zero and NaN are
//! positive. A stored float keeps its bits, unless it is compared with a value that may be zero, or
//! `float_keys` finds it in a key.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, Float32Type, Float64Type};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, Result, ScalarValue};
use datafusion::functions::core::nullif::NullIfFunc;
use datafusion::functions_nested::array_has::ArrayHas;
use datafusion::logical_expr::{Cast, Expr, ExprSchemable, LogicalPlan, Operator, TryCast, lit};

use super::float_keys;
use super::operands::{is_choice, is_comparison};
use crate::sql::hidden::rewrite_expressions;
use crate::sql::kernel::{CallTypes, Kernel};
use crate::sql::walk::WalkDyn;
use crate::sql::wide;
use crate::sql::workarounds::inspect::{calls, input_schema};

/// The function that brings a float into the canonical form.
pub(in crate::sql) static CANONICAL: Kernel =
    Kernel::new("canonical_float", "a float", call_types, compute);

/// This runs after coercion, so the operands of an operator have one type.
pub(super) fn correct(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    // The filters of a scan have been corrected before they were pushed there.
    if matches!(node, LogicalPlan::TableScan(_)) {
        return Ok(Transformed::no(node));
    }
    let schema = input_schema(&node);

    // The call of an aggregate cannot be wrapped in its own node, so its result is wrapped where it
    // is read.
    let mut aggregated = HashSet::new();
    if let [input] = node.inputs()[..] {
        add_aggregated_floats(input, &mut aggregated);
    }

    let corrected = rewrite_expressions(node, |expr| {
        if matches!(&expr, Expr::Column(column) if aggregated.contains(column)) {
            return Ok(Transformed::yes(CANONICAL.call([expr])));
        }
        if computes_float(&expr, &schema) {
            return canonical_result(expr).map(Transformed::yes);
        }
        correct_comparison(expr, &schema)
            .transform_data(|expr| Ok(float_keys::correct_call(expr, &schema)))
    })?;
    corrected.transform_data(|node| float_keys::correct_node(node, &schema))
}

/// Collects the results of the aggregates and window functions that no projection has passed on
/// yet.
fn add_aggregated_floats(plan: &LogicalPlan, columns: &mut HashSet<Column>) {
    let result_count = match plan {
        LogicalPlan::Filter(filter) => return add_aggregated_floats(&filter.input, columns),
        LogicalPlan::Aggregate(aggregate) => aggregate.aggr_expr.len(),
        LogicalPlan::Window(window) => {
            add_aggregated_floats(&window.input, columns);
            window.window_expr.len()
        }
        _ => return,
    };
    let schema = plan.schema();
    let results = schema.iter().skip(schema.fields().len() - result_count);
    columns.extend(results.filter(|(_, field)| is_float(field.data_type())).map(Column::from));
}

fn is_float(ty: &DataType) -> bool {
    matches!(ty, DataType::Float32 | DataType::Float64)
}

fn has_float_type(expr: &Expr, schema: &DFSchema) -> bool {
    is_canonical(expr) || expr.get_type(schema).is_ok_and(|ty| is_float(&ty))
}

pub(super) fn is_canonical(expr: &Expr) -> bool {
    CANONICAL.arguments_of(expr).is_some()
}

/// Whether an expression makes a new float, as opposed to passing on one of its operands.
fn computes_float(expr: &Expr, schema: &DFSchema) -> bool {
    match expr {
        // In a long sum the left operand is deep, so its type is not asked for.
        Expr::BinaryExpr(binary) => {
            binary.op.is_numerical_operators() && has_float_type(&binary.right, schema)
        }
        Expr::ScalarFunction(call) => !is_choice(call) && has_float_type(expr, schema),
        Expr::Negative(value) => has_float_type(value, schema),
        // A tiny negative number becomes -0.0, and a text may spell either value.
        Expr::Cast(Cast { expr: value, field }) | Expr::TryCast(TryCast { expr: value, field }) => {
            let is_inexact = |from: DataType| {
                from.is_string() || (from == DataType::Float64 && *field.data_type() != from)
            };
            is_float(field.data_type()) && value.get_type(schema).is_ok_and(is_inexact)
        }
        _ => false,
    }
}

/// Wraps a computation, and unwraps its operands, which were visited before it. They keep their
/// signs, which `atan2` and a division can tell apart.
fn canonical_result(computed: Expr) -> Result<Expr> {
    let computed = computed.map_children_dyn(|operand| Ok(without_canonical(operand)))?.data;
    Ok(canonical(computed))
}

fn canonical(value: Expr) -> Expr {
    if is_canonical(&value) { value } else { CANONICAL.call([value]) }
}

fn without_canonical(value: Expr) -> Transformed<Expr> {
    if !is_canonical(&value) {
        return Transformed::no(value);
    }
    match value {
        Expr::ScalarFunction(mut call) => Transformed::yes(call.args.swap_remove(0)),
        other => Transformed::no(other),
    }
}

fn correct_comparison(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let has_changed = match &mut expr {
        Expr::BinaryExpr(binary)
            if is_comparison(binary.op) && has_float_type(&binary.right, schema) =>
        {
            correct_operands(&mut binary.left, binary.op, &mut binary.right)
        }
        Expr::Between(between) if has_float_type(&between.expr, schema) => {
            let has_new_low = correct_operands(&mut between.expr, Operator::GtEq, &mut between.low);
            let has_new_high =
                correct_operands(&mut between.expr, Operator::LtEq, &mut between.high);
            has_new_low || has_new_high
        }
        Expr::InList(in_list) if has_float_type(&in_list.expr, schema) => {
            correct_equalities(&mut in_list.expr, &mut in_list.list)
        }
        Expr::Case(case) => match case.expr.as_deref_mut() {
            Some(subject) if has_float_type(subject, schema) => {
                let candidates =
                    case.when_then_expr.iter_mut().map(|(candidate, _)| &mut **candidate);
                correct_equalities(subject, candidates)
            }
            _ => false,
        },
        // `x / nullif(y, 0)` must not divide by -0.0.
        Expr::ScalarFunction(call) if calls::<NullIfFunc>(call) => match &mut call.args[..] {
            [value, other] if has_float_type(value, schema) => {
                correct_operands(value, Operator::Eq, other)
            }
            _ => false,
        },
        Expr::ScalarFunction(call) if calls::<ArrayHas>(call) => match &mut call.args[..] {
            [_, value] if has_float_type(value, schema) => {
                make_canonical(value);
                true
            }
            _ => false,
        },
        _ => false,
    };
    Transformed::new_transformed(expr, has_changed)
}

fn correct_equalities<'e>(
    value: &mut Expr,
    others: impl IntoIterator<Item = &'e mut Expr>,
) -> bool {
    let mut has_changed = false;
    for other in others {
        has_changed |= correct_operands(value, Operator::Eq, other);
    }
    has_changed
}

/// Makes `left operator right` treat both zeros alike, and returns whether an operand has changed.
/// Where it can, it leaves a column as it is, so that a scan can still skip blocks.
fn correct_operands(left: &mut Expr, operator: Operator, right: &mut Expr) -> bool {
    let Some(constant) = constant_of(right) else {
        if constant_of(left).is_some() {
            return correct_operands(right, operator.swap().unwrap_or(operator), left);
        }
        make_canonical(left);
        make_canonical(right);
        return true;
    };

    // By their bits, -0.0 comes just before 0.0. So an inequality only needs the zero that puts
    // both on the same side. Any other constant has both on one side already.
    let Some(zero) = Zeros::of(&constant) else { return false };
    match operator {
        Operator::Lt | Operator::GtEq => *right = lit(zero.negative),
        Operator::Gt | Operator::LtEq => *right = lit(zero.positive),
        _ => {
            make_canonical(left);
            *right = lit(zero.positive);
        }
    }
    true
}

fn make_canonical(operand: &mut Expr) {
    *operand = canonical(std::mem::take(operand));
}

/// The value of a literal, which coercion may have cast.
fn constant_of(expr: &Expr) -> Option<ScalarValue> {
    match expr {
        Expr::Literal(value, _) => Some(value.clone()),
        Expr::Cast(cast) => constant_of(&cast.expr)?.cast_to(cast.field.data_type()).ok(),
        _ => None,
    }
}

/// Both zeros of one type.
struct Zeros {
    negative: ScalarValue,
    positive: ScalarValue,
}

impl Zeros {
    /// `None` if the value is neither of them.
    fn of(value: &ScalarValue) -> Option<Self> {
        match value {
            ScalarValue::Float32(Some(0.0)) => {
                Some(Self { negative: (-0.0_f32).into(), positive: 0.0_f32.into() })
            }
            ScalarValue::Float64(Some(0.0)) => {
                Some(Self { negative: (-0.0_f64).into(), positive: 0.0_f64.into() })
            }
            _ => None,
        }
    }
}

fn call_types(types: &[DataType]) -> Option<CallTypes> {
    let [ty] = types else { return None };
    has_canonical_form(ty).then(|| CallTypes::new(types, ty.clone()))
}

/// A bundle, the struct in which a wide table packs many columns, may have floats among them.
pub(super) fn has_canonical_form(ty: &DataType) -> bool {
    is_float(ty) || wide::is_bundle(ty)
}

fn compute(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    match arrays[0].as_struct_opt() {
        Some(bundle) => wide::map_members(bundle, canonical_values),
        None => Ok(canonical_values(&arrays[0])),
    }
}

/// Adding 0 changes only -0.0.
fn canonical_values(array: &ArrayRef) -> ArrayRef {
    if let Some(values) = array.as_primitive_opt::<Float32Type>() {
        let canonical = |value: f32| if value.is_nan() { f32::NAN } else { value + 0.0 };
        return Arc::new(values.unary::<_, Float32Type>(canonical));
    }
    let Some(values) = array.as_primitive_opt::<Float64Type>() else { return Arc::clone(array) };
    let canonical = |value: f64| if value.is_nan() { f64::NAN } else { value + 0.0 };
    Arc::new(values.unary::<_, Float64Type>(canonical))
}
