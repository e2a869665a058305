//! `range: {min: …, max: …}`

use tidewire_yaml::Problems;

use super::{Action, Names, Rejection, RuleSource, SampleCheck, Step, number, other};
use crate::rows::{Rows, RuleRef, failing, numbers};
use crate::samples::DecodedSample;

#[derive(Clone, Debug)]
struct Range {
    fields: Names,
    min: f64,
    max: f64,
}

pub(super) fn read(given: &RuleSource<'_>, problems: &mut Problems) -> Option<Action> {
    let fields = problems.fields(given.node, "`range`", &["min", "max"])?;
    let mut bound = |name: &str, usual: f64| {
        fields.get(name).map_or(Some(usual), |node| number(node, &format!("`{name}`"), problems))
    };
    let (min, max) = (bound("min", f64::NEG_INFINITY)?, bound("max", f64::INFINITY)?);
    if min > max {
        let what = format!("no number is between {min} and {max}");
        problems.add(&given.node.span, what, "swap `min` and `max`");
    }
    if fields.entries.is_empty() {
        problems.add(
            &given.node.span,
            "`range` has no bounds",
            "write `{min: 0, max: 100}`, or one of them",
        );
    }
    let range = Range { fields: given.fields.clone(), min, max };
    if given.of_topic { Some(Action::Samples(Box::new(range))) } else { other(range) }
}

impl Range {
    fn allows(&self, value: f64) -> bool {
        value >= self.min && value <= self.max
    }

    /// Why a value is out of range.
    fn reason(&self, name: &str, value: f64) -> String {
        let Self { min, max, .. } = self;
        if value.is_nan() {
            return format!("{name} is not a number");
        }
        let (side, bound) = if value < *min { ("below", min) } else { ("above", max) };
        format!("{name} is {value}, {side} {bound}")
    }
}

impl Step for Range {
    fn apply(&mut self, at: RuleRef, rows: &mut Rows) -> usize {
        for column in numbers(rows, &self.fields) {
            let (named, cells) = rows.columns[column].clone();
            for (row, value) in failing(&cells, |value| self.allows(value)) {
                rows.fail(at, row, Some(column), self.reason(&named.name, value));
            }
        }
        0
    }

    fn fresh_copy(&self) -> Box<dyn Step> {
        Box::new(self.clone())
    }
}

impl SampleCheck for Range {
    fn check(&mut self, sample: &DecodedSample<'_>) -> Result<(), Rejection> {
        let mut invalid = None;
        sample.numbers(&self.fields, &mut |name, value| {
            if invalid.is_none() && !self.allows(value) {
                invalid = Some(self.reason(name, value));
            }
        });
        invalid.map_or(Ok(()), |why| Err(Rejection::Invalid(why)))
    }

    fn unknown(&self, has: &dyn Fn(&str) -> bool) -> Vec<String> {
        self.fields.unknown(has)
    }

    fn fresh_copy(&self) -> Box<dyn SampleCheck> {
        Box::new(self.clone())
    }
}
