//! The characters that are special in each part of a line. A backslash escapes exactly these, and
//! stands for itself before any other. Splitting, parsing and writing must agree on them.

/// These end a measurement.
pub(crate) const IN_MEASUREMENT: &[u8] = b", ";

/// These end the name of a tag or a field, and the value of a tag.
pub(crate) const IN_NAME: &[u8] = b",= ";

/// These are special between the quotes of a string.
pub(crate) const IN_STRING: &[u8] = b"\"\\";

pub(crate) fn is_special(c: char, special: &[u8]) -> bool {
    c.is_ascii() && special.contains(&(c as u8))
}

/// Removes the backslashes before `special` characters.
pub(crate) fn unescape(text: &str, special: &[u8]) -> String {
    let mut unescaped = String::with_capacity(text.len());
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        if c == '\\'
            && let Some(escaped) = chars.next_if(|next| is_special(*next, special))
        {
            unescaped.push(escaped);
        } else {
            unescaped.push(c);
        }
    }
    unescaped
}
