//! Appends many values to a [`ColumnBuffer`] at once, from the leaves of a stored block.
//!
//! A *leaf* has the values of one primitive member for all samples of a block. A struct `a` has the
//! leaves of its members, such as `a.x`. A list `a` has the leaf `a#` with its length in each
//! sample, and leaves under `a[]` with the elements of all samples end to end.

use std::ops::Range;

use tidewire_store::Leaf;
use tidewire_text::Decimal;

use super::{ColumnBuffer, ColumnData};
use crate::source::lists::{NANOSECONDS, SECONDS, nanoseconds};

/// A selection of a block's samples, ascending.
#[derive(Clone, Debug)]
pub(crate) enum SampleSelection<'a> {
    Range(Range<usize>),
    Rows(&'a [u32]),
}

impl SampleSelection<'_> {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Range(range) => range.len(),
            Self::Rows(rows) => rows.len(),
        }
    }

    /// Removes up to `max` samples from the front, and returns them.
    pub(crate) fn take(&mut self, max: usize) -> Self {
        let max = max.min(self.len());
        match self {
            Self::Range(range) => {
                let first = range.start..range.start + max;
                range.start = first.end;
                Self::Range(first)
            }
            Self::Rows(rows) => {
                let (first, rest) = rows.split_at(max);
                *rows = rest;
                Self::Rows(first)
            }
        }
    }

    /// Selects the elements of the selected lists, given the `lengths` of all lists. `scratch` is
    /// an empty vector that the result may borrow.
    fn elements<'p>(&self, lengths: &[i64], scratch: &'p mut Vec<u32>) -> SampleSelection<'p> {
        let total = |rows: Range<usize>| lengths[rows].iter().sum::<i64>() as usize;
        match self {
            Self::Range(rows) => {
                let first = total(0..rows.start);
                SampleSelection::Range(first..first + total(rows.clone()))
            }
            Self::Rows(rows) => {
                let mut previous_row = 0;
                let mut first = 0;
                for row in rows.iter().map(|row| *row as usize) {
                    first += total(previous_row..row);
                    previous_row = row;
                    scratch.extend(first as u32..first as u32 + lengths[row] as u32);
                }
                SampleSelection::Rows(scratch)
            }
        }
    }

    fn copy<T: Copy>(&self, from: &[T], to: &mut Vec<T>) {
        match self {
            Self::Range(range) => to.extend_from_slice(&from[range.clone()]),
            Self::Rows(rows) => to.extend(rows.iter().map(|row| from[*row as usize])),
        }
    }

    fn for_each<T: Copy>(&self, from: &[T], mut visit: impl FnMut(T)) {
        match self {
            Self::Range(range) => from[range.clone()].iter().for_each(|value| visit(*value)),
            Self::Rows(rows) => rows.iter().for_each(|row| visit(from[*row as usize])),
        }
    }
}

impl ColumnBuffer {
    pub(crate) fn fill_times(&mut self, from: &[i64], selection: &SampleSelection<'_>) {
        if let ColumnData::Nanoseconds(to, _) = &mut self.data {
            selection.copy(from, to);
            self.mark_valid(selection.len());
        }
    }

    pub(crate) fn fill_point(&mut self, point: &str, rows: usize) {
        if let ColumnData::Point(to) = &mut self.data {
            to.append_value_n(point, rows);
            self.mark_valid(rows);
        }
    }

    fn mark_valid(&mut self, rows: usize) {
        self.valid.append_n_non_nulls(rows);
    }

    /// Visits the names of the leaves that [`Self::fill`] needs for the member at `path`, in order.
    pub(crate) fn visit_leaf_names(&self, path: &str, visit: &mut dyn FnMut(String)) {
        match &self.data {
            ColumnData::List { items, .. } => {
                visit(format!("{path}#"));
                items.visit_leaf_names(&format!("{path}[]"), visit);
            }
            ColumnData::Struct(fields, members) => {
                for (field, member) in fields.iter().zip(members) {
                    member.visit_leaf_names(&format!("{path}.{}", field.name()), visit);
                }
            }
            ColumnData::Nanoseconds(..) => {
                visit(format!("{path}.{SECONDS}"));
                visit(format!("{path}.{NANOSECONDS}"));
            }
            _ => visit(path.to_owned()),
        }
    }

    /// Appends the selected values. It consumes the leaves that [`Self::visit_leaf_names`] names.
    pub(crate) fn fill(
        &mut self,
        leaves: &mut dyn Iterator<Item = &Leaf>,
        selection: &SampleSelection<'_>,
    ) {
        if let ColumnData::Struct(_, members) = &mut self.data {
            members.iter_mut().for_each(|member| member.fill(leaves, selection));
            return self.mark_valid(selection.len());
        }
        let Some(leaf) = leaves.next() else { return };
        match (&mut self.data, leaf) {
            (ColumnData::List { ends, items, .. }, Leaf::I64(lengths)) => {
                let mut end = items.len();
                selection.for_each(lengths, |length| {
                    end += length as usize;
                    ends.push(end);
                });
                let mut scratch = Vec::new();
                items.fill(leaves, &selection.elements(lengths, &mut scratch));
            }
            (ColumnData::Nanoseconds(to, _), Leaf::I64(seconds)) => {
                let Some(Leaf::I64(nanos)) = leaves.next() else { return };

                // The seconds are copied first, and then turned into nanoseconds in place.
                let start = to.len();
                selection.copy(seconds, to);
                let mut times = to[start..].iter_mut();
                selection.for_each(nanos, |nanos| {
                    if let Some(time) = times.next() {
                        *time = nanoseconds(*time, nanos);
                    }
                });
            }
            _ => return self.fill_flat(leaf, selection),
        }
        self.mark_valid(selection.len());
    }

    /// Appends the selected values of a column that has a single leaf.
    fn fill_flat(&mut self, leaf: &Leaf, selection: &SampleSelection<'_>) {
        match (&mut self.data, leaf) {
            (ColumnData::Bool(to), Leaf::Bool(from)) => selection.copy(from, to),
            (ColumnData::I64(to), Leaf::I64(from)) => selection.copy(from, to),
            (ColumnData::U64(to), Leaf::U64(from)) => selection.copy(from, to),
            (ColumnData::F32(to), Leaf::F32(from)) => selection.copy(from, to),
            (ColumnData::F64(to), Leaf::F64(from)) => selection.copy(from, to),
            (ColumnData::Text(_), Leaf::Text(texts)) => {
                return selection
                    .for_each(texts.numbers(), |text| self.push_bytes(texts.get(text).as_bytes()));
            }
            (ColumnData::Decimal(..), Leaf::Text(texts)) => {
                let push = |column: &mut Self, text| {
                    if let Some(number) = Decimal::parse(texts.get(text)) {
                        column.push_decimal(number);
                    }
                };
                return self.fill_converted(texts.numbers(), selection, push);
            }
            // The column is wider than the leaf, because it also holds the topic's earlier types.
            (_, Leaf::I64(from)) => return self.fill_converted(from, selection, Self::push_i64),
            (_, Leaf::U64(from)) => return self.fill_converted(from, selection, Self::push_u64),
            (_, Leaf::F32(from)) => return self.fill_converted(from, selection, Self::push_f32),
            (_, Leaf::F64(from)) => return self.fill_converted(from, selection, Self::push_f64),
            _ => return,
        }
        self.mark_valid(selection.len());
    }

    /// Appends values one by one through `push`. Numbers that do not fit become NULL.
    fn fill_converted<T: Copy>(
        &mut self,
        from: &[T],
        selection: &SampleSelection<'_>,
        push: impl Fn(&mut Self, T),
    ) {
        selection.for_each(from, |value| {
            let rows = self.len() + 1;
            push(self, value);
            self.pad(rows);
        });
    }
}
