//! The strict check of a board file: beyond parsing, it finds SQL syntax errors and undeclared
//! variables.
//!
//! Such an error spoils only one panel. The server still shows the board, so that the panel can be
//! corrected there.

use std::sync::Arc;

use tidewire_query::{QueryError, check_sql, parameter_names};
use tidewire_yaml::{Content, Node, Problems, Source, Value, read, suggest};

use super::BoardError;
use super::parse::parse;
use super::values::{is_variable_name, text};

/// What the page substitutes in SQL besides variables.
const PLACEHOLDERS: [&str; 3] = ["$from", "$to", "$step"];

/// Returns the number of charts, or all errors.
pub fn check(source: &Arc<Source>) -> Result<usize, BoardError> {
    let board = parse(source)?;
    let variables: Vec<_> =
        board.variables.iter().map(|variable| format!("${}", variable.name)).collect();
    let variables: Vec<_> = variables.iter().map(String::as_str).collect();

    // A parsed board has no positions for the messages, so the YAML is read again.
    let root = read(source, Content::Value).map_err(BoardError::Invalid)?;
    let mut problems = Problems::default();
    check_charts(&root, &variables, &mut problems);
    if !problems.is_empty() {
        return Err(BoardError::Invalid(problems.into_vec()));
    }
    Ok(board.panels.len())
}

/// Visits the charts and series in a node of a board that parses.
fn check_charts(node: &Node, variables: &[&str], problems: &mut Problems) {
    if let Value::List(items) = &node.value {
        for item in items {
            check_charts(item, variables, problems);
        }
        return;
    }
    let Some(chart) = problems.map(node, "a chart") else { return };
    for (key, node) in &chart.entries {
        match &*key.text {
            "charts" | "series" => check_charts(node, variables, problems),
            "sql" => check_statement(node, variables, problems),
            // Without variables, `$` is an ordinary character.
            "tags" if !variables.is_empty() => check_tags(node, variables, problems),
            _ => {}
        }
    }
}

fn check_tags(node: &Node, variables: &[&str], problems: &mut Problems) {
    let Some(tags) = problems.map(node, "`tags`") else { return };
    for (_, node) in &tags.entries {
        let value = text(node, "a tag", problems).unwrap_or_default();
        if value.strip_prefix('$').is_some_and(is_variable_name) {
            check_declared(&value, node, variables, problems);
        }
    }
}

fn check_statement(node: &Node, variables: &[&str], problems: &mut Problems) {
    let sql = text(node, "`sql`", problems).unwrap_or_default();
    // Only syntax errors count, since a panel also shows statements other than SELECT, such as SHOW
    // TABLES.
    if let Err(QueryError::Syntax { message, hint, .. }) = check_sql(&sql) {
        let remedy = hint.unwrap_or_else(|| "correct the statement".to_owned());
        problems.add(&node.span, format!("SQL syntax error: {message}"), remedy);
        return;
    }
    let known = [variables, &PLACEHOLDERS].concat();
    for name in parameter_names(&sql).unwrap_or_default() {
        check_declared(&format!("${name}"), node, &known, problems);
    }
}

fn check_declared(name: &str, node: &Node, known: &[&str], problems: &mut Problems) {
    if !known.contains(&name) {
        let remedy = format!("{}; or declare it under `variables:`", suggest::remedy(name, known));
        problems.add(&node.span, format!("the board has no variable `{name}`"), remedy);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUMP: &str = "variables: [{name: pump, table: t, tag: point}]";

    fn source(head: &str, chart: &str) -> Arc<Source> {
        Source::new("a.yaml", &format!("{head}\ncharts:\n  - {chart}"))
    }

    #[test]
    fn placeholders_and_literal_dollars_pass() {
        let sql = "sql: SELECT date_bin($step, time), '$x' FROM t WHERE time BETWEEN $from AND $to AND point = $pump";
        for (head, chart) in [
            (PUMP, sql),
            (PUMP, "sql: SHOW TABLES"),
            (PUMP, "{table: t, fields: f, tags: {point: $pump, currency: $}}"),
            ("", "{table: t, fields: f, tags: {point: $x}}"),
        ] {
            assert_eq!(
                check(&source(head, chart)).map_err(|error| error.to_string()),
                Ok(1),
                "{chart}"
            );
        }
    }

    #[test]
    fn errors_in_a_panel_have_their_line() {
        for (chart, words) in [
            ("{table: t, fields: f, tags: {point: $pmup}}", "did you mean `$pump`"),
            ("[{table: t, fields: f, tags: {point: $pmup}}]", "no variable `$pmup`"),
            ("series: [{table: t, fields: f, tags: {point: $pmup}}]", "no variable `$pmup`"),
            ("sql: SELECT $pmup", "no variable `$pmup`"),
            ("sql: SELEC 1", "SQL syntax error"),
            ("sql: SELECT max(a FROM t", "SQL syntax error"),
        ] {
            let source = source(PUMP, chart);
            let error = check(&source).expect_err(chart).to_string();
            assert!(error.contains("a.yaml:3:") && error.contains(words), "{error}");
            assert!(parse(&source).is_ok(), "{chart}");
        }
    }
}
