//! The types of plain scalars, that is, of values without quotes (YAML 1.2.2, 10.3.2, core schema).

use serde_json::{Number, Value};

use crate::tree::Scalar;

const NULL_SPELLINGS: [&str; 5] = ["", "~", "null", "Null", "NULL"];

/// Whether a scalar stands for no value. In quotes, `"null"` is a text.
pub fn is_null(scalar: &Scalar) -> bool {
    scalar.plain && NULL_SPELLINGS.contains(&scalar.text.as_str())
}

/// The value a plain scalar means; text where it means nothing else.
pub fn typed(text: &str) -> Value {
    if NULL_SPELLINGS.contains(&text) {
        return Value::Null;
    }
    match text {
        "true" | "True" | "TRUE" => Value::Bool(true),
        "false" | "False" | "FALSE" => Value::Bool(false),
        _ => match integer(text).or_else(|| float(text)) {
            Some(number) => Value::Number(number),
            None => Value::String(text.to_owned()),
        },
    }
}

fn integer(text: &str) -> Option<Number> {
    for (prefix, radix) in [("0x", 16), ("0o", 8)] {
        if let Some(digits) = text.strip_prefix(prefix) {
            return i64::from_str_radix(digits, radix).ok().map(Number::from);
        }
    }
    let decimal = text.strip_prefix('+').unwrap_or(text);
    match decimal.parse::<i64>() {
        Ok(signed) => Some(signed.into()),
        Err(_) => decimal.parse::<u64>().ok().map(Number::from),
    }
}

fn float(text: &str) -> Option<Number> {
    // Rust also parses `inf` and `nan`, which the core schema writes otherwise and JSON cannot
    // carry.
    let is_numeric = text.starts_with(|c: char| c.is_ascii_digit() || matches!(c, '+' | '-' | '.'))
        && text.contains(|c: char| c.is_ascii_digit());
    if is_numeric { Number::from_f64(text.parse().ok()?) } else { None }
}

#[cfg(test)]
mod tests {
    use super::typed;
    use serde_json::json;

    #[test]
    fn the_core_schema() {
        for (text, value) in [
            ("1", json!(1)),
            ("-7", json!(-7)),
            ("+3", json!(3)),
            ("0x1F", json!(31)),
            ("0o17", json!(15)),
            ("18446744073709551615", json!(u64::MAX)),
            ("1.5", json!(1.5)),
            ("1e3", json!(1000.0)),
            (".5", json!(0.5)),
            ("true", json!(true)),
            ("~", json!(null)),
            ("yes", json!("yes")),
            ("nan", json!("nan")),
            ("-", json!("-")),
            ("1.2.3", json!("1.2.3")),
        ] {
            assert_eq!(typed(text), value, "{text}");
        }
    }
}
