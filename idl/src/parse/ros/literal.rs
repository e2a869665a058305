//! Parses the values of defaults and constants in `.msg` files, and in IDL generated from them,
//! into JSON. Their syntax is Python's. Each function returns `None` for a text that is no such
//! value.

use serde_json::Value as Json;

use crate::descriptor::{Primitive, TypeRef};
use crate::parse::convert::{integer_range, string_length};
use crate::value::float_to_json;

/// Parses a value of a type, within its range and bounds.
pub(crate) fn value(text: &str, ty: &TypeRef) -> Option<Json> {
    match ty {
        TypeRef::Primitive(Primitive::Bool) => match &*text.to_ascii_lowercase() {
            "true" | "1" => Some(true.into()),
            "false" | "0" => Some(false.into()),
            _ => None,
        },
        TypeRef::Primitive(Primitive::F32 | Primitive::F64) => float(text),
        TypeRef::Primitive(primitive) => {
            let value = integer(text)?;
            let (low, high) = integer_range(*primitive)?;
            if !(low..=high).contains(&value) {
                return None;
            }
            Some(if value < 0 { Json::from(value as i64) } else { Json::from(value as u64) })
        }
        // Quotes only keep spaces at the ends.
        TypeRef::String { bound } | TypeRef::WString { bound } => {
            let text = unquoted(text).unwrap_or_else(|| text.to_owned());
            let fits = bound.is_none_or(|bound| string_length(&text, ty) <= bound as usize);
            fits.then(|| text.into())
        }
        TypeRef::Array { element, dims } => match dims.as_slice() {
            [count] => {
                let items = list(text, element)?;
                (items.len() == *count as usize).then(|| items.into())
            }
            _ => None,
        },
        TypeRef::Sequence { element, bound } => {
            let max_len = bound.map_or(usize::MAX, |bound| bound as usize);
            list(text, element).filter(|items| items.len() <= max_len).map(Into::into)
        }
        TypeRef::Named(_) => None,
    }
}

/// `[1, 2]` of `.msg` files and `(1, 2)` of IDL.
fn list(text: &str, element: &TypeRef) -> Option<Vec<Json>> {
    let text = text.trim();
    let inner = match text.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']')?,
        None => text.strip_prefix('(')?.strip_suffix(')')?,
    };
    let items = split_items(inner);
    items.into_iter().map(|item| value(item, element)).collect()
}

/// Splits at commas outside quotes; one may end the list.
fn split_items(text: &str) -> Vec<&str> {
    let mut out = Vec::new();
    let mut start = 0;
    let mut quote = None;
    let mut escaped = false;
    for (i, c) in text.char_indices() {
        match (quote, c) {
            _ if escaped => escaped = false,
            (Some(_), '\\') => escaped = true,
            (Some(open), c) if open == c => quote = None,
            // A quote inside a bare word is a letter of it.
            (None, '"' | '\'') if text[start..i].trim().is_empty() => quote = Some(c),
            (None, ',') => {
                out.push(text[start..i].trim());
                start = i + 1;
            }
            _ => {}
        }
    }
    let last = text[start..].trim();
    if !last.is_empty() {
        out.push(last);
    }
    out
}

/// The text in quotes, with its escaped quotes and backslashes resolved.
fn unquoted(text: &str) -> Option<String> {
    let quote = text.chars().next().filter(|c| matches!(c, '"' | '\''))?;
    let inner = text.strip_prefix(quote)?.strip_suffix(quote)?;
    let mut out = String::with_capacity(inner.len());
    let mut chars = inner.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\\' if chars.peek().is_some_and(|next| matches!(next, '"' | '\'' | '\\')) => {
                out.extend(chars.next());
            }
            _ => out.push(c),
        }
    }
    Some(out)
}

/// `7`, `-0x1F`, `0b101`, `0o17`, `1_000`.
fn integer(text: &str) -> Option<i128> {
    let (negative, digits) = match text.strip_prefix('-') {
        Some(digits) => (true, digits),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let lower = digits.to_ascii_lowercase();
    let (digits, radix) = match lower.split_at_checked(2) {
        Some(("0x", digits)) => (digits, 16),
        Some(("0b", digits)) => (digits, 2),
        Some(("0o", digits)) => (digits, 8),
        _ => (lower.as_str(), 10),
    };

    // An underscore must stand between digits, and `from_str_radix` must not see a second sign.
    let has_valid_underscores =
        !digits.starts_with('_') && !digits.ends_with('_') && !digits.contains("__");
    let digits = digits.replace('_', "");
    if !has_valid_underscores || !digits.starts_with(|c: char| c.is_digit(radix)) {
        return None;
    }
    let value = i128::from_str_radix(&digits, radix).ok()?;
    Some(if negative { -value } else { value })
}

/// Parses a number, `nan` or `inf`. JSON has no numbers for the last two, so they become strings.
pub(crate) fn float(text: &str) -> Option<Json> {
    let value: f64 = text.replace('_', "").parse().ok()?;
    Some(float_to_json(value))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn values_are_read_as_python_reads_them() {
        let number = |p| TypeRef::Primitive(p);
        let i32 = number(Primitive::I32);
        for (text, expected) in
            [("0b110", 6), ("-0x1f", -31), ("+0o17", 15), ("007", 7), ("1_000", 1000)]
        {
            assert_eq!(value(text, &i32), Some(expected.into()), "{text}");
        }
        for text in ["1__0", "_1", "0x", "0b12", "--1", "-+1", "1.0", "4294967296", ""] {
            assert_eq!(value(text, &i32), None, "{text}");
        }
        let f64 = number(Primitive::F64);
        for (text, expected) in
            [("nan", json!("NaN")), ("-inf", json!("-Infinity")), (".5", json!(0.5))]
        {
            assert_eq!(value(text, &f64), Some(expected), "{text}");
        }
        assert_eq!(value("TRUE", &number(Primitive::Bool)), Some(true.into()));
    }

    #[test]
    fn texts_need_no_quotes_and_lists_may_have_any() {
        let text = TypeRef::String { bound: Some(9) };
        assert_eq!(value("on the hook", &text), None, "too long");
        let wide = TypeRef::WString { bound: Some(5) };
        assert_eq!(value("Größe", &wide), Some("Größe".into()), "5 units, 7 bytes");
        assert_eq!(value("at  rest", &text), Some("at  rest".into()));
        assert_eq!(value(r#"'it\'s "x"'"#, &text), Some(r#"it's "x""#.into()));
        let texts = TypeRef::Sequence { element: Box::new(text), bound: None };
        assert_eq!(value(r#"['a, b', "c" , d'e,]"#, &texts), Some(json!(["a, b", "c", "d'e"])));
        assert_eq!(value("()", &texts), Some(json!([])));
        let element = Box::new(TypeRef::Primitive(Primitive::I8));
        let pair = TypeRef::Array { element, dims: vec![2] };
        assert_eq!(value("(-1, 2)", &pair), Some(json!([-1, 2])));
        assert_eq!(value("[1]", &pair), None);
        assert_eq!(value("[1, 300]", &pair), None);
        assert_eq!(value("1, 2", &pair), None);
    }
}
