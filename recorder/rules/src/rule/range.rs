//! The rule `range: {min: 0, max: 100}`, which fails numbers outside these inclusive bounds, and
//! NaN. It applies to the rows of tables and to the samples of topics.

use tidewire_table::{Cells, Values};
use tidewire_yaml::Problems;

use super::yaml::number_or;
use super::{NamePatterns, Rejection, RowStep, RuleAction, RuleRef, RuleSource, SampleCheck};
use crate::decoded::DecodedSample;
use crate::rows::RuleRows;

#[derive(Clone, Debug)]
struct RangeRule {
    fields: NamePatterns,
    min: f64,
    max: f64,
}

pub(super) fn parse(source: &RuleSource<'_>, problems: &mut Problems) -> Option<RuleAction> {
    let keys = problems.fields(source.node, "`range`", &["min", "max"])?;
    let min = number_or(&keys, "min", f64::NEG_INFINITY, problems)?;
    let max = number_or(&keys, "max", f64::INFINITY, problems)?;
    if min > max {
        let message = format!("no number is between {min} and {max}");
        problems.add(&source.node.span, message, "swap `min` and `max`");
    }
    if keys.entries.is_empty() {
        problems.add(
            &source.node.span,
            "`range` has no bounds",
            "write `{min: 0, max: 100}`, or one of them",
        );
    }

    let rule = Box::new(RangeRule { fields: source.field_patterns.clone(), min, max });
    Some(if source.is_for_topics { RuleAction::Samples(rule) } else { RuleAction::Rows(rule) })
}

impl RangeRule {
    fn allows(&self, value: f64) -> bool {
        value >= self.min && value <= self.max
    }

    /// Why a value is out of range.
    fn reason(&self, name: &str, value: f64) -> String {
        let Self { min, max, .. } = self;
        if value.is_nan() {
            format!("{name} is not a number")
        } else if value < *min {
            format!("{name} is {value}, below {min}")
        } else {
            format!("{name} is {value}, above {max}")
        }
    }

    /// Returns the row and the value of each number that is out of range.
    fn violations(&self, cells: &Cells) -> Vec<(usize, f64)> {
        // A null row has a placeholder value. Most values pass, so only the others are tested for
        // being null.
        let violates = |(row, value): &(usize, f64)| !self.allows(*value) && cells.has(*row);
        match &cells.values {
            Values::Float(values) => values.iter().copied().enumerate().filter(violates).collect(),
            Values::Integer(values) => {
                values.iter().map(|value| *value as f64).enumerate().filter(violates).collect()
            }
            Values::Unsigned(values) => {
                values.iter().map(|value| *value as f64).enumerate().filter(violates).collect()
            }
            Values::Boolean(_) | Values::Text(_) => Vec::new(),
        }
    }
}

impl RowStep for RangeRule {
    fn apply(&mut self, rule: RuleRef, rows: &mut RuleRows) -> usize {
        for column in rows.numeric_columns(&self.fields) {
            for (row, value) in self.violations(&rows.columns[column].cells) {
                let reason = self.reason(rows.columns[column].name(), value);
                rows.fail(rule, row, Some(column), reason);
            }
        }
        // Failures do not count as changed rows.
        0
    }

    fn fresh_copy(&self) -> Box<dyn RowStep> {
        Box::new(self.clone())
    }
}

impl SampleCheck for RangeRule {
    fn check(&mut self, sample: &DecodedSample<'_>) -> Result<(), Rejection> {
        let mut first_reason = None;
        sample.visit_numbers(&self.fields, &mut |name, value| {
            if first_reason.is_none() && !self.allows(value) {
                first_reason = Some(self.reason(name, value));
            }
        });
        first_reason.map_or(Ok(()), |reason| Err(Rejection::Invalid(reason)))
    }

    fn member_names(&self) -> Vec<&str> {
        self.fields.iter().collect()
    }

    fn fresh_copy(&self) -> Box<dyn SampleCheck> {
        Box::new(self.clone())
    }
}
