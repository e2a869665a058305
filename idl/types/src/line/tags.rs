//! Parses and formats a row's tags as one string, as in line protocol: `host=a,region=b`.
//!
//! A backslash escapes a comma, an equals sign or a space. Before anything else it stands for
//! itself.

use std::borrow::Cow;

/// Characters that are escaped with a backslash.
const ESCAPED: [char; 3] = [',', '=', ' '];

/// Why tags cannot be parsed or formatted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TagsError {
    /// The text is no list of tags.
    #[error("`{0}` is not a valid tag: write name=value, with commas between tags")]
    NoTag(String),
    /// Two tags have one name.
    #[error("the tag `{0}` is given twice")]
    Twice(String),
    /// The tag cannot be written.
    #[error(
        "the tag `{0}` ends with a backslash, which would belong to what follows; leave it out"
    )]
    Backslash(String),
}

/// Formats tags in the given order. For a row the caller sorts them by name, so that a series has
/// exactly one string.
///
/// # Errors
/// A name or value that ends with a backslash: line protocol has no form for it.
pub fn write_tags<'a>(
    tags: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Result<String, TagsError> {
    let mut out = String::new();
    for (name, value) in tags {
        if name.ends_with('\\') || value.ends_with('\\') {
            return Err(TagsError::Backslash(format!("{name}={value}")));
        }
        if !out.is_empty() {
            out.push(',');
        }
        escape(name, &mut out);
        out.push('=');
        escape(value, &mut out);
    }
    Ok(out)
}

fn escape(text: &str, out: &mut String) {
    let mut rest = text;
    while let Some(position) = rest.find(ESCAPED) {
        out.push_str(&rest[..position]);
        out.push('\\');
        // The escaped characters are ASCII, so each is one byte.
        out.push_str(&rest[position..=position]);
        rest = &rest[position + 1..];
    }
    out.push_str(rest);
}

/// Names and values.
type Tags<'a> = Vec<(Cow<'a, str>, Cow<'a, str>)>;

/// Parses tags, in their order.
///
/// # Errors
/// A part without `=`, or without a name; a name that comes twice.
pub fn read_tags(text: &str) -> Result<Tags<'_>, TagsError> {
    let mut tags = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let (name, after_name) = read_until(rest, b"=,");
        let value_text = match after_name.strip_prefix('=') {
            Some(value_text) if !name.is_empty() => value_text,
            _ => return Err(TagsError::NoTag(rest.to_owned())),
        };
        let (value, after_value) = read_until(value_text, b",");

        if tags.iter().any(|(known, _)| *known == name) {
            return Err(TagsError::Twice(name.into_owned()));
        }
        tags.push((name, value));

        rest = match after_value.strip_prefix(',') {
            Some("") => return Err(TagsError::NoTag(String::new())),
            Some(next_tag) => next_tag,
            None => break,
        };
    }
    Ok(tags)
}

/// Splits before the first separator that is not escaped, and unescapes the first half.
fn read_until<'a>(text: &'a str, separators: &[u8]) -> (Cow<'a, str>, &'a str) {
    let bytes = text.as_bytes();
    let mut end = 0;
    let mut has_escapes = false;
    while end < bytes.len() && !separators.contains(&bytes[end]) {
        let is_escape = bytes[end] == b'\\'
            && bytes.get(end + 1).is_some_and(|next| ESCAPED.contains(&char::from(*next)));
        has_escapes |= is_escape;
        end += if is_escape { 2 } else { 1 };
    }

    let (part, rest) = text.split_at(end);
    let part = if has_escapes { unescape(part).into() } else { part.into() };
    (part, rest)
}

fn unescape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('\\') {
        out.push_str(before);
        if !after.starts_with(ESCAPED) {
            out.push('\\');
        }
        rest = after;
    }
    out + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_survive_their_text() {
        for tags in [
            &[][..],
            &[("host", "a")],
            &[("a b", "x,y=z"), ("é", "🍭"), ("q", r"C:\dir\x")],
            &[("b", r"\, \\="), ("c", " ")],
            &[("empty", ""), ("last", "1")],
        ] {
            let text = write_tags(tags.iter().copied()).unwrap();
            let back = read_tags(&text).unwrap();
            let back: Vec<_> = back.iter().map(|(name, value)| (&**name, &**value)).collect();
            assert_eq!(back, tags, "{text}");
        }
        assert_eq!(write_tags([("a b", "x,y=z")]).unwrap(), r"a\ b=x\,y\=z");
    }

    #[test]
    fn other_texts_are_errors() {
        for text in ["host", "=a", ",", "a=1,", "a=1,,b=2", "a=1,b"] {
            assert!(matches!(read_tags(text), Err(TagsError::NoTag(_))), "{text}");
        }
        assert_eq!(read_tags("a=1,a=2"), Err(TagsError::Twice("a".into())));
        for tag in [("a", r"b\"), (r"a\", "b")] {
            assert!(matches!(write_tags([tag]), Err(TagsError::Backslash(_))));
        }
    }
}
