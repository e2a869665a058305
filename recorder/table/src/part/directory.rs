//! The directory at the end of a file: its tables, their series and columns, and every block.

use std::sync::Arc;

use crate::cells::{Kind, Texts, Value, Values};
use crate::name::TableName;
use crate::schema::Column;
use crate::stream::{
    DecodeError, Streams, put_floats, put_integers, put_quick, put_quick_texts, put_texts,
};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Directory {
    /// The last journal sequence number whose rows it may have.
    pub seq: u64,
    /// The numbers of the files that were compacted into it.
    pub replaces: Vec<u64>,
    pub tables: Vec<Entry>,
}

/// One table of a file.
#[derive(Clone, Debug, PartialEq)]
pub struct Entry {
    pub name: TableName,
    pub series: usize,
    /// The tags by name, each with its value of every series.
    pub tags: Vec<(Arc<str>, Texts)>,
    pub columns: Vec<ColumnEntry>,
    pub blocks: Vec<Block>,
}

/// A column and its statistics for each block.
#[derive(Clone, Debug, PartialEq)]
pub struct ColumnEntry {
    pub column: Column,
    pub counts: Vec<i64>,
    /// Minimum, maximum and sum of each block, for numbers. They are 0 for a block without values.
    pub least: Values,
    pub most: Values,
    pub sums: Vec<f64>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Block {
    pub rows: u32,
    /// The index of its first series in the file, and the number of its series.
    pub first: u32,
    pub series: u32,
    pub min: i64,
    pub max: i64,
    pub offset: u64,
    /// Length and CRC-32 of its streams: rows per series, times, then one for each column. An unneeded stream is empty.
    pub streams: Vec<(u32, u32)>,
}

/// The statistics of a column in one block.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ColumnStats<'a> {
    /// The number of values.
    pub count: u64,
    /// The minimum, for numbers.
    pub least: Option<Value<'a>>,
    /// The maximum, for numbers.
    pub most: Option<Value<'a>>,
    pub sum: f64,
}

impl ColumnEntry {
    /// For a column that the first `blocks` blocks do not have.
    pub fn new(column: Column, blocks: usize) -> Self {
        let kind = if column.kind.is_number() { column.kind } else { Kind::Integer };
        let mut entry = Self {
            column,
            counts: Vec::new(),
            least: Values::new(kind),
            most: Values::new(kind),
            sums: Vec::new(),
        };
        entry.fill_to(blocks);
        entry
    }

    /// Appends empty blocks until there are `blocks`.
    pub fn fill_to(&mut self, blocks: usize) {
        while self.counts.len() < blocks {
            self.counts.push(0);
            push(&mut self.least, 0);
            push(&mut self.most, 0);
            self.sums.push(0.0);
        }
    }

    pub fn push(&mut self, values: &Values) {
        self.counts.push(values.len() as i64);
        macro_rules! fold {
            ($values:expr, $least:ident, $most:ident, $cast:expr) => {{
                let first = $values.first().copied().unwrap_or_default();
                let (mut least, mut most, mut sum) = (first, first, 0.0);
                for value in $values {
                    if *value < least {
                        least = *value;
                    }
                    if *value > most {
                        most = *value;
                    }
                    sum += $cast(*value);
                }
                $least.push(least);
                $most.push(most);
                sum
            }};
        }
        let sum = match (values, &mut self.least, &mut self.most) {
            (Values::Float(values), Values::Float(least), Values::Float(most)) => {
                fold!(values, least, most, |value: f64| value)
            }
            (Values::Integer(values), Values::Integer(least), Values::Integer(most)) => {
                fold!(values, least, most, |value: i64| value as f64)
            }
            (Values::Unsigned(values), Values::Unsigned(least), Values::Unsigned(most)) => {
                fold!(values, least, most, |value: u64| value as f64)
            }
            (_, least, most) => {
                push(least, 0);
                push(most, 0);
                0.0
            }
        };
        self.sums.push(sum);
    }

    pub fn known(&self, block: usize) -> ColumnStats<'_> {
        let number = self.column.kind.is_number() && self.counts[block] > 0;
        ColumnStats {
            count: self.counts[block] as u64,
            least: number.then(|| self.least.get(block)),
            most: number.then(|| self.most.get(block)),
            sum: self.sums[block],
        }
    }
}

fn push(values: &mut Values, value: i64) {
    match values {
        Values::Float(values) => values.push(value as f64),
        Values::Unsigned(values) => values.push(value as u64),
        Values::Integer(values) => values.push(value),
        _ => {}
    }
}

impl Directory {
    /// Appends the directory and the trailer. `offset` is the directory's position in the file.
    pub fn put_last(&self, out: &mut Vec<u8>, offset: u64) {
        let start = out.len();
        self.put(out);
        let bytes = &out[start..];
        let (len, crc) = (bytes.len() as u32, crc32fast::hash(bytes));
        out.extend_from_slice(&offset.to_le_bytes());
        out.extend_from_slice(&len.to_le_bytes());
        out.extend_from_slice(&crc.to_le_bytes());
        out.extend_from_slice(&super::MAGIC);
    }

    pub fn put(&self, out: &mut Vec<u8>) {
        put_quick(
            out,
            &[self.seq as i64, self.replaces.len() as i64, self.tables.len() as i64],
            &[],
        );
        let replaces: Vec<i64> = self.replaces.iter().map(|number| *number as i64).collect();
        put_integers(out, &replaces);
        for table in &self.tables {
            table.put(out);
        }
    }

    pub fn get(bytes: &[u8]) -> Result<Self, DecodeError> {
        // A constant column takes a few bytes, however long it is.
        let mut streams = Streams::within(bytes, bytes.len().saturating_mul(1 << 12));
        let head = streams.integers(3)?;
        let replaces = streams.integers(count(head[1])?)?;
        let mut directory = Self {
            seq: head[0] as u64,
            replaces: replaces.into_iter().map(|number| number as u64).collect(),
            tables: Vec::new(),
        };
        let mut offset = super::HEADER_BYTES as u64;
        for _ in 0..count(head[2])? {
            directory.tables.push(Entry::get(&mut streams, &mut offset)?);
        }
        Ok(directory)
    }
}

impl Entry {
    fn put(&self, out: &mut Vec<u8>) {
        let counts = [self.series, self.tags.len(), self.columns.len(), self.blocks.len()];
        put_quick(out, &counts.map(|count| count as i64), &[]);
        let TableName { database, policy, name } = &self.name;
        put_quick_texts(out, [database, policy, name].into_iter().map(String::as_str));
        put_quick_texts(out, self.tags.iter().map(|(name, _)| &**name));
        for (_, values) in &self.tags {
            put_texts(out, &values.ends, values.text.as_bytes());
        }
        put_quick_texts(out, self.columns.iter().map(|entry| &*entry.column.name));
        let kinds = self.columns.iter().map(|entry| entry.column.kind as i64);
        put_quick(out, &kinds.collect::<Vec<_>>(), &[]);
        let mut of = |value: &dyn Fn(&Block) -> i64| {
            put_integers(out, &self.blocks.iter().map(value).collect::<Vec<_>>());
        };
        of(&|block| i64::from(block.rows));
        of(&|block| i64::from(block.first));
        of(&|block| i64::from(block.series));
        of(&|block| block.min);
        of(&|block| block.max.wrapping_sub(block.min));
        for stream in 0..self.columns.len() + 2 {
            of(&|block| i64::from(block.streams[stream].0));
            of(&|block| i64::from(block.streams[stream].1));
        }
        for column in &self.columns {
            put_integers(out, &column.counts);
            if column.column.kind.is_number() {
                put_numbers(out, &column.least);
                put_numbers(out, &column.most);
                put_floats(out, &column.sums);
            }
        }
    }

    fn get(streams: &mut Streams<'_>, offset: &mut u64) -> Result<Self, DecodeError> {
        let counts = streams.integers(4)?;
        let [series, tags, columns, blocks] =
            [count(counts[0])?, count(counts[1])?, count(counts[2])?, count(counts[3])?];
        let name = texts(streams.quick_texts(3)?);
        let name = TableName::of(name.get(0), name.get(1), name.get(2));
        let names = texts(streams.quick_texts(tags)?);
        let tags = (0..tags).map(|tag| {
            let (ends, bytes) = streams.texts(series)?;
            let text = String::from_utf8(bytes).map_err(|_| "a tag is not UTF-8")?;
            if ends.iter().any(|end| !text.is_char_boundary(*end as usize)) {
                return Err("a tag is not UTF-8");
            }
            Ok((names.get(tag).into(), Texts { ends, text }))
        });
        let tags = tags.collect::<Result<Vec<_>, DecodeError>>()?;
        let names = texts(streams.quick_texts(columns)?);
        let kinds = streams.integers(columns)?;
        let [rows, first, own, min, length] = [(); 5].map(|()| streams.integers(blocks));
        let (rows, first, own, min, length) = (rows?, first?, own?, min?, length?);
        let mut sizes = Vec::with_capacity(columns + 2);
        for _ in 0..columns + 2 {
            sizes.push((streams.integers(blocks)?, streams.integers(blocks)?));
        }
        let mut all = Vec::with_capacity(blocks);
        for at in 0..blocks {
            let one = |(len, crc): &(Vec<i64>, Vec<i64>)| Ok((number(len[at])?, number(crc[at])?));
            let block = Block {
                rows: number(rows[at])?,
                first: number(first[at])?,
                series: number(own[at])?,
                min: min[at],
                max: min[at].wrapping_add(length[at]),
                offset: *offset,
                streams: sizes.iter().map(one).collect::<Result<_, DecodeError>>()?,
            };
            let end = block.first.checked_add(block.series);
            if block.series == 0 || end.is_none_or(|end| end as usize > series) {
                return Err("a block has series that are not there");
            }
            *offset += block.streams.iter().map(|(len, _)| u64::from(*len)).sum::<u64>();
            all.push(block);
        }
        let columns = (0..columns).map(|at| {
            let kind = u8::try_from(kinds[at]).ok().and_then(Kind::from_u8);
            let kind = kind.ok_or("a column has an unknown kind")?;
            let counts = streams.integers(blocks)?;
            let column = Column { name: names.get(at).into(), kind };
            if !kind.is_number() {
                return Ok(ColumnEntry { counts, ..ColumnEntry::new(column, blocks) });
            }
            let (least, most) = (numbers(streams, kind, blocks)?, numbers(streams, kind, blocks)?);
            Ok(ColumnEntry { column, counts, least, most, sums: streams.floats(blocks)? })
        });
        let columns = columns.collect::<Result<Vec<_>, DecodeError>>()?;
        Ok(Self { name, series, tags, columns, blocks: all })
    }
}

pub(super) fn put_numbers(out: &mut Vec<u8>, values: &Values) {
    match values {
        Values::Float(values) => put_floats(out, values),
        Values::Integer(values) => put_integers(out, values),
        Values::Unsigned(values) => {
            let values: Vec<i64> = values.iter().map(|value| value.cast_signed()).collect();
            put_integers(out, &values);
        }
        _ => {}
    }
}

fn numbers(streams: &mut Streams<'_>, kind: Kind, n: usize) -> Result<Values, DecodeError> {
    Ok(match kind {
        Kind::Float => Values::Float(streams.floats(n)?),
        Kind::Unsigned => {
            Values::Unsigned(streams.integers(n)?.into_iter().map(i64::cast_unsigned).collect())
        }
        _ => Values::Integer(streams.integers(n)?),
    })
}

fn texts((ends, text): (Vec<u32>, String)) -> Texts {
    Texts { ends, text }
}

fn count(number: i64) -> Result<usize, DecodeError> {
    self::number(number).map(|number| number as usize)
}

fn number(number: i64) -> Result<u32, DecodeError> {
    u32::try_from(number).map_err(|_| "a number of the directory is out of range")
}
