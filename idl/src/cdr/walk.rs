//! Traverses a payload without creating values, for the readers of keys, columns and fields.
//!
//! [`members`] handles the framing of a struct and hands each member to a visitor; [`skip`] steps
//! over a value. [`Content`] says whether the payload holds a whole sample or only its key.

use super::content::Content;
use super::encoding::Representation;
use super::enumerated::read_enum;
use super::error::{CdrError, Within};
use super::plan::{MemberPlan, NodeId, NodeKind, Plan, StructPlan, UnionPlan};
use super::read::{Delimited, Reader};
use crate::descriptor::{Extensibility, Primitive};

/// What a visitor wants after a member.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Walk {
    Continue,
    /// Ends the walk of a final or appendable struct, and leaves the reader inside it. A mutable
    /// struct is walked to its end regardless.
    Stop,
}

/// Takes a member's index, its plan, its content on the wire, and the reader at its value.
pub(crate) type MemberVisitor<'v, 'a> =
    dyn FnMut(usize, &MemberPlan, Content, &mut Reader<'a>) -> Result<Walk, CdrError> + 'v;

/// Calls `visit` for the members on the wire, the cursor at their value, in wire order. `visit`
/// must consume the value of a final or appendable type's member, and returns whether to continue.
/// Members that are absent (optional, or unknown to an older writer) are not visited.
pub(crate) fn members<'a>(
    structure: &StructPlan,
    reader: &mut Reader<'a>,
    content: Content,
    visit: &mut MemberVisitor<'_, 'a>,
) -> Result<(), CdrError> {
    if structure.extensibility == Extensibility::Mutable {
        return mutable_members(structure, reader, content, visit);
    }

    let appendable = structure.extensibility == Extensibility::Appendable;
    let delimited = if appendable { Some(reader.begin_delimited()?) } else { None };
    for (i, member) in structure.members.iter().enumerate() {
        let Some(content) = content.of_member(structure.keyed, member) else { continue };
        if appendable && reader.at_end() {
            break;
        }
        let next = if member.optional {
            match reader.begin_optional(member.id).within(&member.name)? {
                Some(open) => {
                    let next = visit(i, member, content, reader).within(&member.name)?;
                    reader.end_optional(open);
                    next
                }
                None => Walk::Continue,
            }
        } else {
            visit(i, member, content, reader).within(&member.name)?
        };
        if next == Walk::Stop {
            return Ok(());
        }
    }
    if let Some(open) = delimited {
        reader.end_delimited(open);
    }
    Ok(())
}

#[inline]
fn mutable_members<'a>(
    structure: &StructPlan,
    reader: &mut Reader<'a>,
    content: Content,
    visit: &mut MemberVisitor<'_, 'a>,
) -> Result<(), CdrError> {
    let open = reader.begin_parameters()?;
    while let Some(parameter) = reader.next_parameter()? {
        if let Some((i, member)) = structure.member_with_id(parameter.id)
            && let Some(content) = content.of_member(structure.keyed, member)
        {
            visit(i, member, content, reader).within(&member.name)?;
        }
        reader.end_parameter(&open, parameter);
    }
    reader.end_parameters(open);
    Ok(())
}

/// Steps over a value.
pub(crate) fn skip(
    plan: &Plan,
    id: NodeId,
    reader: &mut Reader<'_>,
    content: Content,
) -> Result<(), CdrError> {
    match &plan.node(id).kind {
        NodeKind::Primitive(primitive) => reader.skip(primitive.size(), 1),
        NodeKind::Fixed(fixed) => reader.skip(1, fixed.size()),
        NodeKind::Enum { bytes, .. } | NodeKind::Bitmask { bytes, .. } => reader.skip(*bytes, 1),
        NodeKind::String { .. } => {
            let length = reader.u32()? as usize;
            reader.take(length).map(drop)
        }
        NodeKind::WString { .. } => reader.wstring_bytes().map(drop),
        NodeKind::Sequence { element, .. } => {
            if let NodeKind::Primitive(primitive) = plan.node(*element).kind {
                let count = reader.count(primitive.size(), usize::MAX)?;
                return reader.skip(primitive.size(), count);
            }

            let open = plan.begin_collection(*element, reader)?;
            if !has_known_end(&open, reader) {
                let count = reader.count(content.min_size(plan, *element), usize::MAX)?;
                for _ in 0..count {
                    skip(plan, *element, reader, content)?;
                }
            }
            if let Some(open) = open {
                reader.end_delimited(open);
            }
            Ok(())
        }
        NodeKind::Array { element, count, .. } => {
            if let NodeKind::Primitive(primitive) = plan.node(*element).kind {
                return reader.skip(primitive.size(), *count);
            }

            let open = plan.begin_collection(*element, reader)?;
            if !has_known_end(&open, reader) {
                for _ in 0..*count {
                    skip(plan, *element, reader, content)?;
                }
            }
            if let Some(open) = open {
                reader.end_delimited(open);
            }
            Ok(())
        }
        NodeKind::Struct(structure) => {
            members(structure, reader, content, &mut |_, member, content, reader| {
                skip(plan, member.node, reader, content)?;
                Ok(Walk::Continue)
            })
        }
        NodeKind::Union(union) => skip_union(plan, union, reader, content),
    }
}

/// Whether the open collection began with its length in bytes. Closing it then steps over all
/// unread elements at once.
pub(crate) fn has_known_end(open: &Option<Delimited<'_>>, reader: &Reader<'_>) -> bool {
    open.is_some() && reader.encoding().representation == Representation::Xcdr2
}

#[inline]
fn skip_union(
    plan: &Plan,
    union: &UnionPlan,
    reader: &mut Reader<'_>,
    content: Content,
) -> Result<(), CdrError> {
    match union.extensibility {
        Extensibility::Mutable => {
            let open = reader.begin_parameters()?;
            while let Some(parameter) = reader.next_parameter()? {
                reader.end_parameter(&open, parameter);
            }
            reader.end_parameters(open);
            Ok(())
        }
        Extensibility::Appendable => {
            let open = reader.begin_delimited()?;
            skip_union_body(plan, union, reader, content)?;
            reader.end_delimited(open);
            Ok(())
        }
        Extensibility::Final => skip_union_body(plan, union, reader, content),
    }
}

fn skip_union_body(
    plan: &Plan,
    union: &UnionPlan,
    reader: &mut Reader<'_>,
    content: Content,
) -> Result<(), CdrError> {
    let number = discriminator(plan, union, reader)?;
    let is_omitted = content.omits_member_of(union);
    let is_missing = union.extensibility == Extensibility::Appendable && reader.at_end();
    match union.choose(number) {
        Some(case) if !is_omitted && !is_missing => {
            skip(plan, case.member.node, reader, Content::Sample)
        }
        _ => Ok(()),
    }
}

/// Reads a union's discriminator as a number.
pub(crate) fn discriminator(
    plan: &Plan,
    union: &UnionPlan,
    reader: &mut Reader<'_>,
) -> Result<i64, CdrError> {
    match &plan.node(union.discriminator).kind {
        NodeKind::Enum { bytes, .. } => Ok(i64::from(read_enum(*bytes, reader)?)),
        NodeKind::Primitive(primitive) => Ok(match primitive {
            Primitive::Bool => i64::from(reader.bool()?),
            Primitive::U8 | Primitive::Octet | Primitive::Char => i64::from(reader.u8()?),
            Primitive::I8 => i64::from(reader.i8()?),
            Primitive::I16 => i64::from(reader.i16()?),
            Primitive::U16 | Primitive::WChar => i64::from(reader.u16()?),
            Primitive::I32 => i64::from(reader.i32()?),
            Primitive::U32 => i64::from(reader.u32()?),
            Primitive::I64 => reader.i64()?,
            // Labels above i64::MAX are refused by the parser.
            _ => i64::try_from(reader.u64()?).unwrap_or(i64::MIN),
        }),
        _ => reader.i64(),
    }
}
