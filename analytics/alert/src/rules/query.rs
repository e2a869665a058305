//! Checks a rule's query and condition while the rules file is read, without a recording.
//!
//! Each check adds what it finds to `problems`, at its position within the YAML `node`.

use tidewire_filter::{Filter, FilterError};
use tidewire_query::QueryError;
use tidewire_yaml::{Node, Problems, Span, suggest};

use crate::anomalies;
use crate::condition::Condition;

/// Checks a filter expression: its syntax, known column names, and for anomalies its types.
pub(super) fn check_condition(
    node: &Node,
    text: &str,
    of_anomalies: bool,
    columns: Option<&[String]>,
    problems: &mut Problems,
) {
    let checked = if of_anomalies {
        Condition::new(text, "anomaly", &anomalies::columns()).map(drop)
    } else if let Some(columns) = columns {
        let names: Vec<&str> = columns.iter().map(String::as_str).collect();
        Filter::check_names(text, &names)
    } else {
        Filter::check_grammar(text)
    };
    let Err(error) = checked else { return };

    let default_remedy = "write a condition such as `celsius > 90 AND point LIKE 'pump%'`";
    match error.diagnostic() {
        Some(report) => {
            let span = node.place(report.line, report.column, report.length);
            let remedy = report.help.clone().unwrap_or_else(|| default_remedy.to_owned());
            problems.add(&span, report.message.clone(), remedy);
        }
        None if matches!(error, FilterError::Parameters { .. }) => {
            problems.add(&node.span, "`when` takes no parameters such as `%0`", default_remedy);
        }
        None => problems.add(&node.span, error.to_string(), default_remedy),
    }
}

/// Checks the syntax of a SQL statement. Returns the result's columns if they are known.
pub(super) fn check_sql(node: &Node, text: &str, problems: &mut Problems) -> Option<Vec<String>> {
    match tidewire_query::check_sql(text) {
        Ok(columns) => columns,
        Err(error) => {
            let remedy = "`tidewire query -d DIR 'SELECT …'` tests a statement";
            report(node, text, &error, remedy, problems);
            None
        }
    }
}

/// Checks that a name is a column of the result, if the columns are known.
pub(super) fn check_column(
    span: &Span,
    name: &str,
    known: Option<&[String]>,
    problems: &mut Problems,
) {
    let Some(known) = known else { return };
    if known.iter().any(|column| column == name) {
        return;
    }

    let known: Vec<&str> = known.iter().map(String::as_str).collect();
    let what = format!("there is no column `{name}`");
    problems.add(span, what, suggest::remedy(name, &known));
}

/// Checks the syntax of an InfluxQL statement.
pub(super) fn check_influxql(node: &Node, text: &str, problems: &mut Problems) {
    if let Err(error) = tidewire_query::check_influxql(text) {
        let remedy = "`tidewire query -d DIR --influxql 'SELECT …'` tests a statement";
        report(node, text, &error, remedy, problems);
    }
}

/// Adds the error of a query. `remedy` applies unless the error has a hint of its own.
fn report(node: &Node, text: &str, error: &QueryError, remedy: &str, problems: &mut Problems) {
    let (line, column, what, hint) = match error {
        // Line 0 means an unexpected end of input, so the position is just after the query.
        QueryError::Syntax { message, line: 0, hint, .. } => {
            let lines = text.trim_end().lines();
            let last_line = lines.clone().last().unwrap_or_default();
            (lines.count(), last_line.chars().count() + 1, message, hint)
        }
        QueryError::Syntax { message, line, column, hint } => {
            (*line as usize, *column as usize, message, hint)
        }
        QueryError::InfluxQl(error) => (error.line, error.column, &error.message, &error.help),
        other => return problems.add(&node.span, other.to_string(), remedy),
    };
    let span = node.place(line.max(1), column.max(1), 1);
    problems.add(&span, what.clone(), hint.clone().unwrap_or_else(|| remedy.to_owned()));
}
