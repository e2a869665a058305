//! The report of a write: how many points were accepted, and why others were rejected.
//!
//! A [`PointError`] describes a rejected point of any format. Line protocol also yields a
//! [`Refusal`], which says the same in InfluxDB's wording. All rejections are counted, but only the
//! first few are described, so that a large request of bad points does not make a large report.

mod point_error;
mod refusal;

use std::fmt;

use tidewire_line::LineError;
use tidewire_table::SeriesRefusal;

pub use point_error::{PointError, TOO_OLD};
pub use refusal::Refusal;

/// The text of a report describes at most this many rejections.
const MAX_MESSAGES: usize = 10;

/// A report keeps at most this many errors for a structured response.
const MAX_ERRORS: usize = 100;

/// How many points were accepted, and why others were rejected.
///
/// As text it has one error per line. Those of line protocol use the wording that InfluxDB's
/// clients match on.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Report {
    /// The number of points that became rows.
    pub taken: u64,
    /// The number of points that were rejected.
    pub refused: u64,
    /// The first 10 rejections in InfluxDB's wording, if the format is line protocol.
    pub refusals: Vec<Refusal>,
    /// The first 100 rejections, in any format. They include those in `refusals`.
    #[doc(alias = "errors")]
    pub mistakes: Vec<PointError>,
    /// The number of points whose values are all missing, NaN or infinite. They count as neither
    /// accepted nor rejected.
    pub left_out: u64,
}

impl Report {
    /// Counts a rejected line of line protocol. `describe` is only called while there is room for
    /// details.
    pub(crate) fn refuse_line(&mut self, describe: impl FnOnce() -> Refusal) {
        self.refuse_line_with_error(|| {
            let refusal = describe();
            let error = refusal.to_point_error();
            (refusal, error)
        });
    }

    /// Counts a line with a syntax error, whose column is known.
    pub(crate) fn refuse_syntax(&mut self, line: u64, text: &[u8], syntax: LineError) {
        self.refuse_line_with_error(|| {
            let refusal = Refusal::unparsable(line, text, syntax.to_string());
            let column = Some(syntax.column as u64);
            let error = PointError { column, ..PointError::in_line(line, syntax.what) };
            (refusal, error)
        });
    }

    /// Counts a rejected line, and keeps each of its two descriptions while there is room for it.
    fn refuse_line_with_error(&mut self, describe: impl FnOnce() -> (Refusal, PointError)) {
        self.refused += 1;
        if self.mistakes.len() < MAX_ERRORS {
            let (refusal, error) = describe();
            self.mistakes.push(error);
            if self.refusals.len() < MAX_MESSAGES {
                self.refusals.push(refusal);
            }
        }
    }

    /// Counts a rejected point of another format than line protocol.
    pub(crate) fn refuse_point(&mut self, describe: impl FnOnce() -> PointError) {
        self.refuse_points(1, describe);
    }

    /// Counts the point at `index` of an array, whose series its table has refused.
    #[doc(hidden)]
    pub fn refuse_series(&mut self, index: u64, refusal: SeriesRefusal) {
        self.refuse_point(|| PointError {
            index: Some(index),
            ..PointError::new(refusal.to_string())
        });
    }

    /// Counts points that are rejected with one error. An error counts as at least one point.
    pub(crate) fn refuse_points(&mut self, count: u64, describe: impl FnOnce() -> PointError) {
        self.refused += count.max(1);
        if self.mistakes.len() < MAX_ERRORS {
            self.mistakes.push(describe());
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_line_protocol = !self.refusals.is_empty();
        let messages: Vec<String> = if is_line_protocol {
            self.refusals.iter().map(Refusal::to_string).collect()
        } else {
            self.mistakes.iter().take(MAX_MESSAGES).map(PointError::to_string).collect()
        };
        f.write_str(&messages.join("\n"))?;

        let undescribed = self.refused - messages.len() as u64;
        if undescribed > 0 {
            let unit = if is_line_protocol { "lines" } else { "points" };
            write!(f, "\nand {undescribed} more {unit}")?;
        }
        Ok(())
    }
}
