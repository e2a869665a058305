//! Replaces `*` and the names of join keys by what they stand for.
//!
//! Once `a FULL JOIN b USING (time)` has become a join with `ON`, the planner no longer knows that
//! the two columns `time` are one *key*. So a bare `time` becomes `coalesce(a.time, b.time)`, and
//! `*` becomes a list of columns that has the key once.

use std::ops::ControlFlow;

use datafusion::common::{Result, plan_err};
use datafusion::sql::sqlparser::ast::{
    Distinct, ExceptSelectItem, ExcludeSelectItem, Expr, Ident, ObjectName, OrderBy, Query, Select,
    SelectItem, SelectItemQualifiedWildcardKind, VisitMut, VisitorMut, WildcardAdditionalOptions,
};

use super::columns::{OutputColumn, normalized, quoted};
use super::joins::RewrittenFrom;
use crate::sql::walk;

/// Gives a `SELECT` its rewritten `FROM`, and adapts its other clauses to that.
pub(super) fn replace_in_select(
    select: &mut Select,
    order_by: Option<&mut OrderBy>,
    from: RewrittenFrom,
) -> Result<()> {
    let columns = &from.columns[..];
    select.projection = expand_items(std::mem::take(&mut select.projection), &from)?;
    name_side_keys(&mut select.projection, columns);

    // `FROM` is left out of the replacement. The conditions of its joins are rewritten already,
    // each for the columns that it sees.
    select.from.clear();
    replace_keys(select, columns);
    select.from = from.chains;

    // In `ORDER BY`, the names of the result come first. The planner looks up those of
    // `DISTINCT ON` in the tables.
    let mut unselected = columns.to_vec();
    if !matches!(select.distinct, Some(Distinct::On(_))) {
        unselected
            .retain(|column| !select.projection.iter().any(|item| has_name(item, &column.name)));
    }
    if let Some(order_by) = order_by {
        replace_keys(order_by, &unselected);
    }
    Ok(())
}

/// Spells out the wildcards and the bare keys in a select list.
fn expand_items(written: Vec<SelectItem>, from: &RewrittenFrom) -> Result<Vec<SelectItem>> {
    let mut items = Vec::new();
    for item in written {
        match &item {
            SelectItem::Wildcard(options) => items.extend(expand_wildcard(options, &from.columns)?),
            SelectItem::QualifiedWildcard(
                SelectItemQualifiedWildcardKind::ObjectName(table),
                options,
            ) if let Some(columns) = columns_of_table(table, &from.relation_columns) => {
                items.extend(expand_wildcard(options, &columns)?);
            }
            SelectItem::UnnamedExpr(Expr::Identifier(name))
                if let Some(key) = key_named(name, &from.columns) =>
            {
                items.push(select_item(key));
            }
            _ => items.push(item),
        }
    }
    Ok(items)
}

/// Replaces the names of keys in a part of a query, but not in its subqueries.
pub(super) fn replace_keys(part: &mut impl VisitMut, columns: &[OutputColumn]) {
    let _ = walk::visit_mut(part, &mut KeyReplacer { columns, subquery_depth: 0 });
}

struct KeyReplacer<'a> {
    columns: &'a [OutputColumn],
    subquery_depth: usize,
}

impl VisitorMut for KeyReplacer<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.subquery_depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.subquery_depth -= 1;
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if self.subquery_depth == 0
            && let Expr::Identifier(name) = expr
            && let Some(key) = key_named(name, self.columns)
        {
            *expr = key.value();
        }
        ControlFlow::Continue(())
    }
}

/// The key of this name, unless another column makes the name ambiguous.
fn key_named<'a>(name: &Ident, columns: &'a [OutputColumn]) -> Option<&'a OutputColumn> {
    let name = normalized(name);
    let mut found = columns.iter().filter(|column| column.name == name);
    match (found.next(), found.next()) {
        (Some(column), None) if column.is_key => Some(column),
        _ => None,
    }
}

fn select_item(column: &OutputColumn) -> SelectItem {
    match column.value() {
        expr @ Expr::Function(_) => SelectItem::ExprWithAlias { expr, alias: quoted(&column.name) },
        reference => SelectItem::UnnamedExpr(reference),
    }
}

fn has_name(item: &SelectItem, name: &str) -> bool {
    let item_name = match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(alias),
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) => parts.last(),
        _ => None,
    };
    item_name.is_some_and(|item_name| normalized(item_name) == name)
}

/// Calls a side's key `a.time` if the result also has the join's key, since the planner cannot have
/// both under one name.
fn name_side_keys(items: &mut [SelectItem], columns: &[OutputColumn]) {
    for key in columns.iter().filter(|column| column.is_key) {
        let merged = select_item(key);
        let Some(first) = items.iter().position(|item| *item == merged) else { continue };
        let is_computed = key.sources.len() > 1;
        let is_side_key = |item: &&SelectItem| {
            matches!(item, SelectItem::UnnamedExpr(_)) && has_name(item, &key.name)
        };
        if !is_computed && items.iter().filter(is_side_key).count() < 2 {
            continue;
        }

        // The planner drops an alias that repeats the name of a plain column, so even a key with
        // one source becomes a call of `coalesce`.
        let expr = key.first_source_with_value();
        items[first] = SelectItem::ExprWithAlias { expr, alias: quoted(&key.name) };
        for item in items.iter_mut() {
            if has_name(item, &key.name)
                && let SelectItem::UnnamedExpr(expr @ Expr::CompoundIdentifier(parts)) = &*item
            {
                let name = parts.iter().map(normalized).collect::<Vec<_>>().join(".");
                *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias: quoted(&name) };
            }
        }
    }
}

fn columns_of_table(table: &ObjectName, columns: &[OutputColumn]) -> Option<Vec<OutputColumn>> {
    let table = normalized(table.0.last()?.as_ident()?);
    let mut table_columns = columns.to_vec();
    table_columns.retain(|column| is_called(column, &[table.clone(), column.name.clone()]));
    (!table_columns.is_empty()).then_some(table_columns)
}

/// The items that `*` stands for, after its `EXCLUDE`, `EXCEPT` and `REPLACE`.
fn expand_wildcard(
    options: &WildcardAdditionalOptions,
    columns: &[OutputColumn],
) -> Result<Vec<SelectItem>> {
    let WildcardAdditionalOptions {
        wildcard_token: _,
        opt_ilike: None,
        opt_exclude,
        opt_except,
        opt_replace,
        opt_rename: None,
        opt_alias: None,
    } = options
    else {
        return plan_err!(
            "* takes no ILIKE, RENAME or alias beside USING and NATURAL: list the columns"
        );
    };

    let excluded = excluded_paths(opt_exclude.as_ref(), opt_except.as_ref());
    for path in &excluded {
        if !columns.iter().any(|column| is_called(column, path)) {
            return plan_err!("* has no column {} to leave out", path.join("."));
        }
    }

    let mut items = Vec::new();
    for column in columns {
        if excluded.iter().any(|path| is_called(column, path)) {
            continue;
        }
        let mut replacements = opt_replace.iter().flat_map(|replace| &replace.items);
        let replacement = replacements.find(|item| normalized(&item.column_name) == column.name);
        items.push(match replacement {
            Some(item) => {
                SelectItem::ExprWithAlias { expr: item.expr.clone(), alias: quoted(&column.name) }
            }
            None => select_item(column),
        });
    }
    Ok(items)
}

/// The names that a wildcard leaves out, each split at its dots.
fn excluded_paths(
    exclude: Option<&ExcludeSelectItem>,
    except: Option<&ExceptSelectItem>,
) -> Vec<Vec<String>> {
    let excluded_names = match exclude {
        Some(ExcludeSelectItem::Single(name)) => std::slice::from_ref(name),
        Some(ExcludeSelectItem::Multiple(names)) => names,
        None => &[],
    };
    let mut paths = Vec::new();
    for name in excluded_names {
        paths.push(name.0.iter().filter_map(|part| part.as_ident()).map(normalized).collect());
    }
    if let Some(except) = except {
        let names = except.additional_elements.iter().chain([&except.first_element]);
        paths.extend(names.map(|name| vec![normalized(name)]));
    }
    paths
}

/// Whether a name, with or without its table, means a column.
fn is_called(column: &OutputColumn, path: &[String]) -> bool {
    match path {
        [name] => column.name == *name,
        [.., table, name] => {
            let mut tables = column.sources.iter().filter_map(|source| source.relation.as_ref());
            column.name == *name && tables.any(|source_table| source_table.table() == table)
        }
        [] => false,
    }
}
