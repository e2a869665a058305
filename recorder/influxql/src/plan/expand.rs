//! Type inference for columns, and expansion of `*` and patterns.

use std::collections::HashMap;

use crate::error::QueryError;
use crate::plan::input::{Input, Kind, fields, kind, tags};
use crate::plan::node;
use crate::statement::{Expr, Literal, Name, Op, Selected, Type};
use crate::value::FieldType;

/// After expansion.
const MAX_COLUMNS: usize = 50_000;

/// Annotates every known name with its type.
pub(crate) fn typed(expr: &Expr, inputs: &[Input<'_>]) -> Expr {
    match expr {
        Expr::Name(name) => Expr::Name(of_kind(&name.name, kind(inputs, name))),
        Expr::Call(function, args) => {
            Expr::Call(function.clone(), args.iter().map(|arg| typed(arg, inputs)).collect())
        }
        Expr::Binary(op, left, right) => {
            Expr::Binary(*op, Box::new(typed(left, inputs)), Box::new(typed(right, inputs)))
        }
        other => other.clone(),
    }
}

fn of_kind(name: &str, kind: Option<Kind>) -> Name {
    let kind = kind.map(|kind| match kind {
        Kind::Field(kind) => Type::As(kind),
        Kind::Tag => Type::Tag,
    });
    Name { name: name.to_owned(), kind }
}

/// What a typed name stands for.
pub(crate) fn kind_of(name: &Name) -> Option<Kind> {
    match name.kind {
        Some(Type::As(kind)) => Some(Kind::Field(kind)),
        Some(Type::Tag) => Some(Kind::Tag),
        Some(Type::Field) | None => None,
    }
}

/// The columns of a query, with those that `top(field, tag, 3)` adds.
pub(crate) fn columns(
    selected: &[Selected],
    inputs: &[Input<'_>],
    group: &[Expr],
) -> Result<Vec<Selected>, QueryError> {
    let mut known: Vec<(String, Kind)> = Vec::new();
    if selected.iter().any(|column| column.expr.any(is_many)) {
        known = all(inputs, group);
    }
    let mut columns = Vec::with_capacity(selected.len());
    for column in selected {
        expand(column, &known, &mut columns);
        if columns.len() > MAX_COLUMNS {
            return Err(QueryError::Invalid {
                message: format!("the statement has more than {MAX_COLUMNS} columns"),
                help: "name the fields that you need".into(),
            });
        }
    }
    let mut all = Vec::with_capacity(columns.len());
    for column in columns {
        let expr = typed(&column.expr, inputs);
        let mut brought = Vec::new();
        if let Expr::Call(name, args) = &expr
            && matches!(name.as_str(), "top" | "bottom")
        {
            brought = args[1..].iter().filter(|arg| arg.as_name().is_some()).cloned().collect();
        }
        all.push(Selected { expr, alias: column.alias });
        all.extend(brought.into_iter().map(|expr| Selected { expr, alias: None }));
    }
    Ok(all)
}

/// What `*` means: all fields, and the tags unless GROUP BY has them.
fn all(inputs: &[Input<'_>], group: &[Expr]) -> Vec<(String, Kind)> {
    let grouped_by_all = group.iter().any(|by| matches!(by, Expr::Star(_) | Expr::Pattern(_)));
    let mut known: Vec<(String, Kind)> = fields(inputs).into_iter().collect();
    if !grouped_by_all {
        // Tags in GROUP BY do not become columns.
        let grouped = |tag: &String| {
            group.iter().any(|by| by.as_name().is_some_and(|name| name.name == *tag))
        };
        let tags = tags(inputs).into_iter().filter(|tag| !grouped(tag));
        known.extend(tags.map(|tag| (tag, Kind::Tag)));
    }
    known.sort();
    known.dedup();
    known
}

fn expand(column: &Selected, known: &[(String, Kind)], out: &mut Vec<Selected>) {
    let is_meant = |expr: &Expr, name: &str, kind: Kind| match expr {
        Expr::Star(None) => true,
        Expr::Star(Some(wanted)) => (*wanted == Type::Tag) == (kind == Kind::Tag),
        Expr::Pattern(pattern) => pattern.is_match(name),
        _ => false,
    };
    match &column.expr {
        expr @ (Expr::Star(_) | Expr::Pattern(_)) => {
            let meant = known.iter().filter(|(name, kind)| is_meant(expr, name, *kind));
            out.extend(meant.map(|(name, kind)| Selected {
                expr: Expr::Name(of_kind(name, Some(*kind))),
                alias: None,
            }));
        }
        Expr::Call(function, _) if matches!(innermost(&column.expr), Some((_, arg)) if is_many(arg)) =>
        {
            let Some((_, arg)) = innermost(&column.expr) else { return };
            let before = column.alias.as_deref().unwrap_or(function);
            for (name, kind) in known {
                if is_meant(arg, name, *kind) && all_take(&column.expr, *kind).is_some() {
                    let field = Expr::Name(of_kind(name, Some(*kind)));
                    out.push(Selected {
                        expr: with_innermost(&column.expr, &field),
                        alias: Some(format!("{before}_{name}")),
                    });
                }
            }
        }
        _ => out.push(column.clone()),
    }
}

fn is_many(expr: &Expr) -> bool {
    matches!(expr, Expr::Star(_) | Expr::Pattern(_))
}

/// The innermost function and its first argument.
fn innermost(expr: &Expr) -> Option<(&str, &Expr)> {
    let Expr::Call(name, args) = expr else { return None };
    let first = args.first()?;
    innermost(first).or(Some((name, first)))
}

fn with_innermost(expr: &Expr, field: &Expr) -> Expr {
    match expr {
        Expr::Call(name, args) if !args.is_empty() => {
            let mut args = args.clone();
            args[0] = with_innermost(&args[0], field);
            Expr::Call(name.clone(), args)
        }
        _ => field.clone(),
    }
}

/// The type that nested functions give for a field, if each supports its input.
fn all_take(expr: &Expr, kind: Kind) -> Option<Kind> {
    let Expr::Call(name, args) = expr else { return Some(kind) };
    let given = all_take(args.first()?, kind)?;
    if takes(name, given) { node::result(name, Some(given)) } else { None }
}

/// Whether a function applies to fields of a type when it is given `*`.
pub(crate) fn takes(function: &str, kind: Kind) -> bool {
    let Kind::Field(kind) = kind else { return false };
    match function {
        "count" | "first" | "last" | "distinct" | "elapsed" | "mode" => true,
        "min" | "max" => kind != FieldType::String,
        _ => kind.is_number(),
    }
}

/// The type of a typed expression.
///
/// # Errors
/// The operands of an operator have incompatible types.
pub(crate) fn result(expr: &Expr) -> Result<Option<Kind>, QueryError> {
    Ok(match expr {
        Expr::Name(name) => kind_of(name),
        Expr::Call(name, args) => {
            let first = args.first().map_or(Ok(None), result)?;
            node::result(name, first)
        }
        Expr::Binary(op, left, right) => {
            let (a, b) = (result(left)?, result(right)?);
            let (Some(x), Some(y)) = (a, b) else { return Ok(a.or(b)) };
            match both(*op, x.field_type(), y.field_type()) {
                Some(kind) => Some(Kind::Field(kind)),
                None => {
                    let (x, y) = (x.field_type(), y.field_type());
                    return Err(QueryError::new(
                        format!("`{expr}` is not possible: the sides are {x} and {y}"),
                        "select the fields one by one",
                    ));
                }
            }
        }
        Expr::Literal(literal) => Some(Kind::Field(match literal {
            Literal::Integer(_) => FieldType::Integer,
            Literal::Unsigned(_) => FieldType::Unsigned,
            Literal::Float(_) => FieldType::Float,
            Literal::Text(_) => FieldType::String,
            Literal::Boolean(_) => FieldType::Boolean,
            Literal::Duration(_) | Literal::Time(_) => return Ok(None),
        })),
        Expr::Star(_) | Expr::Pattern(_) => None,
    })
}

fn both(op: Op, a: FieldType, b: FieldType) -> Option<FieldType> {
    let bits = matches!(op, Op::BitAnd | Op::BitOr | Op::BitXor);
    match (a, b) {
        (FieldType::Boolean, FieldType::Boolean) if bits => Some(FieldType::Boolean),
        _ if !a.is_number() || !b.is_number() => None,
        (FieldType::Float, _) | (_, FieldType::Float) => (!bits).then_some(FieldType::Float),
        _ if op == Op::Divide => Some(FieldType::Float),
        _ => Some(a.max(b)),
    }
}

/// A name for each column: its alias, else a derived name, with a number if that is taken.
pub(crate) fn names(columns: &[Selected]) -> Vec<String> {
    let mut taken: HashMap<String, usize> = HashMap::new();
    for alias in columns.iter().filter_map(|column| column.alias.as_ref()) {
        taken.insert(alias.clone(), 1);
    }
    let mut names = Vec::with_capacity(columns.len());
    for column in columns {
        if let Some(alias) = &column.alias {
            names.push(alias.clone());
            continue;
        }
        let plain = name(&column.expr);
        let mut chosen = plain.clone();
        if let Some(mut count) = taken.get(&plain).copied() {
            chosen = format!("{plain}_{count}");
            while taken.contains_key(&chosen) {
                count += 1;
                chosen = format!("{plain}_{count}");
            }
            taken.insert(plain, count + 1);
        }
        *taken.entry(chosen.clone()).or_default() += 1;
        names.push(chosen);
    }
    names
}

/// The name of a column without an alias.
pub(crate) fn name(expr: &Expr) -> String {
    fn parts(expr: &Expr, names: &mut Vec<String>) {
        match expr {
            Expr::Name(name) => names.push(name.name.clone()),
            Expr::Call(name, _) => names.push(name.clone()),
            Expr::Binary(_, left, right) => {
                parts(left, names);
                parts(right, names);
            }
            _ => {}
        }
    }
    let mut names = Vec::new();
    parts(expr, &mut names);
    names.join("_")
}
