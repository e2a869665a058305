//! Functions of text that are given a sequence, whose JSON text the user does not think of.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DFSchema, ExprSchema};
use datafusion::functions_nested::expr_fn::array_length;
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{Expr, LogicalPlan, cast};

use super::convert::to_list;
use crate::source::lists::list_type;
use crate::sql::walk::apply_with_subqueries;

/// The number of elements, if the call is `length` of a sequence.
pub(super) fn count_elements(call: &ScalarFunction, schema: &DFSchema) -> Option<Expr> {
    let [sequence] = &call.args[..] else { return None };
    if call.name() != "character_length" || !is_sequence(sequence, schema) {
        return None;
    }
    Some(cast(array_length(to_list().call(vec![sequence.clone()])), DataType::Int32))
}

/// A note if the plan looks for the least or the greatest of some sequences.
pub(crate) fn note_on_order(plan: &LogicalPlan) -> Option<String> {
    let mut note = None;
    let search = apply_with_subqueries(plan, |node| {
        let LogicalPlan::Aggregate(aggregate) = node else {
            return Ok(TreeNodeRecursion::Continue);
        };
        for expr in &aggregate.aggr_expr {
            if let Expr::AggregateFunction(call) = expr
                && let name @ ("min" | "max") = call.func.name()
                && let [sequence @ Expr::Column(column)] = &call.params.args[..]
                && is_sequence(sequence, aggregate.input.schema())
            {
                let list = &column.name;
                note = Some(format!(
                    "{name}({list}) compares lists as text: write {name}(array_{name}({list})) for \
                     an element, or {name}(to_list({list})) for a list"
                ));
            }
        }
        Ok(TreeNodeRecursion::Continue)
    });
    search.ok().and(note)
}

fn is_sequence(expr: &Expr, schema: &DFSchema) -> bool {
    let field = expr.try_as_col().and_then(|column| schema.field_from_column(column).ok());
    field.is_some_and(|field| list_type(field).is_some())
}
