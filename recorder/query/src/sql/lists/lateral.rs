//! Lateral `unnest`, which DataFusion lacks: one in `FROM` that reads the table before it.
//!
//! In the syntax tree, that table *absorbs* it: `FROM t, unnest(list) AS e` becomes
//! `FROM (SELECT *, unnest(list) AS e FROM t) t`.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, Expr, FunctionArg, FunctionArgExpr, Ident, Join, JoinConstraint, JoinOperator,
    Query, SelectItem, SetExpr, TableAlias, TableFactor, TableWithJoins, Value,
};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;

use super::padded;
use crate::sql::syntax::nodes::{call, literal, take};
use crate::sql::walk::{visit_expressions, visit_expressions_mut};

/// The names in `unnest(list) AS table(column)`. After the rewrite, that table no longer exists.
struct UnnestedColumn {
    table: Ident,
    column: Ident,
}

/// Rewrites the `FROM` of one query, and the references to the columns that it unnests.
pub(crate) fn lateral_unnest(query: &mut Query) {
    let SetExpr::Select(select) = &mut *query.body else { return };
    let mut renamed = Vec::new();
    let mut from: Vec<TableWithJoins> = Vec::new();
    for mut next in std::mem::take(&mut select.from) {
        drop_lateral(&mut next.relation);
        for join in &mut next.joins {
            drop_lateral(&mut join.relation);
        }

        // A comma before `unnest` means the same as CROSS JOIN.
        if let Some(last) = from.last_mut()
            && last.joins.is_empty()
            && absorb(&mut last.relation, &next.relation, &mut renamed)
        {
            last.joins = next.joins;
            absorb_joins(last, &mut renamed);
        } else {
            absorb_joins(&mut next, &mut renamed);
            from.push(next);
        }
    }
    select.from = from;

    if !renamed.is_empty() {
        let _ = visit_expressions_mut(query, |expr| {
            unqualify(expr, &renamed);
            ControlFlow::<()>::Continue(())
        });
    }
}

/// Absorbs each join with `unnest(…)` that directly follows a table, and has no real condition.
fn absorb_joins(table: &mut TableWithJoins, renamed: &mut Vec<UnnestedColumn>) {
    while let Some(join) = table.joins.first()
        && let Some(unnest) = as_cross_join(join)
        && absorb(&mut table.relation, &unnest, renamed)
    {
        table.joins.remove(0);
    }
}

/// The `unnest` with which a cross join gives the same rows as this join.
fn as_cross_join(join: &Join) -> Option<TableFactor> {
    use JoinOperator::{CrossJoin, Inner, Left, LeftOuter};
    if !matches!(join.relation, TableFactor::UNNEST { .. }) {
        return None;
    }
    let mut unnest = join.relation.clone();
    let constraint = match (&join.join_operator, &mut unnest) {
        (CrossJoin(constraint) | Inner(constraint) | JoinOperator::Join(constraint), _) => {
            constraint
        }
        (Left(constraint) | LeftOuter(constraint), TableFactor::UNNEST { array_exprs, .. }) => {
            for list in array_exprs {
                *list = Expr::Function(call(padded::NAME, [take(list)]));
            }
            constraint
        }
        _ => return None,
    };
    let always_holds = match constraint {
        JoinConstraint::None => true,
        JoinConstraint::On(condition) => literal(condition) == Some(&Value::Boolean(true)),
        _ => false,
    };
    always_holds.then_some(unnest)
}

/// `LATERAL unnest(list)` means `unnest(list)`, but the parser takes it for the call of a table
/// function.
fn drop_lateral(factor: &mut TableFactor) {
    let TableFactor::Function { name, args, with_ordinality, alias, .. } = &*factor else { return };
    if !name.to_string().eq_ignore_ascii_case("unnest") || args.is_empty() {
        return;
    }
    let lists = args.iter().map(|arg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(list)) => Some(list.clone()),
        _ => None,
    });
    let Some(array_exprs) = lists.collect::<Option<Vec<Expr>>>() else { return };
    *factor = TableFactor::UNNEST {
        alias: alias.clone(),
        array_exprs,
        with_offset: false,
        with_offset_alias: None,
        with_ordinality: *with_ordinality,
    };
}

/// Moves an `unnest` of a table's columns into a subquery in place of that table. Returns whether
/// it has done so. `renamed` gets the columns that lose their qualifier.
fn absorb(
    table: &mut TableFactor,
    unnest: &TableFactor,
    renamed: &mut Vec<UnnestedColumn>,
) -> bool {
    let TableFactor::UNNEST {
        alias, array_exprs, with_offset: false, with_ordinality: false, ..
    } = unnest
    else {
        return false;
    };
    let names: Vec<Ident> = match alias {
        Some(alias) if alias.columns.is_empty() => vec![alias.name.clone()],
        Some(alias) => alias.columns.iter().map(|column| column.name.clone()).collect(),
        None => vec![Ident::new("unnest")],
    };
    if names.len() != array_exprs.len() || !array_exprs.iter().any(mentions_column) {
        return false;
    }

    // The subquery takes the table's name, so that qualified columns are still found.
    let table_name = match table {
        TableFactor::Table { name, alias, .. } => {
            let Some(last) = name.0.last().and_then(|part| part.as_ident()) else { return false };
            let alias = alias.get_or_insert_with(|| plain_alias(last.clone()));
            Some(alias.name.clone())
        }
        TableFactor::Derived { alias, .. } => alias.as_ref().map(|alias| alias.name.clone()),
        _ => return false,
    };
    if let Some(alias) = alias {
        for column in &alias.columns {
            renamed.push(UnnestedColumn { table: alias.name.clone(), column: column.name.clone() });
        }
    }

    let elements = array_exprs.iter().zip(names).map(|(list, alias)| SelectItem::ExprWithAlias {
        expr: Expr::Function(call("unnest", [list.clone()])),
        alias,
    });
    let Some(mut subquery) = template() else { return false };
    if let SetExpr::Select(inner) = &mut *subquery.body {
        inner.projection.extend(elements);
        std::mem::swap(&mut inner.from[0].relation, table);
    }
    let alias = table_name.map(plain_alias);
    *table = TableFactor::Derived { lateral: false, subquery, alias, sample: None };
    true
}

fn mentions_column(list: &Expr) -> bool {
    let search = visit_expressions(list, |part| match part {
        Expr::Identifier(_) | Expr::CompoundIdentifier(_) => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    });
    search.is_break()
}

fn plain_alias(name: Ident) -> TableAlias {
    TableAlias { explicit: true, name, columns: Vec::new(), at: None }
}

/// A subquery whose table is still to be replaced.
fn template() -> Option<Box<Query>> {
    Parser::new(&GenericDialect).try_with_sql("SELECT * FROM t").ok()?.parse_query().ok()
}

/// Turns `u.e` into `e`, if that is one of the renamed columns.
fn unqualify(expr: &mut Expr, renamed: &[UnnestedColumn]) {
    let is_renamed = |table: &Ident, column: &Ident| {
        let same = |one: &Ident, other: &Ident| one.value.eq_ignore_ascii_case(&other.value);
        renamed.iter().any(|known| same(&known.table, table) && same(&known.column, column))
    };
    match expr {
        Expr::CompoundIdentifier(parts) if parts.len() > 1 && is_renamed(&parts[0], &parts[1]) => {
            parts.remove(0);
            if let [only] = &parts[..] {
                *expr = Expr::Identifier(only.clone());
            }
        }
        Expr::CompoundFieldAccess { root, access_chain }
            if let (Expr::Identifier(table), Some(AccessExpr::Dot(Expr::Identifier(column)))) =
                (&**root, access_chain.first())
                && is_renamed(table, column) =>
        {
            **root = Expr::Identifier(column.clone());
            access_chain.remove(0);
        }
        _ => {}
    }
}
