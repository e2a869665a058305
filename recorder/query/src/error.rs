//! What can go wrong with a query, and what to do about it.

use std::path::PathBuf;

use tidewire_idl::nearest;
use tidewire_store::StoreError;

/// Why a query gave no table.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    /// The recording could not be opened or read.
    #[error("recording {dir}: {source}")]
    Store {
        /// The recording's directory.
        dir: PathBuf,
        /// What the store said.
        source: StoreError,
    },
    /// The text is not SQL.
    #[error("SQL syntax error{}: {message}{}", place(.line, .column), remedy(.hint))]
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
    /// `FROM` names no recorded topic.
    #[error("no topic \"{name}\" in this recording{}; it has {}", meant(.nearest), listed(.known))]
    UnknownTable {
        /// The name as written.
        name: String,
        /// The closest recorded topic.
        nearest: Option<String>,
        /// All recorded topics.
        known: Vec<String>,
    },
    /// An expression names no column of the tables in use.
    #[error("no column \"{name}\"{}; there are {}", meant(.nearest), listed(.known))]
    UnknownColumn {
        /// The name as written.
        name: String,
        /// The closest column.
        nearest: Option<String>,
        /// All columns in scope.
        known: Vec<String>,
    },
    /// The statement would change something; a recording is only read here.
    #[error(
        "a recording is only read: SELECT, SHOW TABLES, DESCRIBE and EXPLAIN work, {0} does not"
    )]
    ReadOnly(String),
    /// The text is not InfluxQL.
    #[error("InfluxQL syntax error at {0}")]
    InfluxQl(tidewire_influxql::ParseError),
    /// The statement is well formed but cannot be planned or run.
    #[error("{0}")]
    Plan(String),
    /// The query runtime could not start.
    #[error("cannot start the query threads: {0}")]
    Runtime(std::io::Error),
    /// Writing the result failed.
    #[error("cannot write the result: {0}")]
    Write(#[from] std::io::Error),
}

fn place(line: &u64, column: &u64) -> String {
    match (line, column) {
        (0, 0) => String::new(),
        (line, column) => format!(" at line {line}, column {column}"),
    }
}

fn remedy(hint: &Option<String>) -> String {
    hint.as_ref().map(|h| format!("\n  hint: {h}")).unwrap_or_default()
}

fn meant(nearest: &Option<String>) -> String {
    nearest.as_ref().map(|n| format!(" (did you mean \"{n}\"?)")).unwrap_or_default()
}

fn listed(names: &[String]) -> String {
    const SHOWN: usize = 24;
    if names.is_empty() {
        return "none".into();
    }
    let mut text =
        names.iter().take(SHOWN).map(|n| format!("\"{n}\"")).collect::<Vec<_>>().join(", ");
    if names.len() > SHOWN {
        text.push_str(&format!(" and {} more", names.len() - SHOWN));
    }
    text
}

/// What a statement does, by its first word.
pub(crate) fn verb(statement: &str) -> String {
    statement.split_whitespace().next().unwrap_or("it").to_uppercase()
}

impl QueryError {
    /// The task of a query ended without a result, which only a panic can cause.
    pub(crate) fn task_died() -> Self {
        Self::Plan("the query stopped without a result; see the log".into())
    }

    /// Some of the answer is missing.
    pub(crate) fn damaged(what: &[String]) -> Self {
        let all = what.join("\n  ");
        // What other recorders have is not damaged, and each says where it is.
        Self::Plan(match what.iter().all(|what| what.contains("on other recorders")) {
            true => format!("missing in the answer: {all}"),
            false => format!(
                "damaged, and missing in the answer: {all}\n  hint: `tidewire verify` says what to do"
            ),
        })
    }

    pub(crate) fn unknown_table(name: &str, mut known: Vec<String>) -> Self {
        known.sort();
        let nearest = nearest(name, known.iter().map(String::as_str)).map(str::to_owned);
        Self::UnknownTable { name: name.to_owned(), nearest, known }
    }
}

/// The usual slip: a topic such as `plant/vibration` without its double quotes.
pub(crate) fn quote_hint(sql: &str, topics: &[String]) -> Option<String> {
    let plain = |t: &str| t.chars().all(|c| c.is_alphanumeric() || c == '_');
    topics
        .iter()
        .filter(|t| !plain(t))
        .find(|t| sql.contains(t.as_str()) && !sql.contains(&format!("\"{t}\"")))
        .map(|t| format!("quote the topic's name: \"{t}\""))
}
