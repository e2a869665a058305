//! Leaves that have one value a sample, and what a payload may hold that does not decode as its type.

use tidewire_idl::{Primitive, TypeRef};

use super::values::Column;
use super::{Kind, Op, Plan};

/// A leaf with one value a sample.
#[derive(Clone, Debug)]
pub struct Leaf {
    /// Nested members as `a.b`, array elements as `a[0]`.
    pub name: String,
    pub column: usize,
    pub is: LeafKind,
}

/// What a leaf's column does not say itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeafKind {
    Number,
    /// `int8`; the column has its bits.
    Signed,
    Bool,
    Text,
}

/// What the values of a column must be so that each payload decodes.
#[derive(Clone, Copy, Debug)]
pub enum Check {
    /// Each byte 0 or 1.
    Flags,
    /// Each string has at most this many bytes before its NUL. One without any bytes is empty.
    Text(usize),
    /// The maximum number of bytes or elements.
    MaxLen(usize),
}

impl Plan {
    /// Adds a primitive. Characters are not leaves, since no chart uses them.
    pub(super) fn primitive(&mut self, name: Option<&String>, column: usize, of: Primitive) {
        let is = match of {
            Primitive::Char => return,
            Primitive::Bool => {
                self.check(name.is_some(), column, Check::Flags);
                LeafKind::Bool
            }
            Primitive::I8 => LeafKind::Signed,
            _ => LeafKind::Number,
        };
        self.leaves.extend(name.map(|name| Leaf { name: name.clone(), column, is }));
    }

    pub(super) fn string(&mut self, name: Option<String>, column: usize, bound: Option<u32>) {
        let max = bound.map_or(usize::MAX, |bound| bound as usize);
        self.check(name.is_some(), column, Check::Text(max));
        self.leaves.extend(name.map(|name| Leaf { name, column, is: LeafKind::Text }));
    }

    pub(super) fn bytes(
        &mut self,
        single: bool,
        column: usize,
        element: &TypeRef,
        bound: Option<u32>,
    ) {
        if matches!(element, TypeRef::Primitive(Primitive::Bool)) {
            self.check(single, column, Check::Flags);
        }
        if let Some(bound) = bound {
            self.check(single, column, Check::MaxLen(bound as usize));
        }
    }

    /// Adds a check. Only columns with one value per sample can be checked.
    pub(super) fn check(&mut self, single: bool, column: usize, check: Check) {
        match single {
            true => self.checks.push((column, check)),
            false => self.is_checkable = false,
        }
    }

    pub fn leaf(&self, name: &str) -> Option<&Leaf> {
        self.leaves.iter().find(|leaf| leaf.name == name)
    }

    /// Whether leaves of a block can be read without its payloads.
    pub fn has(&self, names: &[&str]) -> bool {
        self.is_checkable && names.iter().all(|name| self.leaf(name).is_some())
    }

    /// The checks, by column, that show whether all payloads of a block decode. `None` if the columns cannot show it.
    pub fn checks(&self) -> Option<&[(usize, Check)]> {
        self.is_checkable.then_some(&self.checks[..])
    }

    pub(in crate::samples::block) fn empty(&self, column: usize) -> Column {
        Column::new(self.kinds[column])
    }

    pub fn width(&self) -> usize {
        self.kinds.len()
    }

    /// How many bytes payloads lack to a multiple of 4, if it is the same for all.
    pub fn lacking(&self) -> Option<usize> {
        let mut end = Some(0usize);
        for op in &self.ops {
            end = match op {
                Op::Number { column } => match self.kinds[*column] {
                    Kind::U8 => end.map(|at| at + 1),
                    Kind::I16 | Kind::U16 => end.map(|at| at.next_multiple_of(2) + 2),
                    // Whatever was before.
                    _ => Some(0),
                },
                Op::Octets { len, .. } => end.map(|at| at + len % 4),
                Op::Text { .. } | Op::Sequence { .. } | Op::Repeat { .. } => None,
            };
        }
        end.map(|end| end.next_multiple_of(4) - end)
    }
}
