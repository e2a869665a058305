//! Expands the wildcards in the columns of a `SELECT`. A *wildcard* is `*` or a regular expression.
//!
//! With the fields `a` and `b`, `SELECT *` becomes `SELECT a, b`, and `SELECT mean(*)` becomes
//! `SELECT mean(a) AS mean_a, mean(b) AS mean_b`.

use crate::error::QueryError;
use crate::plan::input::{ColumnKind, Input, all_fields, all_tags};
use crate::plan::types::{annotate_types, function_accepts, function_result, typed_name};
use crate::statement::{Expr, Selected, Type};

/// Each wildcard can add all fields, so a short statement could expand to any number of columns.
const MAX_COLUMNS: usize = 50_000;

/// The columns of a query without wildcards, and with the type of each name. They include the tags
/// that `top(field, tag, 3)` adds.
pub(crate) fn expand_columns(
    selected: &[Selected],
    inputs: &[Input<'_>],
    group_by: &[Expr],
) -> Result<Vec<Selected>, QueryError> {
    let has_wildcard = selected.iter().any(|column| column.expr.any(Expr::is_wildcard));
    let candidates = if has_wildcard { wildcard_candidates(inputs, group_by) } else { Vec::new() };

    let mut expanded = Vec::with_capacity(selected.len());
    for column in selected {
        expand_column(column, &candidates, &mut expanded);
        if expanded.len() > MAX_COLUMNS {
            return Err(QueryError::new(
                format!("the statement has more than {MAX_COLUMNS} columns"),
                "name the fields that you need",
            ));
        }
    }

    let mut columns = Vec::with_capacity(expanded.len());
    for column in expanded {
        let expr = annotate_types(&column.expr, inputs);
        let tags = tags_of_top_or_bottom(&expr);
        columns.push(Selected { expr, alias: column.alias });
        columns.extend(tags.into_iter().map(|expr| Selected { expr, alias: None }));
    }
    Ok(columns)
}

fn tags_of_top_or_bottom(expr: &Expr) -> Vec<Expr> {
    match expr {
        Expr::Call(name, args) if matches!(name.as_str(), "top" | "bottom") => {
            args[1..].iter().filter(|arg| arg.as_name().is_some()).cloned().collect()
        }
        _ => Vec::new(),
    }
}

/// A field or tag that a wildcard may stand for.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct WildcardCandidate {
    name: String,
    kind: ColumnKind,
}

impl WildcardCandidate {
    fn matches(&self, wildcard: &Expr) -> bool {
        match wildcard {
            Expr::Star(None) => true,
            Expr::Star(Some(Type::Tag)) => self.kind == ColumnKind::Tag,
            Expr::Star(Some(_)) => self.kind != ColumnKind::Tag,
            Expr::Pattern(pattern) => pattern.is_match(&self.name),
            _ => false,
        }
    }

    fn to_expr(&self) -> Expr {
        Expr::Name(typed_name(&self.name, Some(self.kind)))
    }
}

/// All fields, and the tags that GROUP BY does not name, sorted. A wildcard in GROUP BY leaves out
/// every tag.
fn wildcard_candidates(inputs: &[Input<'_>], group_by: &[Expr]) -> Vec<WildcardCandidate> {
    let fields = all_fields(inputs).into_iter();
    let mut candidates: Vec<_> =
        fields.map(|(name, kind)| WildcardCandidate { name, kind }).collect();
    if !group_by.iter().any(Expr::is_wildcard) {
        for name in all_tags(inputs) {
            let is_grouped = group_by.iter().filter_map(Expr::as_name).any(|key| key.name == name);
            if !is_grouped {
                candidates.push(WildcardCandidate { name, kind: ColumnKind::Tag });
            }
        }
    }
    candidates.sort();
    candidates.dedup();
    candidates
}

fn expand_column(column: &Selected, candidates: &[WildcardCandidate], out: &mut Vec<Selected>) {
    let argument = innermost_argument(&column.expr);
    if !argument.is_wildcard() {
        out.push(column.clone());
        return;
    }

    let matching = candidates.iter().filter(|candidate| candidate.matches(argument));
    let Expr::Call(function, _) = &column.expr else {
        out.extend(matching.map(|candidate| Selected { expr: candidate.to_expr(), alias: None }));
        return;
    };

    let prefix = column.alias.as_deref().unwrap_or(function);
    for candidate in matching {
        // A field of the wrong type is no error here: `mean(*)` skips strings.
        if nested_result(&column.expr, candidate.kind).is_some() {
            out.push(Selected {
                expr: replace_innermost_argument(&column.expr, &candidate.to_expr()),
                alias: Some(format!("{prefix}_{}", candidate.name)),
            });
        }
    }
}

/// Follows the first arguments of nested calls: the `x` of `f(g(x, 1), 2)`, or of `x` alone.
fn innermost_argument(expr: &Expr) -> &Expr {
    match expr {
        Expr::Call(_, args) if !args.is_empty() => innermost_argument(&args[0]),
        _ => expr,
    }
}

fn replace_innermost_argument(expr: &Expr, field: &Expr) -> Expr {
    match expr {
        Expr::Call(name, args) if !args.is_empty() => {
            let mut args = args.clone();
            args[0] = replace_innermost_argument(&args[0], field);
            Expr::Call(name.clone(), args)
        }
        _ => field.clone(),
    }
}

/// The type that nested functions give for an innermost argument, if each supports its input.
fn nested_result(expr: &Expr, innermost: ColumnKind) -> Option<ColumnKind> {
    let Expr::Call(name, args) = expr else { return Some(innermost) };
    let argument = nested_result(args.first()?, innermost)?;
    if function_accepts(name, argument) { function_result(name, Some(argument)) } else { None }
}
