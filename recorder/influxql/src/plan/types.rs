//! Type inference for expressions.
//!
//! The planner records what a name refers to in the syntax tree itself, as if the user had written
//! `name::float` or `name::tag`. Such a name or expression is *typed*. A name that no input has
//! stays without a type, and so does what is computed from it alone.

use crate::error::QueryError;
use crate::formula::ScalarFunction;
use crate::plan::input::{ColumnKind, Input, resolve_name};
use crate::statement::{Expr, Literal, Name, Op, Type};
use crate::value::FieldType;

/// Annotates every known name with its type.
pub(crate) fn annotate_types(expr: &Expr, inputs: &[Input<'_>]) -> Expr {
    match expr {
        Expr::Name(name) => Expr::Name(typed_name(&name.name, resolve_name(inputs, name))),
        Expr::Call(function, args) => Expr::Call(
            function.clone(),
            args.iter().map(|arg| annotate_types(arg, inputs)).collect(),
        ),
        Expr::Binary(op, left, right) => Expr::Binary(
            *op,
            Box::new(annotate_types(left, inputs)),
            Box::new(annotate_types(right, inputs)),
        ),
        other => other.clone(),
    }
}

pub(crate) fn typed_name(name: &str, kind: Option<ColumnKind>) -> Name {
    let kind = kind.map(|kind| match kind {
        ColumnKind::Field(kind) => Type::As(kind),
        ColumnKind::Tag => Type::Tag,
    });
    Name { name: name.to_owned(), kind }
}

/// What a typed name stands for.
pub(crate) fn resolved_kind(name: &Name) -> Option<ColumnKind> {
    match name.kind {
        Some(Type::As(kind)) => Some(ColumnKind::Field(kind)),
        Some(Type::Tag) => Some(ColumnKind::Tag),
        Some(Type::Field) | None => None,
    }
}

/// Whether a function supports an argument of a type. None supports a tag.
pub(crate) fn function_accepts(function: &str, kind: ColumnKind) -> bool {
    let ColumnKind::Field(kind) = kind else { return false };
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
pub(crate) fn infer_kind(expr: &Expr) -> Result<Option<ColumnKind>, QueryError> {
    Ok(match expr {
        Expr::Name(name) => resolved_kind(name),
        Expr::Call(name, args) => {
            let first = args.first().map_or(Ok(None), infer_kind)?;
            function_result(name, first)
        }
        Expr::Binary(op, left, right) => {
            let left = infer_kind(left)?;
            let right = infer_kind(right)?;
            let (Some(left), Some(right)) = (left, right) else { return Ok(left.or(right)) };

            let left = left.field_type();
            let right = right.field_type();
            let Some(field_type) = operator_result(*op, left, right) else {
                return Err(QueryError::new(
                    format!("`{expr}` is not possible: the sides are {left} and {right}"),
                    "select the fields one by one",
                ));
            };
            Some(ColumnKind::Field(field_type))
        }
        Expr::Literal(literal) => Some(ColumnKind::Field(match literal {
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

/// The result type of an arithmetic or bitwise operator, if it supports these operands.
fn operator_result(op: Op, a: FieldType, b: FieldType) -> Option<FieldType> {
    let is_bitwise = matches!(op, Op::BitAnd | Op::BitOr | Op::BitXor);
    match (a, b) {
        (FieldType::Boolean, FieldType::Boolean) if is_bitwise => Some(FieldType::Boolean),
        _ if !a.is_number() || !b.is_number() => None,
        (FieldType::Float, _) | (_, FieldType::Float) => (!is_bitwise).then_some(FieldType::Float),
        _ if op == Op::Divide => Some(FieldType::Float),
        // Both are integers, and the result is unsigned if one of them is.
        _ => Some(a.max(b)),
    }
}

/// The result type of a function, from that of its first argument.
pub(crate) fn function_result(name: &str, argument: Option<ColumnKind>) -> Option<ColumnKind> {
    let float = Some(ColumnKind::Field(FieldType::Float));
    match name {
        "count" | "elapsed" => Some(ColumnKind::Field(FieldType::Integer)),
        "sketch" => Some(ColumnKind::Field(FieldType::String)),
        "mean"
        | "median"
        | "stddev"
        | "integral"
        | "derivative"
        | "non_negative_derivative"
        | "moving_average" => float,
        _ if ScalarFunction::named(name).is_some_and(|math| !math.keeps_type()) => float,
        _ => argument,
    }
}
