//! Static checks of queries and conditions, made before a recording exists.

use tidewire_filter::{Filter, FilterError};
use tidewire_query::{QueryError, check_influxql, check_sql};
use tidewire_yaml::{Node, Problems, Span, suggest};

use crate::anomalies;
use crate::condition::Condition;

/// Checks a filter expression: its syntax, known column names, and for anomalies its types.
pub(super) fn condition(
    node: &Node,
    text: &str,
    of_anomalies: bool,
    columns: Option<&[String]>,
    problems: &mut Problems,
) {
    let names = columns.map(|columns| columns.iter().map(String::as_str).collect::<Vec<_>>());
    let checked = match names {
        _ if of_anomalies => Condition::new(text, "anomaly", &anomalies::columns()).map(drop),
        Some(names) => Filter::check_names(text, &names),
        None => Filter::check_grammar(text),
    };
    let Err(error) = checked else { return };
    let usual = "write a condition such as `celsius > 90 AND point LIKE 'pump%'`";
    match error.diagnostic() {
        Some(report) => {
            let span = node.place(report.line, report.column, report.length);
            let remedy = report.help.clone().unwrap_or_else(|| usual.to_owned());
            problems.add(&span, report.message.clone(), remedy);
        }
        None if matches!(error, FilterError::Parameters { .. }) => {
            problems.add(&node.span, "`when` takes no parameters such as `%0`", usual);
        }
        None => problems.add(&node.span, error.to_string(), usual),
    }
}

/// Checks the syntax of a SQL statement. Returns the result's columns if they are known.
pub(super) fn sql(node: &Node, text: &str, problems: &mut Problems) -> Option<Vec<String>> {
    match check_sql(text) {
        Ok(columns) => columns,
        Err(error) => {
            let remedy = "`tidewire query -d DIR 'SELECT …'` tests a statement";
            report(node, text, &error, remedy, problems);
            None
        }
    }
}

/// Checks that a name is a column of the result, if the columns are known.
pub(super) fn column(span: &Span, name: &str, known: Option<&[String]>, problems: &mut Problems) {
    let Some(known) = known.filter(|known| known.iter().all(|column| column != name)) else {
        return;
    };
    let known: Vec<&str> = known.iter().map(String::as_str).collect();
    let what = format!("there is no column `{name}`");
    problems.add(span, what, suggest::remedy(name, &known));
}

/// Checks the syntax of an InfluxQL statement.
pub(super) fn influxql(node: &Node, text: &str, problems: &mut Problems) {
    if let Err(error) = check_influxql(text) {
        let remedy = "`tidewire query -d DIR --influxql 'SELECT …'` tests a statement";
        report(node, text, &error, remedy, problems);
    }
}

fn report(node: &Node, text: &str, error: &QueryError, remedy: &str, problems: &mut Problems) {
    let (line, column, what, hint) = match error {
        // Unexpected end of input.
        QueryError::Syntax { message, line: 0, hint, .. } => {
            let last = text.trim_end().lines().last().unwrap_or_default().chars().count();
            (text.trim_end().lines().count().max(1), last + 1, message, hint)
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
