//! Reads the replacement of `regexp_replace` as PostgreSQL does.
//!
//! DataFusion hands it to a library for which `$` starts the name of a group, so `'US$5'` loses its
//! price. It does not know `\&` or `\\`.
//!
//! So each replacement is translated into that library's syntax first: `\1` becomes `${1}`, `\&`
//! becomes `${0}`, and a plain `$` becomes `$$`.

use datafusion::arrow::array::{AsArray, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions::regex::regexp_replace;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};

use super::corrected_scalar::{ScalarCorrection, corrected_scalar};

/// A literal backslash. The reference after it names a group that no pattern has, and so adds
/// nothing. It keeps DataFusion from reading a following digit as a reference.
const BACKSLASH: &str = r"\${-}";

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    // The registered version limits the size of its result.
    let bounded = registry.udf(regexp_replace().name())?;
    registry.register_udf(corrected_scalar(bounded, PlainDollars))?;
    Ok(())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct PlainDollars;

impl ScalarCorrection for PlainDollars {
    fn invoke(builtin: &ScalarUDF, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if let [_, pattern, replacement, ..] = &mut call.args[..] {
            *replacement = translate_all(replacement, pattern, call.number_rows)?;
        }
        builtin.invoke_with_args(call)
    }
}

fn translate_all(
    replacements: &ColumnarValue,
    patterns: &ColumnarValue,
    rows: usize,
) -> Result<ColumnarValue> {
    // DataFusion compiles a constant pattern only once if the replacement is a constant, too.
    let is_constant =
        matches!((replacements, patterns), (ColumnarValue::Scalar(_), ColumnarValue::Scalar(_)));
    let rows = if is_constant { 1 } else { rows };

    let texts = cast(&replacements.to_array(rows)?, &DataType::Utf8)?;
    let patterns = cast(&patterns.to_array(rows)?, &DataType::Utf8)?;
    let pairs = texts.as_string::<i32>().iter().zip(patterns.as_string::<i32>());
    let translated: StringArray = pairs
        .map(|(text, pattern)| Some(translate(text?, pattern.is_some_and(has_groups))))
        .collect();

    let translated = cast(&translated, &replacements.data_type())?;
    if is_constant {
        return Ok(ScalarValue::try_from_array(&translated, 0)?.into());
    }
    Ok(ColumnarValue::Array(translated))
}

/// Whether a pattern has a bracket that captures. Those in `\(`, `[(]`, `(?i)` and `(?:…)` do not.
fn has_groups(pattern: &str) -> bool {
    // Character classes nest, as in `[[:digit:](]`.
    let mut open_classes = 0;
    let mut rest = pattern.chars();
    while let Some(character) = rest.next() {
        let after = rest.as_str();
        let captures =
            !after.starts_with('?') || after.starts_with("?P<") || after.starts_with("?<");
        match character {
            '\\' => {
                // The next character is escaped.
                rest.next();
            }
            '[' => {
                open_classes += 1;
                // A `]` at the start of a class is one of its members.
                let members = after.strip_prefix('^').unwrap_or(after);
                rest = members.strip_prefix(']').unwrap_or(members).chars();
            }
            ']' if open_classes > 0 => open_classes -= 1,
            '(' if captures && open_classes == 0 => return true,
            _ => {}
        }
    }
    false
}

/// After a pattern with groups, `$1` and `${name}` still refer to them, as programs expect.
fn translate(replacement: &str, has_groups: bool) -> String {
    let mut translated = String::new();
    let mut rest = replacement.chars().peekable();
    while let Some(character) = rest.next() {
        match character {
            '\\' => match rest.next_if(|next| matches!(next, '0'..='9' | '&' | '\\')) {
                Some('&') => translated.push_str("${0}"),
                Some(digit @ '0'..='9') => translated.push_str(&format!("${{{digit}}}")),
                _ => translated.push_str(BACKSLASH),
            },
            '$' if has_groups && matches!(rest.peek(), Some('0'..='9' | '{')) => {
                translated.push('$')
            }
            '$' => translated.push_str("$$"),
            other => translated.push(other),
        }
    }
    translated
}
