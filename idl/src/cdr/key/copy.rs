//! Copies the key members of a sample, or of a serialised key, from a reader to a writer.
//!
//! Values are copied one by one, because the writer's byte order and alignment may differ from the
//! reader's. The writer decides whether the result is a serialised key or the input of a key hash.

use smallvec::SmallVec;

use crate::cdr::content::Content;
use crate::cdr::error::{CdrError, CdrErrorKind, Within};
use crate::cdr::plan::{NodeId, NodeKind, Plan, StructPlan, UnionPlan};
use crate::cdr::read::Reader;
use crate::cdr::walk::{self, Walk};
use crate::cdr::write::Writer;
use crate::descriptor::{Extensibility, Primitive};

/// Which parts of one value are read, and which are written.
#[derive(Clone, Copy)]
struct KeySelection {
    on_wire: Content,
    wanted: Content,
}

/// A wanted member that was found in the payload.
#[derive(Clone, Copy)]
struct MemberBookmark<'a> {
    /// A reader at the member's value.
    reader: Reader<'a>,
    on_wire: Content,
}

/// Copies the key of the topic type. `on_wire` says what the reader's payload holds.
pub(super) fn copy_key(
    plan: &Plan,
    reader: &mut Reader<'_>,
    on_wire: Content,
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    let NodeKind::Struct(structure) = &plan.node(plan.root).kind else { return Ok(()) };
    let selection = KeySelection { on_wire, wanted: Content::TopicKey };
    copy_struct(plan, structure, reader, selection, writer)
}

fn copy_value(
    plan: &Plan,
    id: NodeId,
    reader: &mut Reader<'_>,
    selection: KeySelection,
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    match &plan.node(id).kind {
        NodeKind::Primitive(Primitive::Bool) => writer.bool(reader.bool()?),
        NodeKind::Primitive(primitive) => copy_number(primitive.size(), reader, writer)?,
        // A decimal is written anew, so that -0 and 0 are one instance.
        NodeKind::Fixed(fixed) => fixed.write(fixed.read(reader)?.units, writer),
        NodeKind::Enum { bytes, .. } | NodeKind::Bitmask { bytes, .. } => {
            copy_number(*bytes, reader, writer)?;
        }
        NodeKind::String { bound } => writer.string_bytes(reader.string_bytes(*bound)?),
        NodeKind::WString { bound } => writer.wstring(&reader.wstring(*bound)?),
        NodeKind::Sequence { element, bound } if plan.is_primitive(*element) => {
            let count = reader.count(plan.node(*element).min_size, *bound)?;
            writer.count(count);
            copy_elements(plan, *element, count, reader, selection, writer)?;
        }
        NodeKind::Sequence { element, bound } => {
            let open = plan.begin_collection(*element, reader)?;
            let mark = writer.begin_collection();
            let count = reader.count(selection.on_wire.min_size(plan, *element), *bound)?;
            writer.count(count);
            copy_elements(plan, *element, count, reader, selection, writer)?;
            if let Some(open) = open {
                reader.end_delimited(open);
            }
            writer.end_collection(mark);
        }
        NodeKind::Array { element, count, .. } if plan.is_primitive(*element) => {
            copy_elements(plan, *element, *count, reader, selection, writer)?;
        }
        NodeKind::Array { element, count, .. } => {
            let open = plan.begin_collection(*element, reader)?;
            let mark = writer.begin_collection();
            copy_elements(plan, *element, *count, reader, selection, writer)?;
            if let Some(open) = open {
                reader.end_delimited(open);
            }
            writer.end_collection(mark);
        }
        NodeKind::Struct(structure) => copy_struct(plan, structure, reader, selection, writer)?,
        NodeKind::Union(union) => copy_union(plan, union, reader, selection, writer)?,
    }
    Ok(())
}

fn copy_elements(
    plan: &Plan,
    element: NodeId,
    count: usize,
    reader: &mut Reader<'_>,
    selection: KeySelection,
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    for index in 0..count {
        copy_value(plan, element, reader, selection, writer).within_index(index)?;
    }
    Ok(())
}

fn copy_number(
    bytes: usize,
    reader: &mut Reader<'_>,
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    match bytes {
        1 => writer.u8(reader.u8()?),
        2 => writer.u16(reader.u16()?),
        4 => writer.u32(reader.u32()?),
        _ => writer.u64(reader.u64()?),
    }
    Ok(())
}

/// Walks over a struct, and notes where its wanted members are. `bookmarks` is indexed by member.
#[inline]
fn locate_members<'a>(
    plan: &Plan,
    structure: &StructPlan,
    reader: &mut Reader<'a>,
    selection: KeySelection,
    bookmarks: &mut [Option<MemberBookmark<'a>>],
) -> Result<(), CdrError> {
    walk::members(structure, reader, selection.on_wire, &mut |index, member, on_wire, reader| {
        if selection.wanted.of_member(structure.keyed, member).is_some() {
            bookmarks[index] = Some(MemberBookmark { reader: *reader, on_wire });
        }
        // The walk itself steps over the members of a mutable struct, whose lengths it knows.
        if structure.extensibility != Extensibility::Mutable {
            walk::skip(plan, member.node, reader, on_wire)?;
        }
        Ok(Walk::Continue)
    })
}

fn copy_struct(
    plan: &Plan,
    structure: &StructPlan,
    reader: &mut Reader<'_>,
    selection: KeySelection,
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    // The members are located first, because they may have to be written in another order.
    let mut bookmarks: SmallVec<_, 8> =
        std::iter::repeat_n(None, structure.members.len()).collect();
    locate_members(plan, structure, reader, selection, &mut bookmarks)?;

    let is_mutable = structure.extensibility == Extensibility::Mutable;
    let struct_mark = writer.begin_aggregate(structure.extensibility);
    for position in 0..structure.members.len() {
        // A key hash has the members in the order of their ids, a payload as they are defined.
        let index = if writer.is_for_key_hash() { structure.by_id[position] } else { position };
        let member = &structure.members[index];
        let Some(wanted) = selection.wanted.of_member(structure.keyed, member) else { continue };
        let Some(mut bookmark) = bookmarks[index] else {
            if !member.optional {
                return Err(reader.error(CdrErrorKind::KeyMissing).within(&member.name));
            }
            if !is_mutable {
                let mark = writer.begin_optional(member.id, member.must_understand, false);
                writer.end_optional(mark);
            }
            continue;
        };

        let selection = KeySelection { on_wire: bookmark.on_wire, wanted };
        let source = &mut bookmark.reader;
        if is_mutable {
            let mark =
                writer.begin_parameter(member.id, member.must_understand, member.length_code);
            copy_value(plan, member.node, source, selection, writer).within(&member.name)?;
            writer.end_parameter(mark);
        } else if member.optional {
            let mark = writer.begin_optional(member.id, member.must_understand, true);
            copy_value(plan, member.node, source, selection, writer).within(&member.name)?;
            writer.end_optional(mark);
        } else {
            copy_value(plan, member.node, source, selection, writer).within(&member.name)?;
        }
    }
    writer.end_aggregate(struct_mark);
    Ok(())
}

fn copy_union(
    plan: &Plan,
    union: &UnionPlan,
    reader: &mut Reader<'_>,
    selection: KeySelection,
    writer: &mut Writer<'_>,
) -> Result<(), CdrError> {
    let open = match union.extensibility {
        Extensibility::Final => None,
        Extensibility::Appendable => Some(reader.begin_delimited()?),
        Extensibility::Mutable => {
            let reason = format!("mutable union `{}` in a key", union.name);
            return Err(reader.error(CdrErrorKind::Descriptor { reason }));
        }
    };
    let mark = writer.begin_aggregate(union.extensibility);

    // A union belongs to a key as a whole, also the structs in it that have keys themselves.
    let whole = KeySelection { on_wire: Content::Sample, wanted: Content::Sample };
    let mut ahead = *reader;
    let discriminator = walk::discriminator(plan, union, &mut ahead)?;
    copy_value(plan, union.discriminator, reader, whole, writer)?;

    if let Some(case) = union.choose(discriminator)
        && !selection.on_wire.omits_member_of(union)
    {
        if selection.wanted.omits_member_of(union) {
            walk::skip(plan, case.member.node, reader, Content::Sample)?;
        } else {
            copy_value(plan, case.member.node, reader, whole, writer)?;
        }
    }

    if let Some(open) = open {
        reader.end_delimited(open);
    }
    writer.end_aggregate(mark);
    Ok(())
}
