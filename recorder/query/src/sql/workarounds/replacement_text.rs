//! Reads the replacement of `regexp_replace` as PostgreSQL does.
//!
//! DataFusion hands it to a library for which `$` starts the name of a group, so `'US$5'` loses its price. It does not know `\&` or `\\`.

use datafusion::arrow::array::{AsArray, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions::regex::regexp_replace;
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};

use super::corrected_scalar::{ScalarCorrection, corrected_scalar};

/// A group that no pattern has adds nothing. It keeps DataFusion from reading a digit after the backslash as a reference.
const BACKSLASH: &str = r"\${-}";

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    // The registered version limits the size of its result.
    let bounded = registry.udf(regexp_replace().name())?;
    registry.register_udf(corrected_scalar(bounded, PlainDollars)).map(drop)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct PlainDollars;

impl ScalarCorrection for PlainDollars {
    fn invoke(builtin: &ScalarUDF, mut call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if let [_, pattern, replacement, ..] = &mut call.args[..] {
            *replacement = translate_all(replacement, may_have_groups(pattern))?;
        }
        builtin.invoke_with_args(call)
    }
}

fn may_have_groups(pattern: &ColumnarValue) -> bool {
    match pattern {
        ColumnarValue::Scalar(pattern) => {
            pattern.try_as_str().flatten().is_some_and(|text| text.contains('('))
        }
        ColumnarValue::Array(_) => true,
    }
}

fn translate_all(replacements: &ColumnarValue, has_groups: bool) -> Result<ColumnarValue> {
    let texts = cast(&replacements.to_array(1)?, &DataType::Utf8)?;
    let texts = texts.as_string::<i32>().iter();
    let translated: StringArray = texts.map(|text| Some(translate(text?, has_groups))).collect();
    let translated = cast(&translated, &replacements.data_type())?;
    Ok(match replacements {
        // DataFusion compiles the pattern only once if the replacement is a constant.
        ColumnarValue::Scalar(_) => ScalarValue::try_from_array(&translated, 0)?.into(),
        ColumnarValue::Array(_) => ColumnarValue::Array(translated),
    })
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
