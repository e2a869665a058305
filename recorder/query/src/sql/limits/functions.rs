//! Scalar functions whose result can be far larger than their input. Each estimates its result before it allocates it.

use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::compute::kernels::length::length;
use datafusion::arrow::datatypes::{
    DataType, FieldRef, Float64Type, Int64Type, IntervalMonthDayNanoType,
};
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Result, ScalarValue, exec_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::{
    ColumnarValue, Documentation, Expr, LogicalPlan, Operator, ReturnFieldArgs, ScalarFunctionArgs,
    ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use datafusion::optimizer::optimizer::ApplyOrder;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

use super::Cancellation;

/// Bytes that one call may return for one batch of rows.
const MAX_RESULT_BYTES: f64 = (128 << 20) as f64;

/// Smaller constants fit into [`MAX_RESULT_BYTES`] when they are repeated for each row of a batch.
const MAX_UNCHECKED_LITERAL_BYTES: usize = 8 << 10;

/// Pairs of bytes that one call may compare for one batch of rows. It cannot be cancelled meanwhile.
const MAX_COMPARISONS: f64 = 5e8;

const CHECKED: &str = "checked";

/// How a result's size follows from the arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Growth {
    /// The sum of the arguments.
    Sum,
    /// The first argument, as often as the second one says.
    Repeat,
    /// As many elements as the second argument says, of the size of the third.
    Resize,
    /// From the first argument to the second, in steps of the third.
    Range,
    /// The third argument in the place of each occurrence of the second in the first.
    Replace,
    /// One argument between all elements of the others: its position.
    Separate(usize),
    /// The result is small, but each byte of the first argument is compared with each of the second.
    Compare,
}

const FUNCTIONS: [(&str, Growth); 22] = [
    ("levenshtein", Growth::Compare),
    ("concat", Growth::Sum),
    ("make_array", Growth::Sum),
    ("array_concat", Growth::Sum),
    ("array_append", Growth::Sum),
    ("array_prepend", Growth::Sum),
    ("array_union", Growth::Sum),
    ("overlay", Growth::Sum),
    ("to_char", Growth::Sum),
    ("repeat", Growth::Repeat),
    ("array_repeat", Growth::Repeat),
    ("lpad", Growth::Resize),
    ("rpad", Growth::Resize),
    ("array_resize", Growth::Resize),
    ("range", Growth::Range),
    ("generate_series", Growth::Range),
    ("replace", Growth::Replace),
    ("regexp_replace", Growth::Replace),
    ("array_replace_all", Growth::Replace),
    ("array_replace_n", Growth::Replace),
    ("concat_ws", Growth::Separate(0)),
    ("array_to_string", Growth::Separate(1)),
];

/// Puts bounded versions in the place of DataFusion's functions.
pub(crate) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    for (name, growth) in FUNCTIONS {
        if let Ok(inner) = registry.udf(name) {
            registry.register_udf(Arc::new(Bounded { inner, growth }.into()))?;
        }
    }
    registry.register_udf(checked()).map(drop)
}

/// DataFusion's own function, if a bounded version has taken its place.
pub(crate) fn unbounded(function: &ScalarUDF) -> &ScalarUDF {
    match function.inner().downcast_ref::<Bounded>() {
        Some(bounded) => bounded.inner.as_ref(),
        None => function,
    }
}

fn check(name: &str, bytes: f64) -> Result<()> {
    Cancellation::check()?;
    if bytes > MAX_RESULT_BYTES {
        return exec_err!(
            "{name} would make {:.0} MiB at once, and the limit is {:.0} MiB: make shorter values",
            bytes / 1_048_576.0,
            MAX_RESULT_BYTES / 1_048_576.0
        );
    }
    Ok(())
}

/// Bytes of an argument for all rows.
fn total_bytes(value: &ColumnarValue, rows: usize) -> f64 {
    let bytes = |array: &ArrayRef| match array.data_type() {
        DataType::Utf8View => array.as_string_view().lengths().map(|it| it as usize + 16).sum(),
        // Of lists, this counts what other slices share, too.
        _ => array.to_data().get_slice_memory_size().unwrap_or(0),
    };
    match value {
        ColumnarValue::Array(array) => bytes(array) as f64,
        ColumnarValue::Scalar(value) => (value.to_array().map_or(0, |it| bytes(&it)) * rows) as f64,
    }
}

/// One number for each row, or one for all.
struct PerRow(Vec<f64>);

impl PerRow {
    fn at(&self, row: usize) -> f64 {
        self.0.get(row).or(self.0.first()).copied().unwrap_or(0.0)
    }

    fn of(
        value: Option<&ColumnarValue>,
        read: impl Fn(&ArrayRef) -> Option<Vec<f64>>,
    ) -> Option<Self> {
        read(&value?.to_array(1).ok()?).map(Self)
    }

    /// Counts, and times and intervals in nanoseconds.
    fn numbers(value: Option<&ColumnarValue>) -> Option<Self> {
        const DAY: f64 = 86_400e9;
        Self::of(value, |array| {
            if let Some(steps) = array.as_primitive_opt::<IntervalMonthDayNanoType>() {
                let steps = steps.iter().map(Option::unwrap_or_default);
                let days = |months: i32, days: i32| f64::from(months) * 30.0 + f64::from(days);
                return Some(
                    steps
                        .map(|it| days(it.months, it.days) * DAY + it.nanoseconds as f64)
                        .collect(),
                );
            }
            let unit = if *array.data_type() == DataType::Date32 { DAY } else { 1.0 };
            let numbers = cast(array, &DataType::Int64).ok()?;
            Some(
                numbers
                    .as_primitive::<Int64Type>()
                    .iter()
                    .map(|it| it.unwrap_or(0) as f64 * unit)
                    .collect(),
            )
        })
    }

    /// Bytes of strings, and elements of lists.
    fn lengths(value: Option<&ColumnarValue>) -> Option<Self> {
        Self::of(value, |array| {
            let lengths = cast(&length(array).ok()?, &DataType::Float64).ok()?;
            Some(
                lengths
                    .as_primitive::<Float64Type>()
                    .iter()
                    .map(Option::unwrap_or_default)
                    .collect(),
            )
        })
    }

    /// Bytes of strings, and the mean for other values.
    fn sizes(value: Option<&ColumnarValue>, rows: usize) -> Self {
        let string = value.filter(|it| it.data_type().is_string());
        let mean =
            || Self(vec![value.map_or(8.0, |it| total_bytes(it, rows) / rows.max(1) as f64)]);
        Self::lengths(string).unwrap_or_else(mean)
    }
}

impl Growth {
    fn estimate(self, name: &str, arguments: &[ColumnarValue], rows: usize) -> f64 {
        let numbers = |at: usize| PerRow::numbers(arguments.get(at));
        let sizes = |at: usize| PerRow::sizes(arguments.get(at), rows);
        let sum =
            |each: &dyn Fn(usize) -> f64| (0..rows).map(|row| each(row).max(0.0)).sum::<f64>();
        let input = || arguments.iter().map(|it| total_bytes(it, rows)).sum::<f64>();
        match self {
            Self::Sum => input(),
            Self::Compare => {
                let (left, right) = (sizes(0), sizes(1));
                sum(&|row| left.at(row) * right.at(row))
            }
            Self::Repeat => {
                let (size, count) = (sizes(0), numbers(1).unwrap_or(PerRow(Vec::new())));
                let least = if name == "repeat" { 0.0 } else { 4.0 };
                sum(&|row| size.at(row).max(least) * count.at(row))
            }
            Self::Resize => {
                let count = numbers(1).unwrap_or(PerRow(Vec::new()));
                let size = if name == "array_resize" { sizes(2) } else { PerRow(vec![4.0]) };
                sum(&|row| size.at(row).max(4.0) * count.at(row))
            }
            Self::Range => {
                let (from, to) = match (numbers(0), numbers(1)) {
                    (Some(from), Some(to)) => (from, to),
                    (to, _) => (PerRow(Vec::new()), to.unwrap_or(PerRow(Vec::new()))),
                };
                let step = numbers(2).unwrap_or(PerRow(vec![1.0]));
                let count = |row| (to.at(row) - from.at(row)) / step.at(row);
                // The function itself refuses a step of 0.
                sum(&|row| if step.at(row) == 0.0 { 0.0 } else { 8.0 * count(row) })
            }
            Self::Replace => {
                let Some(length) = PerRow::lengths(arguments.first()) else { return input() };
                let pattern = if name == "replace" { sizes(1) } else { PerRow(Vec::new()) };
                let new = sizes(2);
                // A pattern may match everywhere. Short replacements are not held to that worst case.
                let size =
                    |row| if new.at(row) <= 64.0 { new.at(row).min(2.0) } else { new.at(row) };
                input() + sum(&|row| length.at(row) / pattern.at(row).max(1.0) * size(row)) / 2.0
            }
            Self::Separate(at) => {
                let elements = PerRow::lengths(arguments.first().filter(|_| at > 0));
                let (count, size) =
                    (elements.unwrap_or(PerRow(vec![arguments.len() as f64])), sizes(at));
                input() + sum(&|row| count.at(row) * size.at(row))
            }
        }
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Bounded {
    inner: Arc<ScalarUDF>,
    growth: Growth,
}

impl ScalarUDFImpl for Bounded {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn aliases(&self) -> &[String] {
        self.inner.aliases()
    }

    fn signature(&self) -> &Signature {
        self.inner.signature()
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.inner.documentation()
    }

    fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>> {
        self.inner.coerce_types(types)
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        self.inner.return_type(types)
    }

    fn return_field_from_args(&self, arguments: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        self.inner.return_field_from_args(arguments)
    }

    /// DataFusion's own simplifications would call its unbounded function.
    fn simplify(&self, arguments: Vec<Expr>, _: &SimplifyContext) -> Result<ExprSimplifyResult> {
        Ok(ExprSimplifyResult::Original(arguments))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let estimate = self.growth.estimate(self.name(), &call.args, call.number_rows);
        match self.growth {
            Growth::Compare if estimate > MAX_COMPARISONS => {
                return exec_err!(
                    "{} would compare more than {MAX_COMPARISONS} pairs of bytes at once: use shorter values",
                    self.name()
                );
            }
            Growth::Compare => check(self.name(), 0.0)?,
            _ => check(self.name(), estimate)?,
        }
        let rows = call.number_rows;
        let result = self.inner.invoke_with_args(call)?;
        check(self.name(), total_bytes(&result, rows)).map(|()| result)
    }
}

/// Returns its argument, unless that is too large or the statement was cancelled.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Checked(Signature);

pub(super) fn checked() -> Arc<ScalarUDF> {
    // Volatile, so that it is not folded into a constant.
    static FUNCTION: LazyLock<Arc<ScalarUDF>> =
        LazyLock::new(|| Arc::new(Checked(Signature::any(1, Volatility::Volatile)).into()));
    FUNCTION.clone()
}

impl ScalarUDFImpl for Checked {
    fn name(&self) -> &str {
        CHECKED
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types.first().cloned().unwrap_or(DataType::Null))
    }

    fn return_field_from_args(&self, arguments: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        arguments
            .arg_fields
            .first()
            .cloned()
            .map_or_else(|| exec_err!("{CHECKED} takes one argument"), Ok)
    }

    fn invoke_with_args(&self, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let value = call.args.pop().unwrap_or(ColumnarValue::Scalar(ScalarValue::Null));
        check("an expression", total_bytes(&value, call.number_rows)).map(|()| value)
    }
}

/// Checks what grows without a function: `||`, and large constants and scalar subqueries, which are repeated for each row.
#[derive(Debug)]
pub(crate) struct LargeValues;

impl OptimizerRule for LargeValues {
    fn name(&self) -> &str {
        "large_values"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let is_filter = matches!(plan, LogicalPlan::Filter(_));
        if !is_filter
            && !matches!(
                plan,
                LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_) | LogicalPlan::Sort(_)
            )
        {
            return Ok(Transformed::no(plan));
        }
        let names = NamePreserver::new(&plan);
        plan.map_expressions(|expr| {
            let name = names.save(&expr);
            Ok(guard(expr, !is_filter)?.update_data(|expr| name.restore(expr)))
        })
    }
}

/// A constant that is only compared is not repeated, so filters keep theirs.
fn guard(expr: Expr, constants: bool) -> Result<Transformed<Expr>> {
    let grows = match &expr {
        Expr::ScalarFunction(call) if call.func.inner().is::<Checked>() => {
            return Ok(Transformed::no(expr));
        }
        Expr::BinaryExpr(binary) => binary.op == Operator::StringConcat,
        Expr::ScalarSubquery(query) => {
            constants && !query.subquery.schema().field(0).data_type().is_primitive()
        }
        Expr::Literal(value, _) => constants && value.size() > MAX_UNCHECKED_LITERAL_BYTES,
        _ => false,
    };
    let inner = expr.map_children(|child| guard(child, constants))?;
    Ok(if grows { Transformed::yes(checked().call(vec![inner.data])) } else { inner })
}
