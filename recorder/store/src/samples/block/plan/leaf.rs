//! The leaves of a type, and what a payload may hold that does not decode as its type.

use tidewire_idl::{FixedType, Primitive, TypeRef};

use super::values::Column;
use super::{Kind, Op, Plan};

const RECEPTION_TIME: &str = "@reception_time";
const SEQUENCE_NUMBER: &str = "@sequence_number";

/// A member that can be read without the payloads.
#[derive(Clone, Debug)]
pub struct Leaf {
    /// As [`Chunk::shared_leaves`](crate::Chunk::shared_leaves) describes.
    pub name: String,
    pub column: usize,
    pub count: Count,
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
    /// The column has packed decimals, the leaf their text.
    Fixed(FixedType),
    /// The length of an array. It has no column.
    Length(u32),
    /// These are in the block, but not in the payload.
    ReceptionTime,
    SequenceNumber,
}

/// The number of values in a column: `times` for each element of a sequence, or else for each sample.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Count {
    /// The column with the lengths of that sequence.
    pub lengths: Option<usize>,
    pub times: usize,
    /// Whether it is inside a sequence or array.
    is_nested: bool,
}

impl Count {
    pub const ONE: Self = Self { lengths: None, times: 1, is_nested: false };

    pub(super) fn of_sequence(lengths: usize) -> Self {
        Self { lengths: Some(lengths), times: 1, is_nested: true }
    }

    pub(super) fn of_array(self, length: usize) -> Self {
        Self { times: self.times.saturating_mul(length), is_nested: true, ..self }
    }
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
    /// Each is a packed decimal of this type.
    Fixed(FixedType),
}

impl Plan {
    /// Adds a primitive. Characters are not leaves, since no chart uses them.
    pub(super) fn primitive(&mut self, name: &str, column: usize, of: Primitive) {
        let is = match of {
            Primitive::Char => return,
            Primitive::Bool => {
                self.checks.push((column, Check::Flags));
                LeafKind::Bool
            }
            Primitive::I8 => LeafKind::Signed,
            _ => LeafKind::Number,
        };
        self.add_leaf(name.to_owned(), column, is);
    }

    pub(super) fn string(&mut self, name: &str, column: usize, bound: Option<u32>) {
        let max = bound.map_or(usize::MAX, |bound| bound as usize);
        self.checks.push((column, Check::Text(max)));
        self.add_leaf(name.to_owned(), column, LeafKind::Text);
    }

    pub(super) fn fixed(&mut self, name: &str, column: usize, fixed: FixedType) {
        self.checks.push((column, Check::Fixed(fixed)));
        self.add_leaf(name.to_owned(), column, LeafKind::Fixed(fixed));
    }

    pub(super) fn bytes(&mut self, column: usize, element: &TypeRef, bound: Option<u32>) {
        if matches!(element, TypeRef::Primitive(Primitive::Bool)) {
            self.checks.push((column, Check::Flags));
        }
        self.checks.extend(bound.map(|bound| (column, Check::MaxLen(bound as usize))));
    }

    pub(super) fn sequence(&mut self, name: &str, lengths: usize, bound: Option<u32>) {
        self.checks.extend(bound.map(|bound| (lengths, Check::MaxLen(bound as usize))));
        self.add_leaf(format!("{name}#"), lengths, LeafKind::Number);
    }

    pub(super) fn array(&mut self, name: &str, count: Count, length: u32) {
        let (name, is) = (format!("{name}#"), LeafKind::Length(length));
        self.leaves.push(Leaf { name, column: 0, count, is });
    }

    pub(super) fn sample_info(&mut self) {
        for (name, is) in
            [(RECEPTION_TIME, LeafKind::ReceptionTime), (SEQUENCE_NUMBER, LeafKind::SequenceNumber)]
        {
            self.leaves.push(Leaf { name: name.into(), column: 0, count: Count::ONE, is });
        }
    }

    fn add_leaf(&mut self, name: String, column: usize, is: LeafKind) {
        self.leaves.push(Leaf { name, column, count: self.counts[column], is });
    }

    /// A leaf that can be read without the payloads, and its number among those of the type.
    pub fn leaf(&self, name: &str) -> Option<(usize, &Leaf)> {
        self.leaves.iter().enumerate().find(|(_, leaf)| self.is_checkable && leaf.name == name)
    }

    /// The name of the leaf of a column that has the lengths of sequences.
    pub fn lengths_name(&self, column: usize) -> Option<&str> {
        let is_it = |leaf: &&Leaf| leaf.column == column && leaf.is == LeafKind::Number;
        self.leaves.iter().find(is_it).map(|leaf| leaf.name.as_str())
    }

    /// Some leaves, followed by the lengths of the sequences that they are in. `None` if one is unknown.
    pub fn with_lengths<'n>(&'n self, names: &[&'n str]) -> Option<Vec<&'n str>> {
        let mut all = names.to_vec();
        for name in names {
            let mut count = self.leaf(name)?.1.count;
            while let Some(column) = count.lengths {
                let lengths = self.lengths_name(column)?;
                if !all.contains(&lengths) {
                    all.push(lengths);
                }
                count = self.count(column);
            }
        }
        Some(all)
    }

    /// The names of the leaves that are strings.
    pub fn text_names(&self) -> impl Iterator<Item = &str> {
        self.leaves.iter().filter(|leaf| leaf.is == LeafKind::Text).map(|leaf| leaf.name.as_str())
    }

    pub fn count(&self, column: usize) -> Count {
        self.counts[column]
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
