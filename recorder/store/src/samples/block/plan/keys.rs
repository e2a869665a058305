//! The key members of a type, by which a block can be ordered.
//!
//! Samples with equal keys form an *instance*. This part of the [`Plan`] finds the columns of the
//! key members, extracts them from payloads, and turns them into byte strings that can be sorted.

use tidewire_idl::cdr::{self, ColumnType};
use tidewire_idl::{Definition, TypeDescriptor};

use super::split::{CdrCursor, split};
use super::{Column, Columns, FieldOp, LeafKind, LeafSpec, Plan, ValueCount};
use crate::samples::block::layout::text_range;

impl Plan {
    /// Notes the key members that are integers, booleans or strings. `point` is left out, since it
    /// is the same in a whole block.
    pub(super) fn find_keys(&mut self, descriptor: &TypeDescriptor) {
        if !descriptor.types.values().any(has_key_member) {
            return;
        }

        for column in cdr::Columns::new(descriptor).columns() {
            let is_point = column.name == "point" && column.ty == ColumnType::Text;
            let is_discrete = matches!(
                column.ty,
                ColumnType::Bool | ColumnType::I64 | ColumnType::U64 | ColumnType::Text
            );
            if column.key
                && is_discrete
                && !is_point
                && let Some(leaf) = self.leaf(&column.name)
                && leaf.count == ValueCount::ONE
            {
                self.keys.push(leaf.clone());
            }
        }
    }

    /// The leaves that tell instances apart, in the order of the type.
    pub fn keys(&self) -> &[LeafSpec] {
        &self.keys
    }

    /// Splits payloads into columns as far as their last key member. Returns `None` if the type has
    /// none, or a payload does not fit it.
    pub fn split_keys<'p>(&self, payloads: impl Iterator<Item = &'p [u8]>) -> Option<Columns> {
        let last_key = self.ops.iter().rposition(|op| self.reads_key(op))?;
        let mut columns = self.columns();
        for payload in payloads {
            split(&self.ops[..=last_key], &mut CdrCursor::new(payload)?, &mut columns.columns)?;
        }
        Some(columns)
    }

    fn reads_key(&self, op: &FieldOp) -> bool {
        let (FieldOp::Number { column } | FieldOp::Text { column }) = op else { return false };
        self.keys.iter().any(|key| key.column == *column)
    }

    /// Appends bytes that compare as the key of a row does, member by member. `None` if a string
    /// has a NUL before its end.
    pub fn put_sort_key(&self, columns: &Columns, row: usize, out: &mut Vec<u8>) -> Option<()> {
        for key in &self.keys {
            match &columns.columns[key.column] {
                Column::U8(values) if key.kind == LeafKind::Signed => {
                    put_signed(out, values[row].cast_signed().into());
                }
                Column::U8(values) => out.push(values[row]),
                Column::I16(values) => put_signed(out, values[row].into()),
                Column::I32(values) => put_signed(out, values[row].into()),
                Column::I64(values) => put_signed(out, values[row]),
                Column::U16(values) => out.extend_from_slice(&values[row].to_be_bytes()),
                Column::U32(values) => out.extend_from_slice(&values[row].to_be_bytes()),
                Column::U64(values) => out.extend_from_slice(&values[row].to_be_bytes()),
                Column::Text(ends, bytes) => {
                    put_text(out, &bytes[text_range(ends, row)])?;
                }
                Column::F32(_) | Column::F64(_) => return None,
            }
        }
        Some(())
    }

    /// Encodes the column of each key member.
    pub fn write_keys(&self, columns: &Columns, out: &mut Vec<u8>) {
        for key in &self.keys {
            columns.columns[key.column].write(out);
        }
    }
}

fn has_key_member(definition: &Definition) -> bool {
    let Definition::Struct { members, .. } = definition else { return false };
    members.iter().any(|member| member.key)
}

fn put_signed(out: &mut Vec<u8>, value: i64) {
    // With the sign bit flipped, negative numbers come first.
    out.extend_from_slice(&(value ^ i64::MIN).to_be_bytes());
}

/// Appends a string and a NUL, so that it sorts before longer ones whichever member follows.
fn put_text(out: &mut Vec<u8>, text: &[u8]) -> Option<()> {
    let text = text.strip_suffix(&[0]).unwrap_or(text);
    if text.contains(&0) {
        return None;
    }
    out.extend_from_slice(text);
    out.push(0);
    Some(())
}
