//! Removes the debug text of Rust values, which many of DataFusion's messages contain.
//!
//! For example, `cannot use Column(Column { name: "x" }) here` becomes `cannot use … here`.

use crate::sql::SECOND;

/// Replaces each struct, with the variants and lists around it, by an ellipsis. Options lose their
/// `Some`.
pub(super) fn remove(message: &str) -> String {
    let message = with_plain_intervals(message);
    let mut kept = String::new();
    let mut rest = message.as_str();
    while let Some(brace) = find_struct(rest) {
        let start = value_start(&rest[..brace]);
        let end = start + value_length(&rest[start..]);
        kept.push_str(&rest[..start]);
        kept.push('…');
        rest = &rest[end..];
    }
    kept.push_str(rest);
    without_options(&kept)
}

/// Writes intervals as in SQL. DataFusion displays `INTERVAL '1 days'` as
/// `IntervalMonthDayNano("IntervalMonthDayNano { months: 0, days: 1, nanoseconds: 0 }")`.
pub(in crate::sql) fn with_plain_intervals(message: &str) -> String {
    let mut pieces = message.split("IntervalMonthDayNano(\"IntervalMonthDayNano { ");
    let mut kept = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (fields, rest) = piece.split_once(" }\")").unwrap_or(("", piece));
        let parts = fields.split(", ").filter_map(|field| field.split_once(": "));
        let parts = parts.filter(|(_, count)| *count != "0");
        let parts: Vec<String> = parts.map(|(unit, count)| in_largest_unit(count, unit)).collect();
        let length = if parts.is_empty() { "0".to_owned() } else { parts.join(" ") };
        kept.push_str(&format!("INTERVAL '{length}'{rest}"));
    }
    kept
}

fn in_largest_unit(count: &str, unit: &str) -> String {
    const UNITS: [(&str, i64); 5] = [
        ("hours", 3600 * SECOND),
        ("minutes", 60 * SECOND),
        ("seconds", SECOND),
        ("milliseconds", 1_000_000),
        ("microseconds", 1000),
    ];
    if unit == "nanoseconds"
        && let Ok(nanoseconds) = count.parse::<i64>()
        && let Some((unit, length)) = UNITS.iter().find(|(_, length)| nanoseconds % length == 0)
    {
        return format!("{} {unit}", nanoseconds / length);
    }
    format!("{count} {unit}")
}

fn is_word_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// Where the first `Name { field: ` has the space before its brace. A quoted value of the user's is
/// no debug text.
fn find_struct(text: &str) -> Option<usize> {
    text.match_indices(" { ").map(|(offset, _)| offset).find(|offset| {
        let before_name = text[..*offset].trim_end_matches(is_word_character);
        let has_name =
            text[before_name.len()..].starts_with(|character: char| character.is_ascii_uppercase());
        let after_field = text[offset + " { ".len()..].trim_start_matches(is_word_character);
        has_name && after_field.starts_with(": ") && !before_name.ends_with(['\'', '"'])
    })
}

/// Goes back over the struct's name, and over each `Variant(` or `[` that has it as its first
/// element.
fn value_start(before_brace: &str) -> usize {
    before_brace
        .trim_end_matches(|character| {
            is_word_character(character) || character == '(' || character == '['
        })
        .len()
}

/// The bytes up to the bracket that closes the first one. Brackets in strings do not count.
fn value_length(value: &str) -> usize {
    let mut depth = 0_usize;
    let mut is_in_string = false;
    let mut characters = value.char_indices();
    while let Some((offset, character)) = characters.next() {
        match character {
            '\\' if is_in_string => {
                // The escaped character cannot end the string.
                characters.next();
            }
            '"' => is_in_string = !is_in_string,
            '(' | '[' | '{' if !is_in_string => depth += 1,
            ')' | ']' | '}' if !is_in_string && depth <= 1 => return offset + 1,
            ')' | ']' | '}' if !is_in_string => depth -= 1,
            _ => {}
        }
    }
    value.len()
}

/// Replaces `Some(x)` by `x`, and drops a `None` that is the last of several values in brackets.
fn without_options(message: &str) -> String {
    let mut kept = String::new();
    let mut rest = message;
    while let Some(start) = rest.find("Some(") {
        let option = &rest[start..start + value_length(&rest[start..])];
        let content = &option["Some(".len()..];
        kept.push_str(&rest[..start]);
        kept.push_str(content.strip_suffix(')').unwrap_or(content));
        rest = &rest[start + option.len()..];
    }
    kept.push_str(rest);
    kept.replace(", None)", ")")
}
