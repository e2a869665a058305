//! Picks values from several arrays in another order, to put the pages of a block by instance back
//! into time order.
//!
//! A [`Leaf`] has the values of one field. Here `parts` are the values of that field in each page,
//! and an `order` lists indices into their concatenation.

use super::leaves::{Leaf, Texts};
use super::plan::{Plan, ValueCount};

/// Picks from the leaves of one type of number.
macro_rules! gather_numbers {
    ($variant:path, $parts:expr, $order:expr) => {{
        let parts = $parts.iter().map(|part| match part {
            $variant(values) => Some(&values[..]),
            _ => None,
        });
        $variant(gather(&parts.collect::<Option<Vec<_>>>()?, $order))
    }};
}

/// The values at some indices of the concatenated parts. `None` if there are no parts, or their
/// kinds differ.
pub fn gather_leaf(parts: &[&Leaf], order: &[u32]) -> Option<Leaf> {
    Some(match parts.first()? {
        Leaf::Bool(_) => gather_numbers!(Leaf::Bool, parts, order),
        Leaf::I64(_) => gather_numbers!(Leaf::I64, parts, order),
        Leaf::U64(_) => gather_numbers!(Leaf::U64, parts, order),
        Leaf::F32(_) => gather_numbers!(Leaf::F32, parts, order),
        Leaf::F64(_) => gather_numbers!(Leaf::F64, parts, order),
        Leaf::Text(_) => Leaf::Text(gather_texts(parts, order)?),
    })
}

/// The values at some indices of the concatenated parts.
pub fn gather<T: Copy>(parts: &[&[T]], order: &[u32]) -> Vec<T> {
    let total: usize = parts.iter().map(|part| part.len()).sum();
    match parts {
        [values] => order.iter().map(|index| values[*index as usize]).collect(),
        // Looking through the parts for each of a few values is faster than copying all of them.
        _ if order.len() * parts.len() < total => {
            order.iter().filter_map(|index| value_at(parts, *index as usize)).collect()
        }
        _ => gather(&[&parts.concat()[..]], order),
    }
}

fn value_at<T: Copy>(parts: &[&[T]], mut index: usize) -> Option<T> {
    for part in parts {
        if let Some(value) = part.get(index) {
            return Some(*value);
        }
        index -= part.len();
    }
    None
}

/// Concatenates the dictionaries of the parts, so that only the entry numbers have to be picked.
fn gather_texts(parts: &[&Leaf], order: &[u32]) -> Option<Texts> {
    let mut joined = Texts::default();
    for part in parts {
        let Leaf::Text(texts) = part else { return None };
        let bytes_before = joined.text.len() as u32;
        let entries_before = joined.ends.len() as u32;
        joined.text.push_str(&texts.text);
        joined.ends.extend(texts.ends.iter().map(|end| end + bytes_before));
        joined.numbers.extend(texts.numbers.iter().map(|number| number + entries_before));
    }

    joined.numbers = gather(&[&joined.numbers[..]], order);
    Some(joined)
}

/// Turns an order of rows into the order of a leaf's values. The two differ for a field inside a
/// sequence or an array, which has several values per row.
///
/// `lengths` returns the parts of the column that has a sequence's lengths.
pub fn value_order<'l>(
    plan: &Plan,
    count: ValueCount,
    rows: &[u32],
    lengths: &dyn Fn(usize) -> Option<Vec<&'l Leaf>>,
) -> Option<Vec<u32>> {
    let elements = match count.lengths {
        None => rows.to_vec(),
        Some(column) => {
            let starts = sequence_starts(&lengths(column)?)?;
            // The sequence may be inside another one, so its lengths have an order of their own.
            let sequences = value_order(plan, plan.count(column), rows, lengths)?;
            sequences
                .iter()
                .flat_map(|&index| starts[index as usize]..starts[index as usize + 1])
                .collect()
        }
    };

    let repeats = u32::try_from(count.repeats).ok()?;
    if repeats == 1 {
        return Some(elements);
    }
    Some(elements.iter().flat_map(|element| element * repeats..(element + 1) * repeats).collect())
}

/// The index of the first element of each sequence, followed by the total number of elements.
fn sequence_starts(lengths: &[&Leaf]) -> Option<Vec<u32>> {
    let mut starts = vec![0];
    let mut elements = 0u32;
    for part in lengths {
        let Leaf::I64(lengths) = part else { return None };
        for length in lengths {
            elements = elements.checked_add(u32::try_from(*length).ok()?)?;
            starts.push(elements);
        }
    }
    Some(starts)
}
