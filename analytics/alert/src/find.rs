//! Turns the rows of a result into *findings*: one for each alert whose condition is met now.
//!
//! A row's *label columns*, its strings unless the rule's `by` names others, identify its alert.
//! The other columns become the alert's values. Whether a finding fires yet is up to `alert_state`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidewire_filter::FilterError;

use crate::alert::{Labels, NAME_LABEL, SUMMARY};
use crate::condition::{Condition, words};
use crate::error::EvaluationError;
use crate::hold::Evidence;
use crate::notification::AlertPlace;
use crate::result::{Column, ColumnKind, ResultSet};
use crate::rules::{MissingPolicy, Rule};
use crate::template::format_value;

/// Limits the alerts of one rule: more are of no use to an operator.
pub(crate) const MAX_ALERTS_PER_RULE: usize = 1_000;

/// The labels, annotations and values of a matching row.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub labels: Labels,
    pub annotations: Labels,
    pub values: Map<String, Value>,
    #[serde(default)]
    pub place: AlertPlace,
    /// The time of the last evaluation whose query has returned the row.
    #[serde(default)]
    pub met_at: i64,
    /// If the alert is [held](crate::hold), that is kept firing because its series has gone quiet,
    /// the time of the first evaluation that has missed it.
    #[serde(default)]
    pub missed_at: Option<i64>,
    /// A hash of the query that has returned the row.
    #[serde(default)]
    pub query: Option<String>,
}

/// The rows that meet the rule's condition, and those of firing alerts that do not meet its
/// `resolve_when` yet. Of rows with equal labels the first is kept.
pub(crate) fn find(
    rule: &Rule,
    result: &ResultSet,
    is_firing: impl Fn(&Labels) -> bool,
) -> Result<Vec<Finding>, EvaluationError> {
    if result.rows.is_empty() && rule.missing == MissingPolicy::Fire {
        return Ok(vec![no_rows(rule)]);
    }
    // An InfluxQL result without rows has no columns either.
    if result.columns.is_empty() {
        return Ok(Vec::new());
    }

    let labelled = label_columns(rule, result)?;
    let compile = |key, text: &Option<String>| {
        text.as_ref().map(|text| compile_condition(key, text, result)).transpose()
    };
    let condition = compile("when", &rule.when)?;
    let recovery = compile("resolve_when", &rule.resolve_when)?;

    let mut found = BTreeMap::new();
    for row in &result.rows {
        let is_met = condition.as_ref().map_or(Ok(true), |condition| condition.holds(row))?;
        if !is_met && recovery.as_ref().map_or(Ok(true), |recovery| recovery.holds(row))? {
            continue;
        }
        let labels = row_labels(rule, result, &labelled, row);
        if !is_met && !is_firing(&labels) {
            continue;
        }
        found
            .entry(labels.clone())
            .or_insert_with(|| finding(rule, result, &labelled, row, labels));
        if found.len() > MAX_ALERTS_PER_RULE {
            return Err(EvaluationError::TooManyAlerts { limit: MAX_ALERTS_PER_RULE });
        }
    }
    Ok(found.into_values().collect())
}

/// What the rows of a result say about the alerts with their labels, should those not meet the
/// condition.
pub(crate) fn evidence(rule: &Rule, result: &ResultSet) -> BTreeMap<Labels, Evidence> {
    let labelled = label_columns(rule, result).unwrap_or_default();
    let tested: Vec<usize> = rule.words_of_when().filter_map(|word| result.column(word)).collect();

    let mut evidence = BTreeMap::new();
    for row in &result.rows {
        let labels = row_labels(rule, result, &labelled, row);
        if tested.iter().any(|index| row[*index].is_null()) {
            evidence.entry(labels).or_insert(Evidence::Null);
        } else if !labelled.is_empty() {
            // A row without labels sums up a table, and says nothing of a series that has left it.
            evidence.insert(labels, Evidence::Healthy);
        }
    }
    evidence
}

/// A column that the condition tests, and that is null for every series, as after a misspelt name
/// in the query.
pub(crate) fn null_column<'r>(rule: &'r Rule, result: &ResultSet) -> Option<&'r str> {
    // An aggregate of no rows has one row of nulls, but no labels.
    if result.rows.is_empty() || label_columns(rule, result).ok()?.is_empty() {
        return None;
    }
    let is_all_null = |index: usize| result.rows.iter().all(|row| row[index].is_null());
    rule.words_of_when().find(|word| result.column(word).is_some_and(is_all_null))
}

/// The columns that become labels, and so identify an alert.
fn label_columns(rule: &Rule, result: &ResultSet) -> Result<Vec<usize>, EvaluationError> {
    if rule.by.is_empty() {
        let texts =
            result.columns.iter().enumerate().filter(|(_, column)| column.kind == ColumnKind::Text);
        return Ok(texts.map(|(index, _)| index).collect());
    }
    let named = rule.by.iter().map(|name| {
        result.column(name).ok_or_else(|| EvaluationError::UnknownLabelColumn {
            name: name.clone(),
            available: result.names(),
        })
    });
    named.collect()
}

fn compile_condition(
    key: &'static str,
    text: &str,
    result: &ResultSet,
) -> Result<Condition, EvaluationError> {
    Condition::new(text, "result", &columns_as_written(text, result)).map_err(|error| {
        EvaluationError::InvalidCondition { key, explanation: explain(&error, result) }
    })
}

/// The columns of a result, with the capitals that a condition gives them.
fn columns_as_written(condition: &str, result: &ResultSet) -> Vec<Column> {
    let mut columns = result.columns.clone();
    for word in words(condition) {
        let Some(index) = result.column(word) else { continue };
        // Beside the column's own name, the word is part of a text, as in `state = 'State'`.
        if words(condition).all(|other| other != columns[index].name) {
            word.clone_into(&mut columns[index].name);
        }
    }
    columns
}

/// Puts an error in a condition on one line, with its remedies.
fn explain(error: &FilterError, result: &ResultSet) -> String {
    let what = match error.diagnostic() {
        Some(diagnostic) => match &diagnostic.help {
            Some(help) => format!("{}; {help}", diagnostic.message),
            None => diagnostic.message.clone(),
        },
        None => error.to_string(),
    };

    // A condition cannot name a column such as `max(celsius)`, which may be what it was meant to
    // do.
    let is_plain = |name: &str| name.chars().all(|c| c.is_alphanumeric() || c == '_');
    match result.columns.iter().find(|column| !is_plain(&column.name)) {
        Some(column) => {
            format!("{what}; give a column a plain name with `{} AS name`", column.name)
        }
        None => what,
    }
}

/// The rule's labels, those of the row, and the rule's name.
fn row_labels(rule: &Rule, result: &ResultSet, labelled: &[usize], row: &[Value]) -> Labels {
    let mut labels = rule.labels.clone();
    for &index in labelled {
        if let Some(text) = label_value(&row[index]) {
            labels.insert(label_name(&result.columns[index].name), text);
        }
    }
    labels.insert(NAME_LABEL.to_owned(), rule.name.clone());
    labels
}

/// The label for a value. `None` if that is null or empty, since Alertmanager treats an empty label
/// as absent.
pub(crate) fn label_value(value: &Value) -> Option<String> {
    let text = format_value(value, None);
    (!value.is_null() && !text.is_empty()).then_some(text)
}

/// Turns any name into one that Prometheus allows for a label: `a.unit` becomes `a_unit`.
pub(crate) fn label_name(name: &str) -> String {
    let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    if name.starts_with(|c: char| c.is_ascii_digit()) { format!("_{name}") } else { name }
}

fn finding(
    rule: &Rule,
    result: &ResultSet,
    labelled: &[usize],
    row: &[Value],
    labels: Labels,
) -> Finding {
    let mut values = Map::new();
    for (index, (column, value)) in result.columns.iter().zip(row).enumerate() {
        if !labelled.contains(&index) {
            values.insert(column.name.clone(), value.clone());
        }
    }

    // A placeholder names a column, or else a label, or else a column without its capitals.
    let look_up = |name: &str| match result.column(name) {
        Some(index) if result.columns[index].name == name || !labels.contains_key(name) => {
            Some(row[index].clone())
        }
        _ => labels.get(name).cloned().map(Value::String),
    };
    let mut annotations: Labels = rule
        .annotations
        .iter()
        .map(|(name, template)| (name.clone(), template.fill(look_up)))
        .collect();
    let summary = match &rule.text {
        Some(template) => template.fill(look_up),
        None => default_summary(rule, &values),
    };
    annotations.insert(SUMMARY.to_owned(), summary);

    let names: Vec<String> =
        labelled.iter().filter_map(|index| label_value(&row[*index])).collect();
    Finding {
        labels,
        annotations,
        values,
        place: AlertPlace { machine: names.join(" "), ..AlertPlace::default() },
        ..Finding::default()
    }
}

/// The rule's name and all values, as in `hot, celsius = 99`.
fn default_summary(rule: &Rule, values: &Map<String, Value>) -> String {
    let mut summary = rule.name.clone();
    for (name, value) in values {
        summary += &format!(", {name} = {}", format_value(value, None));
    }
    summary
}

/// The first placeholder in the rule's templates that has no value.
pub(crate) fn undefined_placeholder<'r>(rule: &'r Rule, result: &ResultSet) -> Option<&'r str> {
    let texts = rule.text.iter().chain(rule.annotations.iter().map(|(_, text)| text));
    let mut names = texts.flat_map(|text| text.names());
    names.find(|name| result.column(name).is_none() && !rule.labels.contains_key(*name))
}

/// The finding for a query that returns no rows.
fn no_rows(rule: &Rule) -> Finding {
    let mut labels = rule.labels.clone();
    labels.insert(NAME_LABEL.to_owned(), rule.name.clone());
    let summary = format!("{}: its query returns no rows", rule.name);
    let annotations = Labels::from([(SUMMARY.to_owned(), summary)]);
    Finding { labels, annotations, ..Finding::default() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::Rules;

    fn result(rows: &[Value]) -> ResultSet {
        let column = |name: &str, kind| Column { name: name.into(), kind };
        ResultSet {
            columns: vec![
                column("point", ColumnKind::Text),
                column("a.unit", ColumnKind::Text),
                column("celsius", ColumnKind::Number),
                column("id", ColumnKind::Integer),
            ],
            rows: rows.iter().map(|row| row.as_array().unwrap().clone()).collect(),
            ..ResultSet::default()
        }
    }

    fn found(rule: &str, result: &ResultSet) -> Result<Vec<Finding>, String> {
        let text = format!("alerts: {{hot: {{query: SELECT 1, {rule}}}}}");
        let rules = Rules::parse("r.yaml", &text).unwrap_or_else(|error| panic!("{error}"));
        find(&rules.rules[0], result, |labels| {
            labels.get("point").is_some_and(|point| point == "firing")
        })
        .map_err(|error| error.to_string())
    }

    #[test]
    fn each_row_that_meets_the_condition_is_an_alert_of_its_own() {
        let result = result(&[
            json!(["p1", "C", 91.0, 1]),
            json!(["p1", "C", 95.0, 2]),
            json!(["p2", null, 99.0, 3]),
            json!(["p3", "C", 20.0, 4]),
        ]);
        let rule = "when: celsius > 90, labels: {severity: page, point: none}, text: '{point} {severity} {id}'";
        let hot = found(rule, &result).unwrap();
        assert_eq!(hot.len(), 2, "{hot:?}");
        let labels = |list: &[(&str, &str)]| -> Labels {
            list.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
        };
        assert_eq!(
            hot[0].labels,
            labels(&[("alertname", "hot"), ("point", "p1"), ("severity", "page"), ("a_unit", "C")])
        );
        assert_eq!(hot[0].annotations[SUMMARY], "p1 page 1");
        assert_eq!(Value::Object(hot[0].values.clone()), json!({"celsius": 91.0, "id": 1}));
        assert_eq!(
            hot[1].labels,
            labels(&[("alertname", "hot"), ("point", "p2"), ("severity", "page")])
        );

        let by_id = found("by: id", &result).unwrap();
        assert_eq!(by_id.len(), 4);
        assert_eq!(by_id[2].labels["id"], "3");
        assert_eq!(
            by_id[2].annotations[SUMMARY],
            "hot, point = p2, a.unit = nothing, celsius = 99"
        );
    }

    #[test]
    fn a_rule_may_keep_the_capitals_that_sql_takes_from_an_alias() {
        let result = result(&[json!(["Point", "C", 91.0, 1]), json!(["p2", "C", 20.0, 2])]);
        let hot = found("when: Celsius > 90, by: ID, text: '{Celsius} C'", &result).unwrap();
        assert_eq!(hot.len(), 1);
        assert_eq!((&*hot[0].labels["id"], &*hot[0].annotations[SUMMARY]), ("1", "91 C"));

        let labelled = found("labels: {Point: north}, text: '{Point} {point}'", &result).unwrap();
        assert!(labelled.iter().any(|found| found.annotations[SUMMARY] == "north p2"));

        // A text in the condition names no column.
        assert_eq!(found("when: point = 'Point'", &result).unwrap().len(), 1);
        assert_eq!(found("when: point = 'Point' AND ID = 1", &result).unwrap().len(), 1);
    }

    #[test]
    fn between_its_two_limits_an_alert_stays_as_it_is() {
        let rule = "when: celsius > 90, resolve_when: celsius < 85";
        let count = |point: &str, celsius: Value| {
            found(rule, &result(&[json!([point, "C", celsius, 1])])).unwrap().len()
        };
        assert_eq!([91, 88, 84].map(|celsius| count("calm", celsius.into())), [1, 0, 0]);
        assert_eq!([91, 88, 84].map(|celsius| count("firing", celsius.into())), [1, 1, 0]);
        assert_eq!(count("firing", Value::Null), 1);
    }

    #[test]
    fn errors_that_only_a_result_shows_are_reported() {
        let one = result(&[json!(["p1", "C", 91.0, 1])]);
        for (rule, words) in [
            ("when: celcius > 1", "did you mean `celsius`?"),
            ("when: unit = 'C'", "`a.unit AS name`"),
            ("by: [pint]", "`by` names `pint`; the result has point, a.unit, celsius, id"),
        ] {
            let message = found(rule, &one).unwrap_err();
            assert!(message.contains(words), "{message}");
        }
        let many: Vec<Value> =
            (0..=MAX_ALERTS_PER_RULE).map(|i| json!([format!("p{i}"), "C", 1.0, 1])).collect();
        assert!(found("when: id = 1", &result(&many)).unwrap_err().contains("group the rows"));
    }

    #[test]
    fn a_tested_column_is_named_if_it_is_null_for_every_series() {
        let null_column_of = |when: &str, result: &ResultSet| {
            let text = format!("alerts: {{hot: {{query: SELECT 1, when: {when}}}}}");
            let rules = Rules::parse("r.yaml", &text).unwrap();
            null_column(&rules.rules[0], result).map(str::to_owned)
        };
        let blank = result(&[json!(["p1", "C", null, 1]), json!(["p2", "C", null, 2])]);
        assert_eq!(null_column_of("id > 0 AND celsius > 90", &blank).as_deref(), Some("celsius"));
        assert_eq!(null_column_of("id > 0", &blank), None);

        let one_value = result(&[json!(["p1", "C", null, 1]), json!(["p2", "C", 20.0, 2])]);
        assert_eq!(null_column_of("celsius > 90", &one_value), None);
        assert_eq!(null_column_of("celsius > 90", &result(&[])), None);
    }

    #[test]
    fn no_rows_are_an_alert_where_the_rule_says_so() {
        assert_eq!(found("missing: ignore", &result(&[])), Ok(vec![]));
        let missing = found("missing: fire, when: celsius > 3", &result(&[])).unwrap();
        assert_eq!(missing[0].annotations[SUMMARY], "hot: its query returns no rows");
        assert_eq!(found("when: celsius > 3", &ResultSet::default()), Ok(vec![]));
    }
}
