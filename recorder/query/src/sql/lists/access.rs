//! Plans subscripts and members, as in `transforms[0].header.stamp.sec`.
//!
//! A sequence of a topic is a column of JSON text with its list type in the metadata, so it is
//! first converted by `to_list`. Its subscripts count from 0, which the function [`element`]
//! implements. Other lists are left to DataFusion, which counts from 1.

use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::{AsArray, UInt32Array};
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::{DataType, Field, Int64Type};
use datafusion::common::{Column, DFSchema, Result, TableReference, plan_err};
use datafusion::functions::core::expr_fn::get_field;
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawFieldAccessExpr};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, GetFieldAccess, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, Volatility, cast as cast_to, lit,
};

use super::as_list;
use super::convert::{TO_LIST, ToList, to_list};
use crate::source::lists::{NANOSECONDS, SECONDS, counts_from_zero, list_type};
use crate::sql::SECOND;

/// This planner must be registered before DataFusion's, which would take every subscript.
#[derive(Debug)]
pub(crate) struct ListAccess;

impl ExprPlanner for ListAccess {
    fn plan_field_access(
        &self,
        access: RawFieldAccessExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawFieldAccessExpr>> {
        let Ok((_, field)) = access.expr.to_field(schema) else {
            return Ok(PlannerResult::Original(access));
        };
        // The list field of a table counts from 1, as DataFusion's lists do.
        if list_type(&field).is_some_and(|ty| !counts_from_zero(&ty))
            && !matches!(access.field_access, GetFieldAccess::NamedStructField { .. })
        {
            let expr = ScalarUDF::from(ToList::implicit()).call(vec![access.expr]);
            return Ok(PlannerResult::Original(RawFieldAccessExpr { expr, ..access }));
        }

        let is_topic_list = list_type(&field).is_some() || is_from_topic(&access.expr, schema);
        Ok(PlannerResult::Planned(match &access.field_access {
            GetFieldAccess::ListIndex { key } if is_topic_list => {
                if matches!(&**key, Expr::ScalarFunction(call) if call.name() == "array_position") {
                    return plan_err!(
                        "array_position counts from 1, and this subscript from 0: write lookup(names, values, 'name')"
                    );
                }
                let is_converted = counts_from_zero(field.data_type());
                let list =
                    if is_converted { access.expr } else { to_list().call(vec![access.expr]) };
                element().call(vec![list, (**key).clone()])
            }
            GetFieldAccess::ListIndex { .. } if field.data_type().is_string() => {
                return plan_err!(
                    "text has no elements\n  hint: for a sequence, apply to_list to the column itself, before other functions"
                );
            }
            GetFieldAccess::ListRange { .. } if is_topic_list => {
                return plan_err!(
                    "the list of a topic takes one subscript: write array_slice(list, first, last), which counts from 1"
                );
            }
            GetFieldAccess::NamedStructField { name }
                if let Some(Some(name)) = name.try_as_str() =>
            {
                let (value, _) = member(access.expr, &field, name);
                value
            }
            _ => return Ok(PlannerResult::Original(access)),
        }))
    }

    fn plan_compound_identifier(
        &self,
        field: &Field,
        qualifier: Option<&TableReference>,
        names: &[String],
    ) -> Result<PlannerResult<Vec<Expr>>> {
        let mut expr = Expr::Column(Column::from((qualifier, field)));
        let mut field = field.clone();
        for name in names {
            (expr, field) = member(expr, &field, name);
        }
        Ok(PlannerResult::Planned(expr))
    }
}

/// Whether it is a topic's list, also after an operation that does not keep the type.
fn is_from_topic(list: &Expr, schema: &DFSchema) -> bool {
    match (list.get_type(schema), list) {
        (Ok(ty), _) if counts_from_zero(&ty) => true,
        (Ok(DataType::List(_)), Expr::Cast(cast)) => is_from_topic(&cast.expr, schema),
        (Ok(DataType::List(_)), Expr::Case(case)) => {
            let mut results =
                case.when_then_expr.iter().map(|(_, then)| then).chain(&case.else_expr);
            results.any(|operand| is_from_topic(operand, schema))
        }
        // This is what `||` becomes.
        (Ok(DataType::List(_)), Expr::ScalarFunction(call))
            if ["array_concat", "array_append", "array_prepend"].contains(&call.name()) =>
        {
            call.args.iter().any(|operand| is_from_topic(operand, schema))
        }
        _ => false,
    }
}

/// Reads a member of a struct, ignoring case if need be, or a part of what was ROS 2's `Time` or
/// `Duration`. Also returns the member's field, which has the type `Null` if it is not known.
fn member(expr: Expr, field: &Field, name: &str) -> (Expr, Field) {
    let unknown = Field::new(name, DataType::Null, true);
    match field.data_type() {
        DataType::Struct(fields) => {
            let other_case = || fields.iter().find(|child| child.name().eq_ignore_ascii_case(name));
            match fields.iter().find(|child| child.name() == name).or_else(other_case) {
                Some(found) => (get_field(expr, found.name().as_str()), (**found).clone()),
                None => (get_field(expr, name), unknown),
            }
        }
        DataType::Timestamp(..) | DataType::Duration(_)
            if [SECONDS, NANOSECONDS].contains(&name) =>
        {
            (time_part(expr, name), unknown)
        }
        ty if list_type(field).is_some() || counts_from_zero(ty) => {
            // A list has no members, and this call reports that error. DataFusion would discard one
            // that is returned here.
            (element().call(vec![as_list(expr, field), lit(name)]), unknown)
        }
        _ => (get_field(expr, name), unknown),
    }
}

/// The member `sec` or `nanosec` of a time or duration. As in ROS 2, `nanosec` is never negative.
fn time_part(time: Expr, name: &str) -> Expr {
    let total = cast_to(time, DataType::Int64);
    let nanoseconds = (total.clone() % lit(SECOND) + lit(SECOND)) % lit(SECOND);
    if name == SECONDS { (total - nanoseconds) / lit(SECOND) } else { nanoseconds }
}

/// `list[index]`, from 0. A negative index counts from the end, and one outside the list gives
/// NULL.
#[derive(Debug, PartialEq, Eq, Hash)]
struct ElementFromZero(Signature);

pub(super) fn element() -> Arc<ScalarUDF> {
    static FUNCTION: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
        Arc::new(ElementFromZero(Signature::any(2, Volatility::Immutable)).into())
    });
    FUNCTION.clone()
}

impl ScalarUDFImpl for ElementFromZero {
    fn name(&self) -> &str {
        "element from 0"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    /// Names the column as it was written, `list[index]`, without the `to_list` that was added.
    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        let names: Vec<String> = args
            .iter()
            .map(|arg| match arg {
                Expr::ScalarFunction(call) if call.name() == TO_LIST => {
                    call.args[0].schema_name().to_string()
                }
                _ => arg.schema_name().to_string(),
            })
            .collect();
        Ok(format!("{}]", names.join("[")))
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        match types {
            // An unsigned length minus 1 is a decimal.
            [DataType::List(item), index]
                if index.is_integer()
                    || matches!(index, DataType::Null | DataType::Decimal128(_, 0)) =>
            {
                Ok(item.data_type().clone())
            }
            [_, name] if name.is_string() => plan_err!(
                "a list has no members: choose an element, as in transforms[0].header, or unnest the list"
            ),
            _ => plan_err!("a subscript must be an integer, as in position[0]"),
        }
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let args = ColumnarValue::values_to_arrays(&call.args)?;
        let lists = args[0].as_list::<i32>();
        let indices = cast(&args[1], &DataType::Int64)?;

        // The lists of all rows share one array of elements, and a place is an index into it.
        let rows = lists.offsets().windows(2).zip(indices.as_primitive::<Int64Type>()).enumerate();
        let places = rows.map(|(row, (ends, index))| {
            let index = index?;
            if !args[0].is_valid(row) {
                return None;
            }
            let start = i64::from(ends[0]);
            let end = i64::from(ends[1]);
            let place = index.checked_add(if index < 0 { end } else { start })?;
            (start..end).contains(&place).then_some(place as u32)
        });
        Ok(take(lists.values(), &places.collect::<UInt32Array>(), None)?.into())
    }
}
