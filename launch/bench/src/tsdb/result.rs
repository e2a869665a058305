//! Query results in a form that can be compared across query languages.

/// The values, each keyed by host, time and field.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct QueryResult(Vec<(String, f64)>);

/// Relative tolerance: sums of floats depend on their order.
const TOLERANCE: f64 = 1e-9;

impl QueryResult {
    /// Adds a value. Host and time are empty and 0 where a query has none.
    pub fn push(&mut self, host: &str, time: i64, field: &str, value: f64) {
        self.0.push((format!("{field} of {host:?} at {time}"), value));
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Where it differs from another one, whatever order both are in; `None` if it does not.
    pub fn differs(&mut self, other: &mut Self) -> Option<String> {
        let by_name = |a: &(String, f64), b: &(String, f64)| a.0.cmp(&b.0);
        self.0.sort_unstable_by(by_name);
        other.0.sort_unstable_by(by_name);
        let same = |(a, b): &(&(String, f64), &(String, f64))| {
            a.0 == b.0 && (a.1 - b.1).abs() <= TOLERANCE * a.1.abs().max(b.1.abs()).max(1.0)
        };
        let describe = |(name, value): &(String, f64)| format!("{name} is {value}");
        match self.0.iter().zip(&other.0).find(|pair| !same(pair)) {
            Some((a, b)) => Some(format!("{}, and {}", describe(a), describe(b))),
            None if self.len() != other.len() => {
                Some(format!("{} values, and {}", self.len(), other.len()))
            }
            None => None,
        }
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
