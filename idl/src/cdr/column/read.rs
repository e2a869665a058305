//! Reads a payload into a [`ColumnSink`], with exactly one call for each column. Only JSON columns
//! are decoded into values; everything else goes to the sink as it is read.

use super::ColumnSink;
use super::layout::ColumnMapping;
use crate::cdr::content::Content;
use crate::cdr::decode::decode_node;
use crate::cdr::enumerated::{enum_name, read_bitmask, read_enum};
use crate::cdr::error::CdrError;
use crate::cdr::plan::{NodeId, NodeKind, Plan, StructPlan};
use crate::cdr::read::Reader;
use crate::cdr::walk::{self, Walk};
use crate::descriptor::{Extensibility, Primitive};

/// Reads the value of the node `id`. `mapping` was made from that node, so their kinds agree.
pub(super) fn read_columns(
    plan: &Plan,
    id: NodeId,
    mapping: &ColumnMapping,
    reader: &mut Reader<'_>,
    out: &mut dyn ColumnSink,
) -> Result<(), CdrError> {
    match mapping {
        ColumnMapping::Bool(column) => out.bool(*column, reader.bool()?),
        ColumnMapping::Signed(column, integer_type) => {
            out.i64(*column, read_signed(*integer_type, reader)?)
        }
        ColumnMapping::U64(column) => out.u64(*column, reader.u64()?),
        ColumnMapping::F32(column) => out.f32(*column, reader.f32()?),
        ColumnMapping::F64(column) => out.f64(*column, reader.f64()?),
        ColumnMapping::Fixed(column, fixed) => out.decimal(*column, fixed.read(reader)?),
        ColumnMapping::Char(column) => out.text(*column, reader.char()?.encode_utf8(&mut [0; 4])),
        ColumnMapping::WChar(column) => out.text(*column, reader.wchar()?.encode_utf8(&mut [0; 4])),
        ColumnMapping::String(column) => {
            let NodeKind::String { bound } = plan.node(id).kind else { return Ok(()) };
            out.text(*column, &reader.borrowed_string(bound)?);
        }
        ColumnMapping::WString(column) => {
            let NodeKind::WString { bound } = plan.node(id).kind else { return Ok(()) };
            out.text(*column, &reader.wstring(bound)?);
        }
        ColumnMapping::Enum(column) => {
            let NodeKind::Enum { bytes, literals, .. } = &plan.node(id).kind else { return Ok(()) };
            let value = read_enum(*bytes, reader)?;
            match enum_name(value, literals) {
                Some(name) => out.text(*column, name),
                None => out.text(*column, &value.to_string()),
            }
        }
        ColumnMapping::Bitmask(column) => {
            let NodeKind::Bitmask { bytes, .. } = plan.node(id).kind else { return Ok(()) };
            out.u64(*column, read_bitmask(bytes, reader)?);
        }
        ColumnMapping::Octets(column) => match plan.node(id).kind {
            NodeKind::Array { count, .. } => out.bytes(*column, reader.take(count)?),
            NodeKind::Sequence { bound, .. } => {
                let count = reader.count(1, bound)?;
                out.bytes(*column, reader.take(count)?);
            }
            _ => {}
        },
        ColumnMapping::Json(column) => {
            out.nested(*column, &decode_node(plan, id, reader, Content::Sample)?)
        }
        ColumnMapping::Spread { first, primitive, count } => {
            for column in *first..first + count {
                match primitive {
                    Primitive::F32 => out.f32(column, reader.f32()?),
                    Primitive::F64 => out.f64(column, reader.f64()?),
                    Primitive::U64 => out.u64(column, reader.u64()?),
                    integer_type => out.i64(column, read_signed(*integer_type, reader)?),
                }
            }
        }
        ColumnMapping::SpreadFixed { first, fixed, count } => {
            let open = reader.begin_collection()?;
            for column in *first..first + count {
                out.decimal(column, fixed.read(reader)?);
            }
            reader.end_collection(open)?;
        }
        ColumnMapping::Struct { members, .. } => {
            let NodeKind::Struct(structure) = &plan.node(id).kind else { return Ok(()) };
            if structure.extensibility == Extensibility::Mutable {
                read_mutable_struct(plan, structure, members, reader, out)?;
            } else {
                read_ordered_struct(plan, structure, members, reader, out)?;
            }
        }
    }
    Ok(())
}

/// Members arrive in order, so those that the walk passes over are absent.
#[inline]
fn read_ordered_struct(
    plan: &Plan,
    structure: &StructPlan,
    mappings: &[ColumnMapping],
    reader: &mut Reader<'_>,
    out: &mut dyn ColumnSink,
) -> Result<(), CdrError> {
    let mut next = 0;
    walk::members(structure, reader, Content::Sample, &mut |index, member, _, reader| {
        emit_nulls(&mappings[next..index], out);
        next = index + 1;
        read_columns(plan, member.node, &mappings[index], reader, out)?;
        Ok(Walk::Continue)
    })?;
    emit_nulls(&mappings[next..], out);
    Ok(())
}

/// Members arrive in any order, so the absent ones are known only at the end.
#[inline]
fn read_mutable_struct(
    plan: &Plan,
    structure: &StructPlan,
    mappings: &[ColumnMapping],
    reader: &mut Reader<'_>,
    out: &mut dyn ColumnSink,
) -> Result<(), CdrError> {
    let mut seen = vec![false; mappings.len()];
    walk::members(structure, reader, Content::Sample, &mut |index, member, _, reader| {
        // If a member is sent twice, the first counts.
        if !seen[index] {
            seen[index] = true;
            read_columns(plan, member.node, &mappings[index], reader, out)?;
        }
        Ok(Walk::Continue)
    })?;

    for (mapping, was_seen) in mappings.iter().zip(seen) {
        if !was_seen {
            emit_nulls(std::slice::from_ref(mapping), out);
        }
    }
    Ok(())
}

/// Reads any integer that fits `i64`.
fn read_signed(integer_type: Primitive, reader: &mut Reader<'_>) -> Result<i64, CdrError> {
    Ok(match integer_type {
        Primitive::U8 | Primitive::Octet => i64::from(reader.u8()?),
        Primitive::I8 => i64::from(reader.i8()?),
        Primitive::I16 => i64::from(reader.i16()?),
        Primitive::U16 => i64::from(reader.u16()?),
        Primitive::I32 => i64::from(reader.i32()?),
        Primitive::U32 => i64::from(reader.u32()?),
        _ => reader.i64()?,
    })
}

fn emit_nulls(mappings: &[ColumnMapping], out: &mut dyn ColumnSink) {
    for mapping in mappings {
        for column in mapping.columns() {
            out.null(column);
        }
    }
}
