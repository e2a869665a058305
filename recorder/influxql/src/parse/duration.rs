//! Parses durations such as `1h30m`, in statements and in their parameters.

use tidewire_text::duration::sum_terms;

/// Returns the duration in nanoseconds, or `None` if it is invalid or overflows.
pub(crate) fn parse(text: &str) -> Option<i64> {
    sum_terms(text, |sum: i64, count, name| {
        sum.checked_add(count.checked_mul(unit_nanoseconds(name)?)?)
    })
}

fn unit_nanoseconds(name: &str) -> Option<i64> {
    Some(match name {
        "ns" => 1,
        // The micro sign and the Greek letter mu look alike, but are two characters.
        "u" | "µ" | "μ" | "us" | "µs" | "μs" => 1_000,
        "ms" => 1_000_000,
        "s" => 1_000_000_000,
        "m" => 60_000_000_000,
        "h" => 3_600_000_000_000,
        "d" => 24 * 3_600_000_000_000,
        "w" => 7 * 24 * 3_600_000_000_000,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn units_add_up() {
        assert_eq!(parse("1h30m"), Some(5_400_000_000_000));
        assert_eq!(parse("2w1ns"), Some(1_209_600_000_000_001));
        assert_eq!(parse("7µ"), Some(7_000));
        for invalid in ["", "h", "1", "1x", "1h3", "99999999999w", "-1h"] {
            assert_eq!(parse(invalid), None, "{invalid}");
        }
    }
}
