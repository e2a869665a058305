//! Passes, translates or refuses the clauses of one `SELECT`.
//!
//! The patterns name every variant and field of the syntax tree, so that a new one fails to
//! compile. `field: _` says that the planner executes the field, or that it is only spelling.

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Distinct, Expr, GroupByExpr, GroupByWithModifier, ReplaceSelectElement, Select,
    SelectFlavor, SelectItem, SelectItemQualifiedWildcardKind, WildcardAdditionalOptions,
};

use super::findings::SyntaxFindings;
use super::nodes::{binary, take};
use super::refusal::{Checked, LEAVE_OUT, refuse, refuse_if};
use super::select_list::SelectList;
use super::{table, types};
use crate::error::QueryError;

pub(super) fn check(select: &mut Select, findings: &mut SyntaxFindings) -> Checked {
    let Select {
        select_token: _,
        // Hints are comments, and may be ignored.
        optimizer_hints: _,
        distinct,
        select_modifiers,
        top,
        top_before_distinct: _,
        projection,
        exclude,
        into,
        from,
        lateral_views,
        prewhere,
        selection,
        connect_by,
        group_by,
        cluster_by,
        distribute_by,
        sort_by,
        having: _,
        // The visitor has moved these into `NamedWindows`.
        named_window: _,
        qualify: _,
        window_before_qualify: _,
        value_table_mode,
        // `rewrite` has given a `FROM` without `SELECT` its `*`.
        flavor: SelectFlavor::Standard | SelectFlavor::FromFirst | SelectFlavor::FromFirstNoSelect,
    } = select;
    if into.is_some() {
        return Err(QueryError::ReadOnly("SELECT INTO".into()));
    }
    refuse_if(select_modifiers.is_some(), "a MySQL modifier after SELECT", LEAVE_OUT)?;
    refuse_if(top.is_some(), "TOP", "end the query with LIMIT")?;
    refuse_if(exclude.is_some(), "EXCLUDE after a column", "write * EXCLUDE (column)")?;
    refuse_if(!lateral_views.is_empty(), "LATERAL VIEW", table::UNNEST_REMEDY)?;
    refuse_if(!connect_by.is_empty(), "CONNECT BY", "write WITH RECURSIVE")?;
    refuse_if(!cluster_by.is_empty(), "CLUSTER BY", "write ORDER BY")?;
    refuse_if(!distribute_by.is_empty(), "DISTRIBUTE BY", LEAVE_OUT)?;
    refuse_if(!sort_by.is_empty(), "SORT BY", "write ORDER BY")?;
    refuse_if(value_table_mode.is_some(), "SELECT AS STRUCT or AS VALUE", "call named_struct")?;

    for item in projection.iter_mut() {
        check_item(item, findings)?;
    }
    for tables in from {
        table::check_joins(tables, findings)?;
    }

    // `PREWHERE` selects rows as `WHERE` does.
    if let Some(first) = prewhere.take() {
        *selection = Some(match selection.take() {
            Some(second) => binary(first, BinaryOperator::And, second),
            None => first,
        });
    }

    let mut columns = SelectList::new(projection);
    match distinct {
        None | Some(Distinct::All | Distinct::Distinct) => {}
        Some(Distinct::On(keys)) => {
            for key in keys {
                columns.replace_alias_or_position(key)?;
            }
        }
    }
    check_group_by(group_by, &mut columns)
}

pub(super) fn check_item(item: &mut SelectItem, findings: &mut SyntaxFindings) -> Checked {
    match item {
        SelectItem::UnnamedExpr(expr) => {
            if let Some(alias) = types::truncated_column(expr) {
                *item = SelectItem::ExprWithAlias { expr: take(expr), alias };
            }
            Ok(())
        }
        SelectItem::ExprWithAlias { expr: _, alias: _ } => Ok(()),
        SelectItem::ExprWithAliases { expr: _, aliases: _ } => {
            refuse("a list of aliases after AS", "give each column its own expression")
        }
        SelectItem::Wildcard(options)
        | SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(_), options) => {
            check_wildcard(options, findings)
        }
        SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::Expr(_), _) => {
            refuse(".* after an expression", "unnest(value) gives the members of a struct")
        }
    }
}

fn check_wildcard(options: &WildcardAdditionalOptions, findings: &mut SyntaxFindings) -> Checked {
    let WildcardAdditionalOptions {
        wildcard_token: _,
        opt_ilike,
        opt_exclude: _,
        opt_except: _,
        opt_replace,
        opt_rename,
        opt_alias,
    } = options;
    refuse_if(opt_ilike.is_some(), "* ILIKE", "name the columns, or write * EXCLUDE (column)")?;
    refuse_if(opt_rename.is_some(), "* RENAME", "write * EXCLUDE (old), old AS new")?;
    refuse_if(opt_alias.is_some(), "an alias of *", LEAVE_OUT)?;
    for item in opt_replace.iter().flat_map(|replace| &replace.items) {
        let ReplaceSelectElement { expr: _, column_name, as_keyword: _ } = &**item;
        findings.replaced_columns.push(column_name.value.clone());
    }
    Ok(())
}

fn check_group_by(group_by: &mut GroupByExpr, columns: &mut SelectList<'_>) -> Checked {
    let (keys, modifiers) = match group_by {
        GroupByExpr::Expressions(keys, modifiers) => (keys, modifiers),
        GroupByExpr::All(modifiers) => {
            return refuse_if(
                !modifiers.is_empty(),
                "GROUP BY ALL with ROLLUP, CUBE, TOTALS or GROUPING SETS",
                "name the columns: GROUP BY ROLLUP (a, b)",
            );
        }
    };
    for modifier in std::mem::take(modifiers) {
        apply_modifier(keys, modifier)?;
    }
    // Within grouping sets, the planner would take a position for a constant.
    for sets in keys.iter_mut().filter_map(grouping_sets) {
        for key in sets.iter_mut().flatten() {
            columns.replace_position(key)?;
        }
    }
    Ok(())
}

/// Turns `GROUP BY a, b WITH ROLLUP` into `GROUP BY ROLLUP (a, b)`, and likewise for `CUBE`.
fn apply_modifier(keys: &mut Vec<Expr>, modifier: GroupByWithModifier) -> Checked {
    let grouping: fn(Vec<Vec<Expr>>) -> Expr = match modifier {
        GroupByWithModifier::Rollup => Expr::Rollup,
        GroupByWithModifier::Cube => Expr::Cube,
        GroupByWithModifier::Totals => {
            return refuse("WITH TOTALS", "write GROUP BY GROUPING SETS ((a, b), ())");
        }
        GroupByWithModifier::GroupingSets(_) => {
            let remedy = "write GROUP BY GROUPING SETS ((a, b), (a))";
            return refuse("GROUPING SETS after columns without a comma", remedy);
        }
    };
    refuse_if(
        keys.iter_mut().any(|key| grouping_sets(key).is_some()),
        "WITH ROLLUP or WITH CUBE after other grouping sets",
        "list the sets in GROUPING SETS",
    )?;
    *keys = vec![grouping(keys.drain(..).map(|key| vec![key]).collect())];
    Ok(())
}

fn grouping_sets(key: &mut Expr) -> Option<&mut Vec<Vec<Expr>>> {
    let (Expr::Rollup(sets) | Expr::Cube(sets) | Expr::GroupingSets(sets)) = key else {
        return None;
    };
    Some(sets)
}
