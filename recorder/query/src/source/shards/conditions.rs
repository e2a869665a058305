//! Finds the conditions of a query that limit a column to some strings, such as `site = 'oslo'`.
//!
//! Series are assigned to replica groups by their tags, so such conditions tell which groups a
//! query needs. Overlooking one is safe: it only means that more groups are asked.

use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};
use tidewire_influxql::statement::{self, Literal, Op, Origin, Select, Statement, Type};
use tidewire_store::replication::shards::TagValues;

/// A column, and the strings of which it must have one.
type Condition = (String, Vec<String>);

/// The conditions among the filters of a SQL scan.
pub(super) fn of_filters(filters: &[Expr]) -> TagValues {
    filters
        .iter()
        .flat_map(split_conjunction)
        .filter_map(of_filter)
        .filter(has_no_empty_value)
        .collect()
}

/// Recognises `=`, `IN`, and `OR` of these.
fn of_filter(expr: &Expr) -> Option<Condition> {
    let text = |expr: &Expr| Some(expr.as_literal()?.try_as_str()??.to_owned());
    let equality =
        |column: &Expr, value| Some((column.try_as_col()?.name.clone(), vec![text(value)?]));
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
            equality(left, right).or_else(|| equality(right, left))
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
            either(of_filter(left)?, of_filter(right)?)
        }
        Expr::InList(in_list) if !in_list.negated => {
            let values = in_list.list.iter().map(text).collect::<Option<_>>()?;
            Some((in_list.expr.try_as_col()?.name.clone(), values))
        }
        _ => None,
    }
}

/// The conditions that hold for all measurements of an InfluxQL statement.
pub(crate) fn of_statement(statement: &Statement) -> TagValues {
    let mut conditions = Vec::new();
    if let Statement::Select(select) = statement
        && let Some(condition) = innermost(select).and_then(|select| select.condition.as_ref())
    {
        collect_conjuncts(condition, &mut conditions);
    }
    conditions
}

/// The `SELECT` that reads measurements, if there is only one.
fn innermost(select: &Select) -> Option<&Select> {
    match &select.from[..] {
        [Origin::Select(inner)] => innermost(inner),
        origins => {
            origins.iter().all(|origin| matches!(origin, Origin::Measurement(_))).then_some(select)
        }
    }
}

fn collect_conjuncts(expr: &statement::Expr, conditions: &mut TagValues) {
    match expr {
        statement::Expr::Binary(Op::And, left, right) => {
            collect_conjuncts(left, conditions);
            collect_conjuncts(right, conditions);
        }
        other => conditions.extend(of_comparison(other).filter(has_no_empty_value)),
    }
}

/// Recognises `=`, a regular expression that lists its strings, and `OR` of these.
fn of_comparison(expr: &statement::Expr) -> Option<Condition> {
    use statement::Expr;
    let Expr::Binary(op, left, right) = expr else { return None };
    if *op == Op::Or {
        return either(of_comparison(left)?, of_comparison(right)?);
    }
    let ((Expr::Name(name), operand) | (operand, Expr::Name(name))) = (&**left, &**right) else {
        return None;
    };
    let values = match (op, operand) {
        (Op::Equal, Expr::Literal(Literal::Text(text))) => vec![text.clone()],
        (Op::Matches, Expr::Pattern(pattern)) => pattern.texts()?,
        _ => return None,
    };
    matches!(name.kind, None | Some(Type::Tag)).then(|| (name.name.clone(), values))
}

/// The `OR` of two conditions, if they are on the same column.
fn either((column, mut values): Condition, (other, more): Condition) -> Option<Condition> {
    values.extend(more);
    (column == other).then_some((column, values))
}

/// An empty value selects the series without the tag, which have another shard key.
fn has_no_empty_value((_, values): &Condition) -> bool {
    values.iter().all(|value| !value.is_empty())
}
