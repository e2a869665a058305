//! [`QueryError`], and the hints that its messages give the user.

use std::path::{Path, PathBuf};

use tidewire_idl::nearest;
use tidewire_qos::fnmatch::has_wildcard;
use tidewire_store::StoreError;

/// Why a query failed.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    /// The recording could not be opened or read.
    #[error("{}{source}", recording_prefix(.dir, .source))]
    Store { dir: PathBuf, source: StoreError },
    /// The text is not SQL.
    #[error("SQL syntax error{}: {message}{}", position(.line, .column), hint_line(.hint))]
    Syntax {
        /// What the parser expected and found.
        message: String,
        /// Line from 1; 0 when the text ended too early.
        line: u64,
        /// Column from 1; 0 when the text ended too early.
        column: u64,
        /// A remedy, when one is likely.
        hint: Option<String>,
    },
    /// `FROM` names no topic or table of the recording.
    #[error("{} \"{name}\" in this recording{}; it has {}", nothing_named(.name), suggestion(.nearest), listed(.known))]
    UnknownTable {
        name: String,
        /// The closest recorded topic.
        nearest: Option<String>,
        /// All recorded topics.
        known: Vec<String>,
    },
    /// An expression names no column of the tables in use.
    #[error("no column \"{name}\"{}; there are {}", suggestion(.nearest), listed(.known))]
    UnknownColumn { name: String, nearest: Option<String>, known: Vec<String> },
    /// The statement would modify the recording.
    #[error(
        "a recording is read-only: SELECT, SHOW TABLES, DESCRIBE and EXPLAIN work, {0} does not{hint}",
        hint = change_hint(.0)
    )]
    ReadOnly(String),
    #[error("InfluxQL syntax error at {0}")]
    InfluxQl(tidewire_influxql::ParseError),
    /// The statement is well formed but cannot be planned or run.
    #[error("{0}")]
    Plan(String),
    #[error("cannot start the query threads: {0}")]
    Runtime(std::io::Error),
    #[error("cannot write the result: {0}")]
    Write(#[from] std::io::Error),
}

/// Names the recording before a store's error, unless the error is about another place.
fn recording_prefix(dir: &Path, source: &StoreError) -> String {
    match source {
        StoreError::GroupUnavailable { .. } => String::new(),
        _ if dir.as_os_str().is_empty() => String::new(),
        _ => format!("recording {}: ", dir.display()),
    }
}

fn position(line: &u64, column: &u64) -> String {
    match (line, column) {
        (0, 0) => String::new(),
        (line, column) => format!(" at line {line}, column {column}"),
    }
}

fn hint_line(hint: &Option<String>) -> String {
    hint.as_ref().map(|hint| format!("\n  hint: {hint}")).unwrap_or_default()
}

fn nothing_named(name: &str) -> &'static str {
    if has_wildcard(name) { "no topic matches" } else { "no topic or table" }
}

fn suggestion(nearest: &Option<String>) -> String {
    nearest.as_ref().map(|name| format!(" (did you mean \"{name}\"?)")).unwrap_or_default()
}

fn listed(names: &[String]) -> String {
    const MAX_LISTED_NAMES: usize = 24;
    if names.is_empty() {
        return "none".into();
    }
    let mut text = names
        .iter()
        .take(MAX_LISTED_NAMES)
        .map(|name| format!("\"{name}\""))
        .collect::<Vec<_>>()
        .join(", ");
    if names.len() > MAX_LISTED_NAMES {
        text.push_str(&format!(" and {} more", names.len() - MAX_LISTED_NAMES));
    }
    text
}

/// The first word of a statement in upper case, for messages such as "DROP does not work".
pub(crate) fn verb(statement: &str) -> String {
    statement.split_whitespace().next().unwrap_or("it").to_uppercase()
}

impl QueryError {
    /// The task of a query ended without a result, which only a panic can cause.
    pub(crate) fn task_died() -> Self {
        Self::Plan("the query stopped without a result; see the log".into())
    }

    /// Other recorders cannot serve their data now.
    pub(crate) fn of_cluster(source: StoreError) -> Self {
        Self::Store { dir: "of the cluster".into(), source }
    }

    /// A file or an object cannot be read, which is no fault of the statement. The error names it.
    pub(crate) fn unreadable(source: StoreError) -> Self {
        Self::Store { dir: PathBuf::new(), source }
    }

    pub(crate) fn unknown_table(name: &str, mut known: Vec<String>) -> Self {
        known.sort();
        let nearest = nearest(name, known.iter().map(String::as_str)).map(str::to_owned);
        Self::UnknownTable { name: name.to_owned(), nearest, known }
    }
}

/// What a query has left out of its result.
#[derive(Clone, Debug, Default)]
pub(crate) struct MissingData {
    /// A message for each part that is damaged or unavailable.
    pub reports: Vec<String>,
    /// Whether any part is damaged, and not merely on other recorders.
    pub has_damage: bool,
}

impl MissingData {
    /// Fails with an error that lists the reports, if there are any.
    pub fn require_none(&self) -> Result<(), QueryError> {
        if self.reports.is_empty() {
            return Ok(());
        }
        let listed = self.reports.join("\n  ");
        if !self.has_damage {
            return Err(QueryError::Plan(format!("missing in the result: {listed}")));
        }
        Err(QueryError::Plan(format!(
            "damaged, and missing in the result: {listed}\n  hint: `tidewire verify` says what to do"
        )))
    }
}

/// A hint for a common error: a name such as `plant/vibration` without double quotes.
pub(crate) fn quote_hint(sql: &str, topics: &[String]) -> Option<String> {
    let needs_quotes = |topic: &str| !topic.chars().all(|c| c.is_alphanumeric() || c == '_');
    let is_unquoted = |topic: &str| sql.contains(topic) && !sql.contains(&format!("\"{topic}\""));
    let topic = topics.iter().find(|topic| needs_quotes(topic) && is_unquoted(topic))?;
    Some(format!("quote the topic's name: \"{topic}\""))
}

/// Says where the statements go that a server does accept.
fn change_hint(verb: &str) -> &'static str {
    if ["DELETE", "UPDATE", "ALTER"].iter().any(|known| verb.starts_with(known)) {
        return "\n  hint: to correct history, send the statement to a server with POST /query, as \
                `tidewire query --server URL` does";
    }
    if verb.starts_with("DROP") {
        return "\n  hint: to drop a table, send InfluxQL's `DROP MEASUREMENT name` to a server with \
                POST /query";
    }
    ""
}
