//! Shreds the CDR payloads of a type into columns, and reassembles them.
//!
//! The plan is compiled from the type descriptor once per topic. It covers types with a fixed layout under plain CDR (XCDR1, or
//! XCDR2 without length headers): structs of numbers, enums, strings, arrays and sequences of those. Any other payload, such as a
//! mutable type's, a dispose's or one with padding that is not zero, is kept as raw bytes. So every payload comes back byte for
//! byte.

mod join;
mod keys;
mod leaf;
mod split;
mod values;

use std::ops::Range;

use tidewire_idl::{Definition, Extensibility, FixedType, Primitive, TypeDescriptor, TypeRef};
use tidewire_table::stream::{DecodeError, Streams};

use super::header::{BlockHeader, Stats};
use crate::journal::record::array_at;
use join::read;
use split::{Cursor, end_padding, split};

pub use join::Reader;
pub use leaf::{Check, Count, Leaf, LeafKind};
pub(in crate::samples::block) use values::Column;
pub use values::Columns;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    U8,
    I16,
    U16,
    I32,
    U32,
    I64,
    U64,
    F32,
    F64,
    /// Strings with their NUL, octet sequences and arrays.
    Text,
}

#[derive(Clone, Debug)]
enum Op {
    Number {
        column: usize,
    },
    /// A length, then that many bytes.
    Text {
        column: usize,
    },
    /// A fixed number of bytes.
    Octets {
        len: usize,
        column: usize,
    },
    /// A length column, then the body that many times.
    Sequence {
        length: usize,
        body: Vec<Op>,
    },
    Repeat {
        times: usize,
        body: Vec<Op>,
    },
}

/// A numeric column that a block has statistics of.
#[derive(Clone, Debug)]
struct StatColumn {
    name: String,
    column: usize,
    is_int8: bool,
}

impl StatColumn {
    /// The statistics of an `int8` are those of its bits, so they are wrong once a value is negative.
    fn is_described_by(&self, stats: &Stats) -> bool {
        !self.is_int8 || stats.max <= f64::from(i8::MAX)
    }
}

#[derive(Debug, Default)]
pub struct Plan {
    ops: Vec<Op>,
    kinds: Vec<Kind>,
    /// How many values each column has.
    counts: Vec<Count>,
    stats: Vec<StatColumn>,
    leaves: Vec<Leaf>,
    /// The leaves by which a block can be ordered.
    keys: Vec<Leaf>,
    checks: Vec<(usize, Check)>,
    /// Whether payloads that pass the checks decode.
    is_checkable: bool,
    /// Under XCDR2 the same bytes would have length headers.
    xcdr1_only: bool,
}

/// Nested deeper than this is a recursive type.
const MAX_DEPTH: usize = 32;
const MAX_COLUMNS: usize = 512;
/// Arrays of numbers up to this length get one column per element.
const MAX_UNROLLED: u64 = 16;

impl Plan {
    /// `None` where the type has no plan; its payloads are then kept as bytes.
    pub fn new(descriptor: &TypeDescriptor) -> Option<Self> {
        let mut plan = Self { is_checkable: true, ..Self::default() };
        let root = TypeRef::Named(descriptor.name.clone());
        let mut ops = Vec::new();
        plan.compile(descriptor, &root, "", Count::ONE, 0, &mut ops)?;
        plan.ops = ops;
        plan.sample_info();
        plan.find_keys(descriptor);
        Some(plan)
    }

    /// Names of the columns with statistics: nested members as `a.b`, array elements as `a[0]`.
    pub fn stat_names(&self) -> impl Iterator<Item = &str> {
        self.stats.iter().map(|named| named.name.as_str())
    }

    /// The statistics in the header of a block that describe their columns, by name.
    pub fn named_stats(&self, header: &BlockHeader) -> impl Iterator<Item = (&str, Stats)> {
        let all = self.stats.iter().zip(&header.stats);
        let valid = all.filter(|(column, stats)| column.is_described_by(stats));
        valid.map(|(column, stats)| (column.name.as_str(), *stats))
    }

    /// One of [`Self::named_stats`].
    pub fn stat(&self, header: &BlockHeader, name: &str) -> Option<Stats> {
        self.named_stats(header).find(|(own, _)| *own == name).map(|(_, stats)| stats)
    }

    fn column(&mut self, kind: Kind, count: Count) -> Option<usize> {
        self.kinds.push(kind);
        self.counts.push(count);
        (self.kinds.len() <= MAX_COLUMNS).then_some(self.kinds.len() - 1)
    }

    fn compile(
        &mut self,
        types: &TypeDescriptor,
        ty: &TypeRef,
        name: &str,
        count: Count,
        depth: usize,
        ops: &mut Vec<Op>,
    ) -> Option<()> {
        if depth > MAX_DEPTH {
            return None;
        }
        match ty {
            TypeRef::Primitive(primitive) => {
                let column = self.column(kind(*primitive)?, count)?;
                self.primitive(name, column, *primitive);
                if count == Count::ONE && !matches!(primitive, Primitive::Bool | Primitive::Char) {
                    let is_int8 = matches!(primitive, Primitive::I8);
                    self.stats.push(StatColumn { name: name.to_owned(), column, is_int8 });
                }
                ops.push(Op::Number { column });
            }
            TypeRef::String { bound } => {
                let column = self.column(Kind::Text, count)?;
                self.string(name, column, *bound);
                ops.push(Op::Text { column });
            }
            // Vendors differ in what a wide string's length counts.
            TypeRef::WString { .. } => return None,
            TypeRef::Sequence { element, bound } if is_octet(element) => {
                let column = self.column(Kind::Text, count)?;
                self.bytes(column, element, *bound);
                ops.push(Op::Text { column });
            }
            TypeRef::Sequence { element, bound } => {
                self.xcdr1_only |= !matches!(**element, TypeRef::Primitive(_));
                let length = self.column(Kind::U32, count)?;
                self.sequence(name, length, *bound);
                let (mut body, count) = (Vec::new(), Count::of_sequence(length));
                self.compile(types, element, &format!("{name}[]"), count, depth + 1, &mut body)?;
                ops.push(Op::Sequence { length, body });
            }
            TypeRef::Array { element, dims } => {
                let times = dims.iter().try_fold(1u64, |n, &d| n.checked_mul(d.into()))?;
                let primitive = matches!(**element, TypeRef::Primitive(_));
                self.xcdr1_only |= !primitive;
                if is_octet(element) {
                    let column = self.column(Kind::Text, count)?;
                    self.bytes(column, element, None);
                    ops.push(Op::Octets { len: usize::try_from(times).ok()?, column });
                } else if primitive && times <= MAX_UNROLLED {
                    for i in 0..times {
                        let name = format!("{name}{}", indices(i, dims));
                        self.compile(types, element, &name, count, depth + 1, ops)?;
                    }
                } else {
                    let (mut body, times) = (Vec::new(), usize::try_from(times).ok()?);
                    if let [length] = dims[..] {
                        self.array(name, count, length);
                    }
                    let (name, count) = (format!("{name}[]"), count.of_array(times));
                    self.compile(types, element, &name, count, depth + 1, &mut body)?;
                    ops.push(Op::Repeat { times, body });
                }
            }
            TypeRef::Named(type_name) if let Some(fixed) = FixedType::named(type_name) => {
                let column = self.column(Kind::Text, count)?;
                self.fixed(name, column, fixed);
                ops.push(Op::Octets { len: fixed.size(), column });
            }
            TypeRef::Named(type_name) => match types.get(type_name)? {
                Definition::Struct { extensibility, base, members } => {
                    if *extensibility == Extensibility::Mutable {
                        return None;
                    }
                    self.xcdr1_only |= *extensibility == Extensibility::Appendable;
                    if let Some(base) = base {
                        let base = TypeRef::Named(base.clone());
                        self.compile(types, &base, name, count, depth + 1, ops)?;
                    }
                    for member in members {
                        if member.optional {
                            return None;
                        }
                        let name = match name {
                            "" => member.name.clone(),
                            outer => format!("{outer}.{}", member.name),
                        };
                        self.compile(types, &member.ty, &name, count, depth + 1, ops)?;
                    }
                }
                Definition::Enum { bit_bound, .. } | Definition::Bitmask { bit_bound, .. } => {
                    // Of other ones the decoder may take another number of bytes.
                    self.is_checkable &= (1..=32).contains(bit_bound);
                    let kind = match bit_bound {
                        1..=8 => Kind::U8,
                        9..=16 => Kind::U16,
                        17..=32 => Kind::U32,
                        _ => Kind::U64,
                    };
                    let column = self.column(kind, count)?;
                    ops.push(Op::Number { column });
                }
                Definition::Union { .. } => return None,
            },
        }
        Some(())
    }

    pub fn columns(&self) -> Columns {
        let columns = self.kinds.iter().map(|&kind| Column::new(kind)).collect();
        Columns { columns, marks: Vec::new() }
    }

    /// Takes a payload apart; `false` leaves the columns as they were.
    pub fn split(&self, payload: &[u8], columns: &mut Columns) -> bool {
        self.split_but(None, payload, columns).is_some()
    }

    /// As [`Self::split`], but leaves the strings of one column in the payload and returns their positions.
    pub fn split_but(
        &self,
        left: Option<usize>,
        payload: &[u8],
        columns: &mut Columns,
    ) -> Option<Vec<Range<usize>>> {
        columns.marks.clear();
        columns.marks.extend(columns.columns.iter().map(Column::mark));
        let mut cursor = match Cursor::new(payload) {
            Some(cursor) if !(cursor.max_align == 4 && self.xcdr1_only) => cursor,
            _ => return None,
        };
        cursor.left = left;
        let done = split(&self.ops, &mut cursor, &mut columns.columns);
        let rest = &cursor.body[cursor.at..];
        let padding = end_padding(cursor.at, payload[3]);
        let padded = rest.len() == padding && rest.iter().all(|&b| b == 0);
        if done.is_none() || !padded {
            for (column, mark) in columns.columns.iter_mut().zip(&columns.marks) {
                column.cut(*mark);
            }
            return None;
        }
        // They begin behind the header.
        cursor.places.iter_mut().for_each(|place| *place = place.start + 4..place.end + 4);
        Some(cursor.places)
    }

    /// The column of texts that takes most of a payload, if there is one. `None` if the payload cannot be taken apart.
    pub fn widest(&self, payload: &[u8]) -> Option<Option<usize>> {
        let mut columns = self.columns();
        self.split_but(None, payload, &mut columns)?;
        let bytes = |column: &Column| match column {
            Column::Text(_, bytes) => bytes.len(),
            _ => 0,
        };
        Some(columns.columns.iter().position(|column| bytes(column) * 2 > payload.len()))
    }

    /// Writes the columns. `other` replaces the writer of one column.
    pub fn write(&self, columns: &Columns, out: &mut Vec<u8>, other: Option<Other<'_>>) {
        for (at, column) in columns.columns.iter().enumerate() {
            match other {
                Some((own, write)) if own == at => write(out),
                _ => column.write(out),
            }
        }
    }

    /// Reassembles payloads from columns that were never written.
    pub fn reader_of(&self, columns: Columns) -> Reader<'_> {
        Reader::new(self, columns.columns)
    }

    pub fn stats(&self, columns: &Columns) -> Vec<Stats> {
        self.stats.iter().map(|named| columns.columns[named.column].stats()).collect()
    }

    pub fn read(&self, streams: &mut Streams<'_>, rows: usize) -> Result<Reader<'_>, DecodeError> {
        // A column inside sequences is as long as their lengths add up to.
        let mut columns: Vec<Column> = self.kinds.iter().map(|&kind| Column::new(kind)).collect();
        read(&self.ops, rows, &mut columns, streams)?;
        Ok(Reader::new(self, columns))
    }
}

/// A column and the function that writes it.
pub type Other<'a> = (usize, &'a dyn Fn(&mut Vec<u8>));

fn kind(primitive: Primitive) -> Option<Kind> {
    Some(match primitive {
        Primitive::Bool | Primitive::Octet | Primitive::U8 | Primitive::I8 | Primitive::Char => {
            Kind::U8
        }
        Primitive::I16 => Kind::I16,
        Primitive::U16 => Kind::U16,
        Primitive::I32 => Kind::I32,
        Primitive::U32 => Kind::U32,
        Primitive::I64 => Kind::I64,
        Primitive::U64 => Kind::U64,
        Primitive::F32 => Kind::F32,
        Primitive::F64 => Kind::F64,
        Primitive::WChar => return None,
    })
}

fn is_octet(ty: &TypeRef) -> bool {
    matches!(
        ty,
        TypeRef::Primitive(
            Primitive::Octet | Primitive::U8 | Primitive::I8 | Primitive::Char | Primitive::Bool
        )
    )
}

/// Index `i` of a row-major array as `[x][y]`.
fn indices(mut i: u64, dims: &[u32]) -> String {
    let mut parts = Vec::new();
    for &dim in dims.iter().rev() {
        parts.push(format!("[{}]", i % u64::from(dim)));
        i /= u64::from(dim);
    }
    parts.into_iter().rev().collect()
}

pub fn head_of(payload: &[u8]) -> [u8; 4] {
    array_at(payload, 0)
}
