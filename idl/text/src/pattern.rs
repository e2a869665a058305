//! Name patterns, in two syntaxes over one matcher.
//!
//! ```
//! use tidewire_text::pattern::{fnmatch, has_wildcard, star_match};
//!
//! assert!(fnmatch("pump[0-9]/*", "pump1/vibration"));
//! assert!(fnmatch("pump?", "pump1") && !star_match("pump?", "pump1"));
//! assert!(has_wildcard("a*") && !has_wildcard(r"a\*"));
//! ```

use std::str::Chars;

/// Matches as POSIX `fnmatch` does (IEEE 1003.2-1992, B.6), which DDS uses for partitions and topic
/// filters: `*` is any substring, `?` any character, `[a-z]` and `[!a-z]` one of a set, and `\`
/// escapes. `/` and a leading `.` are not special.
pub fn fnmatch(pattern: &str, name: &str) -> bool {
    matches(pattern, name, shell_element)
}

/// Matches a pattern whose only wildcard is `*`: the syntax of token scopes. These patterns are
/// stored, so a further wildcard would widen existing tokens.
pub fn star_match(pattern: &str, name: &str) -> bool {
    matches(pattern, name, |pattern, c| pattern.next() == Some(c))
}

/// Whether the text holds an unescaped `*`, `?` or `[`, so that DDS takes it as a pattern.
pub fn has_wildcard(text: &str) -> bool {
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => {
                chars.next();
            }
            '*' | '?' | '[' => return true,
            _ => {}
        }
    }
    false
}

/// Where matching resumes after a mismatch.
struct LastStar<'a> {
    /// The pattern behind the star.
    pattern: Chars<'a>,
    /// The name behind what the star has matched so far.
    name: Chars<'a>,
}

/// Handles the stars, and leaves the rest of the syntax to `element`. That consumes one element of
/// the pattern, and returns whether it matches a character.
fn matches(pattern: &str, name: &str, element: impl Fn(&mut Chars<'_>, char) -> bool) -> bool {
    let mut pattern = pattern.chars();
    let mut name = name.chars();
    // Backtracking to the last star suffices, so the time is at most the product of both lengths.
    let mut last_star = None;
    loop {
        if let Some(rest) = pattern.as_str().strip_prefix('*') {
            if rest.is_empty() {
                return true;
            }
            pattern = rest.chars();
            last_star = Some(LastStar { pattern: pattern.clone(), name: name.clone() });
            continue;
        }

        let Some(c) = name.next() else { return pattern.as_str().is_empty() };
        if !element(&mut pattern, c) {
            // The star takes one more character, and the rest of the pattern tries again.
            let Some(star) = &mut last_star else { return false };
            star.name.next();
            pattern = star.pattern.clone();
            name = star.name.clone();
        }
    }
}

fn shell_element(pattern: &mut Chars<'_>, c: char) -> bool {
    match pattern.next() {
        Some('?') => true,
        Some('\\') => pattern.next().unwrap_or('\\') == c,
        // An unclosed bracket is an ordinary character.
        Some('[') => bracket_expression(pattern, c).unwrap_or(c == '['),
        literal => literal == Some(c),
    }
}

/// Whether `c` is in the set that follows a `[`. Consumes nothing if the set is not closed.
fn bracket_expression(pattern: &mut Chars<'_>, c: char) -> Option<bool> {
    let after_negation = pattern.as_str().strip_prefix(['!', '^']);
    let is_negated = after_negation.is_some();
    let mut set = after_negation.unwrap_or(pattern.as_str()).chars();

    let mut is_listed = false;
    let mut is_first = true;
    loop {
        // A `]` at the beginning of the set and a `-` at its end are ordinary characters.
        let low = match set.next()? {
            ']' if !is_first => break,
            '\\' => set.next()?,
            low => low,
        };
        let is_range = set.as_str().strip_prefix('-').is_some_and(|rest| !rest.starts_with(']'));
        let high = if is_range { set.nth(1)? } else { low };
        is_listed |= (low..=high).contains(&c);
        is_first = false;
    }

    *pattern = set;
    Some(is_listed != is_negated)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_as_posix_does() {
        for (pattern, name, expected) in [
            ("", "", true),
            ("", "a", false),
            ("*", "", true),
            ("*", "anything/at/all", true),
            ("a*b*c", "a123b456c", true),
            ("a*b*c", "a123b456", false),
            ("*a", "aaab", false),
            ("*ab", "aaab", true),
            ("?", "", false),
            ("[abc]x", "bx", true),
            ("[!abc]x", "bx", false),
            ("[^abc]x", "dx", true),
            ("[a-c]", "b", true),
            ("[a-c]", "d", false),
            ("[]]", "]", true),
            ("[]-a]", "a", true),
            ("[-x]", "-", true),
            ("[x", "[x", true),
            (r"\*", "*", true),
            (r"\*", "a", false),
            (r"[\]]", "]", true),
            ("ü?", "üö", true),
        ] {
            assert_eq!(fnmatch(pattern, name), expected, "{pattern} on {name}");
        }
    }

    #[test]
    fn star_patterns_have_no_other_wildcard() {
        for (pattern, name, expected) in [
            ("*", "", true),
            ("cpu", "cpus", false),
            ("cpu*", "cpus", true),
            ("*/pump*/flow", "a/pump1/x/flow", true),
            ("*/pump*/flow", "a/pump1/flow2", false),
            ("a*a", "a", false),
            ("a**b", "ab", true),
            ("cpu?", "cpus", false),
            ("cpu?", "cpu?", true),
            ("[a]", "a", false),
            (r"\*", r"\a", true),
        ] {
            assert_eq!(star_match(pattern, name), expected, "{pattern} on {name}");
        }
    }

    #[test]
    fn many_stars_stay_fast() {
        let pattern = "a*".repeat(50) + "b";
        assert!(!fnmatch(&pattern, &"a".repeat(2_000)));
    }
}
