//! The *projection*: the paths of all wanted fields, merged into one tree that mirrors the type.
//!
//! Its leaves name *slots*, the indices of the fields in the output. The defaults for members that
//! an older writer does not send are computed here, once, and not for each sample.

use std::borrow::Cow;

use super::FieldValue;
use super::path::ResolvedStep;
use crate::cdr::default::{default_of_member, default_of_type, discriminator_value};
use crate::cdr::plan::{MemberPlan, NodeId, NodeKind, Plan};
use crate::descriptor::Extensibility;
use crate::value::Value;

/// What to read of a value. Lists of parts are sorted by index.
#[derive(Clone)]
pub(super) enum Projection {
    /// The value itself goes to this slot. Every node starts as such a leaf.
    Value(usize),
    /// Some members of a struct, or some elements of a collection.
    Parts(Vec<ProjectedPart>),
    /// The slot of a union's discriminator, if that is wanted, and some of its cases.
    Union { discriminator: Option<usize>, cases: Vec<ProjectedPart> },
}

/// A member, element or union case that holds at least one field.
#[derive(Clone)]
pub(super) struct ProjectedPart {
    pub index: usize,
    pub projection: Projection,
    /// One entry for each field within the part.
    pub defaults: Vec<SlotDefault>,
}

/// The value of a field if the writer does not know the part that holds it.
#[derive(Clone)]
pub(super) struct SlotDefault {
    pub slot: usize,
    pub value: FieldValue<'static>,
}

impl Projection {
    /// Adds a field to this projection of the node `id`. `steps` lead from that node to the field.
    pub fn insert(&mut self, plan: &Plan, id: NodeId, steps: &[ResolvedStep], slot: usize) {
        let Some((step, rest)) = steps.split_first() else {
            *self = Self::Value(slot);
            return;
        };

        // The path goes on, so a new leaf becomes a branch.
        let kind = &plan.node(id).kind;
        if let Self::Value(_) = self {
            *self = match kind {
                NodeKind::Union(_) => Self::Union { discriminator: None, cases: Vec::new() },
                _ => Self::Parts(Vec::new()),
            };
        }

        match (self, kind, *step) {
            (Self::Parts(parts), NodeKind::Struct(structure), ResolvedStep::Member(index)) => {
                let member = &structure.members[index];
                let value = match structure.extensibility {
                    // Every writer knows all members of a final struct.
                    Extensibility::Final => FieldValue::Null,
                    _ => default_in_member(plan, member, rest),
                };
                let part = add_to_part(parts, index, SlotDefault { slot, value });
                part.insert(plan, member.node, rest, slot);
            }
            (
                Self::Parts(parts),
                NodeKind::Sequence { element, .. } | NodeKind::Array { element, .. },
                ResolvedStep::Element(index),
            ) => {
                let part = add_to_part(parts, index, SlotDefault { slot, value: FieldValue::Null });
                part.insert(plan, *element, rest, slot);
            }
            (Self::Union { cases, .. }, NodeKind::Union(union), ResolvedStep::Case(index)) => {
                let member = &union.cases[index].member;
                let value = default_in_member(plan, member, rest);
                let part = add_to_part(cases, index, SlotDefault { slot, value });
                part.insert(plan, member.node, rest, slot);
            }
            (Self::Union { discriminator, .. }, _, ResolvedStep::Discriminator) => {
                *discriminator = Some(slot);
            }
            // The steps were resolved against this plan, so nothing else occurs.
            _ => {}
        }
    }
}

/// Notes a field in the part with this index, which is made if it is new. Returns its projection.
fn add_to_part(
    parts: &mut Vec<ProjectedPart>,
    index: usize,
    default: SlotDefault,
) -> &mut Projection {
    let position = match parts.binary_search_by_key(&index, |part| part.index) {
        Ok(position) => position,
        Err(position) => {
            let projection = Projection::Value(default.slot);
            parts.insert(position, ProjectedPart { index, projection, defaults: Vec::new() });
            position
        }
    };
    let part = &mut parts[position];
    part.defaults.push(default);
    &mut part.projection
}

/// The field that `rest` leads to within the default value of a member.
fn default_in_member(
    plan: &Plan,
    member: &MemberPlan,
    rest: &[ResolvedStep],
) -> FieldValue<'static> {
    match rest {
        _ if member.optional => FieldValue::Null,
        [] => default_of_member(plan, member).map_or(FieldValue::Null, to_field_value),
        _ => default_in_type(plan, member.node, rest),
    }
}

/// The field that `steps` lead to within the default value of a type.
fn default_in_type(plan: &Plan, id: NodeId, steps: &[ResolvedStep]) -> FieldValue<'static> {
    let Some((step, rest)) = steps.split_first() else {
        return default_of_type(plan, id).map_or(FieldValue::Null, to_field_value);
    };
    match (&plan.node(id).kind, step) {
        (NodeKind::Struct(structure), ResolvedStep::Member(i)) => {
            default_in_member(plan, &structure.members[*i], rest)
        }
        (NodeKind::Array { element, .. }, ResolvedStep::Element(_)) => {
            default_in_type(plan, *element, rest)
        }
        (NodeKind::Union(union), step) => {
            let number = union.default_discriminator(plan);
            match step {
                ResolvedStep::Discriminator => {
                    to_field_value(discriminator_value(plan, union.discriminator, number))
                }
                ResolvedStep::Case(i) => match union.choose(number) {
                    Some(case) if std::ptr::eq(case, &union.cases[*i]) => {
                        default_in_member(plan, &case.member, rest)
                    }
                    _ => FieldValue::Null,
                },
                _ => FieldValue::Null,
            }
        }
        _ => FieldValue::Null,
    }
}

/// A single value as a field.
fn to_field_value(value: Value) -> FieldValue<'static> {
    match value {
        Value::Bool(v) => FieldValue::Bool(v),
        Value::U64(v) | Value::Bitmask { value: v, .. } => FieldValue::U64(v),
        Value::F32(v) => FieldValue::F32(v),
        Value::F64(v) => FieldValue::F64(v),
        Value::Char(v) => FieldValue::Char(v),
        Value::String(v) => FieldValue::Text(Cow::Owned(v)),
        // The only struct that counts as a single value is a decimal.
        Value::Struct(_) => value.as_f64().map_or(FieldValue::Null, FieldValue::F64),
        other => other.as_i64().map_or(FieldValue::Null, FieldValue::I64),
    }
}
