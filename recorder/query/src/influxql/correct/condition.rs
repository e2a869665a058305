//! Converts the `WHERE` of a correction into the store's selection of rows: a time range, and a
//! list of clauses in postfix order.
//!
//! It is stricter than a query, because the selected rows are changed for good. An unknown name or
//! a constant of the wrong type is an error.

use tidewire_influxql::statement::{Expr, Literal, Name, Op, Type};
use tidewire_influxql::{FieldType, QueryError, split_condition};
use tidewire_store::correction::{Clause, Comparison, Operand, Selection, Test};

use super::target::CorrectionTarget;

pub(super) fn selection(
    target: &CorrectionTarget,
    condition: Option<&Expr>,
    now: i64,
) -> Result<Selection, QueryError> {
    let (times, rest) = split_condition(condition, now)?;
    let mut clauses = Vec::new();
    if let Some(rest) = rest {
        add_clauses(target, &rest, &mut clauses)?;
    }
    Ok(Selection { times, condition: clauses })
}

fn add_clauses(
    target: &CorrectionTarget,
    expr: &Expr,
    clauses: &mut Vec<Clause>,
) -> Result<(), QueryError> {
    let clause = match expr {
        Expr::Literal(Literal::Boolean(constant)) => Clause::Constant(*constant),
        Expr::Binary(op @ (Op::And | Op::Or), left, right) => {
            add_clauses(target, left, clauses)?;
            add_clauses(target, right, clauses)?;
            if *op == Op::And { Clause::And } else { Clause::Or }
        }
        Expr::Binary(op, left, right) => match (&**left, &**right) {
            (Expr::Name(name), constant) => comparison_clause(target, name, *op, constant, expr)?,
            (constant, Expr::Name(name)) => {
                comparison_clause(target, name, op.swapped(), constant, expr)?
            }
            _ => return Err(unsupported(expr)),
        },
        _ => return Err(unsupported(expr)),
    };
    clauses.push(clause);
    Ok(())
}

fn unsupported(expr: &Expr) -> QueryError {
    QueryError::new(
        format!("`{expr}` does not compare a tag or a field with a constant"),
        "write a condition such as host = 'a' AND (value < -10 OR value > 10)",
    )
}

/// The clause for `name op constant`. Errors quote the comparison as it was written: `expr`.
fn comparison_clause(
    target: &CorrectionTarget,
    name: &Name,
    op: Op,
    constant: &Expr,
    expr: &Expr,
) -> Result<Clause, QueryError> {
    let field_type = target.field_type(name);
    let is_tag = matches!(name.kind, None | Some(Type::Tag)) && target.tags.contains(&name.name);
    // A misspelt tag in `host != 'a'` would select everything.
    if field_type.is_none() && !is_tag {
        return Err(target.unknown_name("tag or field", &name.name));
    }

    let is_cast = matches!(name.kind, Some(Type::As(kind)) if Some(kind) != field_type);
    if is_cast {
        return Err(unsupported(expr));
    }
    let test = to_test(op, constant).ok_or_else(|| unsupported(expr))?;
    if let Some(remedy) = type_mismatch(field_type.unwrap_or(FieldType::String), &test) {
        return Err(QueryError::new(format!("`{expr}` does not fit the type of {name}"), remedy));
    }

    let name = name.name.clone();
    Ok(if field_type.is_some() { Clause::Field(name, test) } else { Clause::Tag(name, test) })
}

/// The remedy if a test cannot be applied to values of a type.
fn type_mismatch(kind: FieldType, test: &Test) -> Option<&'static str> {
    use Comparison::{Equal, NotEqual};
    match (kind, test) {
        (FieldType::String, Test::Matches { .. })
        | (FieldType::String, Test::Compare(Equal | NotEqual, Operand::Text(_)))
        | (FieldType::Boolean, Test::Compare(Equal | NotEqual, Operand::Boolean(_))) => None,
        (FieldType::String, _) => Some("it has strings: write = 'a', != 'a' or =~ /a/"),
        (FieldType::Boolean, _) => Some("it has booleans: write = true or = false"),
        (_, Test::Compare(_, Operand::Float(_) | Operand::Integer(_) | Operand::Unsigned(_))) => {
            None
        }
        _ => Some("it has numbers: compare it with a number without quotes"),
    }
}

fn to_test(op: Op, constant: &Expr) -> Option<Test> {
    if let (Op::Matches | Op::NotMatches, Expr::Pattern(pattern)) = (op, constant) {
        let pattern = pattern.regex().to_owned();
        return Some(Test::Matches { pattern, is_negated: op == Op::NotMatches });
    }

    let comparison = match op {
        Op::Equal => Comparison::Equal,
        Op::NotEqual => Comparison::NotEqual,
        Op::Less => Comparison::Less,
        Op::LessEqual => Comparison::LessEqual,
        Op::Greater => Comparison::Greater,
        Op::GreaterEqual => Comparison::GreaterEqual,
        _ => return None,
    };
    let operand = match constant {
        Expr::Literal(Literal::Float(value)) => Operand::Float(*value),
        Expr::Literal(Literal::Integer(value)) => Operand::Integer(*value),
        Expr::Literal(Literal::Unsigned(value)) => Operand::Unsigned(*value),
        Expr::Literal(Literal::Boolean(value)) => Operand::Boolean(*value),
        Expr::Literal(Literal::Text(text)) => Operand::Text(text.clone()),
        _ => return None,
    };
    Some(Test::Compare(comparison, operand))
}
