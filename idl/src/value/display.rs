//! Displays a [`Value`] in YAML's block style, as `topic echo` prints it.
//!
//! Single values and flat lists are written *inline*, after their name. Anything else is a *block*,
//! with a line for each member or item. No line break follows the last line.

use std::fmt::{self, Display, Formatter, Write};

use super::{DISCRIMINATOR, Value};

/// Longer runs of octets are cut off.
const MAX_SHOWN_BYTES: usize = 64;

impl Display for Value {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write_block(self, f, 0)
    }
}

fn new_line(f: &mut Formatter<'_>, depth: usize) -> fmt::Result {
    write!(f, "\n{:width$}", "", width = depth * 2)
}

/// Whether the value fits behind `name: ` on one line.
fn is_inline(value: &Value) -> bool {
    match value {
        Value::Struct(members) => members.is_empty() || value.decimal_text().is_some(),
        Value::Union { member, .. } => member.is_none(),
        Value::Sequence(items) => items.iter().all(|item| match item {
            Value::Struct(_) => item.decimal_text().is_some(),
            _ => !matches!(item, Value::Union { .. } | Value::Sequence(_)),
        }),
        _ => true,
    }
}

/// Writes a value at `depth`. The caller has indented the first line, or begun it with `- `.
fn write_block(value: &Value, f: &mut Formatter<'_>, depth: usize) -> fmt::Result {
    if is_inline(value) {
        return write_inline(value, f);
    }
    match value {
        Value::Struct(members) => {
            for (index, (name, value)) in members.iter().enumerate() {
                if index > 0 {
                    new_line(f, depth)?;
                }
                write_member(name, value, f, depth)?;
            }
        }
        Value::Union { discriminator, member: Some((name, value)) } => {
            write_member(DISCRIMINATOR, discriminator, f, depth)?;
            new_line(f, depth)?;
            write_member(name, value, f, depth)?;
        }
        Value::Sequence(items) => {
            for (index, item) in items.iter().enumerate() {
                if index > 0 {
                    new_line(f, depth)?;
                }
                f.write_str("- ")?;
                write_block(item, f, depth + 1)?;
            }
        }
        _ => write_inline(value, f)?,
    }
    Ok(())
}

fn write_member(name: &str, value: &Value, f: &mut Formatter<'_>, depth: usize) -> fmt::Result {
    f.write_str(name)?;
    f.write_char(':')?;
    if is_inline(value) {
        f.write_char(' ')?;
        return write_inline(value, f);
    }
    new_line(f, depth + 1)?;
    write_block(value, f, depth + 1)
}

fn write_inline(value: &Value, f: &mut Formatter<'_>) -> fmt::Result {
    match value {
        Value::Null => f.write_str("null"),
        Value::Bool(v) => v.fmt(f),
        Value::U8(v) => v.fmt(f),
        Value::I8(v) => v.fmt(f),
        Value::I16(v) => v.fmt(f),
        Value::U16(v) => v.fmt(f),
        Value::I32(v) => v.fmt(f),
        Value::U32(v) => v.fmt(f),
        Value::I64(v) => v.fmt(f),
        Value::U64(v) => v.fmt(f),
        // `Debug` keeps the `.0` that distinguishes a float from an integer.
        Value::F32(v) => write!(f, "{v:?}"),
        Value::F64(v) => write!(f, "{v:?}"),
        Value::Char(c) => write_text(c.encode_utf8(&mut [0; 4]), f),
        Value::String(text) => write_text(text, f),
        Value::Enum { name, .. } => f.write_str(name),
        Value::Bitmask { value, flags } => {
            let names = if flags.is_empty() { "none".to_owned() } else { flags.join(" | ") };
            write!(f, "{value:#x} ({names})")
        }
        Value::Bytes(bytes) => write_bytes(bytes, f),
        Value::Sequence(items) => {
            f.write_char('[')?;
            for (i, item) in items.iter().enumerate() {
                if i > 0 {
                    f.write_str(", ")?;
                }
                write_inline(item, f)?;
            }
            f.write_char(']')
        }
        Value::Struct(_) => f.write_str(value.decimal_text().unwrap_or("{}")),
        Value::Union { discriminator, .. } => {
            f.write_str("{$discriminator: ")?;
            write_inline(discriminator, f)?;
            f.write_char('}')
        }
    }
}

/// Quotes what YAML would read as something else than this text.
fn write_text(text: &str, f: &mut Formatter<'_>) -> fmt::Result {
    let needs_no_quotes = text.chars().all(|c| c.is_alphanumeric() || "_-./ ".contains(c))
        && text.starts_with(|c: char| c.is_alphabetic() || c == '/')
        && !text.ends_with(' ')
        && !matches!(text, "null" | "true" | "false" | "yes" | "no" | "on" | "off");
    if needs_no_quotes { f.write_str(text) } else { write!(f, "{text:?}") }
}

fn write_bytes(bytes: &[u8], f: &mut Formatter<'_>) -> fmt::Result {
    write!(f, "<{} bytes>", bytes.len())?;
    for (i, byte) in bytes.iter().take(MAX_SHOWN_BYTES).enumerate() {
        let gap = if i % 4 == 0 { " " } else { "" };
        write!(f, "{gap}{byte:02x}")?;
    }
    if bytes.len() > MAX_SHOWN_BYTES { f.write_str(" …") } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_values_are_indented() {
        let point =
            |x| Value::Struct(vec![("x".into(), Value::F32(x)), ("n".into(), Value::U8(1))]);
        let value = Value::Struct(vec![
            ("name".into(), Value::String("a: b".into())),
            ("list".into(), Value::Sequence(vec![Value::F64(1.0), Value::F64(2.5)])),
            ("points".into(), Value::Sequence(vec![point(1.0), point(2.0)])),
            ("raw".into(), Value::Bytes(vec![1, 2, 3, 4, 5])),
            ("gone".into(), Value::Null),
        ]);
        let expected = "name: \"a: b\"\nlist: [1.0, 2.5]\npoints:\n  - x: 1.0\n    n: 1\n  - x: 2.0\n    \
                        n: 1\nraw: <5 bytes> 01020304 05\ngone: null";
        assert_eq!(value.to_string(), expected);
    }
}
