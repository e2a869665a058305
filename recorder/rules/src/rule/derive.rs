//! `derive: {power: voltage * current}`

use tidewire_influxql::{Calculation, Value as Cell};
use tidewire_table::{TIME, Value};
use tidewire_yaml::Problems;

use super::{Action, RuleSource, Step, other, pairs, text};
use crate::rows::{MixedColumn, Rows, RuleRef};

#[derive(Clone, Debug)]
struct Derive(Vec<(String, Calculation)>);

pub(super) fn read(given: &RuleSource<'_>, problems: &mut Problems) -> Option<Action> {
    let mut fields = Vec::new();
    let named = pairs(given.node, "`derive`", problems);
    if named.is_empty() {
        problems.add(
            &given.node.span,
            "`derive` has no field",
            "write `{power: voltage * current}`",
        );
    }
    for (name, node) in named {
        if name.is_empty() || name == TIME {
            problems.add(
                &node.span,
                format!("`{name}` is not a valid field name"),
                "give it another name",
            );
        }
        let Some(text) = text(&node, "an expression", problems) else { continue };
        match Calculation::parse(&text) {
            Ok(calculation) => fields.push((name, calculation)),
            Err(error) => {
                let remedy =
                    error.help.unwrap_or_else(|| "write it as in SELECT: `a * b / 2`".into());
                problems.add(&node.place(error.line, error.column, 1), error.message, remedy);
            }
        }
    }
    other(Derive(fields))
}

impl Step for Derive {
    fn apply(&mut self, _: RuleRef, rows: &mut Rows) -> usize {
        let mut changed = vec![false; rows.len()];
        for (name, calculation) in &self.0 {
            let series = rows.table.series.read().clone();
            let named: Vec<_> = calculation.names().iter().map(|name| rows.named(name)).collect();
            let (mut output, mut values) = (MixedColumn::default(), vec![Cell::Null; named.len()]);
            for (row, changed) in changed.iter_mut().enumerate() {
                for (value, named) in values.iter_mut().zip(&named) {
                    *value = named.get(&series, rows.series[row], row).map_or(Cell::Null, cell);
                }
                let value = match calculation.value(&values) {
                    Cell::Float(value) => Value::Float(value),
                    Cell::Integer(value) => Value::Integer(value),
                    Cell::Unsigned(value) => Value::Unsigned(value),
                    Cell::Boolean(value) => Value::Boolean(value),
                    Cell::Text(text) => {
                        output.put(row, Value::Text(&text));
                        *changed = true;
                        continue;
                    }
                    Cell::Null | Cell::Time(_) => continue,
                };
                output.put(row, value);
                *changed = true;
            }
            rows.overwrite(name, output.end(rows.len()), &[]);
        }
        changed.iter().filter(|it| **it).count()
    }

    fn fresh_copy(&self) -> Box<dyn Step> {
        Box::new(self.clone())
    }
}

fn cell(value: Value<'_>) -> Cell {
    match value {
        Value::Float(value) => Cell::Float(value),
        Value::Integer(value) => Cell::Integer(value),
        Value::Unsigned(value) => Cell::Unsigned(value),
        Value::Boolean(value) => Cell::Boolean(value),
        Value::Text(text) => text.into(),
    }
}
