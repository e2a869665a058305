//! The conditions on tags and fields by which a correction selects rows.
//!
//! A [`Selection`] is plain data for the replicated log. A [`Matcher`] compiles it, and tests the
//! tags once for each series. That leaves a [`SeriesCondition`], which needs only the results of
//! the field tests for each row.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::ops::RangeInclusive;

use regex::Regex;
use serde::{Deserialize, Serialize};
use tidewire_table::{Series, TableView, Value};

use crate::base::StoreError;

/// Some rows of a table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Selection {
    /// The rows' times, in ns since the Unix epoch.
    pub times: RangeInclusive<i64>,
    /// The clauses in postfix order. An empty condition holds for all rows.
    pub condition: Vec<Clause>,
}

/// An operand or an operator of a condition. There is no negation, so taking an unknown test for
/// passed can only select more.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Clause {
    Constant(bool),
    /// A series that lacks the tag has an empty value.
    Tag(String, Test),
    /// A row that lacks the field passes no test.
    Field(String, Test),
    And,
    Or,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Test {
    Compare(Comparison, Operand),
    /// A regular expression of the crate `regex`.
    Matches {
        pattern: String,
        is_negated: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessEqual,
    Greater,
    GreaterEqual,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Operand {
    /// It must be finite, since the replicated log has it as JSON.
    Float(f64),
    Integer(i64),
    Unsigned(u64),
    Boolean(bool),
    Text(String),
}

impl Comparison {
    fn holds(self, value: Value<'_>, operand: &Operand) -> bool {
        let Some(order) = order(value, operand.value()) else { return self == Self::NotEqual };
        match self {
            Self::Equal => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::Less => order.is_lt(),
            Self::LessEqual => order.is_le(),
            Self::Greater => order.is_gt(),
            Self::GreaterEqual => order.is_ge(),
        }
    }
}

impl Operand {
    fn value(&self) -> Value<'_> {
        match self {
            Self::Float(value) => Value::Float(*value),
            Self::Integer(value) => Value::Integer(*value),
            Self::Unsigned(value) => Value::Unsigned(*value),
            Self::Boolean(value) => Value::Boolean(*value),
            Self::Text(text) => Value::Text(text),
        }
    }
}

/// Compares two values. Numbers of all kinds compare with each other. Other mixed kinds, and NaN,
/// have no order.
fn order(left: Value<'_>, right: Value<'_>) -> Option<Ordering> {
    match (left, right) {
        (Value::Text(left), Value::Text(right)) => Some(left.cmp(right)),
        (Value::Boolean(left), Value::Boolean(right)) => Some(left.cmp(&right)),
        (Value::Float(left), Value::Float(right)) => left.partial_cmp(&right),
        (Value::Float(left), right) => left.partial_cmp(&(integer(right)? as f64)),
        (left, Value::Float(right)) => (integer(left)? as f64).partial_cmp(&right),
        (left, right) => Some(integer(left)?.cmp(&integer(right)?)),
    }
}

fn integer(value: Value<'_>) -> Option<i128> {
    match value {
        Value::Integer(value) => Some(value.into()),
        Value::Unsigned(value) => Some(value.into()),
        _ => None,
    }
}

impl Test {
    /// Whether one of some values may pass, of which only the least and the greatest are known.
    pub(super) fn may_pass(&self, min: Value<'_>, max: Value<'_>) -> bool {
        if !min.kind().is_number() {
            return true;
        }
        match self {
            Self::Matches { .. } => true,
            Self::Compare(Comparison::Equal, operand) => {
                Comparison::LessEqual.holds(min, operand)
                    && Comparison::GreaterEqual.holds(max, operand)
            }
            Self::Compare(comparison, operand) => {
                comparison.holds(min, operand) || comparison.holds(max, operand)
            }
        }
    }
}

/// A condition with its regular expressions compiled.
pub(super) struct Matcher<'s> {
    clauses: &'s [Clause],
    patterns: HashMap<&'s str, Regex>,
    /// The tests of fields, in the order of the condition.
    pub field_tests: Vec<(&'s str, &'s Test)>,
}

/// A condition for one series, whose tags have been tested.
pub(super) struct SeriesCondition {
    steps: Vec<ConditionStep>,
    /// The operands during an evaluation. It is kept so that a row needs no allocation.
    stack: Vec<bool>,
}

enum ConditionStep {
    Constant(bool),
    /// Stands for the next of the [`Matcher::field_tests`].
    NextField,
    And,
    Or,
}

impl<'s> Matcher<'s> {
    pub fn new(selection: &'s Selection) -> Result<Self, StoreError> {
        let mut patterns = HashMap::new();
        let mut field_tests = Vec::new();
        for clause in &selection.condition {
            let (Clause::Tag(name, test) | Clause::Field(name, test)) = clause else { continue };
            match test {
                Test::Matches { pattern, .. } => {
                    let regex = Regex::new(pattern).map_err(|error| {
                        StoreError::uncorrectable(error.to_string(), "correct the pattern")
                    })?;
                    patterns.insert(pattern.as_str(), regex);
                }
                Test::Compare(_, Operand::Float(value)) if !value.is_finite() => {
                    let what = format!("`{name}` is compared with {value}");
                    return Err(StoreError::uncorrectable(what, "write a finite number"));
                }
                Test::Compare(..) => {}
            }
            if matches!(clause, Clause::Field(..)) {
                field_tests.push((name.as_str(), test));
            }
        }
        Ok(Self { clauses: &selection.condition, patterns, field_tests })
    }

    pub fn passes(&self, test: &Test, value: Value<'_>) -> bool {
        match (test, value) {
            (Test::Compare(comparison, operand), _) => comparison.holds(value, operand),
            (Test::Matches { pattern, is_negated }, Value::Text(text)) => {
                self.patterns[pattern.as_str()].is_match(text) != *is_negated
            }
            (Test::Matches { .. }, _) => false,
        }
    }

    pub fn for_series(&self, all_series: &Series, series: u32) -> SeriesCondition {
        let steps = self.clauses.iter().map(|clause| match clause {
            Clause::Constant(constant) => ConditionStep::Constant(*constant),
            Clause::Tag(name, test) => {
                let value = all_series.tag(name).map_or("", |tag| all_series.value(series, tag));
                ConditionStep::Constant(self.passes(test, Value::Text(value)))
            }
            Clause::Field(..) => ConditionStep::NextField,
            Clause::And => ConditionStep::And,
            Clause::Or => ConditionStep::Or,
        });
        SeriesCondition { steps: steps.collect(), stack: Vec::new() }
    }

    /// The series whose tags allow a match, in the order of the files.
    pub fn candidates(&self, view: &TableView, times: &RangeInclusive<i64>) -> Vec<u32> {
        let mut found = view.series_in(times);
        found.retain(|series| self.for_series(view.all_series(), *series).holds(|_| true));
        view.all_series().sort(&mut found);
        found
    }
}

impl SeriesCondition {
    /// Evaluates the condition for one row. `passes` gives the result of a test, by its index in
    /// [`Matcher::field_tests`].
    pub fn holds(&mut self, passes: impl Fn(usize) -> bool) -> bool {
        let stack = &mut self.stack;
        let mut next_test = 0;
        for step in &self.steps {
            let mut pop = || stack.pop().unwrap_or(false);
            let result = match step {
                ConditionStep::Constant(constant) => *constant,
                ConditionStep::NextField => {
                    let has_passed = passes(next_test);
                    next_test += 1;
                    has_passed
                }
                // `&&` and `||` could leave the second operand on the stack.
                ConditionStep::And => pop() & pop(),
                ConditionStep::Or => pop() | pop(),
            };
            stack.push(result);
        }
        stack.pop().unwrap_or(true)
    }
}
