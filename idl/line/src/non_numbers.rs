//! Repairs messages in which a program has printed a failed reading as a word such as `nan`.
//!
//! Neither JSON nor line protocol allows that, but one such value must not cost the others.

/// What `printf`, Python and Arduino's library write for a float that is no finite number.
const WORDS: [&str; 9] =
    ["nan", "inf", "infinity", "ovf", "nan(ind)", "nan(snan)", "1.#inf", "1.#ind", "1.#qnan"];

fn is_non_number(token: &str) -> bool {
    let word = token.trim_start_matches(['-', '+']).trim_end_matches('0');
    WORDS.iter().any(|known| word.eq_ignore_ascii_case(known))
}

/// Splits a text before and after each of the `separators` that is neither quoted nor escaped.
fn tokens<'t>(text: &'t str, separators: &[u8]) -> Vec<&'t str> {
    let mut tokens = Vec::new();
    let mut start = 0;
    let mut is_quoted = false;
    let mut is_escaped = false;
    for (at, byte) in text.bytes().enumerate() {
        if std::mem::take(&mut is_escaped) {
            continue;
        }
        is_escaped = byte == b'\\';
        is_quoted ^= byte == b'"';
        if !is_quoted && separators.contains(&byte) {
            tokens.extend([&text[start..at], &text[at..=at]]);
            start = at + 1;
        }
    }
    tokens.push(&text[start..]);
    tokens
}

/// Puts `null` in place of each such word in JSON. `None` if there is none.
///
/// ```
/// use tidewire_line::non_numbers::json_with_nulls;
///
/// let repaired = json_with_nulls(r#"{"a": -NaN, "b": [inf,1], "nan": "nan, \" inf"}"#);
/// assert_eq!(repaired.as_deref(), Some(r#"{"a": null, "b": [null,1], "nan": "nan, \" inf"}"#));
/// assert_eq!(json_with_nulls(r#"{"a": nano}"#), None);
/// ```
pub fn json_with_nulls(text: &str) -> Option<String> {
    let tokens = tokens(text, b"{}[],: \t\r\n");
    let has_non_number = tokens.iter().copied().any(is_non_number);
    let repaired =
        tokens.into_iter().map(|token| if is_non_number(token) { "null" } else { token });
    has_non_number.then(|| repaired.collect())
}

/// Leaves the fields with such a word out of a line. `None` if there is none, or no other.
///
/// ```
/// use tidewire_line::non_numbers::line_without;
///
/// let repaired = line_without(r#"tank,site=nan a=nan,b=2,c="x=nan, y",d=-inf 17"#);
/// assert_eq!(repaired.as_deref(), Some(r#"tank,site=nan b=2,c="x=nan, y" 17"#));
/// assert_eq!(line_without("tank a=nan"), None);
/// ```
pub fn line_without(line: &str) -> Option<String> {
    let mut parts = tokens(line.trim(), b" ");
    // The series and a space precede the fields.
    let mut fields: Vec<&str> = tokens(parts.get(2)?, b",").into_iter().step_by(2).collect();
    let count = fields.len();
    fields.retain(|field| !field.rsplit_once('=').is_some_and(|(_, value)| is_non_number(value)));
    if fields.len() == count || fields.is_empty() {
        return None;
    }

    let fields = fields.join(",");
    parts[2] = &fields;
    Some(parts.concat())
}
