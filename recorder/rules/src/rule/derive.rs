//! The rule `derive: {power: voltage * current}`, which computes fields from InfluxQL expressions.
//!
//! An expression can read fields and tags, including the fields that were derived before it. A row
//! stays as it is if the result is null, as it is when an input is missing.

use tidewire_influxql::{Calculation, Value as QueryValue};
use tidewire_table::{TIME, Value};
use tidewire_yaml::Problems;

use super::yaml::{parse_pairs, parse_text};
use super::{RowStep, RuleAction, RuleRef, RuleSource};
use crate::cells::MixedColumn;
use crate::rows::RuleRows;

#[derive(Clone, Debug)]
struct DeriveRule {
    /// The name and the expression of each field.
    fields: Vec<(String, Calculation)>,
}

pub(super) fn parse(source: &RuleSource<'_>, problems: &mut Problems) -> Option<RuleAction> {
    let mut fields = Vec::new();
    let definitions = parse_pairs(source.node, "`derive`", problems);
    if definitions.is_empty() {
        problems.add(
            &source.node.span,
            "`derive` has no field",
            "write `{power: voltage * current}`",
        );
    }

    for (name, node) in definitions {
        if name.is_empty() || name == TIME {
            problems.add(
                &node.span,
                format!("`{name}` is not a valid field name"),
                "give it another name",
            );
        }
        let Some(text) = parse_text(&node, "an expression", problems) else { continue };
        match Calculation::parse(&text) {
            Ok(calculation) => fields.push((name, calculation)),
            Err(error) => {
                let remedy =
                    error.help.unwrap_or_else(|| "write it as in SELECT: `a * b / 2`".into());
                problems.add(&node.place(error.line, error.column, 1), error.message, remedy);
            }
        }
    }
    Some(RuleAction::Rows(Box::new(DeriveRule { fields })))
}

impl RowStep for DeriveRule {
    fn apply(&mut self, _: RuleRef, rows: &mut RuleRows) -> usize {
        let mut changed_rows = vec![false; rows.len()];
        for (name, calculation) in &self.fields {
            let results = calculate(calculation, rows, &mut changed_rows);
            rows.overwrite(name, results, &[]);
        }
        changed_rows.iter().filter(|is_changed| **is_changed).count()
    }

    fn fresh_copy(&self) -> Box<dyn RowStep> {
        Box::new(self.clone())
    }
}

/// Evaluates an expression for each row, and marks those with a result in `changed_rows`.
fn calculate(calculation: &Calculation, rows: &RuleRows, changed_rows: &mut [bool]) -> MixedColumn {
    let all_series = rows.table.series.read().clone();
    let lookups: Vec<_> = calculation.names().iter().map(|name| rows.lookup(name)).collect();
    let mut inputs = vec![QueryValue::Null; lookups.len()];
    let mut results = MixedColumn::default();
    for (row, is_changed) in changed_rows.iter_mut().enumerate() {
        for (input, lookup) in inputs.iter_mut().zip(&lookups) {
            let value = lookup.get(&all_series, rows.series[row], row);
            *input = value.map_or(QueryValue::Null, to_query_value);
        }
        if let Some(result) = to_table_value(&calculation.value(&inputs)) {
            results.put(row, result);
            *is_changed = true;
        }
    }
    results
}

fn to_table_value(value: &QueryValue) -> Option<Value<'_>> {
    Some(match value {
        QueryValue::Float(value) => Value::Float(*value),
        QueryValue::Integer(value) => Value::Integer(*value),
        QueryValue::Unsigned(value) => Value::Unsigned(*value),
        QueryValue::Boolean(value) => Value::Boolean(*value),
        QueryValue::Text(text) => Value::Text(text),
        QueryValue::Null | QueryValue::Time(_) => return None,
    })
}

fn to_query_value(value: Value<'_>) -> QueryValue {
    match value {
        Value::Float(value) => QueryValue::Float(value),
        Value::Integer(value) => QueryValue::Integer(value),
        Value::Unsigned(value) => QueryValue::Unsigned(value),
        Value::Boolean(value) => QueryValue::Boolean(value),
        Value::Text(text) => text.into(),
    }
}
