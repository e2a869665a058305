//! Splits the CDR payloads of a type into columns, and reassembles them.
//!
//! The plan is compiled from the type descriptor once per topic. It covers types with a fixed
//! layout under plain CDR (XCDR1, or XCDR2 without length headers): structs of numbers, enums,
//! strings, arrays and sequences of those. Any other payload, such as a mutable type's, a dispose's
//! or one with padding that is not zero, is kept as raw bytes. So every payload comes back byte for
//! byte.
//!
//! Columns are numbered in the order of the type. A *leaf* is a field that a query can read from
//! its column by name. A *text* is any string of bytes.

mod compile;
mod encapsulation;
mod join;
mod keys;
mod leaf;
mod op;
mod split;
mod values;

use std::ops::Range;

use tidewire_table::stream::{DecodeError, Streams};

use super::header::{BlockHeader, Stats};
use super::layout::ENCAPSULATION_BYTES;
use encapsulation::{end_padding, is_xcdr2};
use join::read_columns;
use op::FieldOp;
use split::{CdrCursor, split};
use values::ColumnKind;

pub use encapsulation::{declared_padding, head_of};
pub use join::PayloadJoiner;
pub use leaf::{LeafKind, LeafSpec, ValueCheck, ValueCount};
pub(in crate::samples::block) use values::Column;
pub use values::Columns;

/// How the payloads of one type map to columns.
#[derive(Debug, Default)]
pub struct Plan {
    /// The fields of a payload, in order.
    ops: Vec<FieldOp>,
    /// The type of each column's values.
    kinds: Vec<ColumnKind>,
    /// How many values each column has.
    counts: Vec<ValueCount>,
    /// The columns that have statistics, in the order of a block's header.
    stats: Vec<StatColumn>,
    leaves: Vec<LeafSpec>,
    /// The leaves by which a block can be ordered.
    keys: Vec<LeafSpec>,
    /// Each check comes with the number of its column.
    checks: Vec<(usize, ValueCheck)>,
    /// Whether payloads that pass the checks are sure to decode. If not, no leaf can be read.
    is_checkable: bool,
    /// Whether the type has length headers under XCDR2, so that only XCDR1 payloads can be split.
    xcdr1_only: bool,
}

/// A numeric column that a block has statistics of.
#[derive(Clone, Debug)]
struct StatColumn {
    name: String,
    column: usize,
    is_int8: bool,
}

impl StatColumn {
    /// The statistics of an `int8` are those of its bits, so they are wrong once a value is
    /// negative.
    fn is_described_by(&self, stats: &Stats) -> bool {
        !self.is_int8 || stats.max <= f64::from(i8::MAX)
    }
}

/// Has [`Plan::write`] leave one column to the caller.
#[derive(Clone, Copy)]
pub struct ColumnOverride<'a> {
    pub column: usize,
    pub write: &'a dyn Fn(&mut Vec<u8>),
}

// Splitting and joining payloads.
impl Plan {
    /// Empty columns to split payloads into.
    pub fn columns(&self) -> Columns {
        Columns::new(&self.kinds)
    }

    pub(in crate::samples::block) fn empty_column(&self, column: usize) -> Column {
        Column::new(self.kinds[column])
    }

    pub fn column_count(&self) -> usize {
        self.kinds.len()
    }

    /// Appends the values of a payload to the columns. If it cannot be split, this returns `false`
    /// and leaves the columns as they were.
    pub fn split(&self, payload: &[u8], columns: &mut Columns) -> bool {
        self.split_except(None, payload, columns).is_some()
    }

    /// The columns of a single payload, if it can be split.
    pub fn split_one(&self, payload: &[u8]) -> Option<Columns> {
        let mut columns = self.columns();
        self.split_except(None, payload, &mut columns)?;
        Some(columns)
    }

    /// Splits a payload like [`Self::split`], but does not copy the texts of `skipped_column`.
    /// Returns where those are in the payload.
    pub fn split_except(
        &self,
        skipped_column: Option<usize>,
        payload: &[u8],
        columns: &mut Columns,
    ) -> Option<Vec<Range<usize>>> {
        let mut cursor = CdrCursor::new(payload)?;
        if self.xcdr1_only && is_xcdr2(payload) {
            return None;
        }
        cursor.skipped_column = skipped_column;

        columns.checkpoint();
        let has_all_fields = split(&self.ops, &mut cursor, &mut columns.columns).is_some();
        // Joining restores nothing after the last field but declared padding, as zeros.
        let rest = &cursor.body[cursor.offset..];
        let is_rest_padding =
            rest.len() == end_padding(cursor.offset, payload) && rest.iter().all(|&byte| byte == 0);
        if !has_all_fields || !is_rest_padding {
            columns.roll_back();
            return None;
        }

        // The cursor counts from the end of the encapsulation header.
        for range in &mut cursor.skipped_texts {
            range.start += ENCAPSULATION_BYTES;
            range.end += ENCAPSULATION_BYTES;
        }
        Some(cursor.skipped_texts)
    }

    /// Encodes each column as a stream.
    pub fn write(&self, columns: &Columns, out: &mut Vec<u8>, special: Option<ColumnOverride<'_>>) {
        for (number, values) in columns.columns.iter().enumerate() {
            match special {
                Some(ColumnOverride { column, write }) if column == number => write(out),
                _ => values.write(out),
            }
        }
    }

    /// Decodes what [`Self::write`] has written for `rows` payloads, in order to reassemble them.
    pub fn read(
        &self,
        streams: &mut Streams<'_>,
        rows: usize,
    ) -> Result<PayloadJoiner<'_>, DecodeError> {
        let mut columns = self.columns();
        read_columns(&self.ops, rows, &mut columns.columns, streams)?;
        Ok(self.joiner_of(columns))
    }

    /// Reassembles payloads from columns in memory.
    pub fn joiner_of(&self, columns: Columns) -> PayloadJoiner<'_> {
        PayloadJoiner::new(&self.ops, columns.columns)
    }
}

// Statistics.
impl Plan {
    /// Computes the statistics for the header of a block.
    pub fn stats(&self, columns: &Columns) -> Vec<Stats> {
        self.stats.iter().map(|stat| columns.columns[stat.column].stats()).collect()
    }

    /// Names of the columns with statistics: nested members as `a.b`, array elements as `a[0]`.
    pub fn stat_names(&self) -> impl Iterator<Item = &str> {
        self.stats.iter().map(|stat| stat.name.as_str())
    }

    /// The statistics in the header of a block that describe their columns, by name.
    pub fn named_stats(&self, header: &BlockHeader) -> impl Iterator<Item = (&str, Stats)> {
        let stored = self.stats.iter().zip(&header.stats);
        let valid = stored.filter(|(column, stats)| column.is_described_by(stats));
        valid.map(|(column, stats)| (column.name.as_str(), *stats))
    }

    /// One of [`Self::named_stats`].
    pub fn stat(&self, header: &BlockHeader, name: &str) -> Option<Stats> {
        self.named_stats(header).find(|(column, _)| *column == name).map(|(_, stats)| stats)
    }
}

// Reading leaves without the payloads.
impl Plan {
    pub fn leaf(&self, name: &str) -> Option<&LeafSpec> {
        self.numbered_leaf(name).map(|(_, leaf)| leaf)
    }

    /// A leaf and its number among those of the type, under which its values are cached.
    pub fn numbered_leaf(&self, name: &str) -> Option<(u32, &LeafSpec)> {
        if !self.is_checkable {
            return None;
        }
        (0..).zip(&self.leaves).find(|(_, leaf)| leaf.name == name)
    }

    /// The name of the leaf of a column that has the lengths of sequences.
    pub fn lengths_name(&self, column: usize) -> Option<&str> {
        // The kind rules out the leaves that have no column, and yet have the number 0.
        let mut numbers = self.leaves.iter().filter(|leaf| leaf.kind == LeafKind::Number);
        numbers.find(|leaf| leaf.column == column).map(|leaf| leaf.name.as_str())
    }

    /// Some leaves, followed by the lengths of the sequences that they are in. `None` if one is
    /// unknown.
    pub fn with_lengths<'n>(&'n self, names: &[&'n str]) -> Option<Vec<&'n str>> {
        let mut needed = names.to_vec();
        for name in names {
            let mut count = self.leaf(name)?.count;
            while let Some(column) = count.lengths {
                let lengths = self.lengths_name(column)?;
                if !needed.contains(&lengths) {
                    needed.push(lengths);
                }
                count = self.count(column);
            }
        }
        Some(needed)
    }

    /// The names of the leaves that are strings.
    pub fn text_names(&self) -> impl Iterator<Item = &str> {
        self.leaves.iter().filter(|leaf| leaf.kind == LeafKind::Text).map(|leaf| leaf.name.as_str())
    }

    /// How many values a column has.
    pub fn count(&self, column: usize) -> ValueCount {
        self.counts[column]
    }

    /// The checks, by column, that show whether all payloads of a block decode. `None` if the
    /// columns cannot show it.
    pub fn checks(&self) -> Option<&[(usize, ValueCheck)]> {
        self.is_checkable.then_some(&self.checks[..])
    }

    /// How many bytes of padding bring a payload to a multiple of 4, if that is the same for all
    /// payloads.
    pub fn fixed_end_padding(&self) -> Option<usize> {
        // This is where the last field ends, modulo 4, or `None` if that may depend on the values.
        let mut end = Some(0usize);
        for op in &self.ops {
            end = match op {
                FieldOp::Number { column } => match self.kinds[*column] {
                    ColumnKind::U8 => end.map(|end| end + 1),
                    ColumnKind::I16 | ColumnKind::U16 => end.map(|end| end.next_multiple_of(2) + 2),
                    // A wider number is aligned, so it ends at a multiple of 4 whatever came
                    // before.
                    _ => Some(0),
                },
                FieldOp::Octets { len, .. } => end.map(|end| end + len % 4),
                FieldOp::Text { .. } | FieldOp::Sequence { .. } | FieldOp::Array { .. } => None,
            };
        }
        end.map(|end| end.next_multiple_of(4) - end)
    }
}
