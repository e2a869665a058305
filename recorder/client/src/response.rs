//! What a server's response means for the lines that were sent.
//!
//! Lines are given up only if the response says that the lines themselves are wrong. After any
//! other error they are sent again, so that a wrong address or token loses no data.

use std::time::Duration;

use serde::Deserialize;
use tidewire_line::shown;

/// The outcome of sending some lines.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SendOutcome {
    /// The lines are stored, except for those that were refused.
    Accepted(Option<Refusal>),
    /// The lines are too many for one request. This holds the server's message.
    TooLarge(String),
    /// The lines have to be sent again.
    Retry(Retryable),
}

/// What has to be done before the lines are sent again, with the server's message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Prerequisite {
    /// The database has to be created.
    Database(String),
    /// The body has to be sent uncompressed.
    NoCompression(String),
}

/// Lines that the server rejects for good.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Refusal {
    /// The number of refused lines. `None` means all lines of the request.
    pub lines: Option<u64>,
    /// The errors that the response lists.
    pub errors: Vec<LineError>,
    /// All lines of these measurements are refused.
    pub measurements: Vec<String>,
}

/// The server's error for one line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LineError {
    /// The line, from 1, if the server names it. Line feeds in strings count.
    pub line: Option<u64>,
    /// What is wrong, or what to do.
    pub reason: String,
}

impl Refusal {
    /// All lines are refused for one reason.
    pub fn all(reason: String) -> Self {
        Self { errors: vec![LineError { line: None, reason }], ..Self::default() }
    }

    /// How many of the lines that were sent are refused.
    pub fn count_among(&self, sent_lines: u64) -> u64 {
        self.lines.unwrap_or(sent_lines).min(sent_lines)
    }
}

/// Why the server does not accept lines now.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Retryable {
    pub why: String,
    /// The delay that the server asks for in `Retry-After`.
    pub after: Option<Duration>,
}

impl Retryable {
    pub fn new(why: impl Into<String>) -> Self {
        Self { why: why.into(), after: None }
    }
}

/// The status, the body and the relevant headers of an HTTP response.
#[derive(Debug, Default)]
pub(crate) struct HttpReply {
    pub status: u16,
    pub retry_after: Option<String>,
    pub location: Option<String>,
    /// Lines of the request have overwritten each other.
    pub has_overwritten: bool,
    /// The server's warnings, from the header `Tidewire-Notes`.
    pub notes: Option<String>,
    pub body: String,
}

/// The body of an error response. InfluxDB has only the first member.
#[derive(Default, Deserialize)]
struct ErrorBody {
    error: String,
    warning: Option<String>,
    /// Lines that were refused. The others are stored.
    refused: Option<u64>,
    #[serde(default)]
    mistakes: Vec<Place>,
    #[serde(default)]
    measurements: Vec<String>,
}

/// Where in the request an error is, and what it is.
#[derive(Deserialize)]
struct Place {
    line: Option<u64>,
    column: Option<u64>,
    /// The name of the field or other part of the point that is wrong.
    member: Option<String>,
    reason: String,
}

impl HttpReply {
    /// Interprets the response to a write.
    pub fn outcome(self) -> Result<SendOutcome, Prerequisite> {
        let error_body = self.error_body().unwrap_or_default();
        Ok(match self.status {
            204 => SendOutcome::Accepted(None),
            400 | 403 => match error_body.into_refusal() {
                Some(refusal) => SendOutcome::Accepted(Some(refusal)),
                None => SendOutcome::Retry(self.retryable()),
            },
            404 if error_body.error.contains("database not found") => {
                return Err(Prerequisite::Database(self.summary()));
            }
            413 => SendOutcome::TooLarge(self.summary()),
            415 => return Err(Prerequisite::NoCompression(self.summary())),
            _ => SendOutcome::Retry(self.retryable()),
        })
    }

    /// Describes the response as a temporary error, with a remedy.
    pub fn retryable(&self) -> Retryable {
        let message = self.summary();
        let why = match self.status {
            200..=299 => {
                format!("{message}, but Tidewire returns 204: is another program at this address?")
            }
            300..=399 => {
                let location = self.location.as_deref().map_or("another place".into(), shown);
                format!("{message}: redirected to {location}; give that address")
            }
            401 | 403 => format!("{message}; give a token that may write"),
            404 | 405 => format!("{message}; is Tidewire at this address?"),
            _ => message,
        };
        Retryable { why, after: self.retry_after.as_deref().and_then(parse_retry_after) }
    }

    /// What the server finds doubtful about the lines, escaped for display.
    pub fn warning(&self) -> Option<String> {
        match &self.notes {
            Some(notes) => Some(shown(notes.as_str())),
            None => self.error_body()?.warning.as_deref().map(shown),
        }
    }

    fn error_body(&self) -> Option<ErrorBody> {
        serde_json::from_str(&self.body).ok()
    }

    /// The whole error message, escaped for display.
    pub fn reason(&self) -> String {
        match self.error_body() {
            Some(error_body) => error_body.error.lines().map(shown).collect::<Vec<_>>().join("\n"),
            None => self.summary(),
        }
    }

    /// Status and first line of the error, escaped for display.
    pub fn summary(&self) -> String {
        let text = match self.error_body() {
            Some(error_body) => error_body.error,
            None => self.body.clone(),
        };
        let first_line =
            shown(text.lines().find(|line| !line.trim().is_empty()).unwrap_or_default());
        let status = self.status;
        if first_line.is_empty() {
            format!("HTTP {status}")
        } else {
            format!("HTTP {status}: {first_line}")
        }
    }
}

impl ErrorBody {
    /// The lines that the response rejects. Returns `None` if the error concerns the request as a
    /// whole.
    fn into_refusal(self) -> Option<Refusal> {
        let Self { error, refused, mistakes, measurements, .. } = self;
        if refused.is_none() {
            return influxdb_refusal(&error);
        }

        let mut errors: Vec<_> = mistakes.into_iter().map(LineError::from).collect();
        // Only the overall message says why whole measurements are refused.
        if errors.is_empty() || !measurements.is_empty() {
            errors.push(LineError { line: None, reason: error });
        }
        Some(Refusal { lines: refused, errors, measurements })
    }
}

impl From<Place> for LineError {
    fn from(Place { line, column, member, reason }: Place) -> Self {
        let reason = match (column, member) {
            (Some(column), _) => format!("column {column}: {reason}"),
            (None, Some(member)) => format!("`{member}`: {reason}"),
            (None, None) => reason,
        };
        Self { line, reason }
    }
}

/// Reads a refusal from a message of InfluxDB 1, which reports it only as text:
/// `partial write: REASONS dropped=3`, with a line for each reason. Without the words "partial
/// write", it has stored nothing.
fn influxdb_refusal(error: &str) -> Option<Refusal> {
    let is_partial = error.contains("partial write");
    let unparsable = "unable to parse";
    if !is_partial && !error.contains(unparsable) {
        return None;
    }

    let (reasons, dropped) = match error.rsplit_once(" dropped=") {
        Some((reasons, dropped)) => (reasons, dropped.trim().parse::<u64>().unwrap_or(0)),
        None => (error, 0),
    };
    let reasons = reasons.strip_prefix("partial write: ").unwrap_or(reasons);

    // InfluxDB counts as dropped only the lines that it could parse.
    let unparsable_lines = reasons.matches(unparsable).count() as u64;
    let lines = is_partial.then_some(dropped.max(unparsable_lines));
    let errors = reasons.lines().map(|reason| LineError { line: None, reason: reason.into() });
    Some(Refusal { lines, errors: errors.collect(), measurements: Vec::new() })
}

/// The value of `Retry-After`: seconds, or a date.
pub fn parse_retry_after(text: &str) -> Option<Duration> {
    if let Ok(seconds) = text.trim().parse() {
        return Some(Duration::from_secs(seconds));
    }
    let date = jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(text.trim()).ok()?;
    Duration::try_from(date.duration_since(jiff::Timestamp::now())).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(status: u16, body: &str) -> Result<SendOutcome, Prerequisite> {
        HttpReply { status, body: body.into(), ..HttpReply::default() }.outcome()
    }

    fn why(status: u16, body: &str) -> String {
        match outcome(status, body) {
            Ok(SendOutcome::Retry(retryable)) => retryable.why,
            other => panic!("{status} {body}: {other:?}"),
        }
    }

    #[test]
    fn only_lines_that_were_refused_are_given_up() {
        assert_eq!(outcome(204, ""), Ok(SendOutcome::Accepted(None)));
        let refused = |status, body: &str| match outcome(status, body) {
            Ok(SendOutcome::Accepted(Some(refusal))) => refusal,
            other => panic!("{body}: {other:?}"),
        };
        let line_error = |line, reason: &str| LineError { line, reason: reason.into() };
        let answer = r#"{"error": "partial write: …", "stored": 1, "refused": 3, "mistakes": [
            {"line": 2, "column": 7, "reason": "expected a value"},
            {"line": 3, "member": "on", "reason": "the field is of type float"}]}"#;
        let listed = vec![
            line_error(Some(2), "column 7: expected a value"),
            line_error(Some(3), "`on`: the field is of type float"),
        ];
        let some = Refusal { lines: Some(3), errors: listed, measurements: Vec::new() };
        assert_eq!(refused(400, answer), some);
        let answer =
            r#"{"error":"this token may not write \"a\"","refused":2,"measurements":["a"]}"#;
        let forbidden = refused(403, answer);
        assert_eq!((forbidden.lines, &*forbidden.measurements), (Some(2), &["a".to_owned()][..]));
        assert!(why(403, r#"{"error":"this token may only read"}"#).contains("only read"));

        let influxdb = |error: &str| refused(400, &format!("{{\"error\":\"{error}\"}}"));
        let conflict = influxdb("partial write: field type conflict: x dropped=3");
        let listed = vec![line_error(None, "field type conflict: x")];
        assert_eq!((conflict.lines, conflict.errors), (Some(3), listed));
        let one = influxdb("partial write: unable to parse 'a b': missing fields dropped=0");
        assert_eq!(one.lines, Some(1));
        let all = influxdb("unable to parse 'a': x\\nunable to parse 'b': y");
        assert_eq!((all.lines, all.errors.len()), (None, 2));
        for line_error in [r#"{"error":"there is no precision \"x\""}"#, "<html>Bad Request", ""] {
            assert!(why(400, line_error).contains("400"), "{line_error}");
        }
    }

    #[test]
    fn everything_else_is_sent_again_and_says_what_to_do() {
        for (status, body, summary) in [
            (200, "<html>Welcome", "another program"),
            (401, r#"{"error":"no token"}"#, "no token; give a token"),
            (404, r#"{"error":"retention policy not found: \"a\""}"#, "policy not found"),
            (404, "404 page not found", "is Tidewire at this address"),
            (500, "\n\u{1b}[2Jboom\nmore", r"500: \u{1b}[2Jboom"),
            (503, "", "HTTP 503"),
        ] {
            assert!(why(status, body).contains(summary), "{status}: {}", why(status, body));
        }
        let no_database = r#"{"error":"database not found: \"plant\""}"#;
        assert!(matches!(outcome(404, no_database), Err(Prerequisite::Database(_))));
        assert!(matches!(outcome(413, ""), Ok(SendOutcome::TooLarge(_))));
        assert!(matches!(outcome(415, ""), Err(Prerequisite::NoCompression(_))));
        let moved =
            HttpReply { status: 301, location: Some("https://a".into()), ..HttpReply::default() };
        assert!(moved.retryable().why.contains("https://a"));
    }

    #[test]
    fn a_server_says_when_to_come_back() {
        assert_eq!(parse_retry_after("7"), Some(Duration::from_secs(7)));
        let soon = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(100);
        let date = jiff::fmt::rfc2822::DateTimePrinter::new().timestamp_to_rfc9110_string(&soon);
        let left = parse_retry_after(&date.unwrap()).unwrap();
        assert!((90..=100).contains(&left.as_secs()), "{left:?}");
        assert_eq!(parse_retry_after("Wed, 21 Oct 2015 07:28:00 GMT"), None);
        assert_eq!(parse_retry_after("soon"), None);
    }
}
