//! Puts a struct or short array of a message together again, where a statement names all of it.
//!
//! Such a *member* is spread over flat columns. With the columns `accel.x` and `accel.y`, the name
//! `accel` becomes `named_struct('x', "accel.x", 'y', "accel.y")` in the syntax tree.

use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{BinaryOperator, CaseWhen, Expr};

use crate::source::lists::{NANOSECONDS, SECONDS, is_duration, list_type};
use crate::sql::lists::TO_LIST;
use crate::sql::syntax::nodes::{binary, call, number, string};

/// Limits the recursion. A member that is nested deeper is represented by its first column.
const MAX_MEMBER_DEPTH: usize = 32;

/// Builds the expression that refers to the column of a name.
type ColumnReference<'a> = dyn FnMut(&str) -> Expr + 'a;

/// A column that belongs to a member.
struct MemberColumn<'a> {
    /// What its name has after that of the member, such as `.x` or `[0].y`.
    suffix: &'a str,
    field: &'a Field,
}

/// A field of a struct, or an element of an array.
struct ChildMember<'a> {
    /// The step that leads to it, such as `.x` or `[0]`.
    step: &'a str,
    columns: Vec<MemberColumn<'a>>,
}

impl ChildMember<'_> {
    fn array_index(&self) -> Option<usize> {
        self.step.strip_prefix('[')?.strip_suffix(']')?.parse().ok()
    }
}

fn columns_of<'a>(schema: &'a Schema, member: &'a str) -> impl Iterator<Item = MemberColumn<'a>> {
    schema.fields().iter().filter_map(move |field| {
        let suffix = field.name().strip_prefix(member)?;
        suffix.starts_with(['.', '[']).then_some(MemberColumn { suffix, field })
    })
}

/// Whether a table has columns that belong to this member.
pub(super) fn has(schema: &Schema, member: &str) -> bool {
    columns_of(schema, member).next().is_some()
}

/// The member as a struct or list, or as a time or duration if it is one of ROS 2.
pub(super) fn whole(schema: &Schema, member: &str, refer_to: &mut ColumnReference<'_>) -> Expr {
    let columns: Vec<_> = columns_of(schema, member).collect();
    let result = assemble(&columns, 0, refer_to);

    // The member is NULL if all its columns are, as on the missing side of an outer join.
    let have_values =
        columns.iter().map(|column| Expr::IsNotNull(refer_to(column.field.name()).into()));
    let when_present =
        any_of(have_values.collect()).map(|condition| CaseWhen { condition, result });
    Expr::Case {
        case_token: AttachedToken::empty(),
        end_token: AttachedToken::empty(),
        operand: None,
        conditions: Vec::from_iter(when_present),
        else_result: None,
    }
}

/// Joins conditions by OR, in pairs, so that the tree stays shallow.
fn any_of(mut conditions: Vec<Expr>) -> Option<Expr> {
    let either = |left, right| binary(left, BinaryOperator::Or, right);
    while conditions.len() > 1 {
        conditions =
            conditions.chunks(2).filter_map(|pair| pair.iter().cloned().reduce(either)).collect();
    }
    conditions.pop()
}

fn assemble(
    columns: &[MemberColumn<'_>],
    depth: usize,
    refer_to: &mut ColumnReference<'_>,
) -> Expr {
    // After a type change, a member may be both a value and a struct. The value comes first if it
    // is the present one.
    if let Some(first) = columns.first()
        && (first.suffix.is_empty() || depth > MAX_MEMBER_DEPTH)
    {
        let value = refer_to(first.field.name());
        let is_sequence = list_type(first.field).is_some();
        return if is_sequence { function(TO_LIST, vec![value]) } else { value };
    }
    if let Some(time) = ros_time(columns, refer_to) {
        return time;
    }

    let mut children = group_by_child(columns);
    if children.iter().all(|child| child.array_index().is_some()) {
        // The columns of a row table are sorted by name, which puts `[10]` before `[2]`.
        children.sort_by_key(ChildMember::array_index);
        let elements = children.iter().map(|child| assemble(&child.columns, depth + 1, refer_to));
        return function(TO_LIST, vec![function("make_array", elements.collect())]);
    }

    let mut names_and_values = Vec::new();
    for child in &children {
        names_and_values.push(string(child.step.trim_start_matches('.')));
        names_and_values.push(assemble(&child.columns, depth + 1, refer_to));
    }
    function("named_struct", names_and_values)
}

/// A timestamp or a duration, if the member has just the two fields of ROS 2's `Time`.
fn ros_time(columns: &[MemberColumn<'_>], refer_to: &mut ColumnReference<'_>) -> Option<Expr> {
    if columns.len() != 2 {
        return None;
    }
    let named = |name| columns.iter().find(|column| column.suffix.strip_prefix('.') == Some(name));
    let seconds = named(SECONDS)?.field;
    let nanoseconds = named(NANOSECONDS)?.field;
    let ty = if is_duration(seconds) { "Duration(ns)" } else { r#"Timestamp(ns, "UTC")"# };

    let seconds = arrow_cast(refer_to(seconds.name()), "Int64");
    let nanoseconds = arrow_cast(refer_to(nanoseconds.name()), "Int64");
    let scaled = binary(seconds, BinaryOperator::Multiply, number(1_000_000_000));
    Some(arrow_cast(binary(scaled, BinaryOperator::Plus, nanoseconds), ty))
}

/// Groups columns by the first step of their suffix, in the order in which the steps occur.
fn group_by_child<'a>(columns: &[MemberColumn<'a>]) -> Vec<ChildMember<'a>> {
    let mut children: Vec<ChildMember<'a>> = Vec::new();
    for &MemberColumn { suffix, field } in columns.iter().filter(|column| !column.suffix.is_empty())
    {
        let step_length = suffix[1..].find(['.', '[']).map_or(suffix.len(), |offset| offset + 1);
        let (step, suffix) = suffix.split_at(step_length);
        let column = MemberColumn { suffix, field };
        match children.iter_mut().rev().find(|child| child.step == step) {
            Some(child) => child.columns.push(column),
            None => children.push(ChildMember { step, columns: vec![column] }),
        }
    }
    children
}

fn arrow_cast(value: Expr, ty: &str) -> Expr {
    function("arrow_cast", vec![value, string(ty)])
}

fn function(name: &str, args: Vec<Expr>) -> Expr {
    Expr::Function(call(name, args))
}
