//! The size of the windows that a detector takes, which loading compares between the parts of a
//! model file. Scoring indexes by these sizes without checking them again.

use super::{Kind, corrupt};
use crate::ModelError;

/// One such window would take 32 GiB. The bound keeps products of sizes from overflowing.
const MAX_WINDOW_VALUES: usize = u32::MAX as usize;

/// The windows that a detector can score. A size is `None` if any will do.
#[derive(Clone, Copy, Default)]
pub(crate) struct Dimensions {
    pub fields: Option<usize>,
    pub rows: Option<usize>,
}

impl Dimensions {
    /// Refuses a detector of these dimensions unless it can score the `expected` windows.
    pub(super) fn check(self, kind: Kind, expected: Self) -> Result<(), ModelError> {
        let sizes = [("fields", self.fields, expected.fields), ("rows", self.rows, expected.rows)];
        for (unit, found, expected) in sizes {
            if let Some((found, expected)) = found.zip(expected)
                && found != expected
            {
                let what = format!("it takes windows of {found} {unit}, not of {expected}");
                return Err(corrupt(kind, what));
            }
        }
        Ok(())
    }
}

/// Whether no training could have used a window of this size.
pub(crate) fn is_oversized(rows: usize, fields: usize) -> bool {
    rows.saturating_mul(fields) > MAX_WINDOW_VALUES
}
