//! The labels of Prometheus remote read: how tables and tags are named as metrics and labels, and
//! how a query's matchers test them.

use std::collections::HashSet;

use regex::{Regex, RegexBuilder};
use tidewire_points::prometheus::{Comparison, Matcher};

use crate::api_error::ApiError;

/// The label that holds the name of a metric.
pub const NAME_LABEL: &str = "__name__";

/// The size limit of one compiled regular expression.
const MAX_PATTERN_BYTES: usize = 4 << 20;

/// One condition of a query, such as `job="node"` or `host!~"test.*"`.
pub struct LabelMatcher<'q> {
    pub label: &'q str,
    value: &'q str,
    /// The compiled `value`, if it is a regular expression.
    pattern: Option<Regex>,
    /// This is false for the negated comparisons.
    expected: bool,
}

impl<'q> LabelMatcher<'q> {
    pub fn new(matcher: &'q Matcher) -> Result<Self, ApiError> {
        let pattern = match matcher.how {
            Comparison::Equal | Comparison::NotEqual => None,
            Comparison::Matches | Comparison::MatchesNot => {
                // In Prometheus, a pattern must match the whole value.
                let pattern = RegexBuilder::new(&format!("^(?:{})$", matcher.value))
                    .size_limit(MAX_PATTERN_BYTES)
                    .build();
                Some(pattern.map_err(ApiError::bad_request)?)
            }
        };
        let expected = matches!(matcher.how, Comparison::Equal | Comparison::Matches);
        Ok(Self { label: &matcher.name, value: &matcher.value, pattern, expected })
    }

    /// A missing label counts as empty.
    pub fn matches(&self, found: &str) -> bool {
        let same = match &self.pattern {
            Some(pattern) => pattern.is_match(found),
            None => found == self.value,
        };
        same == self.expected
    }
}

/// Which names the client accepts.
#[derive(Clone, Copy)]
pub enum NameStyle {
    /// Only ASCII letters, digits and `_`, and `:` in a metric. A name must not begin with a digit.
    Classic,
    Utf8,
}

impl NameStyle {
    pub fn metric_name(self, table: &str) -> String {
        self.convert(table, ":")
    }

    /// The label of each tag. Tags that need no other name keep theirs; the others get underscores
    /// until they are unique.
    pub fn label_names(self, tags: &[String]) -> Vec<String> {
        let mut taken: HashSet<String> = tags.iter().cloned().collect();
        taken.insert(NAME_LABEL.to_owned());

        let mut labels = Vec::with_capacity(tags.len());
        for tag in tags {
            let mut label = self.convert(tag, "");
            if label != *tag || tag == NAME_LABEL {
                while taken.contains(&label) {
                    label.push('_');
                }
                taken.insert(label.clone());
            }
            labels.push(label);
        }
        labels
    }

    fn convert(self, name: &str, also_allowed: &str) -> String {
        if matches!(self, Self::Utf8) {
            return name.to_owned();
        }
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || also_allowed.contains(c);
        let mut classic = name.replace(|c| !is_allowed(c), "_");
        if name.starts_with(|c: char| c.is_ascii_digit()) {
            classic.insert(0, '_');
        }
        classic
    }
}
