//! Query results in a form that can be compared across query languages.

use std::fmt;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct QueryResult(Vec<KeyedValue>);

#[derive(Clone, Debug, PartialEq)]
struct KeyedValue {
    /// The key names the field, the host and the time.
    key: String,
    value: f64,
}

/// Relative tolerance: sums of floats depend on their order.
const TOLERANCE: f64 = 1e-9;

impl QueryResult {
    /// Adds a value. Host and time are empty and 0 where a query has none.
    pub fn push(&mut self, host: &str, time: i64, field: &str, value: f64) {
        self.0.push(KeyedValue { key: format!("{field} of {host:?} at {time}"), value });
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Where it differs from another one, whatever order both are in; `None` if it does not.
    pub fn differs(&mut self, other: &mut Self) -> Option<String> {
        self.0.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        other.0.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        match self.0.iter().zip(&other.0).find(|(ours, theirs)| !ours.matches(theirs)) {
            Some((ours, theirs)) => Some(format!("{ours}, and {theirs}")),
            None if self.len() != other.len() => {
                Some(format!("{} values, and {}", self.len(), other.len()))
            }
            None => None,
        }
    }
}

impl KeyedValue {
    fn matches(&self, other: &Self) -> bool {
        let magnitude = self.value.abs().max(other.value.abs()).max(1.0);
        self.key == other.key && (self.value - other.value).abs() <= TOLERANCE * magnitude
    }
}

impl fmt::Display for KeyedValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is {}", self.key, self.value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_and_the_last_digits_do_not_matter() {
        let result = |values: &[(&str, f64)]| {
            let mut result = QueryResult::default();
            values.iter().for_each(|(host, value)| result.push(host, 0, "load", *value));
            result
        };
        let mut ours = result(&[("a", 0.1 + 0.2), ("b", 4.0)]);
        assert_eq!(ours.differs(&mut result(&[("b", 4.0), ("a", 0.3)])), None);
        for other in [&[("a", 0.3)][..], &[("a", 0.3), ("b", 5.0)], &[("a", 0.3), ("c", 4.0)]] {
            assert!(ours.differs(&mut result(other)).is_some(), "{other:?}");
        }
    }
}
