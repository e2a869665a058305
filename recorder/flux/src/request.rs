//! The body of a query request as clients of InfluxDB 2 send it: the Flux text, variables for it,
//! and the CSV dialect of the answer.

use serde::Deserialize;
use serde_json::Value as Json;

use crate::error::FluxError;

/// A Flux query, and the CSV dialect of its result.
///
/// ```
/// use tidewire_flux::Request;
///
/// let request = Request::read(br#"{"query": "buckets()", "dialect": {"annotations": ["group"]}}"#)?;
/// assert_eq!(request.text(), "buckets()");
/// # Ok::<(), tidewire_flux::FluxError>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct Request {
    pub(crate) text: String,
    /// The `extern` variables, as an AST.
    pub(crate) externs: Json,
    /// The time of `now()`, if the client sets it.
    pub(crate) now: Option<i64>,
    pub(crate) dialect: Dialect,
}

/// How the client wants the CSV of the result.
#[derive(Clone, Debug)]
pub(crate) struct Dialect {
    pub header: bool,
    pub delimiter: char,
    pub annotations: Vec<Annotation>,
}

impl Default for Dialect {
    fn default() -> Self {
        Self { header: true, delimiter: ',', annotations: Vec::new() }
    }
}

/// A row above the header that gives each column's type, whether it is in the group key, or its
/// default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Annotation {
    Datatype,
    Group,
    Default,
}

/// The JSON of a request, before it is validated.
#[derive(Deserialize)]
struct Body {
    query: Option<String>,
    #[serde(rename = "type")]
    kind: Option<String>,
    #[serde(rename = "extern")]
    externs: Option<Json>,
    now: Option<String>,
    dialect: Option<DialectBody>,
}

#[derive(Default, Deserialize)]
struct DialectBody {
    header: Option<bool>,
    delimiter: Option<String>,
    annotations: Option<Vec<Annotation>>,
}

impl Request {
    /// A plain query, as sent with the content type `application/vnd.flux`. The result has no
    /// annotations.
    pub fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), ..Self::default() }
    }

    /// Parses the JSON that clients send.
    ///
    /// # Errors
    /// [`FluxError::Request`] describes the problem.
    pub fn read(json: &[u8]) -> Result<Self, FluxError> {
        let invalid = FluxError::Request;
        let body: Body = serde_json::from_slice(json).map_err(|error| {
            invalid(format!(
                "{error}; send an object such as {{\"query\": \"from(bucket: …)\"}}, or the text alone \
                 with the content type application/vnd.flux"
            ))
        })?;
        if let Some(kind) = body.kind.filter(|kind| !kind.is_empty() && kind != "flux") {
            return Err(invalid(format!("there is no query type `{kind}`; leave `type` out")));
        }
        let text = body.query.filter(|text| !text.is_empty());
        let text = text.ok_or_else(|| invalid("`query` is missing: the Flux query".to_owned()))?;

        let now = match body.now {
            Some(now) => parse_now(&now)?,
            None => None,
        };
        let dialect = body.dialect.unwrap_or_default().validate()?;
        Ok(Self { text, externs: body.externs.unwrap_or_default(), now, dialect })
    }

    /// The Flux text of the query.
    pub fn text(&self) -> &str {
        &self.text
    }
}

/// Returns `None` for a time beyond 64 bits of nanoseconds, since Go clients send the year 1 for an
/// unset time.
fn parse_now(text: &str) -> Result<Option<i64>, FluxError> {
    match text.parse::<jiff::Timestamp>() {
        Ok(time) => Ok(i64::try_from(time.as_nanosecond()).ok()),
        Err(error) => Err(FluxError::Request(format!("`now` is not a time: {error}"))),
    }
}

impl DialectBody {
    fn validate(self) -> Result<Dialect, FluxError> {
        let default = Dialect::default();
        let delimiter = match self.delimiter.as_deref() {
            None | Some("") => default.delimiter,
            Some(text) => parse_delimiter(text)?,
        };
        Ok(Dialect {
            header: self.header.unwrap_or(default.header),
            delimiter,
            annotations: self.annotations.unwrap_or(default.annotations),
        })
    }
}

fn parse_delimiter(text: &str) -> Result<char, FluxError> {
    let Ok(delimiter) = text.parse::<char>() else {
        return Err(FluxError::Request(format!("the delimiter {text:?} is not one character")));
    };
    if matches!(delimiter, '"' | '\r' | '\n' | char::REPLACEMENT_CHARACTER) {
        return Err(FluxError::Request(format!("{delimiter:?} cannot separate columns")));
    }
    Ok(delimiter)
}
