//! A request as clients of InfluxDB 2 send it.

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
    pub(crate) given: Json,
    /// The time of `now()`, if the client sets it.
    pub(crate) now: Option<i64>,
    pub(crate) dialect: Dialect,
}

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

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Annotation {
    Datatype,
    Group,
    Default,
}

#[derive(Deserialize)]
struct Body {
    query: Option<String>,
    #[serde(rename = "type")]
    kind: Option<String>,
    #[serde(rename = "extern")]
    given: Option<Json>,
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
    /// A plain query, as sent with the content type `application/vnd.flux`. The result has no annotations.
    pub fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), ..Self::default() }
    }

    /// Parses the JSON that clients send.
    ///
    /// # Errors
    /// [`FluxError::Request`] describes the problem.
    pub fn read(json: &[u8]) -> Result<Self, FluxError> {
        let invalid = |text: String| FluxError::Request(text);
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
            // Go clients send the year 1 for an unset time.
            Some(now) => match now.parse::<jiff::Timestamp>() {
                Ok(time) => i64::try_from(time.as_nanosecond()).ok(),
                Err(error) => return Err(invalid(format!("`now` is not a time: {error}"))),
            },
            None => None,
        };
        let requested = body.dialect.unwrap_or_default();
        let delimiter = requested.delimiter.filter(|delimiter| !delimiter.is_empty());
        let delimiter = delimiter.unwrap_or_else(|| ",".to_owned());
        let mut letters = delimiter.chars();
        let (Some(delimiter), None) = (letters.next(), letters.next()) else {
            return Err(invalid(format!("the delimiter {delimiter:?} is not one character")));
        };
        if matches!(delimiter, '"' | '\r' | '\n' | '\u{fffd}') {
            return Err(invalid(format!("{delimiter:?} cannot separate columns")));
        }
        let dialect = Dialect {
            header: requested.header.unwrap_or(true),
            delimiter,
            annotations: requested.annotations.unwrap_or_default(),
        };
        Ok(Self { text, given: body.given.unwrap_or_default(), now, dialect })
    }

    pub fn text(&self) -> &str {
        &self.text
    }
}
