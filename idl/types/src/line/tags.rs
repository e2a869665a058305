//! Tags as one string, as in line protocol: `host=a,region=b`.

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

/// Formats tags. A row has them sorted by name, so that a series has exactly one string.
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
    while let Some(at) = rest.find(ESCAPED) {
        out.push_str(&rest[..at]);
        out.push('\\');
        // They are ASCII.
        out.push_str(&rest[at..=at]);
        rest = &rest[at + 1..];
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
        let (name, value) = match part(rest, b"=,") {
            (name, Some((b'=', value))) if !name.is_empty() => (name, value),
            _ => return Err(TagsError::NoTag(rest.to_owned())),
        };
        let (value, next) = part(value, b",");
        if tags.iter().any(|(known, _)| *known == name) {
            return Err(TagsError::Twice(name.into_owned()));
        }
        tags.push((name, value));
        rest = match next {
            Some((_, "")) => return Err(TagsError::NoTag(String::new())),
            Some((_, rest)) => rest,
            None => "",
        };
    }
    Ok(tags)
}

/// Splits at the first unescaped byte of `ends`: the part before it, that byte, and the rest.
fn part<'a>(text: &'a str, ends: &[u8]) -> (Cow<'a, str>, Option<(u8, &'a str)>) {
    let bytes = text.as_bytes();
    let (mut at, mut plain) = (0, true);
    while at < bytes.len() && !ends.contains(&bytes[at]) {
        let escaped = bytes[at] == b'\\'
            && bytes.get(at + 1).is_some_and(|next| ESCAPED.contains(&char::from(*next)));
        plain &= !escaped;
        at += if escaped { 2 } else { 1 };
    }
    let next = bytes.get(at).map(|end| (*end, &text[at + 1..]));
    let found = &text[..at];
    (if plain { found.into() } else { unescape(found).into() }, next)
}

fn unescape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('\\') {
        let escaped = rest[at + 1..].starts_with(ESCAPED);
        out.push_str(&rest[..if escaped { at } else { at + 1 }]);
        rest = &rest[at + 1..];
        if escaped {
            // It is no beginning of another one.
            out.push_str(&rest[..1]);
            rest = &rest[1..];
        }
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
