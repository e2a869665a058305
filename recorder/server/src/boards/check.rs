//! Finds the errors that spoil one panel. The server still shows such a board, so that the panel can be corrected there.

use std::sync::Arc;

use tidewire_query::{QueryError, check_sql, parameter_names};
use tidewire_yaml::{Content, Node, Problems, Source, Value, read, suggest};

use super::parse::{describe, parse};
use super::values::text;

/// What the page substitutes in SQL besides variables.
const PLACEHOLDERS: [&str; 3] = ["$from", "$to", "$step"];

/// Returns the number of charts, or all errors.
pub fn check(source: &Arc<Source>) -> Result<usize, String> {
    let board = parse(source)?;
    let variables: Vec<_> = board.variables.iter().map(|it| format!("${}", it.name)).collect();
    let variables: Vec<_> = variables.iter().map(String::as_str).collect();
    let root = read(source, Content::Value).map_err(describe)?;
    let mut problems = Problems::default();
    charts(&root, &variables, &mut problems);
    if problems.is_empty() { Ok(board.panels.len()) } else { Err(describe(problems.into_vec())) }
}

/// Visits the charts and series in a node of a board that parses.
fn charts(node: &Node, variables: &[&str], problems: &mut Problems) {
    if let Value::List(items) = &node.value {
        return items.iter().for_each(|item| charts(item, variables, problems));
    }
    for (key, node) in problems.map(node, "a chart").iter().flat_map(|it| &it.entries) {
        match &*key.text {
            "charts" | "series" => charts(node, variables, problems),
            "sql" => sql(node, variables, problems),
            // Without variables, `$` is an ordinary character.
            "tags" if !variables.is_empty() => tags(node, variables, problems),
            _ => {}
        }
    }
}

fn tags(node: &Node, variables: &[&str], problems: &mut Problems) {
    let is_name = |it: &str| !it.is_empty() && it.chars().all(|c| c.is_alphanumeric() || c == '_');
    for (_, node) in problems.map(node, "`tags`").iter().flat_map(|it| &it.entries) {
        let value = text(node, "a tag", problems).unwrap_or_default();
        if value.strip_prefix('$').is_some_and(is_name) {
            declared(&value, node, variables, problems);
        }
    }
}

fn sql(node: &Node, variables: &[&str], problems: &mut Problems) {
    let sql = text(node, "`sql`", problems).unwrap_or_default();
    // A panel also shows statements other than SELECT, such as SHOW TABLES.
    if let Err(QueryError::Syntax { message, hint, .. }) = check_sql(&sql) {
        let remedy = hint.unwrap_or_else(|| "correct the statement".to_owned());
        return problems.add(&node.span, format!("SQL syntax error: {message}"), remedy);
    }
    let known = [variables, &PLACEHOLDERS].concat();
    for name in parameter_names(&sql).unwrap_or_default() {
        declared(&format!("${name}"), node, &known, problems);
    }
}

fn declared(name: &str, node: &Node, known: &[&str], problems: &mut Problems) {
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
            assert_eq!(check(&source(head, chart)), Ok(1), "{chart}");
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
            let error = check(&source).expect_err(chart);
            assert!(error.contains("a.yaml:3:") && error.contains(words), "{error}");
            assert!(parse(&source).is_ok(), "{chart}");
        }
    }
}
