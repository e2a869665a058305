//! The values of a query's `$name` parameters. Each becomes one token, which the parser puts in
//! place of the name, so a value cannot change the structure of a statement.

use std::collections::HashMap;

use serde_json::{Map, Number, Value};

use crate::error::{ParseError, SyntaxError};
use crate::parse::duration;
use crate::parse::lexer::Token;
use crate::parse::pattern::{PatternBudget, PatternError};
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

    /// Parses a JSON object, as clients send it in `params`. Besides strings, numbers and booleans
    /// there are `{"regex": "…"}`, `{"duration": "5m"}` and `{"identifier": "…"}`.
    fn from_str(text: &str) -> Result<Self, ParseError> {
        let invalid = |message| SyntaxError::new(0..0, message).help(HELP).locate(text);
        if text.len() > super::MAX_QUERY_BYTES {
            let message = format!("the parameters have more than {} bytes", super::MAX_QUERY_BYTES);
            return Err(SyntaxError::new(0..0, message).locate(""));
        }
        let object: Map<String, Value> = serde_json::from_str(text)
            .map_err(|error| invalid(format!("the parameters are not a JSON object: {error}")))?;

        let mut parameters = HashMap::with_capacity(object.len());
        let mut budget = PatternBudget::default();
        for (name, value) in object {
            let token = to_token(&value, &mut budget).map_err(|reason| {
                invalid(format!("the parameter `{name}` has no value: {reason}"))
            })?;
            parameters.insert(name, token);
        }
        Ok(Self(parameters))
    }
}

const HELP: &str = r#"write {"name": "text", "other": 4.2, "every": {"duration": "5m"}}"#;

/// Why a JSON value cannot be a parameter.
#[derive(Debug, thiserror::Error)]
enum ParameterError {
    #[error("{0} is neither a string nor a number")]
    NotScalar(Value),
    #[error("an object holds one type and its value")]
    NotOneEntry,
    #[error("`{0}` is not a duration")]
    InvalidDuration(String),
    #[error("{value} is not a `{kind}`")]
    WrongType { kind: String, value: Value },
    #[error(transparent)]
    Pattern(#[from] PatternError),
}

fn to_token(value: &Value, budget: &mut PatternBudget) -> Result<Token, ParameterError> {
    let literal = match value {
        Value::String(text) => Literal::Text(text.clone()),
        Value::Bool(value) => Literal::Boolean(*value),
        Value::Number(value) => number_literal(value),
        Value::Object(object) => return typed_to_token(object, budget),
        _ => return Err(ParameterError::NotScalar(value.clone())),
    };
    Ok(Token::Value(literal))
}

fn number_literal(value: &Number) -> Literal {
    match value.as_i64() {
        Some(value) => Literal::Integer(value),
        None => Literal::Float(value.as_f64().unwrap_or(f64::NAN)),
    }
}

/// Converts a value that states its type, such as `{"duration": "5m"}`.
fn typed_to_token(
    object: &Map<String, Value>,
    budget: &mut PatternBudget,
) -> Result<Token, ParameterError> {
    let mut entries = object.iter();
    let (Some((kind, value)), None) = (entries.next(), entries.next()) else {
        return Err(ParameterError::NotOneEntry);
    };

    let literal = match (kind.as_str(), value) {
        ("ident" | "identifier", Value::String(name)) => return Ok(Token::Quoted(name.clone())),
        ("regex", Value::String(text)) => return Ok(Token::Pattern(budget.compile(text)?)),
        ("string", Value::String(text)) => Literal::Text(text.clone()),
        ("float" | "number", Value::Number(value)) => {
            Literal::Float(value.as_f64().unwrap_or(f64::NAN))
        }
        ("int" | "integer", Value::Number(value)) if value.is_i64() => number_literal(value),
        ("duration", Value::Number(value)) if value.is_i64() => {
            Literal::Duration(value.as_i64().unwrap_or_default())
        }
        ("duration", Value::String(text)) => match duration::parse(text) {
            Some(ns) => Literal::Duration(ns),
            None => return Err(ParameterError::InvalidDuration(text.clone())),
        },
        _ => return Err(ParameterError::WrongType { kind: kind.clone(), value: value.clone() }),
    };
    Ok(Token::Value(literal))
}
