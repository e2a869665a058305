//! Reads the wanted fields of a payload in one pass, and skips everything else.
//!
//! The *projection* is the tree of wanted values. Its *parts* are members, elements or union cases,
//! sorted by index, and its leaves name *slots* in `out`, which start as null.
//!
//! `may_stop` says that nothing after the current value is wanted, so the reader may be left
//! anywhere. Otherwise each function leaves it right after its value.

use std::borrow::Cow;

use super::FieldValue;
use super::projection::{ProjectedPart, Projection};
use crate::cdr::content::Content;
use crate::cdr::enumerated::{read_bitmask, read_enum};
use crate::cdr::error::{CdrError, Within};
use crate::cdr::parameter::DISCRIMINATOR_ID;
use crate::cdr::plan::{MemberPlan, NodeId, NodeKind, Plan, StructPlan, UnionPlan};
use crate::cdr::read::Reader;
use crate::cdr::walk::{self, Walk};
use crate::descriptor::{Extensibility, Primitive};

/// Reads the wanted fields of the value at the reader's position, whose type is the node `id`.
pub(super) fn read_projection<'p>(
    plan: &Plan,
    id: NodeId,
    projection: &Projection,
    reader: &mut Reader<'p>,
    content: Content,
    may_stop: bool,
    out: &mut [FieldValue<'p>],
) -> Result<(), CdrError> {
    match (&plan.node(id).kind, projection) {
        (kind, Projection::Value(slot)) => {
            if let Some(place) = out.get_mut(*slot) {
                *place = read_single(kind, reader)?;
            }
            Ok(())
        }
        (NodeKind::Struct(structure), Projection::Parts(parts)) => {
            read_struct(plan, structure, parts, reader, content, may_stop, out)
        }
        (NodeKind::Sequence { element, .. }, Projection::Parts(parts)) => {
            read_elements(plan, *element, None, parts, reader, content, may_stop, out)
        }
        (NodeKind::Array { element, count, .. }, Projection::Parts(parts)) => {
            read_elements(plan, *element, Some(*count), parts, reader, content, may_stop, out)
        }
        (NodeKind::Union(union), Projection::Union { discriminator, cases }) => {
            read_union(plan, union, *discriminator, cases, reader, content, out)
        }
        _ => walk::skip(plan, id, reader, content),
    }
}

fn read_single<'p>(kind: &NodeKind, reader: &mut Reader<'p>) -> Result<FieldValue<'p>, CdrError> {
    Ok(match kind {
        NodeKind::Primitive(primitive) => match primitive {
            Primitive::Bool => FieldValue::Bool(reader.bool()?),
            Primitive::U8 | Primitive::Octet => FieldValue::I64(i64::from(reader.u8()?)),
            Primitive::I8 => FieldValue::I64(i64::from(reader.i8()?)),
            Primitive::I16 => FieldValue::I64(i64::from(reader.i16()?)),
            Primitive::U16 => FieldValue::I64(i64::from(reader.u16()?)),
            Primitive::I32 => FieldValue::I64(i64::from(reader.i32()?)),
            Primitive::U32 => FieldValue::I64(i64::from(reader.u32()?)),
            Primitive::I64 => FieldValue::I64(reader.i64()?),
            Primitive::U64 => FieldValue::U64(reader.u64()?),
            Primitive::F32 => FieldValue::F32(reader.f32()?),
            Primitive::F64 => FieldValue::F64(reader.f64()?),
            Primitive::Char => FieldValue::Char(reader.char()?),
            Primitive::WChar => FieldValue::Char(reader.wchar()?),
        },
        NodeKind::Fixed(fixed) => FieldValue::F64(fixed.read(reader)?.to_f64()),
        NodeKind::Enum { bytes, .. } => FieldValue::I64(i64::from(read_enum(*bytes, reader)?)),
        NodeKind::Bitmask { bytes, .. } => FieldValue::U64(read_bitmask(*bytes, reader)?),
        NodeKind::String { bound } => FieldValue::Text(reader.borrowed_string(*bound)?),
        NodeKind::WString { bound } => FieldValue::Text(Cow::Owned(reader.wstring(*bound)?)),
        _ => FieldValue::Null,
    })
}

/// Gives a part's fields the values that they have if the writer does not send the part.
fn set_defaults(part: &ProjectedPart, out: &mut [FieldValue<'_>]) {
    for default in &part.defaults {
        if let Some(place) = out.get_mut(default.slot) {
            *place = default.value.clone();
        }
    }
}

/// Undoes [`set_defaults`] for a part that was sent: the fields that it lacks must be null.
fn clear_defaults(part: &ProjectedPart, out: &mut [FieldValue<'_>]) {
    for default in &part.defaults {
        if let Some(place) = out.get_mut(default.slot) {
            *place = FieldValue::Null;
        }
    }
}

fn read_struct<'p>(
    plan: &Plan,
    structure: &StructPlan,
    parts: &[ProjectedPart],
    reader: &mut Reader<'p>,
    content: Content,
    may_stop: bool,
    out: &mut [FieldValue<'p>],
) -> Result<(), CdrError> {
    if structure.extensibility == Extensibility::Final && content == Content::Sample {
        return read_final_struct(plan, structure, parts, reader, may_stop, out);
    }

    // The walk does not visit missing members, so all fields start with their defaults.
    let ordered = structure.extensibility != Extensibility::Mutable;
    let may_lack_members = structure.extensibility != Extensibility::Final;
    if may_lack_members {
        for part in parts {
            set_defaults(part, out);
        }
    }

    let mut next_part = 0;
    walk::members(structure, reader, content, &mut |i, member, content, reader| {
        if !ordered {
            if let Ok(position) = parts.binary_search_by_key(&i, |part| part.index) {
                clear_defaults(&parts[position], out);
                read_projection(
                    plan,
                    member.node,
                    &parts[position].projection,
                    reader,
                    content,
                    false,
                    out,
                )?;
            }
            return Ok(Walk::Continue);
        }

        // Parts that the walk has passed over are absent.
        while parts.get(next_part).is_some_and(|part| part.index < i) {
            next_part += 1;
        }
        match parts.get(next_part) {
            Some(part) if part.index == i => {
                next_part += 1;
                let stops_here = may_stop && next_part == parts.len();
                if may_lack_members {
                    clear_defaults(part, out);
                }
                read_projection(
                    plan,
                    member.node,
                    &part.projection,
                    reader,
                    content,
                    stops_here,
                    out,
                )?;
                Ok(if stops_here { Walk::Stop } else { Walk::Continue })
            }
            None if may_stop => Ok(Walk::Stop),
            _ => {
                walk::skip(plan, member.node, reader, content)?;
                Ok(Walk::Continue)
            }
        }
    })
}

/// The fast path for the common case, a whole final struct: it needs no visitor and no defaults.
fn read_final_struct<'p>(
    plan: &Plan,
    structure: &StructPlan,
    parts: &[ProjectedPart],
    reader: &mut Reader<'p>,
    may_stop: bool,
    out: &mut [FieldValue<'p>],
) -> Result<(), CdrError> {
    let mut wanted = parts.iter();
    let mut next_part = wanted.next();
    for (i, member) in structure.members.iter().enumerate() {
        let part = next_part.filter(|part| part.index == i);
        if part.is_some() {
            next_part = wanted.next();
        }
        let stops_here = may_stop && next_part.is_none();

        let mut read_or_skip = |reader: &mut Reader<'p>| match part {
            Some(part) => read_projection(
                plan,
                member.node,
                &part.projection,
                reader,
                Content::Sample,
                stops_here,
                out,
            ),
            None => walk::skip(plan, member.node, reader, Content::Sample),
        };
        if member.optional {
            if let Some(open) = reader.begin_optional(member.id).within(&member.name)? {
                read_or_skip(reader).within(&member.name)?;
                reader.end_optional(open);
            }
        } else {
            read_or_skip(reader).within(&member.name)?;
        }
        if stops_here {
            break;
        }
    }
    Ok(())
}

/// Reads the wanted elements of an array, or of a sequence if there is no `array_length`.
#[allow(clippy::too_many_arguments)]
fn read_elements<'p>(
    plan: &Plan,
    element: NodeId,
    array_length: Option<usize>,
    parts: &[ProjectedPart],
    reader: &mut Reader<'p>,
    content: Content,
    may_stop: bool,
    out: &mut [FieldValue<'p>],
) -> Result<(), CdrError> {
    if let NodeKind::Primitive(primitive) = &plan.node(element).kind {
        let count = match array_length {
            Some(count) => count,
            None => reader.count(primitive.size(), usize::MAX)?,
        };

        // Primitives have one size, so each wanted element can be reached directly.
        for part in parts.iter().take_while(|part| part.index < count) {
            let mut ahead = *reader;
            ahead.skip(primitive.size(), part.index)?;
            read_projection(plan, element, &part.projection, &mut ahead, content, true, out)?;
        }
        return if may_stop { Ok(()) } else { reader.skip(primitive.size(), count) };
    }

    let open = plan.begin_collection(element, reader)?;
    let count = match array_length {
        Some(count) => count,
        None => reader.count(content.min_size(plan, element), usize::MAX)?,
    };

    // If its length precedes it, the elements after the last needed one are skipped at once.
    let can_jump_to_end = walk::has_known_end(&open, reader);
    let mut wanted = parts.iter();
    let mut next_part = wanted.next();
    for i in 0..count {
        match next_part {
            Some(part) if part.index == i => {
                next_part = wanted.next();
                let stops_here = may_stop && next_part.is_none();
                read_projection(plan, element, &part.projection, reader, content, stops_here, out)?;
                if stops_here {
                    return Ok(());
                }
            }
            None if can_jump_to_end || may_stop => break,
            _ => walk::skip(plan, element, reader, content)?,
        }
    }
    if let Some(open) = open {
        reader.end_delimited(open);
    }
    Ok(())
}

fn read_union<'p>(
    plan: &Plan,
    union: &UnionPlan,
    discriminator_slot: Option<usize>,
    cases: &[ProjectedPart],
    reader: &mut Reader<'p>,
    content: Content,
    out: &mut [FieldValue<'p>],
) -> Result<(), CdrError> {
    match union.extensibility {
        Extensibility::Final => {
            read_union_body(plan, union, discriminator_slot, cases, reader, content, out)
        }
        Extensibility::Appendable => {
            let open = reader.begin_delimited()?;
            read_union_body(plan, union, discriminator_slot, cases, reader, content, out)?;
            reader.end_delimited(open);
            Ok(())
        }
        Extensibility::Mutable => {
            read_mutable_union(plan, union, discriminator_slot, cases, reader, content, out)
        }
    }
}

/// The case that a union's discriminator chooses.
#[derive(Clone, Copy)]
struct ChosenCase<'a> {
    member: &'a MemberPlan,
    /// `None` if no field lies within the member.
    part: Option<&'a ProjectedPart>,
}

/// Reads the discriminator, also into its slot if it has one. `None` if no member follows it.
fn read_discriminator<'a, 'p>(
    plan: &Plan,
    union: &'a UnionPlan,
    slot: Option<usize>,
    cases: &'a [ProjectedPart],
    reader: &mut Reader<'p>,
    content: Content,
    out: &mut [FieldValue<'p>],
) -> Result<Option<ChosenCase<'a>>, CdrError> {
    if let Some(place) = slot.and_then(|slot| out.get_mut(slot)) {
        let mut ahead = *reader;
        *place = read_single(&plan.node(union.discriminator).kind, &mut ahead)?;
    }
    let number = walk::discriminator(plan, union, reader)?;
    if content.omits_member_of(union) {
        return Ok(None);
    }

    let Some(case) = union.choose(number) else { return Ok(None) };
    let part = cases.iter().find(|part| std::ptr::eq(&union.cases[part.index], case));
    Ok(Some(ChosenCase { member: &case.member, part }))
}

fn read_union_body<'p>(
    plan: &Plan,
    union: &UnionPlan,
    discriminator_slot: Option<usize>,
    cases: &[ProjectedPart],
    reader: &mut Reader<'p>,
    content: Content,
    out: &mut [FieldValue<'p>],
) -> Result<(), CdrError> {
    let chosen = read_discriminator(plan, union, discriminator_slot, cases, reader, content, out)?;
    let Some(ChosenCase { member, part }) = chosen else { return Ok(()) };

    let is_missing = union.extensibility == Extensibility::Appendable && reader.at_end();
    match part {
        Some(part) if is_missing => {
            set_defaults(part, out);
            Ok(())
        }
        Some(part) => read_projection(
            plan,
            member.node,
            &part.projection,
            reader,
            Content::Sample,
            false,
            out,
        ),
        None if is_missing => Ok(()),
        None => walk::skip(plan, member.node, reader, Content::Sample),
    }
}

fn read_mutable_union<'p>(
    plan: &Plan,
    union: &UnionPlan,
    discriminator_slot: Option<usize>,
    cases: &[ProjectedPart],
    reader: &mut Reader<'p>,
    content: Content,
    out: &mut [FieldValue<'p>],
) -> Result<(), CdrError> {
    let open = reader.begin_parameters()?;
    let mut chosen = None;
    while let Some(parameter) = reader.next_parameter()? {
        if parameter.id == DISCRIMINATOR_ID {
            chosen =
                read_discriminator(plan, union, discriminator_slot, cases, reader, content, out)?;
            if let Some(ChosenCase { part: Some(part), .. }) = chosen {
                set_defaults(part, out);
            }
        } else if let Some(ChosenCase { member, part: Some(part) }) = chosen
            && member.id == parameter.id
        {
            clear_defaults(part, out);
            read_projection(
                plan,
                member.node,
                &part.projection,
                reader,
                Content::Sample,
                false,
                out,
            )?;
        }
        reader.end_parameter(&open, parameter);
    }
    reader.end_parameters(open);
    Ok(())
}
