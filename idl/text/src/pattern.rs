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

/// Matches as POSIX `fnmatch` does (IEEE 1003.2-1992, B.6), which DDS uses for partitions and topic filters: `*` is any
/// substring, `?` any character, `[a-z]` and `[!a-z]` one of a set, and `\` escapes. `/` and a leading `.` are not special.
pub fn fnmatch(pattern: &str, name: &str) -> bool {
    matches(pattern, name, shell_element)
}

/// Matches a pattern whose only wildcard is `*`: the syntax of token scopes. These patterns are stored, so a
/// further wildcard would widen existing tokens.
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

/// `element` consumes one element of the pattern, and returns whether it matches a character.
fn matches(pattern: &str, name: &str, element: impl Fn(&mut Chars<'_>, char) -> bool) -> bool {
    let (mut pattern, mut name) = (pattern.chars(), name.chars());
    // Backtracking to the last star suffices, so the time is at most the product of both lengths.
    let mut star: Option<(Chars<'_>, Chars<'_>)> = None;
    loop {
        if let Some(rest) = pattern.as_str().strip_prefix('*') {
            if rest.is_empty() {
                return true;
            }
            pattern = rest.chars();
            star = Some((pattern.clone(), name.clone()));
            continue;
        }
        let Some(c) = name.next() else { return pattern.as_str().is_empty() };
        if !element(&mut pattern, c) {
            let Some((after_star, from)) = &mut star else { return false };
            from.next();
            (pattern, name) = (after_star.clone(), from.clone());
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
    let negated = pattern.as_str().strip_prefix(['!', '^']);
    let mut set = negated.unwrap_or(pattern.as_str()).chars();
    let (mut found, mut is_first) = (false, true);
    loop {
        let low = match set.next()? {
            ']' if !is_first => break,
            '\\' => set.next()?,
            low => low,
        };
        let is_range = set.as_str().strip_prefix('-').is_some_and(|it| !it.starts_with(']'));
        let high = if is_range { set.nth(1)? } else { low };
        (found, is_first) = (found || (low..=high).contains(&c), false);
    }
    *pattern = set;
    Some(found != negated.is_some())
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
