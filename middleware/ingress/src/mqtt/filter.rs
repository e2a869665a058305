//! Compares MQTT topic filters.
//!
//! A filter has levels with `/` between them. The level `+` matches any one level of a topic, and a
//! final `#` matches all that remain, which may be none. No wildcard matches a first level that
//! begins with `$`, as in `$SYS/…`.

/// Whether the filter `wide` selects every topic that `narrow` does.
pub(super) fn covers(wide: &str, narrow: &str) -> bool {
    if narrow.starts_with('$') && !wide.starts_with('$') {
        return false;
    }

    let mut narrow_levels = narrow.split('/');
    for wide_level in wide.split('/') {
        if wide_level == "#" {
            return true;
        }
        let Some(narrow_level) = narrow_levels.next() else { return false };
        let is_covered = wide_level == narrow_level || (wide_level == "+" && narrow_level != "#");
        if !is_covered {
            return false;
        }
    }
    narrow_levels.next().is_none()
}

/// Whether some topic is selected by both filters.
pub(super) fn overlap(left: &str, right: &str) -> bool {
    if left.starts_with('$') != right.starts_with('$') {
        return false;
    }

    let mut left_levels = left.split('/');
    let mut right_levels = right.split('/');
    loop {
        match (left_levels.next(), right_levels.next()) {
            (Some("#"), _) | (_, Some("#")) | (None, None) => return true,
            (Some(left), Some(right)) if left == right || left == "+" || right == "+" => {}
            _ => return false,
        }
    }
}

/// Returns the `FILTER` of a shared subscription, `$share/GROUP/FILTER`. Any other filter is
/// returned as it is.
pub(super) fn unshared(filter: &str) -> &str {
    match filter.strip_prefix("$share/").and_then(|rest| rest.split_once('/')) {
        Some((_group, inner)) => inner,
        None => filter,
    }
}
