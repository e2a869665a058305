//! Tolerates a footer below a CSV table, such as `end of file`.
//!
//! A line that does not look like a row is an error only if rows follow it, so its error is held
//! back until one does.

use crate::{PointError, Report};

/// Further lines are counted, but not described.
const MAX_HELD_ERRORS: usize = 10;

/// The invalid lines since the last row.
#[derive(Debug, Default)]
pub struct PossibleFooter {
    line_count: u64,
    errors: Vec<PointError>,
}

impl PossibleFooter {
    pub fn hold_line(&mut self, describe: impl FnOnce() -> PointError) {
        self.line_count += 1;
        if self.errors.len() < MAX_HELD_ERRORS {
            self.errors.push(describe());
        }
    }

    /// Reports any held lines as errors. It is called for each row, which shows that they were no
    /// footer.
    #[inline]
    pub fn refuse_held_lines(&mut self, report: &mut Report) {
        if self.line_count > 0 {
            std::mem::take(self).add_to(report);
        }
    }

    #[cold]
    fn add_to(self, report: &mut Report) {
        let undescribed_lines = self.line_count - self.errors.len() as u64;
        report.refused += undescribed_lines;
        for error in self.errors {
            report.refuse_point(|| error);
        }
    }
}
