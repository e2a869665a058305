//! The syntax of lists: `unnest`, `ANY`, and `SETTINGS lists = true`.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident,
    JoinConstraint, JoinOperator, Query, SelectItem, SetExpr, Statement, TableAlias, TableFactor,
    TableWithJoins, Value, visit_expressions, visit_expressions_mut,
};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;

use super::convert::IF_SEQUENCE;
use crate::error::QueryError;
use crate::sql::macros::{call, name_among};

/// Whether a statement asks for lists in its result.
pub(crate) fn wants_lists(
    statement: &Statement,
    notes: &mut Vec<String>,
) -> Result<bool, QueryError> {
    let Statement::Query(query) = statement else { return Ok(false) };
    let (settings, others): (Vec<_>, Vec<_>) =
        query.settings.iter().flatten().partition(|it| it.key.value.eq_ignore_ascii_case("lists"));
    notes.extend(
        others
            .first()
            .map(|it| format!("the setting {} has no effect: the only one is lists", it.key)),
    );
    match settings.last().map(|it| &it.value) {
        None => Ok(false),
        Some(Expr::Value(value)) if let Value::Boolean(wants) = value.value => Ok(wants),
        Some(other) => {
            Err(QueryError::Plan(format!("the setting lists is true or false, not {other}")))
        }
    }
}

/// Lets `unnest`, `ANY` and `ALL` take the text of a sequence.
pub(crate) fn wrap_operands(statement: &mut Statement) {
    let is_unnest =
        |expr: &Expr| matches!(expr, Expr::Function(it) if name_among(it, &["unnest"]).is_some());
    let _ = visit_expressions_mut(statement, |expr| {
        let operand = match (is_unnest(expr), expr) {
            (true, Expr::Function(Function { args: FunctionArguments::List(list), .. })) => {
                match &mut list.args[..] {
                    [FunctionArg::Unnamed(FunctionArgExpr::Expr(arg))] => arg,
                    _ => return ControlFlow::Continue(()),
                }
            }
            (_, Expr::AnyOp { right, .. } | Expr::AllOp { right, .. }) => right,
            _ => return ControlFlow::<()>::Continue(()),
        };
        if !is_unnest(operand) && !matches!(operand, Expr::Subquery(_)) {
            let inner = std::mem::replace(operand, Expr::value(Value::Null));
            *operand = Expr::Function(call(IF_SEQUENCE, [inner]));
        }
        ControlFlow::Continue(())
    });
}

/// DataFusion has no lateral `unnest`. `FROM t, unnest(list) AS e` becomes `FROM (SELECT *, unnest(list) AS e FROM t) t`.
pub(crate) fn lateral_unnest(query: &mut Query) {
    let SetExpr::Select(select) = &mut *query.body else { return };
    let mut renamed = Vec::new();
    let mut from: Vec<TableWithJoins> = Vec::new();
    for mut next in std::mem::take(&mut select.from) {
        drop_lateral(&mut next.relation);
        next.joins.iter_mut().for_each(|join| drop_lateral(&mut join.relation));
        // After a comma, it is the same as after CROSS JOIN.
        if let Some(last) = from.last_mut().filter(|last| last.joins.is_empty())
            && absorb(&mut last.relation, &next.relation, &mut renamed)
        {
            last.joins = std::mem::take(&mut next.joins);
        } else {
            from.push(next);
        }
        while let Some(last) = from.last_mut()
            && let Some(join) = last.joins.first()
            && join.join_operator == JoinOperator::CrossJoin(JoinConstraint::None)
            && absorb(&mut last.relation, &join.relation, &mut renamed)
        {
            last.joins.remove(0);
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

/// `LATERAL unnest(list)` means `unnest(list)`, but the parser takes it for the call of a table function.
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

/// Moves an `unnest` of a table's columns into a subquery in place of that table. `renamed` gets the alias and column of `AS u(e)`.
fn absorb(
    table: &mut TableFactor,
    unnest: &TableFactor,
    renamed: &mut Vec<(Ident, Ident)>,
) -> bool {
    let TableFactor::UNNEST {
        alias, array_exprs, with_offset: false, with_ordinality: false, ..
    } = unnest
    else {
        return false;
    };
    let column = |expr: &Expr| match expr {
        Expr::Identifier(_) | Expr::CompoundIdentifier(_) => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    };
    let names: Vec<Ident> = match alias {
        Some(alias) if alias.columns.is_empty() => vec![alias.name.clone()],
        Some(alias) => alias.columns.iter().map(|column| column.name.clone()).collect(),
        None => vec![Ident::new("unnest")],
    };
    if names.len() != array_exprs.len() || visit_expressions(array_exprs, column).is_continue() {
        return false;
    }
    let named = |name: Ident| TableAlias { explicit: true, name, columns: Vec::new(), at: None };
    let own = match table {
        TableFactor::Table { name, alias, .. }
            if let Some(last) = name.0.last().and_then(|it| it.as_ident()) =>
        {
            Some(named(alias.get_or_insert_with(|| named(last.clone())).name.clone()))
        }
        TableFactor::Derived { alias, .. } => alias.as_ref().map(|alias| named(alias.name.clone())),
        _ => return false,
    };
    renamed.extend(
        alias
            .iter()
            .flat_map(|it| it.columns.iter().map(|column| (it.name.clone(), column.name.clone()))),
    );
    let elements = array_exprs.iter().zip(names).map(|(list, alias)| SelectItem::ExprWithAlias {
        expr: Expr::Function(call("unnest", [list.clone()])),
        alias,
    });
    let Some(mut subquery) = template() else { return false };
    if let SetExpr::Select(inner) = &mut *subquery.body {
        inner.projection.extend(elements);
        std::mem::swap(&mut inner.from[0].relation, table);
    }
    *table = TableFactor::Derived { lateral: false, subquery, alias: own, sample: None };
    true
}

fn template() -> Option<Box<Query>> {
    Parser::new(&GenericDialect).try_with_sql("SELECT * FROM t").ok()?.parse_query().ok()
}

/// Makes `e` of `u.e`.
fn unqualify(expr: &mut Expr, renamed: &[(Ident, Ident)]) {
    let is_renamed = |table: &Ident, column: &Ident| {
        let same = |one: &Ident, other: &Ident| one.value.eq_ignore_ascii_case(&other.value);
        renamed.iter().any(|(own, name)| same(own, table) && same(name, column))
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
