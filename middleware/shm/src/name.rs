//! Names in the form that iceoryx2 accepts: short and ASCII. They are only for display; a hash
//! identifies a topic.

/// Escapes NUL and non-ASCII characters in the form `\u{fc}`, and cuts the result to `max_bytes`
/// bytes without splitting an escape. An empty name becomes `-`.
pub(crate) fn to_ascii(name: &str, max_bytes: usize) -> String {
    let mut ascii = String::new();
    for character in name.chars() {
        let len_before = ascii.len();
        match character {
            '\u{1}'..='\u{7f}' => ascii.push(character),
            _ => ascii.extend(character.escape_unicode()),
        }
        if ascii.len() > max_bytes {
            ascii.truncate(len_before);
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
        match split_escape(part) {
            Some((character, rest)) => {
                name.push(character);
                name.push_str(rest);
            }
            // The name itself had these characters.
            None => name.extend(["\\u{", part]),
        }
    }
    name
}

/// Parses the text after `\u{` into the escaped character and what follows the closing brace.
fn split_escape(text: &str) -> Option<(char, &str)> {
    let (digits, rest) = text.split_once('}')?;
    let code = u32::from_str_radix(digits, 16).ok()?;
    Some((char::from_u32(code)?, rest))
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
