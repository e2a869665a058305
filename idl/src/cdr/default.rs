//! Default values (XTypes 1.3, table 9), for members that an older writer did not send or that a
//! caller left out: zero, empty, or an enumeration's default literal.

use tidewire_text::Decimal;

use super::enumerated::{bitmask_value, enum_value};
use super::error::CdrError;
use super::plan::{MemberPlan, NodeId, NodeKind, Plan};
use crate::descriptor::Primitive;
use crate::value::Value;

/// A member's default: its `@default`, else its type's; absent if optional.
pub(crate) fn default_of_member(plan: &Plan, member: &MemberPlan) -> Result<Value, CdrError> {
    if member.optional {
        return Ok(Value::Null);
    }
    match &member.default {
        Some(json) => crate::value::from_json(plan, member.node, json),
        None => default_of_type(plan, member.node),
    }
}

pub(crate) fn default_of_type(plan: &Plan, id: NodeId) -> Result<Value, CdrError> {
    Ok(match &plan.node(id).kind {
        NodeKind::Primitive(primitive) => zero(*primitive),
        NodeKind::Fixed(fixed) => Decimal { units: 0, scale: fixed.scale() }.into(),
        NodeKind::Enum { literals, default, .. } => enum_value(*default, literals),
        NodeKind::Bitmask { flags, .. } => bitmask_value(0, flags),
        NodeKind::String { .. } | NodeKind::WString { .. } => Value::String(String::new()),
        NodeKind::Sequence { element, .. } => match plan.node(*element).kind {
            NodeKind::Primitive(Primitive::U8) => Value::Bytes(Vec::new()),
            _ => Value::Sequence(Vec::new()),
        },
        NodeKind::Array { element, dims, count } => match plan.node(*element).kind {
            NodeKind::Primitive(Primitive::U8) => Value::Bytes(vec![0; *count]),
            _ => {
                // The last dimension is the innermost sequence.
                let mut value = default_of_type(plan, *element)?;
                for dim in dims.iter().rev() {
                    value = Value::Sequence(vec![value; *dim as usize]);
                }
                value
            }
        },
        NodeKind::Struct(structure) => {
            let mut members = Vec::with_capacity(structure.members.len());
            for member in &structure.members {
                members.push((member.name.clone(), default_of_member(plan, member)?));
            }
            Value::Struct(members)
        }
        NodeKind::Union(union) => {
            let number = union.default_discriminator(plan);
            let discriminator = Box::new(discriminator_value(plan, union.discriminator, number));
            let member = match union.choose(number) {
                Some(case) => {
                    let value = default_of_member(plan, &case.member)?;
                    Some((case.member.name.clone(), Box::new(value)))
                }
                None => None,
            };
            Value::Union { discriminator, member }
        }
    })
}

fn zero(primitive: Primitive) -> Value {
    match primitive {
        Primitive::Bool => Value::Bool(false),
        Primitive::U8 | Primitive::Octet => Value::U8(0),
        Primitive::I8 => Value::I8(0),
        Primitive::I16 => Value::I16(0),
        Primitive::U16 => Value::U16(0),
        Primitive::I32 => Value::I32(0),
        Primitive::U32 => Value::U32(0),
        Primitive::I64 => Value::I64(0),
        Primitive::U64 => Value::U64(0),
        Primitive::F32 => Value::F32(0.0),
        Primitive::F64 => Value::F64(0.0),
        Primitive::Char | Primitive::WChar => Value::Char('\0'),
    }
}

/// Converts a case label to a value of the discriminator's type, the node `id`.
pub(crate) fn discriminator_value(plan: &Plan, id: NodeId, number: i64) -> Value {
    match &plan.node(id).kind {
        NodeKind::Enum { literals, .. } => enum_value(number as i32, literals),
        NodeKind::Primitive(primitive) => match primitive {
            Primitive::Bool => Value::Bool(number != 0),
            Primitive::U8 | Primitive::Octet => Value::U8(number as u8),
            Primitive::I8 => Value::I8(number as i8),
            Primitive::I16 => Value::I16(number as i16),
            Primitive::U16 => Value::U16(number as u16),
            Primitive::I32 => Value::I32(number as i32),
            Primitive::U32 => Value::U32(number as u32),
            Primitive::U64 => Value::U64(number as u64),
            Primitive::Char | Primitive::WChar => {
                let code = u32::try_from(number).ok().and_then(char::from_u32);
                Value::Char(code.unwrap_or('\0'))
            }
            _ => Value::I64(number),
        },
        _ => Value::I64(number),
    }
}
