//! Parameters of statements: `?`, `$1` and `$name`.
//!
//! Values are bound as literals in the text. So a prepared statement needs no state, any release can run it, and constants reach scans
//! and rollups as if they had been typed.

use std::collections::HashMap;
use std::fmt::Write;
use std::ops::Range;

use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::arrow::util::display::array_value_to_string;
use datafusion::common::{Result as Planned, ScalarValue, plan_err};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::tokenizer::{Location, Token, Tokenizer};

use crate::error::QueryError;
use crate::source::time_type;

/// `$1000000000` must not allocate that many names.
const MAX_PARAMETERS: usize = 1 << 16;

/// The statement's own limit is lower. This one stops a long value that is used many times.
const MAX_BOUND_BYTES: usize = 16 << 20;

/// The names of a statement's parameters: numbers from 1 on, or names in the order of their first use.
///
/// ```
/// assert_eq!(tidewire_query::parameter_names("SELECT ?, '?', ?")?, ["1", "2"]);
/// assert_eq!(tidewire_query::parameter_names("SELECT $high - $low, $low")?, ["high", "low"]);
/// # Ok::<(), tidewire_query::QueryError>(())
/// ```
///
/// # Errors
/// The statement mixes `?`, `$1` and `$name`.
pub fn parameter_names(sql: &str) -> Result<Vec<String>, QueryError> {
    Ok(Placeholders::of(sql)?.names)
}

/// The statement with the values of one row in place of its parameters. Names match columns by name, and numbers by position.
///
/// # Errors
/// A value is missing, unused, or of a type that SQL has no literal for.
pub fn bind_parameters(sql: &str, values: &RecordBatch) -> Result<String, QueryError> {
    let (all, schema) = (Placeholders::of(sql)?, values.schema());
    let (wanted, given) = (all.names.len(), values.num_columns());
    if given > 0 && values.num_rows() != 1 {
        let rows = values.num_rows();
        return Err(QueryError::Plan(format!("a query takes one row of parameters, not {rows}")));
    }
    let by_name =
        |name: &str| schema.index_of(name).or_else(|_| schema.index_of(&format!("${name}"))).ok();
    // Drivers that know no names send numbers or nothing.
    let has_names = schema.fields().iter().any(|it| it.name().contains(char::is_alphabetic));
    let has_names = has_names && all.names.first().is_some_and(|name| name != "1");
    if !has_names && wanted != given {
        let what = format!("the statement has {wanted} parameters, and {given} values were given");
        return Err(QueryError::Plan(what));
    }
    let literals = all.names.iter().enumerate().map(|(at, name)| {
        let at = if has_names { by_name(name) } else { Some(at) };
        let at =
            at.ok_or_else(|| QueryError::Plan(format!("the parameter ${name} has no value")))?;
        literal(values.column(at), 0).map_err(|error| {
            QueryError::Plan(format!("the parameter ${name} cannot be bound: {}", error.message()))
        })
    });
    all.replace(sql, &literals.collect::<Result<Vec<_>, _>>()?)
}

/// The statement with `$1`, `$2`, … for its `?`.
pub(crate) fn numbered(sql: &str) -> Result<String, QueryError> {
    let all = Placeholders::of(sql)?;
    all.replace(sql, &Vec::from_iter(all.names.iter().map(|name| format!("${name}"))))
}

#[derive(Default)]
struct Placeholders {
    names: Vec<String>,
    /// The bytes of each, and the index of its name.
    places: Vec<(Range<usize>, usize)>,
}

impl Placeholders {
    fn of(sql: &str) -> Result<Self, QueryError> {
        // The parser reports a text that has no tokens.
        let tokens =
            Tokenizer::new(&GenericDialect, sql).tokenize_with_location().unwrap_or_default();
        let (mut all, mut styles, mut named) = (Self::default(), [false; 3], HashMap::new());
        let (mut chars, mut at) = (sql.char_indices().peekable(), Location::new(1, 1));
        for token in &tokens {
            let Token::Placeholder(text) = &token.token else { continue };
            while at < token.span.start
                && let Some((_, c)) = chars.next()
            {
                at = if c == '\n' {
                    Location::new(at.line + 1, 1)
                } else {
                    Location::new(at.line, at.column + 1)
                };
            }
            let (style, index) = match (&text[1..], text[1..].parse::<usize>()) {
                ("", _) if text == "?" => (0, all.places.len()),
                (_, Ok(number @ 1..=MAX_PARAMETERS)) => (1, number - 1),
                (name, _) if name.starts_with(|c: char| c.is_alphabetic() || c == '_') => {
                    let index = *named.entry(name).or_insert(all.names.len());
                    all.names.extend((index == all.names.len()).then(|| name.to_owned()));
                    (2, index)
                }
                _ => {
                    return Err(QueryError::Plan(format!(
                        "{text} is not a parameter: write ?, $1 or $name"
                    )));
                }
            };
            styles[style] = true;
            all.names.extend((all.names.len()..=index).map(|at| (at + 1).to_string()));
            let start = chars.peek().map_or(sql.len(), |(start, _)| *start);
            all.places.push((start..start + text.len(), index));
        }
        match styles.iter().filter(|is_used| **is_used).count() {
            0 | 1 => Ok(all),
            _ => Err(QueryError::Plan(
                "the statement mixes kinds of parameters: use only one of ?, $1 and $name".into(),
            )),
        }
    }

    fn replace(&self, sql: &str, texts: &[String]) -> Result<String, QueryError> {
        let (mut out, mut done) = (String::new(), 0);
        for (place, index) in &self.places {
            // The spaces keep a value apart from the tokens around it.
            let _ = write!(out, "{} {} ", &sql[done..place.start], texts[*index]);
            done = place.end;
            if out.len() > MAX_BOUND_BYTES {
                return Err(QueryError::Plan(
                    "the statement is too long with its parameters".into(),
                ));
            }
        }
        Ok(out + &sql[done..])
    }
}

fn literal(values: &dyn Array, row: usize) -> Planned<String> {
    let quoted = |text: &str| format!("'{}'", text.replace('\'', "''"));
    let as_type = |ty: &DataType| {
        let exact = CastOptions { safe: false, ..CastOptions::default() };
        ScalarValue::try_from_array(&cast_with_options(&values.slice(row, 1), ty, &exact)?, 0)
    };
    let value = ScalarValue::try_from_array(values, row)?;
    Ok(match values.data_type() {
        _ if value.is_null() => "NULL".into(),
        DataType::Dictionary(_, ty) => return literal(&as_type(ty)?.to_array()?, 0),
        ty if ty.is_integer() || *ty == DataType::Boolean => value.to_string(),
        // With a decimal point, so that a quotient is no integer.
        DataType::Decimal128(_, 1..) => array_value_to_string(values, row)?,
        ty if ty.is_floating() || ty.is_decimal() => match as_type(&DataType::Float64)? {
            ScalarValue::Float64(Some(number)) if number.is_finite() => format!("{number:?}"),
            other => format!("CAST('{other}' AS DOUBLE)"),
        },
        ty if ty.is_string() => quoted(&value.to_string()),
        DataType::Binary
        | DataType::LargeBinary
        | DataType::BinaryView
        | DataType::FixedSizeBinary(_) => {
            let bytes = as_type(&DataType::Binary)?.to_array()?;
            format!("X'{}'", tidewire_text::hex(bytes.as_binary::<i32>().value(0)))
        }
        DataType::Date32 => format!("DATE '{value}'"),
        // A time without a zone is in UTC.
        DataType::Timestamp(..) | DataType::Date64 => {
            format!("arrow_cast({}, {})", as_type(&time_type())?, quoted(&time_type().to_string()))
        }
        DataType::Duration(_) => {
            format!(
                "INTERVAL '{} nanoseconds'",
                as_type(&DataType::Duration(TimeUnit::Nanosecond))?
            )
        }
        _ => match value {
            ScalarValue::IntervalMonthDayNano(Some(it)) => {
                format!(
                    "INTERVAL '{} months {} days {} nanoseconds'",
                    it.months, it.days, it.nanoseconds
                )
            }
            ScalarValue::List(list) => elements(&list.value(0))?,
            ScalarValue::LargeList(list) => elements(&list.value(0))?,
            ScalarValue::FixedSizeList(list) => elements(&list.value(0))?,
            other => {
                return plan_err!(
                    "{} is not a number, string, time, duration or list",
                    other.data_type()
                );
            }
        },
    })
}

fn elements(list: &dyn Array) -> Planned<String> {
    let all = (0..list.len()).map(|row| literal(list, row)).collect::<Planned<Vec<_>>>()?;
    Ok(format!("make_array({})", all.join(", ")))
}
