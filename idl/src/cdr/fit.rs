//! Decides whether a type's keys are short enough to be their own hash.
//!
//! A key hash is the serialised key itself if no key of the type can exceed 16 bytes, and its MD5
//! otherwise (RTPS 2.5, 9.6.4.8). This file lays out the longest possible key. Each step takes the
//! offset at which a value starts, and returns where it ends, or `None` if that is beyond the hash.

use std::collections::HashMap;

use super::content::Content;
use super::encoding::Representation;
use super::plan::{NodeId, NodeKind, Plan, StructPlan};

const KEY_HASH_BYTES: usize = 16;

pub(super) fn key_always_fits(plan: &Plan, representation: Representation) -> bool {
    let mut longest = LongestKey { plan, representation, struct_ends: HashMap::new() };
    longest.after_value(plan.root, Content::TopicKey, 0).is_some()
}

struct LongestKey<'a> {
    plan: &'a Plan,
    representation: Representation,
    /// The ends of structs by node, content and start. A remote participant may announce nested
    /// types that double at every level, which must not be walked each time they occur.
    struct_ends: HashMap<(NodeId, Content, usize), Option<usize>>,
}

impl LongestKey<'_> {
    /// Lays out the `wanted` part of the longest value of the node `id`.
    fn after_value(&mut self, id: NodeId, wanted: Content, offset: usize) -> Option<usize> {
        let plan = self.plan;
        match &plan.node(id).kind {
            NodeKind::Primitive(primitive) => self.after_numbers(offset, primitive.size(), 1),
            NodeKind::Fixed(fixed) => self.after_numbers(offset, 1, fixed.size()),
            NodeKind::Enum { bytes, .. } | NodeKind::Bitmask { bytes, .. } => {
                self.after_numbers(offset, *bytes, 1)
            }
            NodeKind::String { bound } => {
                let offset = self.after_length(offset)?;
                self.after_numbers(offset, 1, bound.saturating_add(1))
            }
            NodeKind::WString { bound } => {
                let offset = self.after_length(offset)?;
                self.after_numbers(offset, 2, *bound)
            }
            NodeKind::Sequence { bound, .. } if *bound > KEY_HASH_BYTES => None,
            NodeKind::Sequence { element, bound } => {
                let offset = self.after_delimiter(*element, offset)?;
                let offset = self.after_length(offset)?;
                self.after_elements(*element, *bound, wanted, offset)
            }
            NodeKind::Array { element, count, .. } => {
                let offset = self.after_delimiter(*element, offset)?;
                self.after_elements(*element, *count, wanted, offset)
            }
            NodeKind::Struct(structure) => {
                if let Some(end) = self.struct_ends.get(&(id, wanted, offset)) {
                    return *end;
                }
                let end = self.after_members(structure, wanted, offset);
                self.struct_ends.insert((id, wanted, offset), end);
                end
            }
            NodeKind::Union(_) => None,
        }
    }

    fn after_members(
        &mut self,
        structure: &StructPlan,
        wanted: Content,
        mut offset: usize,
    ) -> Option<usize> {
        for index in &structure.by_id {
            let member = &structure.members[*index];
            if let Some(wanted) = wanted.of_member(structure.keyed, member) {
                offset = self.after_value(member.node, wanted, offset)?;
            }
        }
        Some(offset)
    }

    fn after_elements(
        &mut self,
        element: NodeId,
        count: usize,
        wanted: Content,
        mut offset: usize,
    ) -> Option<usize> {
        for _ in 0..count {
            let end = self.after_value(element, wanted, offset)?;
            if end == offset {
                // The other elements add no bytes either.
                break;
            }
            offset = end;
        }
        Some(offset)
    }

    /// XCDR2 puts a length in bytes before a collection of anything but primitives.
    fn after_delimiter(&self, element: NodeId, offset: usize) -> Option<usize> {
        if self.representation == Representation::Xcdr1 || self.plan.is_primitive(element) {
            return Some(offset);
        }
        self.after_length(offset)
    }

    fn after_length(&self, offset: usize) -> Option<usize> {
        self.after_numbers(offset, size_of::<u32>(), 1)
    }

    /// Lays out `count` aligned numbers of `bytes` bytes each.
    fn after_numbers(&self, offset: usize, bytes: usize, count: usize) -> Option<usize> {
        let align = bytes.min(self.representation.max_alignment()).max(1);
        let end = offset.next_multiple_of(align).saturating_add(bytes.saturating_mul(count));
        (end <= KEY_HASH_BYTES).then_some(end)
    }
}
