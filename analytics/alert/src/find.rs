//! Turns the rows of a query result into findings, one per alert.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::alert::{Labels, NAME, SUMMARY};
use crate::condition::Condition;
use crate::hold::Evidence;
use crate::notification::Place;
use crate::result::{Kind, ResultSet};
use crate::rules::{Missing, Rule};
use crate::template::text;

/// Limits the alerts of one rule: more are of no use to an operator.
pub(crate) const MAX_ALERTS_PER_RULE: usize = 1_000;

/// The labels, annotations and values of a matching row.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub labels: Labels,
    pub annotations: Labels,
    pub values: Map<String, Value>,
    #[serde(default)]
    pub place: Place,
    /// The evaluation whose query has returned it.
    #[serde(default)]
    pub met_at: i64,
    /// If it is [held](crate::hold), the first evaluation that has missed it.
    #[serde(default)]
    pub missed_at: Option<i64>,
}

/// The rows that meet the rule's condition. Of rows with equal labels the first is kept.
pub(crate) fn find(rule: &Rule, result: &ResultSet) -> Result<Vec<Finding>, String> {
    if result.rows.is_empty() && rule.missing == Missing::Fire {
        return Ok(vec![no_data(rule)]);
    }
    // An InfluxQL result without rows has no columns either.
    if result.columns.is_empty() {
        return Ok(Vec::new());
    }
    let by = label_columns(rule, result)?;
    let condition = rule.when.as_deref().map(|when| {
        Condition::new(when, "result", &result.columns)
            .map_err(|error| filter_error(&error, result))
    });
    let condition = condition.transpose()?;
    let mut found = BTreeMap::new();
    for row in &result.rows {
        if let Some(condition) = &condition
            && !condition
                .holds(row)
                .map_err(|error| format!("`when` cannot be evaluated: {error}"))?
        {
            continue;
        }
        let labels = labels(rule, result, &by, row);
        found.entry(labels.clone()).or_insert_with(|| finding(rule, result, &by, row, labels));
        if found.len() > MAX_ALERTS_PER_RULE {
            return Err(format!(
                "more than {MAX_ALERTS_PER_RULE} alerts at once; group the rows in the query"
            ));
        }
    }
    Ok(found.into_values().collect())
}

/// What the rows of a result say about the alerts with their labels, should those not meet the condition.
pub(crate) fn evidence(rule: &Rule, result: &ResultSet) -> BTreeMap<Labels, Evidence> {
    let by = label_columns(rule, result).unwrap_or_default();
    let tested: Vec<usize> = rule.words_of_when().filter_map(|word| result.column(word)).collect();
    let mut evidence = BTreeMap::new();
    for row in &result.rows {
        let labels = labels(rule, result, &by, row);
        if tested.iter().any(|at| row[*at].is_null()) {
            evidence.entry(labels).or_insert(Evidence::Null);
        } else if !by.is_empty() {
            // A row without labels sums up a table, and says nothing of a series that has left it.
            evidence.insert(labels, Evidence::Healthy);
        }
    }
    evidence
}

/// The columns that become labels, and so identify an alert.
fn label_columns(rule: &Rule, result: &ResultSet) -> Result<Vec<usize>, String> {
    if rule.by.is_empty() {
        let texts =
            result.columns.iter().enumerate().filter(|(_, column)| column.kind == Kind::Text);
        return Ok(texts.map(|(at, _)| at).collect());
    }
    let named = rule.by.iter().map(|name| {
        let missing = || format!("`by` names `{name}`; the result has {}", result.names());
        result.column(name).ok_or_else(missing)
    });
    named.collect()
}

fn filter_error(error: &tidewire_filter::FilterError, result: &ResultSet) -> String {
    let what = match error.diagnostic() {
        Some(wrong) => match &wrong.help {
            Some(help) => format!("{}; {help}", wrong.message),
            None => wrong.message.clone(),
        },
        None => error.to_string(),
    };
    let plain = |name: &str| name.chars().all(|c| c.is_alphanumeric() || c == '_');
    match result.columns.iter().find(|column| !plain(&column.name)) {
        Some(odd) => {
            format!("`when`: {what}; give a column a plain name with `{} AS name`", odd.name)
        }
        None => format!("`when`: {what}"),
    }
}

/// The rule's labels, those of the row, and the rule's name.
fn labels(rule: &Rule, result: &ResultSet, by: &[usize], row: &[Value]) -> Labels {
    let mut labels = rule.labels.clone();
    for &at in by {
        if let Some(text) = label_value(&row[at]) {
            labels.insert(label(&result.columns[at].name), text);
        }
    }
    labels.insert(NAME.to_owned(), rule.name.clone());
    labels
}

/// Alertmanager treats an empty label as absent.
pub(crate) fn label_value(value: &Value) -> Option<String> {
    let text = text(value, None);
    (!value.is_null() && !text.is_empty()).then_some(text)
}

/// Turns a column's name into a valid label name.
pub(crate) fn label(name: &str) -> String {
    let fits = |c: char| if c.is_ascii_alphanumeric() { c } else { '_' };
    let first = name.starts_with(|c: char| c.is_ascii_digit()).then_some('_');
    first.into_iter().chain(name.chars().map(fits)).collect()
}

fn finding(
    rule: &Rule,
    result: &ResultSet,
    by: &[usize],
    row: &[Value],
    labels: Labels,
) -> Finding {
    let value = |name: &str| match result.column(name) {
        Some(at) => Some(row[at].clone()),
        None => labels.get(name).cloned().map(Value::String),
    };
    let others = result.columns.iter().zip(row).enumerate().filter(|(at, _)| !by.contains(at));
    let values: Map<String, Value> =
        others.map(|(_, (column, value))| (column.name.clone(), value.clone())).collect();
    let mut annotations: Labels =
        rule.annotations.iter().map(|(name, text)| (name.clone(), text.fill(value))).collect();
    let summary = match &rule.text {
        Some(text) => text.fill(value),
        None => {
            let text_parts =
                values.iter().map(|(name, value)| format!("{name} = {}", text(value, None)));
            [rule.name.clone()].into_iter().chain(text_parts).collect::<Vec<_>>().join(", ")
        }
    };
    annotations.insert(SUMMARY.to_owned(), summary);
    let names: Vec<String> = by.iter().filter_map(|at| label_value(&row[*at])).collect();
    Finding {
        labels,
        annotations,
        values,
        place: Place { machine: names.join(" "), ..Place::default() },
        ..Finding::default()
    }
}

/// The first placeholder in the rule's templates that has no value.
pub(crate) fn unknown<'r>(rule: &'r Rule, result: &ResultSet) -> Option<&'r str> {
    let texts = rule.text.iter().chain(rule.annotations.iter().map(|(_, text)| text));
    let mut names = texts.flat_map(|text| text.names());
    names.find(|name| result.column(name).is_none() && !rule.labels.contains_key(*name))
}

/// The finding for a query that returns no rows.
fn no_data(rule: &Rule) -> Finding {
    let mut labels = rule.labels.clone();
    labels.insert(NAME.to_owned(), rule.name.clone());
    let summary = format!("{}: its query returns no rows", rule.name);
    let annotations = Labels::from([(SUMMARY.to_owned(), summary)]);
    Finding { labels, annotations, ..Finding::default() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::Rules;
    use crate::result::Column;

    fn result(rows: &[Value]) -> ResultSet {
        let column = |name: &str, kind| Column { name: name.into(), kind };
        ResultSet {
            columns: vec![
                column("point", Kind::Text),
                column("a.unit", Kind::Text),
                column("celsius", Kind::Number),
                column("id", Kind::Integer),
            ],
            rows: rows.iter().map(|row| row.as_array().unwrap().clone()).collect(),
        }
    }

    fn found(rule: &str, result: &ResultSet) -> Result<Vec<Finding>, String> {
        let text = format!("alerts: {{hot: {{query: SELECT 1, {rule}}}}}");
        let rules = Rules::parse("r.yaml", &text).unwrap_or_else(|error| panic!("{error}"));
        find(&rules.rules[0], result)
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
    fn no_rows_are_an_alert_where_the_rule_says_so() {
        assert_eq!(found("missing: ignore", &result(&[])), Ok(vec![]));
        let missing = found("missing: fire, when: celsius > 3", &result(&[])).unwrap();
        assert_eq!(missing[0].annotations[SUMMARY], "hot: its query returns no rows");
        assert_eq!(found("when: celsius > 3", &ResultSet::default()), Ok(vec![]));
    }
}
