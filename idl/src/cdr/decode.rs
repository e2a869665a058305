//! Decodes a payload into a [`Value`] by walking the [`Plan`] of its type.
//!
//! The writer may have another version of an appendable or mutable type. Members that only the
//! writer knows are skipped, and *missing* members, which it did not send, take their defaults.
//! [`Content`] says whether the payload holds a whole sample or only its key.

use std::ops::Range;

use super::content::Content;
use super::default::default_of_member;
use super::dialect::{Dialect, decide};
use super::enumerated::{bitmask_value, enum_value, read_bitmask, read_enum};
use super::error::{CdrError, CdrErrorKind, Within};
use super::parameter::DISCRIMINATOR_ID;
use super::plan::{MemberPlan, NodeId, NodeKind, Plan, StructPlan, UnionPlan};
use super::read::Reader;
use crate::descriptor::{Extensibility, Primitive};
use crate::value::{DISCRIMINATOR, Value};

/// Decodes a whole payload, and returns the dialect that fitted it.
pub(crate) fn decode_root(
    plan: &Plan,
    reader: Reader<'_>,
    content: Content,
) -> Result<(Value, Dialect), CdrError> {
    let may_grow = plan.root_extensibility() == Extensibility::Appendable;
    decide(plan.dialect, plan.varies, reader, may_grow, |reader| {
        decode_node(plan, plan.root, reader, content)
    })
}

/// Opens a payload to read parts of it. If vendors encode the type differently, it is decoded once
/// to detect the dialect.
pub(crate) fn open_payload<'a>(
    plan: &Plan,
    payload: &'a [u8],
    content: Content,
) -> Result<Reader<'a>, CdrError> {
    let reader = Reader::new(payload)?.speaking(plan.dialect);
    if !plan.varies.here(&reader) {
        return Ok(reader);
    }

    // An error is dropped here: the caller meets it again if it lies in a part that it reads.
    let dialect = decode_root(plan, reader, content).map_or(plan.dialect, |(_, dialect)| dialect);
    Ok(reader.speaking(dialect))
}

/// Decodes the value at the reader's position, whose type is the node `id`.
pub(crate) fn decode_node(
    plan: &Plan,
    id: NodeId,
    reader: &mut Reader<'_>,
    content: Content,
) -> Result<Value, CdrError> {
    match &plan.node(id).kind {
        NodeKind::Primitive(primitive) => decode_primitive(*primitive, reader),
        NodeKind::Fixed(fixed) => fixed.read(reader).map(Value::from),
        NodeKind::Enum { bytes, literals, .. } => {
            let value = read_enum(*bytes, reader)?;
            Ok(enum_value(value, literals))
        }
        NodeKind::Bitmask { bytes, flags } => {
            let value = read_bitmask(*bytes, reader)?;
            Ok(bitmask_value(value, flags))
        }
        NodeKind::String { bound } => Ok(Value::String(reader.string(*bound)?)),
        NodeKind::WString { bound } => Ok(Value::String(reader.wstring(*bound)?)),
        NodeKind::Sequence { element, bound } => {
            decode_sequence(plan, *element, *bound, reader, content)
        }
        NodeKind::Array { element, dims, count } => {
            decode_array(plan, *element, dims, *count, reader, content)
        }
        NodeKind::Struct(structure) => decode_struct(plan, structure, reader, content),
        NodeKind::Union(union) => decode_union(plan, union, reader, content),
    }
}

/// Skips `count` numbers of `size` bytes, and returns a placeholder with their byte range: the
/// start in its upper half and the end in its lower. No payload has 4 GiB.
fn skip_packed(reader: &mut Reader<'_>, size: usize, count: usize) -> Result<Value, CdrError> {
    reader.skip(size, count)?;
    let end = reader.offset();
    let start = end - size * count;
    Ok(Value::U64((start as u64) << 32 | end as u64))
}

/// The byte range in a placeholder from [`skip_packed`].
pub(crate) fn packed_range(placeholder: &Value) -> Option<Range<usize>> {
    let Value::U64(halves) = *placeholder else { return None };
    let start = (halves >> 32) as usize;
    let end = halves as u32 as usize;
    Some(start..end)
}

fn decode_primitive(primitive: Primitive, reader: &mut Reader<'_>) -> Result<Value, CdrError> {
    Ok(match primitive {
        Primitive::Bool => Value::Bool(reader.bool()?),
        Primitive::U8 | Primitive::Octet => Value::U8(reader.u8()?),
        Primitive::I8 => Value::I8(reader.i8()?),
        Primitive::I16 => Value::I16(reader.i16()?),
        Primitive::U16 => Value::U16(reader.u16()?),
        Primitive::I32 => Value::I32(reader.i32()?),
        Primitive::U32 => Value::U32(reader.u32()?),
        Primitive::I64 => Value::I64(reader.i64()?),
        Primitive::U64 => Value::U64(reader.u64()?),
        Primitive::F32 => Value::F32(reader.f32()?),
        Primitive::F64 => Value::F64(reader.f64()?),
        Primitive::Char => Value::Char(reader.char()?),
        Primitive::WChar => Value::Char(reader.wchar()?),
    })
}

#[inline]
fn decode_sequence(
    plan: &Plan,
    element: NodeId,
    bound: usize,
    reader: &mut Reader<'_>,
    content: Content,
) -> Result<Value, CdrError> {
    if let Some(size) = plan.packed_size(element) {
        let count = reader.count(size, bound)?;
        return skip_packed(reader, size, count);
    }
    if let NodeKind::Primitive(Primitive::U8) = plan.node(element).kind {
        return Ok(Value::Bytes(reader.seq_u8(bound)?));
    }

    let open = plan.begin_collection(element, reader)?;
    let count = reader.count(content.min_size(plan, element), bound)?;
    let mut items = Vec::with_capacity(count);
    for i in 0..count {
        items.push(decode_node(plan, element, reader, content).within_index(i)?);
    }
    if let Some(open) = open {
        reader.end_collection(open)?;
    }
    Ok(Value::Sequence(items))
}

#[inline]
fn decode_array(
    plan: &Plan,
    element: NodeId,
    dims: &[u32],
    count: usize,
    reader: &mut Reader<'_>,
    content: Content,
) -> Result<Value, CdrError> {
    if let Some(size) = plan.packed_size(element) {
        return skip_packed(reader, size, count);
    }
    if let NodeKind::Primitive(Primitive::U8) = plan.node(element).kind {
        return Ok(Value::Bytes(reader.take(count)?.to_vec()));
    }

    let open = plan.begin_collection(element, reader)?;
    let needed = count.saturating_mul(content.min_size(plan, element));
    if needed > reader.remaining() {
        let left = reader.remaining();
        return Err(reader.error(CdrErrorKind::TooShort { needed, left }));
    }
    let value = decode_dimensions(plan, element, dims, reader, content)?;
    if let Some(open) = open {
        reader.end_collection(open)?;
    }
    Ok(value)
}

/// Decodes an array's elements into one nested sequence per dimension.
fn decode_dimensions(
    plan: &Plan,
    element: NodeId,
    dims: &[u32],
    reader: &mut Reader<'_>,
    content: Content,
) -> Result<Value, CdrError> {
    let Some((length, inner_dims)) = dims.split_first() else {
        return decode_node(plan, element, reader, content);
    };
    let mut items = Vec::new();
    for i in 0..*length as usize {
        items.push(decode_dimensions(plan, element, inner_dims, reader, content).within_index(i)?);
    }
    Ok(Value::Sequence(items))
}

fn decode_struct(
    plan: &Plan,
    structure: &StructPlan,
    reader: &mut Reader<'_>,
    content: Content,
) -> Result<Value, CdrError> {
    if structure.extensibility == Extensibility::Mutable {
        return decode_mutable_struct(plan, structure, reader, content);
    }

    let delimited = match structure.extensibility {
        Extensibility::Appendable => Some(reader.begin_delimited()?),
        _ => None,
    };
    let mut members = Vec::with_capacity(structure.members.len());
    for member in &structure.members {
        let Some(content) = content.of_member(structure.keyed, member) else { continue };
        let value = if delimited.is_some() && reader.at_end() {
            default_for_missing(plan, member, reader)
        } else if member.optional {
            decode_optional(plan, member, reader, content)
        } else {
            decode_node(plan, member.node, reader, content)
        };
        members.push((member.name.clone(), value.within(&member.name)?));
    }
    if let Some(open) = delimited {
        reader.end_delimited(open);
    }
    Ok(Value::Struct(members))
}

/// The value of a member that was not sent. Its memory is charged to the reader's budget, so that a
/// small payload cannot cause huge defaults.
fn default_for_missing(
    plan: &Plan,
    member: &MemberPlan,
    reader: &mut Reader<'_>,
) -> Result<Value, CdrError> {
    if member.optional {
        return Ok(Value::Null);
    }
    reader.charge(plan.node(member.node).default_cost)?;
    default_of_member(plan, member)
}

fn decode_optional(
    plan: &Plan,
    member: &MemberPlan,
    reader: &mut Reader<'_>,
    content: Content,
) -> Result<Value, CdrError> {
    let Some(open) = reader.begin_optional(member.id)? else { return Ok(Value::Null) };
    let value = decode_node(plan, member.node, reader, content)?;
    reader.end_optional(open);
    Ok(value)
}

fn decode_mutable_struct(
    plan: &Plan,
    structure: &StructPlan,
    reader: &mut Reader<'_>,
    content: Content,
) -> Result<Value, CdrError> {
    // Parameters may come in any order, so they are collected first.
    let open = reader.begin_parameters()?;
    let mut found: Vec<Option<Value>> = vec![None; structure.members.len()];
    while let Some(parameter) = reader.next_parameter()? {
        match structure.member_with_id(parameter.id) {
            Some((i, member)) => {
                if let Some(content) = content.of_member(structure.keyed, member) {
                    let value =
                        decode_node(plan, member.node, reader, content).within(&member.name)?;
                    found[i] = Some(value);
                }
            }
            None if parameter.must_understand => {
                return Err(reader.error(CdrErrorKind::MustUnderstand { id: parameter.id }));
            }
            None => {}
        }
        reader.end_parameter(&open, parameter);
    }
    reader.end_parameters(open);

    let mut members = Vec::with_capacity(found.len());
    for (member, value) in structure.members.iter().zip(found) {
        if content.of_member(structure.keyed, member).is_none() {
            continue;
        }
        let value = match value {
            Some(value) => value,
            None if member.key => {
                return Err(reader.error(CdrErrorKind::KeyMissing).within(&member.name));
            }
            None => default_for_missing(plan, member, reader).within(&member.name)?,
        };
        members.push((member.name.clone(), value));
    }
    Ok(Value::Struct(members))
}

fn decode_union(
    plan: &Plan,
    union: &UnionPlan,
    reader: &mut Reader<'_>,
    content: Content,
) -> Result<Value, CdrError> {
    let only_discriminator = content.omits_member_of(union);
    match union.extensibility {
        Extensibility::Final => decode_union_body(plan, union, reader, only_discriminator),
        Extensibility::Appendable => {
            let open = reader.begin_delimited()?;
            let value = decode_union_body(plan, union, reader, only_discriminator)?;
            reader.end_delimited(open);
            Ok(value)
        }
        Extensibility::Mutable => decode_mutable_union(plan, union, reader, only_discriminator),
    }
}

fn chosen_member<'u>(union: &'u UnionPlan, discriminator: &Value) -> Option<&'u MemberPlan> {
    let case = union.choose(discriminator.as_i64().unwrap_or_default())?;
    Some(&case.member)
}

/// Decodes the discriminator of a final or appendable union, and the member that it chooses.
fn decode_union_body(
    plan: &Plan,
    union: &UnionPlan,
    reader: &mut Reader<'_>,
    only_discriminator: bool,
) -> Result<Value, CdrError> {
    let discriminator = Box::new(decode_node(plan, union.discriminator, reader, Content::Sample)?);
    let member = match chosen_member(union, &discriminator) {
        Some(member) if !only_discriminator => member,
        _ => return Ok(Value::Union { discriminator, member: None }),
    };

    let value = if union.extensibility == Extensibility::Appendable && reader.at_end() {
        default_for_missing(plan, member, reader)
    } else {
        decode_node(plan, member.node, reader, Content::Sample)
    };
    let value = Box::new(value.within(&member.name)?);
    Ok(Value::Union { discriminator, member: Some((member.name.clone(), value)) })
}

fn decode_mutable_union(
    plan: &Plan,
    union: &UnionPlan,
    reader: &mut Reader<'_>,
    only_discriminator: bool,
) -> Result<Value, CdrError> {
    let open = reader.begin_parameters()?;
    let mut discriminator = None;
    let mut member = None;
    while let Some(parameter) = reader.next_parameter()? {
        if parameter.id == DISCRIMINATOR_ID {
            discriminator = Some(decode_node(plan, union.discriminator, reader, Content::Sample)?);
        } else if let Some(discriminator) = &discriminator
            && let Some(chosen) = chosen_member(union, discriminator)
            && chosen.id == parameter.id
            && !only_discriminator
        {
            let value = decode_node(plan, chosen.node, reader, Content::Sample);
            member = Some((chosen.name.clone(), Box::new(value.within(&chosen.name)?)));
        }
        reader.end_parameter(&open, parameter);
    }
    reader.end_parameters(open);

    let Some(discriminator) = discriminator.map(Box::new) else {
        return Err(reader.error(CdrErrorKind::KeyMissing).within(DISCRIMINATOR));
    };
    if member.is_none()
        && !only_discriminator
        && let Some(chosen) = chosen_member(union, &discriminator)
    {
        let value = default_for_missing(plan, chosen, reader)?;
        member = Some((chosen.name.clone(), Box::new(value)));
    }
    Ok(Value::Union { discriminator, member })
}
