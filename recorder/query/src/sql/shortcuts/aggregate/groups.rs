//! Numbers the groups of an aggregate, from 0 on, in the order in which they occur.
//!
//! A *run* is a stretch of rows of one series. A *run key*, such as a tag, is constant within it,
//! and is looked up once for it. A *row key* depends on fields, and is looked up for each row. The
//! distinct values of each kind get numbers of their own, the *run numbers* and *row numbers*.

use std::iter::repeat_n;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, UInt32Array};
use datafusion::arrow::compute::take_arrays;
use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::common::{HashMap, Result};
use datafusion::logical_expr::EmitTo;
use datafusion::physical_plan::aggregates::group_values::{GroupValues, new_group_values};
use datafusion::physical_plan::aggregates::order::GroupOrdering;

use super::texts::TextNumbers;
use crate::source::SeriesRun;

/// Keys of one kind, with their places among all keys.
struct KeyValues {
    places: Vec<usize>,
    values: KeyInterner,
}

/// Numbers the distinct values of some keys.
pub(in crate::sql::shortcuts) enum KeyInterner {
    /// There is one key, and it is a string.
    Text(Box<TextNumbers>),
    Any(Box<dyn GroupValues>),
}

impl KeyInterner {
    pub fn new(keys: Schema) -> Result<Self> {
        Ok(match &keys.fields()[..] {
            [key] if *key.data_type() == DataType::Utf8 => Self::Text(Box::default()),
            _ => Self::Any(new_group_values(Arc::new(keys), &GroupOrdering::None)?),
        })
    }

    pub fn len(&self) -> usize {
        match self {
            Self::Text(texts) => texts.len(),
            Self::Any(values) => values.len(),
        }
    }

    pub fn bytes(&self) -> usize {
        match self {
            Self::Text(texts) => texts.bytes(),
            Self::Any(values) => values.size(),
        }
    }

    pub fn intern(&mut self, keys: &[ArrayRef], numbers: &mut Vec<usize>) -> Result<()> {
        match self {
            Self::Text(texts) => texts.number_rows(keys[0].as_string(), numbers),
            Self::Any(values) => values.intern(keys, numbers)?,
        }
        Ok(())
    }

    pub fn into_columns(self) -> Result<Vec<ArrayRef>> {
        match self {
            Self::Text(texts) => Ok(vec![texts.into_column()?]),
            Self::Any(mut values) => values.emit(EmitTo::All),
        }
    }
}

impl KeyValues {
    fn new(schema: &Schema, places: Vec<usize>) -> Result<Option<Self>> {
        if places.is_empty() {
            return Ok(None);
        }
        let values = KeyInterner::new(schema.project(&places)?)?;
        Ok(Some(Self { places, values }))
    }
}

pub(super) struct GroupNumbers {
    of_runs: Option<KeyValues>,
    of_rows: Option<KeyValues>,
    /// With keys of both kinds, a group is a pair of their numbers.
    pairs: Option<KeyPairs>,
}

impl GroupNumbers {
    /// `schema` begins with the keys, and `is_row_key` has the kind of each.
    pub fn new(schema: &Schema, is_row_key: &[bool]) -> Result<Self> {
        let (row_keys, run_keys) = (0..is_row_key.len()).partition(|key| is_row_key[*key]);
        let of_runs = KeyValues::new(schema, run_keys)?;
        let of_rows = KeyValues::new(schema, row_keys)?;
        let pairs = (of_runs.is_some() && of_rows.is_some()).then(KeyPairs::default);
        Ok(Self { of_runs, of_rows, pairs })
    }

    fn key_values(&self) -> impl Iterator<Item = &KeyValues> {
        self.of_runs.iter().chain(&self.of_rows)
    }

    /// Without keys there is one group.
    pub fn len(&self) -> usize {
        match &self.pairs {
            Some(pairs) => pairs.run_numbers.len(),
            None => self.key_values().next().map_or(1, |keys| keys.values.len()),
        }
    }

    pub fn bytes(&self) -> usize {
        let values: usize = self.key_values().map(|keys| keys.values.bytes()).sum();
        values + self.pairs.as_ref().map_or(0, KeyPairs::bytes)
    }

    /// Numbers the run keys of some runs. Without row keys, these numbers are the groups.
    pub fn number_runs(&mut self, keys: &[ArrayRef], runs: usize) -> Result<Vec<usize>> {
        let Some(of_runs) = &mut self.of_runs else { return Ok(vec![0; runs]) };
        let mut numbers = Vec::new();
        of_runs.values.intern(keys, &mut numbers)?;
        Ok(numbers)
    }

    /// Sets `groups` to the group of each row. `run_numbers` are from [`Self::number_runs`].
    pub fn number_rows(
        &mut self,
        row_keys: &[ArrayRef],
        runs: &[SeriesRun],
        run_numbers: &[usize],
        groups: &mut Vec<usize>,
    ) -> Result<()> {
        groups.clear();
        let runs = SeriesRun::with_rows(runs).map(|(_, rows)| rows).zip(run_numbers);
        let Some(of_rows) = &mut self.of_rows else {
            for (rows, number) in runs {
                groups.extend(repeat_n(*number, rows.len()));
            }
            return Ok(());
        };

        of_rows.values.intern(row_keys, groups)?;
        if let Some(pairs) = &mut self.pairs {
            pairs.latest.resize(of_rows.values.len(), LatestPair::NONE);
            for (rows, number) in runs {
                pairs.number(*number as u32, rows, groups);
            }
        }
        Ok(())
    }

    /// The keys in the order of `GROUP BY`, each with one row for each group.
    pub fn into_columns(self) -> Result<Vec<ArrayRef>> {
        let (run_numbers, row_numbers) =
            self.pairs.map(|pairs| (pairs.run_numbers, pairs.row_numbers)).unzip();
        let mut columns = Vec::new();
        for (keys, numbers) in [(self.of_runs, run_numbers), (self.of_rows, row_numbers)] {
            let Some(keys) = keys else { continue };
            let mut values = keys.values.into_columns()?;
            // Several pairs can share a value, which is then repeated for each.
            if let Some(numbers) = numbers {
                values = take_arrays(&values, &UInt32Array::from(numbers), None)?;
            }
            columns.extend(keys.places.into_iter().zip(values));
        }
        columns.sort_unstable_by_key(|(place, _)| *place);
        Ok(columns.into_iter().map(|(_, column)| column).collect())
    }
}

/// The pairs of a run number and a row number that have occurred. Their order is that of the
/// groups.
#[derive(Default)]
struct KeyPairs {
    run_numbers: Vec<u32>,
    row_numbers: Vec<u32>,
    groups: HashMap<(u32, u32), u32>,
    /// For each row number, the pair in which it last occurred. Most rows of a long run find their
    /// group here, without hashing.
    latest: Vec<LatestPair>,
}

#[derive(Clone, Copy)]
struct LatestPair {
    run_number: u32,
    group: u32,
}

impl LatestPair {
    const NONE: Self = Self { run_number: u32::MAX, group: 0 };
}

impl KeyPairs {
    /// Replaces the row numbers of one run by their groups.
    fn number(&mut self, run_number: u32, rows: Range<usize>, numbers: &mut [usize]) {
        for number in &mut numbers[rows] {
            let row_number = *number as u32;
            let latest = &mut self.latest[*number];
            if latest.run_number != run_number {
                let group = *self.groups.entry((run_number, row_number)).or_insert_with(|| {
                    self.run_numbers.push(run_number);
                    self.row_numbers.push(row_number);
                    self.run_numbers.len() as u32 - 1
                });
                *latest = LatestPair { run_number, group };
            }
            *number = latest.group as usize;
        }
    }

    fn bytes(&self) -> usize {
        let numbers = self.run_numbers.capacity() + self.row_numbers.capacity();
        numbers * size_of::<u32>()
            + self.groups.allocation_size()
            + self.latest.capacity() * size_of::<LatestPair>()
    }
}
