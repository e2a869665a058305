//! Encodes and decodes one column of a block in a part file.
//!
//! In memory, [`Cells`] has a placeholder for each NULL. A file has only the real values, after
//! flags that say which rows they belong to. A column without NULLs has no flags.

use crate::cells::{Cells, Kind, Texts, Values, count_set};
use crate::pending::PendingCells;
use crate::stream::{
    DecodeError, Streams, put_flags, put_floats, put_integers, put_plain, put_texts, signed_bits,
};

/// The values of a block's column, as they are stored.
pub struct StoredCells {
    /// One for each row that is not NULL.
    pub values: Values,
    /// Which rows have a value; `None` if all have.
    pub valid: Option<Vec<bool>>,
}

impl From<Cells> for StoredCells {
    /// Removes the placeholders of NULL rows.
    fn from(cells: Cells) -> Self {
        let rows = cells.valid.as_deref().map(rows_with_values);
        match rows {
            Some(rows) if rows.len() < cells.len() => {
                Self { values: cells.gather(&rows).values, valid: cells.valid }
            }
            _ => Self { values: cells.values, valid: None },
        }
    }
}

impl StoredCells {
    /// The values that `cells` has for so many rows. None of its stored cells may be NULL.
    pub fn of_pending(cells: &PendingCells, rows: usize) -> Self {
        let mut valid = vec![false; rows];
        for position in cells.positions() {
            valid[position.row] = true;
        }
        let values = cells.stored().values.clone();
        let has_nulls = values.len() < rows;
        Self { values, valid: has_nulls.then_some(valid) }
    }

    /// Encodes the cells and verifies the round trip. Should a codec ever fail, numbers are stored
    /// uncompressed.
    pub fn put_checked(&self, out: &mut Vec<u8>, rows: usize) {
        let start = out.len();
        self.put_validity(out);
        put_values(out, &self.values);

        let streams = Streams::within(&out[start..], usize::MAX);
        let decoded = Self::get(streams, self.values.kind(), rows, self.values.len());
        if decoded.is_ok_and(|decoded| {
            decoded.valid == self.valid && decoded.values.is_identical(&self.values)
        }) {
            return;
        }

        debug_assert!(false, "a codec lost values");
        out.truncate(start);
        self.put_validity(out);
        match &self.values {
            Values::Float(values) => put_plain(out, values),
            Values::Integer(values) => put_plain(out, values),
            Values::Unsigned(values) => put_plain(out, values),
            Values::Boolean(_) | Values::Text(_) => put_values(out, &self.values),
        }
    }

    fn put_validity(&self, out: &mut Vec<u8>) {
        if let Some(valid) = &self.valid {
            put_flags(out, valid);
        }
    }

    /// Decodes `count` values for `rows` rows.
    pub fn get(
        mut streams: Streams<'_>,
        kind: Kind,
        rows: usize,
        count: usize,
    ) -> Result<Self, DecodeError> {
        let valid = if count < rows { Some(streams.flags(rows)?) } else { None };
        if valid.as_ref().is_some_and(|valid| count_set(valid) != count) {
            return Err("a column has the wrong number of values");
        }
        let values = get_values(&mut streams, kind, count)?;
        Ok(Self { values, valid })
    }

    /// Gives each NULL a placeholder, so that there is one cell for each row.
    pub fn into_cells(self) -> Cells {
        let Some(valid) = self.valid else { return Cells { values: self.values, valid: None } };
        let values = match self.values {
            Values::Float(values) => Values::Float(expand(values, &valid)),
            Values::Integer(values) => Values::Integer(expand(values, &valid)),
            Values::Unsigned(values) => Values::Unsigned(expand(values, &valid)),
            Values::Boolean(values) => Values::Boolean(expand(values, &valid)),
            Values::Text(Texts { ends, text }) => {
                Values::Text(Texts { ends: expand_ends(ends, &valid), text })
            }
        };
        Cells { values, valid: Some(valid) }
    }

    /// Notes the row of each value, which takes no memory for NULLs.
    pub fn into_pending(self) -> PendingCells {
        match self.valid {
            Some(valid) => PendingCells::at_rows(self.values, rows_with_values(&valid)),
            None => Cells { values: self.values, valid: None }.into(),
        }
    }
}

/// Encodes values with the compact codec of their kind.
pub fn put_values(out: &mut Vec<u8>, values: &Values) {
    match values {
        Values::Float(values) => put_floats(out, values),
        Values::Integer(values) => put_integers(out, values),
        Values::Unsigned(values) => put_integers(out, &signed_bits(values)),
        Values::Boolean(values) => put_flags(out, values),
        Values::Text(texts) => put_texts(out, &texts.ends, texts.text.as_bytes()),
    }
}

/// Decodes what [`put_values`] wrote.
pub fn get_values(
    streams: &mut Streams<'_>,
    kind: Kind,
    count: usize,
) -> Result<Values, DecodeError> {
    Ok(match kind {
        Kind::Float => Values::Float(streams.floats(count)?),
        Kind::Integer => Values::Integer(streams.integers(count)?),
        Kind::Unsigned => Values::Unsigned(streams.unsigned(count)?),
        Kind::Boolean => Values::Boolean(streams.flags(count)?),
        Kind::Text => {
            let (ends, bytes) = streams.texts(count)?;
            Values::Text(Texts::from_utf8(ends, bytes).ok_or("a string is not UTF-8")?)
        }
    })
}

/// The indices of the flags that are set.
fn rows_with_values(valid: &[bool]) -> Vec<u32> {
    const CHUNK_ROWS: usize = 64;
    let mut rows = Vec::new();
    for (first, flags) in (0..).step_by(CHUNK_ROWS).zip(valid.chunks(CHUNK_ROWS)) {
        // Most chunks of a sparse column have no value, which is quick to see.
        if *flags != [false; CHUNK_ROWS] {
            rows.extend(
                (first..).zip(flags).filter(|(_, has_value)| **has_value).map(|(row, _)| row),
            );
        }
    }
    rows
}

/// Gives each NULL row an empty string.
fn expand_ends(ends: Vec<u32>, valid: &[bool]) -> Vec<u32> {
    let mut ends = ends.into_iter();
    let mut end = 0;
    let end_of_row = |has_value: &bool| {
        if *has_value {
            end = ends.next().unwrap_or(end);
        }
        end
    };
    valid.iter().map(end_of_row).collect()
}

/// Spreads values over the rows that have one, and gives the others a placeholder.
fn expand<T: Default>(values: Vec<T>, valid: &[bool]) -> Vec<T> {
    let mut values = values.into_iter();
    let cell_of_row = |has_value: &bool| {
        if *has_value { values.next().unwrap_or_default() } else { T::default() }
    };
    valid.iter().map(cell_of_row).collect()
}
