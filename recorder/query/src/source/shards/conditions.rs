//! Finds the conditions of a query that limit a column to some strings.

use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{BinaryExpr, Expr, Operator};
use tidewire_influxql::statement::{self, Literal, Op, Origin, Select, Statement, Type};
use tidewire_store::replication::shards::TagValues;

type Condition = (String, Vec<String>);

/// Those among the filters of a SQL scan.
pub(super) fn of_filters(filters: &[Expr]) -> TagValues {
    filters.iter().flat_map(split_conjunction).filter_map(of_filter).filter(has_values).collect()
}

fn of_filter(expr: &Expr) -> Option<Condition> {
    let text = |expr: &Expr| Some(expr.as_literal()?.try_as_str()??.to_owned());
    let one = |column: &Expr, value| Some((column.try_as_col()?.name.clone(), vec![text(value)?]));
    match expr {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
            one(left, right).or_else(|| one(right, left))
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
            either(of_filter(left)?, of_filter(right)?)
        }
        Expr::InList(it) if !it.negated => {
            let values = it.list.iter().map(text).collect::<Option<_>>()?;
            Some((it.expr.try_as_col()?.name.clone(), values))
        }
        _ => None,
    }
}

/// Those that hold for all measurements of an InfluxQL statement.
pub(crate) fn of_statement(statement: &Statement) -> TagValues {
    let mut all = Vec::new();
    if let Statement::Select(select) = statement
        && let Some(condition) = innermost(select).and_then(|it| it.condition.as_ref())
    {
        conjuncts(condition, &mut all);
    }
    all
}

/// The `SELECT` that reads measurements, if there is only one.
fn innermost(select: &Select) -> Option<&Select> {
    match &select.from[..] {
        [Origin::Select(inner)] => innermost(inner),
        all => all.iter().all(|it| matches!(it, Origin::Measurement(_))).then_some(select),
    }
}

fn conjuncts(expr: &statement::Expr, all: &mut TagValues) {
    match expr {
        statement::Expr::Binary(Op::And, left, right) => {
            conjuncts(left, all);
            conjuncts(right, all);
        }
        other => all.extend(of_comparison(other).filter(has_values)),
    }
}

fn of_comparison(expr: &statement::Expr) -> Option<Condition> {
    use statement::Expr;
    let Expr::Binary(op, left, right) = expr else { return None };
    if *op == Op::Or {
        return either(of_comparison(left)?, of_comparison(right)?);
    }
    let ((Expr::Name(name), with) | (with, Expr::Name(name))) = (&**left, &**right) else {
        return None;
    };
    let values = match (op, with) {
        (Op::Equal, Expr::Literal(Literal::Text(text))) => vec![text.clone()],
        (Op::Matches, Expr::Pattern(pattern)) => pattern.texts()?,
        _ => return None,
    };
    matches!(name.kind, None | Some(Type::Tag)).then(|| (name.name.clone(), values))
}

fn either((column, mut values): Condition, (other, more): Condition) -> Option<Condition> {
    values.extend(more);
    (column == other).then_some((column, values))
}

/// An empty value selects the series without the tag, which have another shard key.
fn has_values((_, values): &Condition) -> bool {
    values.iter().all(|value| !value.is_empty())
}
