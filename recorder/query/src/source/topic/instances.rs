//! Tells the instances in a block of samples apart.
//!
//! An instance is one value of a topic's key. The functions here take the *leaves* of the key
//! members, which are columns with a member's value in every sample of the block.

use std::borrow::Borrow;
use std::hash::Hash;
use std::ops::Range;

use datafusion::common::HashMap;
use tidewire_store::Leaf;

/// Gives each of `rows` samples a group number. Samples with the same number are equal in all
/// leaves. The numbers stay below `rows`, or below the size of a leaf's dictionary.
pub(super) fn group_numbers(leaves: &[impl Borrow<Leaf>], rows: usize) -> Vec<u32> {
    leaves
        .iter()
        .map(|leaf| number_leaf(leaf.borrow(), rows))
        .reduce(|so_far, next| number_distinct(so_far.into_iter().zip(next)))
        .unwrap_or_else(|| vec![0; rows])
}

fn number_leaf(leaf: &Leaf, rows: usize) -> Vec<u32> {
    match leaf {
        // Without a dictionary, each sample has an entry of its own.
        Leaf::Text(texts) if texts.count() >= rows => {
            number_distinct(texts.numbers().iter().map(|entry| texts.get(*entry)))
        }
        Leaf::Text(texts) => texts.numbers().to_vec(),
        _ => number_distinct((0..rows).map(|row| bits(leaf, row))),
    }
}

/// Numbers the distinct values in the order in which they first appear.
fn number_distinct<T: Hash + Eq>(values: impl Iterator<Item = T>) -> Vec<u32> {
    let mut seen = HashMap::<T, u32>::default();
    let numbers = values.map(|value| {
        let new = seen.len() as u32;
        *seen.entry(value).or_insert(new)
    });
    numbers.collect()
}

/// The rows of a block, group by group, and ascending within each group.
pub(super) struct GroupedRows {
    rows: Vec<u32>,
    /// Where each group ends in `rows`.
    ends: Vec<usize>,
}

impl GroupedRows {
    /// Orders some rows by their [`group_numbers`], with a counting sort.
    pub fn new(groups: &[u32], rows: Range<usize>) -> Self {
        let groups = &groups[rows.clone()];
        let group_count = groups.iter().max().map_or(0, |last| *last as usize + 1);

        // A group's cursor first holds its size, then its next free position, and at last its end.
        let mut cursors = vec![0; group_count];
        for group in groups {
            cursors[*group as usize] += 1;
        }
        let mut start = 0;
        for cursor in &mut cursors {
            let size = *cursor;
            *cursor = start;
            start += size;
        }

        let mut sorted = vec![0; groups.len()];
        for (row, group) in rows.zip(groups) {
            let cursor = &mut cursors[*group as usize];
            sorted[*cursor] = row as u32;
            *cursor += 1;
        }
        Self { rows: sorted, ends: cursors }
    }

    /// The rows of each group. A group may be empty.
    pub fn iter(&self) -> impl Iterator<Item = &[u32]> {
        let starts = std::iter::once(&0).chain(&self.ends);
        starts.zip(&self.ends).map(|(start, end)| &self.rows[*start..*end])
    }
}

/// Replaces `out` by the values of one sample, as bytes that identify its instance in any block.
pub(super) fn write_key(leaves: &[impl Borrow<Leaf>], row: usize, out: &mut Vec<u8>) {
    out.clear();
    for leaf in leaves.iter().map(Borrow::<Leaf>::borrow) {
        if let Leaf::Text(texts) = leaf {
            let text = texts.get(texts.numbers()[row]);
            out.extend_from_slice(&text.len().to_le_bytes());
            out.extend_from_slice(text.as_bytes());
        } else {
            out.extend_from_slice(&bits(leaf, row).to_le_bytes());
        }
    }
}

fn bits(leaf: &Leaf, row: usize) -> u64 {
    match leaf {
        Leaf::Bool(values) => values[row].into(),
        Leaf::I64(values) => values[row] as u64,
        Leaf::U64(values) => values[row],
        Leaf::F32(values) => values[row].to_bits().into(),
        Leaf::F64(values) => values[row].to_bits(),
        Leaf::Text(texts) => texts.numbers()[row].into(),
    }
}
