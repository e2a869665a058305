//! Describes the *leaves* of a type: the fields that a query can read from a block's columns,
//! without reassembling the payloads.

use tidewire_idl::FixedType;

/// Where the values of a leaf are, and what they mean.
#[derive(Clone, Debug)]
pub struct LeafSpec {
    /// The name is `a.b` for a nested member, `a[0]` for an element of a short array, `a[]` for all
    /// elements of a sequence or another array, and `a#` for its length.
    pub name: String,
    /// The number of the column. It is 0 for the kinds that have none.
    pub column: usize,
    pub count: ValueCount,
    pub kind: LeafKind,
}

/// How to interpret a leaf's column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeafKind {
    Number,
    /// An `int8`, whose column has its bits as octets.
    Signed,
    Bool,
    Text,
    /// The column has packed decimals, the leaf their text.
    Fixed(FixedType),
    /// The length of an array. It has no column.
    Length(u32),
    /// This and the sequence number are in the block, but not in the payload.
    ReceptionTime,
    SequenceNumber,
}

/// The number of values in a column: `repeats` for each element of the innermost sequence around
/// it, or for each sample if there is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValueCount {
    /// The column with the lengths of that sequence.
    pub lengths: Option<usize>,
    /// The product of the lengths of the arrays between that sequence and the column.
    pub repeats: usize,
    /// Whether the column is inside a sequence or array. It tells an array of one element from
    /// [`Self::ONE`].
    is_nested: bool,
}

impl ValueCount {
    /// One value for each sample.
    pub const ONE: Self = Self { lengths: None, repeats: 1, is_nested: false };

    /// The count of the elements of a sequence whose lengths are in this column.
    pub(super) fn of_sequence(lengths: usize) -> Self {
        Self { lengths: Some(lengths), repeats: 1, is_nested: true }
    }

    /// The count of the elements of an array that itself has this count.
    pub(super) fn of_array(self, length: usize) -> Self {
        Self { repeats: self.repeats.saturating_mul(length), is_nested: true, ..self }
    }
}

/// What the values of a column must be so that each payload decodes as its type. Splitting a
/// payload does not check this.
#[derive(Clone, Copy, Debug)]
pub enum ValueCheck {
    /// Each byte is 0 or 1.
    Booleans,
    /// Each string has at most this many bytes before its NUL. One without any bytes is empty.
    Text(usize),
    /// The maximum number of bytes or elements.
    MaxLen(usize),
    /// Each is a packed decimal of this type.
    Fixed(FixedType),
}

impl ValueCheck {
    /// Whether a string, an octet sequence or a packed decimal passes.
    #[inline]
    pub fn accepts_bytes(self, bytes: &[u8]) -> bool {
        match self {
            Self::Booleans => bytes.iter().all(|byte| *byte <= 1),
            Self::MaxLen(max) => bytes.len() <= max,
            Self::Fixed(fixed) => fixed.unpack(bytes).is_some(),
            Self::Text(max) => match bytes {
                [] => true,
                [text @ .., 0] => text.len() <= max,
                _ => false,
            },
        }
    }
}
