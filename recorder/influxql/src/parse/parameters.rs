//! Values for `$name` in a statement.

use std::collections::HashMap;

use serde_json::{Map, Number, Value};

use crate::error::{ParseError, SyntaxError};
use crate::parse::lexer::Token;
use crate::parse::{duration, pattern};
use crate::statement::Literal;

/// The values of a statement's bind parameters, which are written `$name`.
///
/// ```
/// use tidewire_influxql::{Parameters, parse_with};
///
/// let parameters: Parameters = r#"{"site": "oslo", "every": {"duration": "5m"}}"#.parse()?;
/// parse_with("SELECT v FROM pump WHERE site = $site", &parameters)?;
/// parse_with("SELECT max(v) FROM pump GROUP BY time($every)", &parameters)?;
/// # Ok::<(), tidewire_influxql::ParseError>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct Parameters(HashMap<String, Token>);

impl Parameters {
    pub(crate) fn get(&self, name: &str) -> Option<&Token> {
        self.0.get(name)
    }
}

impl std::str::FromStr for Parameters {
    type Err = ParseError;

    /// Parses a JSON object, as clients send it in `params`. Besides strings, numbers and booleans there are `{"regex":
    /// "…"}`, `{"duration": "5m"}` and `{"identifier": "…"}`.
    fn from_str(text: &str) -> Result<Self, ParseError> {
        let invalid = |message| SyntaxError::new(0..0, message).help(HELP).locate(text);
        if text.len() > super::MAX_QUERY_BYTES {
            let message = format!("the parameters have more than {} bytes", super::MAX_QUERY_BYTES);
            return Err(SyntaxError::new(0..0, message).locate(""));
        }
        let object: Map<String, Value> = serde_json::from_str(text)
            .map_err(|error| invalid(format!("the parameters are not a JSON object: {error}")))?;
        let mut parameters = HashMap::with_capacity(object.len());
        let mut patterns = pattern::Budget::default();
        for (name, value) in object {
            let token = bind(&value, &mut patterns).map_err(|reason| {
                invalid(format!("the parameter `{name}` has no value: {reason}"))
            })?;
            parameters.insert(name, token);
        }
        Ok(Self(parameters))
    }
}

const HELP: &str = r#"write {"name": "text", "other": 4.2, "every": {"duration": "5m"}}"#;

fn bind(value: &Value, patterns: &mut pattern::Budget) -> Result<Token, String> {
    let literal = match value {
        Value::String(text) => Literal::Text(text.clone()),
        Value::Bool(value) => Literal::Boolean(*value),
        Value::Number(value) => number(value),
        Value::Object(object) => return typed(object, patterns),
        _ => return Err(format!("{value} is neither a string nor a number")),
    };
    Ok(Token::Value(literal))
}

fn number(value: &Number) -> Literal {
    match value.as_i64() {
        Some(value) => Literal::Integer(value),
        None => Literal::Float(value.as_f64().unwrap_or(f64::NAN)),
    }
}

/// `{"type": value}`
fn typed(object: &Map<String, Value>, patterns: &mut pattern::Budget) -> Result<Token, String> {
    let one = if object.len() == 1 { object.iter().next() } else { None };
    let Some((kind, value)) = one else {
        return Err("an object holds one type and its value".into());
    };
    let literal = match (kind.as_str(), value) {
        ("ident" | "identifier", Value::String(name)) => return Ok(Token::Quoted(name.clone())),
        ("regex", Value::String(text)) => return patterns.compile(text).map(Token::Pattern),
        ("string", Value::String(text)) => Literal::Text(text.clone()),
        ("float" | "number", Value::Number(value)) => {
            Literal::Float(value.as_f64().unwrap_or(f64::NAN))
        }
        ("int" | "integer", Value::Number(value)) if value.is_i64() => number(value),
        ("duration", Value::Number(value)) if value.is_i64() => {
            Literal::Duration(value.as_i64().unwrap_or_default())
        }
        ("duration", Value::String(text)) => match duration::parse(text) {
            Some(ns) => Literal::Duration(ns),
            None => return Err(format!("`{text}` is not a duration")),
        },
        _ => return Err(format!("{value} is not a `{kind}`")),
    };
    Ok(Token::Value(literal))
}
