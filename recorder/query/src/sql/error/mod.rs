//! Translates DataFusion's errors into ones that a user can act on.
//!
//! An error is first stripped of its wrappers. Our own errors, which travel through DataFusion as
//! `External`, get their type back. Syntax errors get a position, and unknown columns a suggestion.
//! `wording` rewrites the text of the rest.

pub(super) mod debug_text;
mod wording;

use std::error::Error;
use std::io::{self, ErrorKind};
use std::sync::Arc;

use datafusion::arrow::error::ArrowError;
use datafusion::common::SchemaError;
use datafusion::error::DataFusionError;
use datafusion::sql::sqlparser::parser::ParserError;
use datafusion::sql::sqlparser::tokenizer::Location;
use tidewire_idl::nearest;
use tidewire_store::StoreError;

use super::{asof, memory};
use crate::error::{QueryError, quote_hint};

impl QueryError {
    /// The statement, the names of the visible tables and the memory limit in bytes serve for
    /// hints.
    pub(crate) fn from_datafusion(
        error: DataFusionError,
        sql: &str,
        tables: &[String],
        memory_limit: usize,
    ) -> Self {
        match root_cause(error) {
            // The exhausted resource is memory, unless it is the limit on spill files.
            DataFusionError::ResourcesExhausted(what) if what.contains("disk space") => {
                Self::Plan(out_of_disk_message(&what))
            }
            DataFusionError::ResourcesExhausted(_) => {
                Self::Plan(out_of_memory_message(memory_limit))
            }
            DataFusionError::IoError(error) if error.kind() == ErrorKind::StorageFull => {
                Self::Plan(out_of_disk_message(&error.to_string()))
            }
            error if is_out_of_files(&error) => Self::Plan(out_of_files_message()),
            DataFusionError::SQL(error, _) => syntax_error(&error, sql, tables),
            DataFusionError::SchemaError(error, _) => schema_error(*error),
            DataFusionError::External(error) => external_error(error, sql, tables),
            other => Self::Plan(wording::readable(&other.strip_backtrace())),
        }
    }
}

/// Recovers an error that our own code has passed through DataFusion.
fn external_error(error: Box<dyn Error + Send + Sync>, sql: &str, tables: &[String]) -> QueryError {
    let error = match error.downcast::<QueryError>() {
        Ok(error) => return with_quote_hint(*error, sql, tables),
        Err(other) => other,
    };
    let error = match error.downcast::<StoreError>() {
        Ok(error) => *error,
        Err(other) => return QueryError::Plan(other.to_string()),
    };
    match error {
        // These are temporary states of a cluster, and no fault of the statement.
        StoreError::Unlent { .. } | StoreError::GroupUnavailable { .. } => {
            QueryError::of_cluster(error)
        }
        StoreError::Io { .. } => QueryError::unreadable(error),
        _ => QueryError::Plan(error.to_string()),
    }
}

fn out_of_memory_message(limit: usize) -> String {
    format!(
        "the statement needs more than the {} MiB of memory it may take\n  hint: select fewer \
         columns or a shorter time, group in SQL, or allow more (`--memory`); rows that need no \
         sorting or joining take little memory with `--format csv` or json",
        limit >> 20
    )
}

fn out_of_disk_message(what: &str) -> String {
    format!(
        "no space for the statement's temporary files in {}: {what}\n  hint: free some space there \
         or set TMPDIR to a folder on a larger disk",
        memory::spill_directory().display()
    )
}

/// A spill file is opened twice. Both errors lose their number, so only their text tells.
fn is_out_of_files(error: &DataFusionError) -> bool {
    const CAUSE: &str = "Too many open files";
    match error {
        DataFusionError::IoError(error) => error.to_string().starts_with(CAUSE),
        DataFusionError::Execution(text) => {
            text.contains("Failed to create partition file") && text.contains(CAUSE)
        }
        _ => false,
    }
}

fn out_of_files_message() -> String {
    format!(
        "too many open files for the statement's temporary files in {}\n  hint: raise the limit \
         of open files (`ulimit -SHn`, or LimitNOFILE= in the service), or allow more memory \
         (`--memory`)",
        memory::spill_directory().display()
    )
}

/// Strips context and diagnostics from an error.
fn root_cause(error: DataFusionError) -> DataFusionError {
    match error {
        DataFusionError::Context(_, inner) | DataFusionError::Diagnostic(_, inner) => {
            root_cause(*inner)
        }
        DataFusionError::Collection(mut errors) if !errors.is_empty() => {
            root_cause(errors.remove(0))
        }
        DataFusionError::ArrowError(inner, _) => match *inner {
            ArrowError::ExternalError(error) => match error.downcast::<DataFusionError>() {
                Ok(error) => root_cause(*error),
                Err(error) => DataFusionError::External(error),
            },
            other => DataFusionError::ArrowError(Box::new(other), None),
        },
        DataFusionError::Shared(inner) => match Arc::try_unwrap(inner) {
            Ok(inner) => root_cause(inner),
            Err(shared) => copy_of(shared.find_root()),
        },
        other => other,
    }
}

/// Copies an error that has other owners, since errors cannot be cloned. An exhausted resource, an
/// I/O error and some errors of the store keep their type, and the others only their text.
fn copy_of(error: &DataFusionError) -> DataFusionError {
    match error {
        DataFusionError::ResourcesExhausted(what) => {
            DataFusionError::ResourcesExhausted(what.clone())
        }
        DataFusionError::IoError(error) => {
            DataFusionError::IoError(io::Error::new(error.kind(), error.to_string()))
        }
        DataFusionError::External(error) => {
            match error.downcast_ref().and_then(copy_of_store_error) {
                Some(copy) => DataFusionError::External(copy.into()),
                None => DataFusionError::Execution(error.to_string()),
            }
        }
        other => DataFusionError::Execution(other.to_string()),
    }
}

fn copy_of_store_error(error: &StoreError) -> Option<StoreError> {
    match error {
        StoreError::GroupUnavailable { group, what } => {
            Some(StoreError::GroupUnavailable { group: group.clone(), what: what.clone() })
        }
        StoreError::Io { path, doing, source } => {
            let source = std::io::Error::new(source.kind(), source.to_string());
            Some(StoreError::Io { path: path.clone(), doing, source })
        }
        _ => None,
    }
}

/// A name such as `plant/2nd` without its quotes is the likelier cause of a syntax error than what
/// our own hint says.
fn with_quote_hint(mut error: QueryError, sql: &str, tables: &[String]) -> QueryError {
    if let QueryError::Syntax { hint, .. } = &mut error {
        *hint = quote_hint(sql, tables).or(hint.take());
    }
    error
}

fn syntax_error(error: &ParserError, sql: &str, tables: &[String]) -> QueryError {
    let text = match error {
        ParserError::TokenizerError(text) | ParserError::ParserError(text) => text.clone(),
        ParserError::RecursionLimitExceeded => "the statement is nested too deeply".into(),
    };
    let (message, Location { line, column }) = split_location(&text);
    // The parser's own message would show the token as Rust's debug text.
    let message = if message.starts_with("No infix parser for token") {
        format!("the operator {} is not supported", word_at(sql, line, column))
    } else {
        message.to_owned()
    };
    let asof_hint = || message.contains("MATCH_CONDITION").then(|| asof::USAGE.to_owned());
    let hint = quote_hint(sql, tables).or_else(asof_hint);
    QueryError::Syntax { message, line, column, hint }
}

/// The parser reports a position only as text: `… at Line: 1, Column: 8`. Without that, line and
/// column are 0.
fn split_location(text: &str) -> (&str, Location) {
    let (message, position) = text.rsplit_once(" at Line: ").unwrap_or((text, ""));
    let mut numbers = position
        .split(|character: char| !character.is_ascii_digit())
        .filter_map(|digits| digits.parse().ok());
    let line = numbers.next().unwrap_or(0);
    let column = numbers.next().unwrap_or(0);
    (message, Location { line, column })
}

/// The letters or the signs that begin at a position, which counts from 1.
fn word_at(sql: &str, line: u64, column: u64) -> String {
    let line = sql.split('\n').nth(line.saturating_sub(1) as usize).unwrap_or_default();
    let mut rest = line.chars().skip(column.saturating_sub(1) as usize).peekable();
    let is_word = rest.peek().is_some_and(|first| first.is_alphanumeric());
    rest.take_while(|next| !next.is_whitespace() && next.is_alphanumeric() == is_word).collect()
}

fn schema_error(error: SchemaError) -> QueryError {
    match error {
        SchemaError::FieldNotFound { field, valid_fields } => {
            let mut known: Vec<String> =
                valid_fields.iter().map(|column| debug_text::remove(&column.name)).collect();
            known.dedup();
            // `a.b` of an unknown relation `a` may well be meant as the flat column "a.b".
            let name = match &field.relation {
                Some(relation) => format!("{}.{}", relation.table(), field.name),
                None => field.name.clone(),
            };
            let nearest = nearest(&name, known.iter().map(String::as_str))
                .or_else(|| nearest(&field.name, known.iter().map(String::as_str)))
                .map(str::to_owned);
            QueryError::UnknownColumn { name, nearest, known }
        }
        SchemaError::AmbiguousReference { field } => QueryError::Plan(format!(
            "column \"{}\" is in more than one table: write it with its table's name or alias",
            field.name
        )),
        other => QueryError::Plan(wording::readable(&other.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    /// Checks the error as its only owner gets it, and as one of several threads does.
    #[track_caller]
    fn assert_remedy(failure: impl Fn() -> DataFusionError, remedy: &str) {
        let of_other_thread = Arc::new(failure());
        for error in [failure(), DataFusionError::Shared(of_other_thread.clone())] {
            let message = QueryError::from_datafusion(error, "", &[], 0).to_string();
            assert!(message.contains(remedy), "{message}");
        }
    }

    #[test]
    fn a_spill_that_fails_names_a_remedy() {
        let cause = io::Error::from(Errno::MFILE);
        let first_open = format!("{cause} at path \"spill\"");
        let second_open = format!("Failed to create partition file at \"spill\": {cause:?}");

        assert_remedy(|| io::Error::other(first_open.clone()).into(), "LimitNOFILE");
        assert_remedy(|| DataFusionError::Execution(second_open.clone()), "LimitNOFILE");
        assert_remedy(|| DataFusionError::IoError(Errno::NOSPC.into()), "set TMPDIR");
    }
}
