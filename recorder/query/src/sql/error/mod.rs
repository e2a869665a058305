//! Translates DataFusion's errors into ones that a user can act on.

mod debug_text;
mod wording;

use std::io::ErrorKind;

use datafusion::common::SchemaError;
use datafusion::error::DataFusionError;
use datafusion::sql::sqlparser::parser::ParserError;
use tidewire_idl::nearest;
use tidewire_store::StoreError;

use super::{asof, memory};
use crate::error::{QueryError, quote_hint};

impl QueryError {
    pub(crate) fn from_datafusion(
        error: DataFusionError,
        sql: &str,
        topics: &[String],
        memory: usize,
    ) -> Self {
        match unwrap(error) {
            // The exhausted resource is memory, unless it is the limit on spill files.
            DataFusionError::ResourcesExhausted(what) if what.contains("disk space") => {
                Self::Plan(no_disk(&what))
            }
            DataFusionError::ResourcesExhausted(_) => Self::Plan(no_memory(memory)),
            DataFusionError::IoError(error) if error.kind() == ErrorKind::StorageFull => {
                Self::Plan(no_disk(&error.to_string()))
            }
            DataFusionError::SQL(error, _) => syntax(&error, sql, topics),
            DataFusionError::SchemaError(error, _) => schema(*error),
            DataFusionError::External(error) => match error.downcast::<QueryError>() {
                Ok(error) => with_quote_hint(*error, sql, topics),
                Err(error) => match error.downcast::<StoreError>() {
                    // This is temporary.
                    Ok(source)
                        if matches!(
                            *source,
                            StoreError::Unlent { .. } | StoreError::GroupUnavailable { .. }
                        ) =>
                    {
                        Self::of_cluster(*source)
                    }
                    Ok(source) if matches!(*source, StoreError::Io { .. }) => {
                        Self::unreadable(*source)
                    }
                    Ok(error) => Self::Plan(error.to_string()),
                    Err(error) => Self::Plan(error.to_string()),
                },
            },
            other => Self::Plan(wording::readable(&other.strip_backtrace())),
        }
    }
}

fn no_memory(limit: usize) -> String {
    format!(
        "the statement needs more than the {} MiB of memory it may take\n  hint: select fewer \
         columns or a shorter time, group in SQL, or allow more (`--memory`); rows that need no \
         sorting or joining take little memory with `--format csv` or json",
        limit >> 20
    )
}

fn no_disk(what: &str) -> String {
    format!(
        "no space for the statement's temporary files in {}: {what}\n  hint: free some space there \
         or set TMPDIR to a folder on a larger disk",
        memory::spill_directory().display()
    )
}

/// Strips context and diagnostics from an error.
fn unwrap(error: DataFusionError) -> DataFusionError {
    match error {
        DataFusionError::Context(_, inner) | DataFusionError::Diagnostic(_, inner) => {
            unwrap(*inner)
        }
        DataFusionError::Collection(mut errors) if !errors.is_empty() => unwrap(errors.remove(0)),
        DataFusionError::ArrowError(inner, _) => match *inner {
            datafusion::arrow::error::ArrowError::ExternalError(error) => {
                match error.downcast::<DataFusionError>() {
                    Ok(error) => unwrap(*error),
                    Err(error) => DataFusionError::External(error),
                }
            }
            other => DataFusionError::ArrowError(Box::new(other), None),
        },
        DataFusionError::Shared(inner) => match std::sync::Arc::try_unwrap(inner) {
            Ok(inner) => unwrap(inner),
            Err(shared) => match shared.find_root() {
                DataFusionError::ResourcesExhausted(what) => {
                    DataFusionError::ResourcesExhausted(what.clone())
                }
                DataFusionError::External(error) => match error.downcast_ref() {
                    Some(StoreError::GroupUnavailable { group, what }) => {
                        let (group, what) = (group.clone(), what.clone());
                        DataFusionError::External(
                            StoreError::GroupUnavailable { group, what }.into(),
                        )
                    }
                    Some(StoreError::Io { path, doing, source }) => {
                        let source = std::io::Error::new(source.kind(), source.to_string());
                        let copy = StoreError::Io { path: path.clone(), doing, source };
                        DataFusionError::External(copy.into())
                    }
                    _ => DataFusionError::Execution(error.to_string()),
                },
                root => DataFusionError::Execution(root.to_string()),
            },
        },
        other => other,
    }
}

/// A name such as `plant/2nd` without its quotes is the likelier cause of a syntax error than what our own hint says.
fn with_quote_hint(mut error: QueryError, sql: &str, topics: &[String]) -> QueryError {
    if let QueryError::Syntax { hint, .. } = &mut error {
        *hint = quote_hint(sql, topics).or(hint.take());
    }
    error
}

fn syntax(error: &ParserError, sql: &str, topics: &[String]) -> QueryError {
    let text = match error {
        ParserError::TokenizerError(text) | ParserError::ParserError(text) => text.clone(),
        ParserError::RecursionLimitExceeded => "the statement is nested too deeply".into(),
    };
    let (message, line, column) = match text.rfind(" at Line: ") {
        Some(at) => {
            let mut numbers = text[at..]
                .split(|c: char| !c.is_ascii_digit())
                .filter_map(|digits| digits.parse::<u64>().ok());
            let line = numbers.next().unwrap_or(0);
            (text[..at].to_owned(), line, numbers.next().unwrap_or(0))
        }
        None => (text.clone(), 0, 0),
    };
    // The parser prints the debug text of this token.
    let message = if message.starts_with("No infix parser for token") {
        format!("the operator {} is not supported", word_at(sql, line, column))
    } else {
        message
    };
    let asof = || message.contains("MATCH_CONDITION").then(|| asof::USAGE.to_owned());
    let hint = quote_hint(sql, topics).or_else(asof);
    QueryError::Syntax { message, line, column, hint }
}

/// The letters or the signs that begin at a position, which counts from 1.
fn word_at(sql: &str, line: u64, column: u64) -> String {
    let line = sql.split('\n').nth(line.saturating_sub(1) as usize).unwrap_or_default();
    let mut rest = line.chars().skip(column.saturating_sub(1) as usize).peekable();
    let is_word = rest.peek().is_some_and(|first| first.is_alphanumeric());
    rest.take_while(|it| !it.is_whitespace() && it.is_alphanumeric() == is_word).collect()
}

fn schema(error: SchemaError) -> QueryError {
    match error {
        SchemaError::FieldNotFound { field, valid_fields } => {
            let mut known: Vec<String> =
                valid_fields.iter().map(|c| debug_text::remove(&c.name)).collect();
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
