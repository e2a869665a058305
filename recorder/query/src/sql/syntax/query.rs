//! Passes, translates or refuses what surrounds a `SELECT`: `WITH`, set operations, `ORDER BY`,
//! limits and pipe operators.
//!
//! The patterns name every variant and field of the syntax tree, so that a new one fails to
//! compile. `field: _` says that the planner executes the field, or that it is only spelling.

use datafusion::sql::sqlparser::ast::{
    Cte, Distinct, Expr, ExprWithAlias, ExprWithAliasAndOrderBy, Fetch, LimitClause, Offset,
    OrderBy, OrderByExpr, OrderByKind, OrderByOptions, PipeOperator, Query, SelectItem, SetExpr,
    SetOperator, SetQuantifier, TableAlias, UnaryOperator, Value, Values, With,
};

use super::findings::SyntaxFindings;
use super::nodes::{literal, number, take};
use super::refusal::{Checked, LEAVE_OUT, refuse, refuse_if};
use super::select_list::SelectList;
use super::{marks, select, table};
use crate::error::QueryError;

pub(super) fn check(
    query: &mut Query,
    is_outermost: bool,
    findings: &mut SyntaxFindings,
) -> Checked {
    let Query {
        with,
        body,
        order_by,
        limit_clause,
        fetch,
        locks,
        for_clause,
        settings,
        format_clause,
        pipe_operators,
    } = query;

    if let Some(With { with_token: _, recursive, cte_tables }) = with {
        for table in cte_tables {
            check_common_table(table, *recursive)?;
        }
    }
    check_body(body)?;
    if let Some(order_by) = order_by {
        check_order_by(order_by, body)?;
    }
    if let Some(limit_clause) = limit_clause {
        check_limit(limit_clause)?;
    }
    if let Some(fetch) = fetch.take() {
        fetch_to_limit(fetch, limit_clause)?;
    }

    if let Some(lock) = locks.first() {
        let remedy = "leave it out: a statement reads a snapshot, and needs no locks";
        return refuse(format_args!("FOR {}", lock.lock_type), remedy);
    }
    let choose_format = "the client chooses the format, as `tidewire query --format json` does";
    if let Some(clause) = for_clause {
        return refuse(clause, choose_format);
    }
    refuse_if(format_clause.is_some(), "FORMAT", choose_format)?;
    // `lists::wants_lists` reads the settings of the outermost query.
    refuse_if(
        settings.is_some() && !is_outermost,
        "SETTINGS in a subquery",
        "move it to the end of the statement",
    )?;
    pipe_operators.iter_mut().try_for_each(|operator| check_pipe(operator, findings))
}

fn check_common_table(table: &mut Cte, is_recursive: bool) -> Checked {
    let Cte { alias, query, from, materialized, closing_paren_token: _ } = table;
    table::check_alias(alias)?;
    refuse_if(from.is_some(), "FROM directly after a common table expression", "add SELECT *")?;
    refuse_if(materialized.is_some(), "MATERIALIZED", LEAVE_OUT)?;
    if is_recursive { check_recursive(query, alias) } else { Ok(()) }
}

/// The planner reads only the two sides of a `UNION` in `WITH RECURSIVE`, so any clause around them
/// is refused.
fn check_recursive(query: &mut Query, alias: &TableAlias) -> Checked {
    let SetExpr::SetOperation { op: SetOperator::Union, set_quantifier, left, right: _ } =
        &mut *query.body
    else {
        return Ok(());
    };
    let is_by_name = match set_quantifier {
        SetQuantifier::All | SetQuantifier::Distinct | SetQuantifier::None => false,
        SetQuantifier::ByName | SetQuantifier::AllByName | SetQuantifier::DistinctByName => true,
    };
    refuse_if(is_by_name, "UNION BY NAME in a recursive query", "list the columns in one order")?;

    let move_out = "move it to the query that reads the result, and end the recursion with WHERE";
    let is_limited = query.limit_clause.is_some() || query.fetch.is_some();
    refuse_if(is_limited, "LIMIT in a recursive query", move_out)?;
    refuse_if(query.order_by.is_some(), "ORDER BY in a recursive query", move_out)?;
    refuse_if(!query.pipe_operators.is_empty(), "|> in a recursive query", move_out)?;
    refuse_if(query.with.is_some(), "WITH in a recursive query", "move it to the outer WITH")?;
    name_first_columns(left, alias);
    Ok(())
}

/// Gives the first side's columns the names of `WITH RECURSIVE t(n)`, since the planner shows the
/// recursive side only the names of the first.
fn name_first_columns(first_side: &mut SetExpr, alias: &TableAlias) {
    let SetExpr::Select(select) = first_side else { return };
    if select.projection.len() != alias.columns.len() {
        return;
    }
    for (item, column) in select.projection.iter_mut().zip(&alias.columns) {
        if let SelectItem::UnnamedExpr(expr) = item {
            let expr = take(expr);
            *item = SelectItem::ExprWithAlias { expr, alias: column.name.clone() };
        }
    }
}

fn check_body(body: &SetExpr) -> Checked {
    match body {
        SetExpr::Select(_)
        | SetExpr::Query(_)
        | SetExpr::Values(Values { explicit_row: _, value_keyword: _, rows: _ }) => Ok(()),
        SetExpr::SetOperation { left, op, set_quantifier, right } => {
            check_set_operator(*op, *set_quantifier)?;
            check_body(left)?;
            check_body(right)
        }
        SetExpr::Insert(_) => Err(QueryError::ReadOnly("INSERT".into())),
        SetExpr::Update(_) => Err(QueryError::ReadOnly("UPDATE".into())),
        SetExpr::Delete(_) => Err(QueryError::ReadOnly("DELETE".into())),
        SetExpr::Merge(_) => Err(QueryError::ReadOnly("MERGE".into())),
        SetExpr::Table(_) => refuse("TABLE as a query", "write FROM and the table's name"),
    }
}

fn check_set_operator(operator: SetOperator, quantifier: SetQuantifier) -> Checked {
    match operator {
        SetOperator::Union => Ok(()),
        SetOperator::Minus => refuse("MINUS", "write EXCEPT"),
        SetOperator::Except | SetOperator::Intersect => match quantifier {
            SetQuantifier::All | SetQuantifier::Distinct | SetQuantifier::None => Ok(()),
            SetQuantifier::ByName | SetQuantifier::AllByName | SetQuantifier::DistinctByName => {
                refuse(format_args!("{operator} BY NAME"), "list the columns in one order")
            }
        },
    }
}

const FILL_GAPS_REMEDY: &str =
    "group by time_bucket_gapfill(INTERVAL '1 minute', time), and fill with locf or interpolate";

fn check_order_by(order_by: &mut OrderBy, body: &SetExpr) -> Checked {
    let OrderBy { kind, interpolate } = order_by;
    refuse_if(interpolate.is_some(), "INTERPOLATE after ORDER BY", FILL_GAPS_REMEDY)?;
    let distinct_on = match body {
        SetExpr::Select(select) if matches!(select.distinct, Some(Distinct::On(_))) => Some(select),
        _ => None,
    };
    match kind {
        OrderByKind::Expressions(keys) => {
            if let Some(select) = distinct_on {
                let mut columns = SelectList::new(&select.projection);
                for key in keys.iter_mut() {
                    columns.replace_alias_or_position(&mut key.expr)?;
                }
            }
            check_sort_keys(keys)
        }
        // The planner would drop `ORDER BY ALL` after a set operation, and refuses it for computed
        // columns. So a mark takes its place until the columns are known.
        OrderByKind::All(options) => {
            refuse_if(distinct_on.is_some(), "ORDER BY ALL with DISTINCT ON", "name the columns")?;
            let key =
                OrderByExpr { expr: marks::all_columns(), options: *options, with_fill: None };
            *kind = OrderByKind::Expressions(vec![key]);
            Ok(())
        }
    }
}

pub(super) fn check_sort_keys(keys: &[OrderByExpr]) -> Checked {
    for key in keys {
        let OrderByExpr { expr: _, options, with_fill } = key;
        let OrderByOptions { asc: _, nulls_first: _ } = options;
        refuse_if(with_fill.is_some(), "WITH FILL", FILL_GAPS_REMEDY)?;
    }
    Ok(())
}

fn check_limit(clause: &mut LimitClause) -> Checked {
    match clause {
        LimitClause::LimitOffset { limit, offset, limit_by } => {
            // SQLAlchemy writes `LIMIT -1 OFFSET 5` for an offset without a limit.
            if let Some(Offset { value: _, rows: _ }) = offset
                && limit.as_ref().is_some_and(is_minus_one)
            {
                *limit = None;
            }
            let remedy = "write QUALIFY row_number() OVER (PARTITION BY point ORDER BY time) <= 3";
            refuse_if(!limit_by.is_empty(), "LIMIT BY", remedy)
        }
        LimitClause::OffsetCommaLimit { offset: _, limit: _ } => Ok(()),
    }
}

fn is_minus_one(limit: &Expr) -> bool {
    let Expr::UnaryOp { op: UnaryOperator::Minus, expr } = limit else { return false };
    matches!(literal(expr), Some(Value::Number(digits, _)) if digits == "1")
}

/// Turns `FETCH FIRST n ROWS ONLY` into `LIMIT n`.
fn fetch_to_limit(fetch: Fetch, clause: &mut Option<LimitClause>) -> Checked {
    let Fetch { with_ties, percent, quantity } = fetch;
    refuse_if(with_ties, "FETCH … WITH TIES", "write QUALIFY rank() OVER (ORDER BY …) <= 3")?;
    refuse_if(percent, "FETCH … PERCENT", "write QUALIFY cume_dist() OVER (ORDER BY …) <= 0.1")?;

    let unlimited = LimitClause::LimitOffset { limit: None, offset: None, limit_by: Vec::new() };
    let LimitClause::LimitOffset { limit: limit @ None, offset: _, limit_by: _ } =
        clause.get_or_insert(unlimited)
    else {
        return refuse("FETCH together with LIMIT", "write one of them");
    };
    *limit = Some(quantity.unwrap_or_else(|| number(1)));
    Ok(())
}

fn check_pipe(operator: &mut PipeOperator, findings: &mut SyntaxFindings) -> Checked {
    let use_select = "write |> SELECT with the columns that you need";
    match operator {
        PipeOperator::Limit { expr: _, offset: _ }
        | PipeOperator::Where { expr: _ }
        | PipeOperator::As { alias: _ }
        | PipeOperator::Union { set_quantifier: _, queries: _ } => Ok(()),
        PipeOperator::Intersect { set_quantifier, queries: _ } => {
            check_set_operator(SetOperator::Intersect, *set_quantifier)
        }
        PipeOperator::Except { set_quantifier, queries: _ } => {
            check_set_operator(SetOperator::Except, *set_quantifier)
        }
        PipeOperator::OrderBy { exprs } => check_sort_keys(exprs),
        PipeOperator::Select { exprs } | PipeOperator::Extend { exprs } => {
            exprs.iter_mut().try_for_each(|item| select::check_item(item, findings))
        }
        PipeOperator::Aggregate { full_table_exprs, group_by_expr } => {
            full_table_exprs.iter().chain(&*group_by_expr).try_for_each(check_pipe_aggregate)
        }
        PipeOperator::Join(join) => table::check_join(join, findings),
        PipeOperator::Set { assignments: _ } => refuse("|> SET", use_select),
        PipeOperator::Drop { columns: _ } => refuse("|> DROP", use_select),
        PipeOperator::Rename { mappings: _ } => refuse("|> RENAME", use_select),
        PipeOperator::TableSample { sample: _ } => {
            refuse("|> TABLESAMPLE", "write |> WHERE random() < 0.1")
        }
        PipeOperator::Call { function: _, alias: _ } => refuse("|> CALL", "call it in FROM"),
        PipeOperator::Pivot {
            aggregate_functions: _,
            value_column: _,
            value_source: _,
            alias: _,
        } => refuse("|> PIVOT", table::PIVOT_REMEDY),
        PipeOperator::Unpivot { value_column: _, name_column: _, unpivot_columns: _, alias: _ } => {
            refuse("|> UNPIVOT", table::UNPIVOT_REMEDY)
        }
    }
}

fn check_pipe_aggregate(item: &ExprWithAliasAndOrderBy) -> Checked {
    let ExprWithAliasAndOrderBy { expr: ExprWithAlias { expr: _, alias: _ }, order_by } = item;
    let OrderByOptions { asc, nulls_first } = order_by;
    let is_ordered = asc.is_some() || nulls_first.is_some();
    refuse_if(is_ordered, "ASC or DESC in |> AGGREGATE", "add |> ORDER BY")
}
