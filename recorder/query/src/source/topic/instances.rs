//! Tells the instances in a block apart by their key leaves.

use std::borrow::Borrow;
use std::hash::Hash;
use std::ops::Range;

use datafusion::common::HashMap;
use tidewire_store::Leaf;

/// A group number below `rows` or the size of a dictionary for each sample, equal only if all leaves are.
pub(super) fn groups(leaves: &[impl Borrow<Leaf>], rows: usize) -> Vec<u32> {
    let of = |leaf: &Leaf| match leaf {
        // Without a dictionary, each sample has an entry of its own.
        Leaf::Text(texts) if texts.count() >= rows => {
            number(texts.numbers().iter().map(|it| texts.get(*it)))
        }
        Leaf::Text(texts) => texts.numbers().to_vec(),
        _ => number((0..rows).map(|row| bits(leaf, row))),
    };
    let each = leaves.iter().map(|leaf| of(leaf.borrow()));
    each.reduce(|one, other| number(one.into_iter().zip(other))).unwrap_or_else(|| vec![0; rows])
}

fn number<T: Hash + Eq>(values: impl Iterator<Item = T>) -> Vec<u32> {
    let mut seen = HashMap::<T, u32>::default();
    let numbers = values.map(|value| {
        let new = seen.len() as u32;
        *seen.entry(value).or_insert(new)
    });
    numbers.collect()
}

/// Some rows group by group, ascending in each, and where each group ends among them.
pub(super) fn by_group(groups: &[u32], rows: Range<usize>) -> (Vec<u32>, Vec<usize>) {
    let own = &groups[rows.clone()];
    let mut next = vec![0; own.iter().max().map_or(0, |last| *last as usize + 1)];
    own.iter().for_each(|group| next[*group as usize] += 1);
    next.iter_mut().fold(0, |start, count| start + std::mem::replace(count, start));
    let mut sorted = vec![0; own.len()];
    for (row, group) in rows.zip(own) {
        sorted[next[*group as usize]] = row as u32;
        next[*group as usize] += 1;
    }
    (sorted, next)
}

/// Replaces `out` by the leaves of one sample, as a hash key.
pub(super) fn put_values(leaves: &[impl Borrow<Leaf>], row: usize, out: &mut Vec<u8>) {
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
