//! Names in the form that iceoryx2 accepts: short and ASCII. They are only for display; a hash identifies a topic.

/// Truncates a name to `max` bytes and escapes other characters as `\u{fc}`. An empty name becomes `-`.
pub(crate) fn to_ascii(name: &str, max: usize) -> String {
    let mut ascii = String::new();
    for c in name.chars() {
        let len = ascii.len();
        match c {
            '\u{1}'..='\u{7f}' => ascii.push(c),
            _ => ascii.extend(c.escape_unicode()),
        }
        if ascii.len() > max {
            ascii.truncate(len);
            break;
        }
    }
    if ascii.is_empty() { "-".to_owned() } else { ascii }
}

/// Reverses [`to_ascii`], except for truncation.
pub(crate) fn from_ascii(ascii: &str) -> String {
    let mut parts = ascii.split("\\u{");
    let mut name = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let character = part.split_once('}').and_then(|(code, rest)| {
            Some((char::from_u32(u32::from_str_radix(code, 16).ok()?)?, rest))
        });
        match character {
            Some((c, rest)) => name.extend([c].into_iter().chain(rest.chars())),
            None => name.extend(["\\u{", part]),
        }
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_fits_and_plain_ones_stay() {
        assert_eq!(to_ascii("plant/pump 1", 240), "plant/pump 1");
        assert_eq!(to_ascii(&"a".repeat(300), 240), "a".repeat(240));
        assert_eq!(to_ascii("Füllstand", 240), "F\\u{fc}llstand");
        assert_eq!(to_ascii("", 240), "-");
        for name in ["水位".repeat(99), "🌡".repeat(64), "\0".to_owned()] {
            let ascii = to_ascii(&name, 240);
            assert!(ascii.is_ascii() && !ascii.contains('\0') && ascii.len() <= 240, "{ascii}");
            assert!(name.starts_with(&from_ascii(&ascii)), "{ascii}");
        }
        assert_eq!(from_ascii("\\u{fc}\\u{zz} \\u{41"), "ü\\u{zz} \\u{41");
    }
}
