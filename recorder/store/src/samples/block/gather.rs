//! Picks values from the leaves of several pages, in another order.

use super::pick::{Leaf, Texts};
use super::plan::{Count, Plan};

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

/// The values at some indices of the concatenated parts. `None` if there are no parts, or their kinds differ.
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
        [values] => order.iter().map(|at| values[*at as usize]).collect(),
        // Looking through the parts for each of a few values is faster than copying all of them.
        _ if order.len() * parts.len() < total => {
            order.iter().filter_map(|at| value_at(parts, *at as usize)).collect()
        }
        _ => gather(&[&parts.concat()[..]], order),
    }
}

fn value_at<T: Copy>(parts: &[&[T]], mut at: usize) -> Option<T> {
    for part in parts {
        if let Some(value) = part.get(at) {
            return Some(*value);
        }
        at -= part.len();
    }
    None
}

fn gather_texts(parts: &[&Leaf], order: &[u32]) -> Option<Texts> {
    let mut all = Texts::default();
    for part in parts {
        let Leaf::Text(own) = part else { return None };
        let bytes_before = all.text.len() as u32;
        let entries_before = all.ends.len() as u32;
        all.text.push_str(&own.text);
        all.ends.extend(own.ends.iter().map(|end| end + bytes_before));
        all.numbers.extend(own.numbers.iter().map(|number| number + entries_before));
    }
    all.numbers = gather(&[&all.numbers[..]], order);
    Some(all)
}

/// The indices of a leaf's values that belong to some rows, in their order. `lengths` gives the parts of a column of lengths.
pub fn value_order<'l>(
    plan: &Plan,
    count: Count,
    rows: &[u32],
    lengths: &dyn Fn(usize) -> Option<Vec<&'l Leaf>>,
) -> Option<Vec<u32>> {
    let elements = match count.lengths {
        None => rows.to_vec(),
        Some(column) => {
            let starts = sequence_starts(&lengths(column)?)?;
            let sequences = value_order(plan, plan.count(column), rows, lengths)?;
            sequences.iter().flat_map(|at| starts[*at as usize]..starts[*at as usize + 1]).collect()
        }
    };
    let times = u32::try_from(count.times).ok()?;
    if times == 1 {
        return Some(elements);
    }
    Some(elements.iter().flat_map(|element| element * times..(element + 1) * times).collect())
}

/// The index of the first element of each sequence, and the number of elements.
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
