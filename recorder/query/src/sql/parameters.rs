//! Parameters of statements: `?`, `$1` and `$name`.
//!
//! Values are bound as literals in the text. So a prepared statement needs no state, any release
//! can run it, and constants reach scans and rollups as if they had been typed.

use std::collections::{HashMap, HashSet};
use std::fmt::Write;
use std::ops::Range;
use std::str::CharIndices;

use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNano, Schema, TimeUnit};
use datafusion::arrow::util::display::array_value_to_string;
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::tokenizer::{Location, Token, Tokenizer};

use crate::error::QueryError;
use crate::source::time_type;

/// The highest number of a parameter. `$1000000000` must not allocate that many names.
const MAX_PARAMETERS: usize = 1 << 16;

/// Stops a long value that is used many times from filling the memory. The parser's limit on the
/// length of a statement is lower, but applies only afterwards.
const MAX_BOUND_BYTES: usize = 16 << 20;

/// The names of a statement's parameters: numbers from 1 on, or names in the order of their first
/// use.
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

/// The statement with the values of one row in place of its parameters. Names match columns by
/// name, and numbers by position.
///
/// # Errors
/// A value is missing, unused, or of a type that SQL has no literal for.
pub fn bind_parameters(sql: &str, values: &RecordBatch) -> Result<String, QueryError> {
    let placeholders = Placeholders::of(sql)?;
    let wanted = placeholders.names.len();
    let given = values.num_columns();
    if given > 0 && values.num_rows() != 1 {
        let rows = values.num_rows();
        return Err(QueryError::Plan(format!("a query takes one row of parameters, not {rows}")));
    }

    // Drivers that know no names send numbers or nothing in their place.
    let schema = values.schema();
    let values_have_names =
        schema.fields().iter().any(|field| field.name().contains(char::is_alphabetic));
    let binds_by_name = values_have_names && placeholders.are_named();
    if !binds_by_name && wanted != given {
        let message =
            format!("the statement has {wanted} parameters, and {given} values were given");
        return Err(QueryError::Plan(message));
    }

    let mut literals = Vec::new();
    for (position, name) in placeholders.names.iter().enumerate() {
        let column = if binds_by_name { column_named(&schema, name)? } else { position };
        let text = literal(values.column(column), 0).map_err(|error| {
            QueryError::Plan(format!("the parameter ${name} cannot be bound: {}", error.message()))
        })?;
        literals.push(text);
    }
    placeholders.replace(sql, &literals)
}

/// The index of the column that is named as a parameter is, with or without its `$`.
fn column_named(values: &Schema, name: &str) -> Result<usize, QueryError> {
    let column = values.index_of(name).or_else(|_| values.index_of(&format!("${name}")));
    column.map_err(|_| QueryError::Plan(format!("the parameter ${name} has no value")))
}

/// The statement with `$1`, `$2`, … for its `?`.
pub(crate) fn numbered(sql: &str) -> Result<String, QueryError> {
    let placeholders = Placeholders::of(sql)?;
    let texts: Vec<String> = placeholders.names.iter().map(|name| format!("${name}")).collect();
    placeholders.replace(sql, &texts)
}

/// The parameters of a statement, and the places where it uses them.
struct Placeholders {
    names: Vec<String>,
    places: Vec<Placeholder>,
}

/// One use of a parameter.
struct Placeholder {
    bytes: Range<usize>,
    /// An index into [`Placeholders::names`].
    parameter: usize,
}

enum PlaceholderStyle<'a> {
    /// `?`
    Anonymous,
    /// `$1`
    Numbered(usize),
    /// `$name`
    Named(&'a str),
}

impl<'a> PlaceholderStyle<'a> {
    fn parse(text: &'a str) -> Result<Self, QueryError> {
        let name = &text[1..];
        if text == "?" {
            Ok(Self::Anonymous)
        } else if let Ok(number @ 1..=MAX_PARAMETERS) = name.parse() {
            Ok(Self::Numbered(number))
        } else if name.starts_with(|first: char| first.is_alphabetic() || first == '_') {
            Ok(Self::Named(name))
        } else {
            Err(QueryError::Plan(format!("{text} is not a parameter: write ?, $1 or $name")))
        }
    }
}

/// Converts the tokenizer's lines and columns to byte offsets, in one pass over the text.
struct TextCursor<'a> {
    rest: CharIndices<'a>,
    location: Location,
}

impl TextCursor<'_> {
    /// Moves forward to a location, and returns its byte offset.
    fn advance_to(&mut self, target: Location) -> usize {
        while self.location < target
            && let Some((_, character)) = self.rest.next()
        {
            if character == '\n' {
                self.location = Location::new(self.location.line + 1, 1);
            } else {
                self.location.column += 1;
            }
        }
        self.rest.offset()
    }
}

impl Placeholders {
    fn of(sql: &str) -> Result<Self, QueryError> {
        // If the text cannot be tokenized, the parser reports that later.
        let tokens =
            Tokenizer::new(&GenericDialect, sql).tokenize_with_location().unwrap_or_default();
        let mut cursor = TextCursor { rest: sql.char_indices(), location: Location::new(1, 1) };
        let mut names = Vec::new();
        let mut places = Vec::new();
        let mut index_by_name = HashMap::new();
        let mut styles = HashSet::new();

        for token in &tokens {
            let Token::Placeholder(text) = &token.token else { continue };
            let style = PlaceholderStyle::parse(text)?;
            styles.insert(std::mem::discriminant(&style));
            let parameter = match style {
                PlaceholderStyle::Anonymous => places.len(),
                PlaceholderStyle::Numbered(number) => number - 1,
                PlaceholderStyle::Named(name) => {
                    let index = *index_by_name.entry(name).or_insert(names.len());
                    if index == names.len() {
                        names.push(name.to_owned());
                    }
                    index
                }
            };
            // A statement with `$3` also has the parameters 1 and 2, even if it does not use them.
            names.extend((names.len()..=parameter).map(|index| (index + 1).to_string()));

            let start = cursor.advance_to(token.span.start);
            places.push(Placeholder { bytes: start..start + text.len(), parameter });
        }

        if styles.len() > 1 {
            return Err(QueryError::Plan(
                "the statement mixes kinds of parameters: use only one of ?, $1 and $name".into(),
            ));
        }
        Ok(Self { names, places })
    }

    fn are_named(&self) -> bool {
        self.names.first().is_some_and(|name| name != "1")
    }

    /// The statement with a text in each place. `texts` has one for each parameter.
    fn replace(&self, sql: &str, texts: &[String]) -> Result<String, QueryError> {
        let mut replaced = String::new();
        let mut copied_until = 0;
        for Placeholder { bytes, parameter } in &self.places {
            // The spaces keep a value apart from the tokens around it.
            let _ = write!(replaced, "{} {} ", &sql[copied_until..bytes.start], texts[*parameter]);
            copied_until = bytes.end;
            if replaced.len() > MAX_BOUND_BYTES {
                return Err(QueryError::Plan(
                    "the statement is too long with its parameters".into(),
                ));
            }
        }
        Ok(replaced + &sql[copied_until..])
    }
}

/// The SQL text of one value of an array.
fn literal(values: &dyn Array, row: usize) -> Result<String> {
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
        // These have a decimal point, so that a quotient is no integer. Other decimals become
        // floats, which get one.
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
            ScalarValue::IntervalMonthDayNano(Some(interval)) => {
                let IntervalMonthDayNano { months, days, nanoseconds } = interval;
                format!("INTERVAL '{months} months {days} days {nanoseconds} nanoseconds'")
            }
            ScalarValue::List(list) => list_literal(&list.value(0))?,
            ScalarValue::LargeList(list) => list_literal(&list.value(0))?,
            ScalarValue::FixedSizeList(list) => list_literal(&list.value(0))?,
            other => {
                return plan_err!(
                    "{} is not a number, string, time, duration or list",
                    other.data_type()
                );
            }
        },
    })
}

fn list_literal(list: &dyn Array) -> Result<String> {
    let elements = (0..list.len()).map(|row| literal(list, row)).collect::<Result<Vec<_>>>()?;
    Ok(format!("make_array({})", elements.join(", ")))
}
