//! Appends many rows at once from the decoded columns (leaves) of a block, without its samples.

use std::ops::Range;

use tidewire_store::Leaf;

use super::{BatchBuilder, ColumnBuffer, Data};
use crate::source::topic::schema::{ColumnSource, TopicSchema};

/// A selection of a block's samples, ascending.
#[derive(Clone, Debug)]
pub(crate) enum Selection<'a> {
    Range(Range<usize>),
    Rows(&'a [u32]),
}

impl Selection<'_> {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Range(range) => range.len(),
            Self::Rows(rows) => rows.len(),
        }
    }

    /// Splits off the first samples.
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

    fn copy<T: Copy>(&self, from: &[T], to: &mut Vec<T>) {
        match self {
            Self::Range(range) => to.extend_from_slice(&from[range.clone()]),
            Self::Rows(rows) => to.extend(rows.iter().map(|row| from[*row as usize])),
        }
    }

    fn each<T: Copy>(&self, from: &[T], mut take: impl FnMut(T)) {
        match self {
            Self::Range(range) => from[range.clone()].iter().for_each(|value| take(*value)),
            Self::Rows(rows) => rows.iter().for_each(|row| take(from[*row as usize])),
        }
    }
}

impl BatchBuilder {
    /// The leaves that the projection needs of samples of the present type. `None` if it needs their payload.
    pub(crate) fn leaves<'s>(&self, layout: &'s TopicSchema) -> Option<Vec<&'s str>> {
        let own = layout.own.as_ref().map(|own| own.columns()).unwrap_or_default();
        let mut names = Vec::new();
        for source in &self.sources {
            match source {
                ColumnSource::Time | ColumnSource::Point => {}
                ColumnSource::Size | ColumnSource::Payload => return None,
                // What only earlier types had is NULL.
                ColumnSource::Value(value) => {
                    names.extend(own.get(*value).map(|own| own.name.as_str()))
                }
            }
        }
        Some(names)
    }

    /// Adds samples of one point: `values` are the leaves that [`Self::leaves`] names.
    pub(crate) fn fill(
        &mut self,
        point: &str,
        times: &[i64],
        values: &[Leaf],
        selection: &Selection<'_>,
    ) {
        let own = self.layout.own.as_ref().map_or(0, |own| own.columns().len());
        let mut values = values.iter();
        let rows = self.rows + selection.len();
        for (source, column) in self.sources.iter().zip(&mut self.columns) {
            match source {
                ColumnSource::Time => column.times(times, selection),
                ColumnSource::Point => column.point(point, selection.len()),
                ColumnSource::Value(value) if *value < own => {
                    values.next().into_iter().for_each(|leaf| column.fill(leaf, selection));
                }
                _ => {}
            }
            column.pad(rows);
        }
        self.rows = rows;
    }
}

impl ColumnBuffer {
    fn times(&mut self, from: &[i64], selection: &Selection<'_>) {
        if let Data::Time(to) = &mut self.data {
            selection.copy(from, to);
            self.all_valid(selection.len());
        }
    }

    pub(super) fn point(&mut self, point: &str, rows: usize) {
        if let Data::Point(to) = &mut self.data {
            to.append_value_n(point, rows);
            self.all_valid(rows);
        }
    }

    fn all_valid(&mut self, mut rows: usize) {
        const TRUE: [bool; 1024] = [true; 1024];
        while rows > 0 {
            let some = rows.min(TRUE.len());
            self.valid.extend_from_slice(&TRUE[..some]);
            rows -= some;
        }
    }

    fn fill(&mut self, leaf: &Leaf, selection: &Selection<'_>) {
        match (&mut self.data, leaf) {
            (Data::Bool(to), Leaf::Bool(from)) => selection.copy(from, to),
            (Data::I64(to), Leaf::I64(from)) => selection.copy(from, to),
            (Data::U64(to), Leaf::U64(from)) => selection.copy(from, to),
            (Data::F32(to), Leaf::F32(from)) => selection.copy(from, to),
            (Data::F64(to), Leaf::F64(from)) => selection.copy(from, to),
            (Data::Text(_), Leaf::Text(texts)) => {
                return selection
                    .each(texts.numbers(), |text| self.bytes(texts.get(text).as_bytes()));
            }
            // The column is wider than the present type, because of earlier types.
            (_, Leaf::I64(from)) => return self.widen(from, selection, Self::i64),
            (_, Leaf::U64(from)) => return self.widen(from, selection, Self::u64),
            (_, Leaf::F32(from)) => return self.widen(from, selection, Self::f32),
            (_, Leaf::F64(from)) => return self.widen(from, selection, Self::f64),
            _ => return,
        }
        self.all_valid(selection.len());
    }

    /// Numbers that do not fit are NULL.
    fn widen<T: Copy>(&mut self, from: &[T], selection: &Selection<'_>, put: fn(&mut Self, T)) {
        selection.each(from, |value| {
            let rows = self.valid.len() + 1;
            put(self, value);
            self.pad(rows);
        });
    }
}
