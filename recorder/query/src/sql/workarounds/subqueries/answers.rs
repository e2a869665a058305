//! Reduces the rows that a correlated subquery has for each outer row to what the outer query asks
//! for: a value, the truth of `ANY` or `EXISTS`, or the rows of a `LATERAL` join.
//!
//! Each function takes [`DependentRows`], a plan with the subquery's rows beside their outer rows.
//! It also has *absent* rows, which are not the subquery's and only keep their outer row in the
//! plan. `input` is the plan of the outer rows, and is replaced by one with further columns.

use datafusion::arrow::array::AsArray;
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{Result, exec_err};
use datafusion::functions_aggregate::count::count;
use datafusion::functions_aggregate::first_last::first_value;
use datafusion::logical_expr::{
    ColumnarValue, Expr, Join, JoinType, LogicalPlan, Operator, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, Volatility, binary_expr, lit, when,
};

use super::columns::{ColumnNamer, named_as, project, substitute};
use super::dependent::{DependentRows, join_condition};
use super::membership::three_valued;

/// The `operand op` of `operand op ANY (subquery)`.
#[derive(Clone)]
pub(super) struct AnyComparison {
    pub operand: Expr,
    pub op: Operator,
}

/// Adds the value of a scalar subquery to `input`, and returns it.
pub(super) fn scalar(
    mut rows: DependentRows,
    input: &mut LogicalPlan,
    names: &mut ColumnNamer,
) -> Result<Expr> {
    let mut outputs = named_as(input.schema(), rows.outer_columns.clone());
    let value = if rows.is_single {
        let value = when(rows.is_present.clone(), rows.columns[0].clone()).end()?;
        names.add(&mut outputs, "value", value)
    } else {
        let calls = vec![first_value(rows.columns[0].clone(), Vec::new()), count(lit(1_i64))];
        rows.aggregate(Vec::new(), calls, names)?;
        let value = names.add(&mut outputs, "value", rows.columns[0].clone());
        let row_count = names.add(&mut outputs, "rows", rows.columns[1].clone());
        // The check stays where the subquery was, so that a `CASE` around it can avoid it.
        let signature = Signature::any(2, Volatility::Volatile);
        ScalarUDF::from(SingleRow { signature }).call(vec![value, row_count])
    };
    *input = project(rows.plan, outputs)?;
    Ok(value)
}

/// Adds the result of `operand op ANY (…)` to `input`, or that of `EXISTS` if there is no
/// comparison, and returns it.
pub(super) fn any(
    mut rows: DependentRows,
    comparison: Option<AnyComparison>,
    input: &mut LogicalPlan,
    names: &mut ColumnNamer,
) -> Result<Expr> {
    let holds = match comparison {
        Some(AnyComparison { operand, op }) => {
            let operand = substitute(operand, input.schema(), &rows.outer_columns)?;
            binary_expr(operand, op, rows.columns[0].clone())
        }
        None => lit(true),
    };

    // The two counts become the columns of `rows`.
    let calls = vec![count_where(holds.clone())?, count_where(holds.is_null())?];
    rows.aggregate(Vec::new(), calls, names)?;
    let is_found = rows.columns[0].clone().gt(lit(0_i64));
    let is_unknown = rows.columns[1].clone().gt(lit(0_i64));

    let mut outputs = named_as(input.schema(), rows.outer_columns);
    let answer = names.add(&mut outputs, "found", three_valued(is_found, is_unknown)?);
    *input = project(rows.plan, outputs)?;
    Ok(answer)
}

fn count_where(condition: Expr) -> Result<Expr> {
    Ok(count(when(condition, lit(1_i64)).end()?))
}

/// The rows of an inner or left join with a `LATERAL` subquery.
pub(super) fn lateral(
    mut rows: DependentRows,
    join: &Join,
    names: &mut ColumnNamer,
) -> Result<LogicalPlan> {
    rows.materialise(names)?;
    if let Some(condition) = join_condition(join) {
        let both = [&rows.outer_columns[..], &rows.columns[..]].concat();
        rows.require(substitute(condition, &join.schema, &both)?);
    }

    let mut values = rows.outer_columns.clone();
    let mut is_kept = rows.is_present.clone();
    if join.join_type == JoinType::Inner {
        values.extend(rows.columns.clone());
    } else {
        for column in &rows.columns {
            values.push(when(rows.is_present.clone(), column.clone()).end()?);
        }
        // An outer row without a match keeps one of its absent rows. These are numbered last, so
        // the first row is absent only if all are.
        let is_first =
            if rows.is_single { lit(true) } else { rows.number_rows(names)?.eq(lit(1_u64)) };
        is_kept = is_kept.or(is_first);
    }
    project(rows.builder().filter(is_kept)?.build()?, named_as(&join.schema, values))
}

/// `single_row(value, row_count)` returns the value, and fails if the count is more than 1.
///
/// It is volatile, so that a filter with it is not moved to rows that a join would have removed.
#[derive(Debug, PartialEq, Eq, Hash)]
struct SingleRow {
    signature: Signature,
}

impl ScalarUDFImpl for SingleRow {
    fn name(&self) -> &str {
        "single_row"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[0].clone())
    }

    fn invoke_with_args(&self, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let row_counts = call.args[1].to_array(call.number_rows)?;
        if row_counts.as_primitive::<Int64Type>().iter().flatten().any(|rows| rows > 1) {
            return exec_err!(
                "a subquery that is used as a value returned more than one row: aggregate its rows, or add ORDER BY … LIMIT 1"
            );
        }
        Ok(call.args.swap_remove(0))
    }
}
