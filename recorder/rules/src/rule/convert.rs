//! `convert: {from: °F, to: °C}`, or `{factor: …, offset: …}`

use std::sync::Arc;

use tidewire_table::{Cells, Column, Kind, Values};
use tidewire_yaml::{Problems, suggest};

use super::{Action, Names, RuleSource, Step, number, other, text};
use crate::quality::QualifiedFields;
use crate::rows::{Rows, RuleRef};
use crate::unit::{self, ConversionError, Linear};

#[derive(Clone, Debug)]
struct Convert {
    fields: Names,
    by: Linear,
    to: Option<String>,
}

pub(super) fn read(given: &RuleSource<'_>, problems: &mut Problems) -> Option<Action> {
    let known = ["from", "to", "factor", "offset"];
    let fields = problems.fields(given.node, "`convert`", &known)?;
    let by = match (fields.get("from"), fields.get("to")) {
        (Some(from), Some(to)) => {
            let (one, other) = (text(from, "`from`", problems)?, text(to, "`to`", problems)?);
            match unit::conversion(&one, &other) {
                Ok(by) => by,
                Err(unfit) => {
                    let none = |name| format!("there is no unit `{name}`");
                    let (node, name, what) = match unfit {
                        ConversionError::From => (from, &one, none(&one)),
                        ConversionError::To => (to, &other, none(&other)),
                        ConversionError::Differ(a, b) => {
                            (to, &other, format!("`{one}` is of {a}, and `{other}` of {b}"))
                        }
                    };
                    let names = unit::names(Some(&one));
                    problems.add(&node.span, what, suggest::remedy(name, &names));
                    return None;
                }
            }
        }
        (None, None) if !fields.entries.is_empty() => {
            let mut part = |name: &str, usual| {
                fields
                    .get(name)
                    .map_or(Some(usual), |node| number(node, &format!("`{name}`"), problems))
            };
            Linear::new(part("factor", 1.0)?, part("offset", 0.0)?)
        }
        _ => {
            let remedy = "write `{from: °F, to: °C}`, or `{factor: 0.1, offset: -40}`";
            problems.add(&given.node.span, "`convert` needs two units", remedy);
            return None;
        }
    };
    let to = fields.get("to").and_then(|to| text(to, "`to`", problems));
    other(Convert { fields: given.fields.clone(), by, to })
}

impl Step for Convert {
    fn apply(&mut self, _: RuleRef, rows: &mut Rows) -> usize {
        let mut changed = vec![false; rows.len()];
        let mut output = Vec::new();
        let qualified = QualifiedFields::of(rows);
        for (index, (column, cells)) in rows.columns.iter().enumerate() {
            if !self.fields.matches(qualified.owner(&column.name).unwrap_or(&column.name)) {
                continue;
            }
            let by = |value: f64| self.by.of(value);
            let values: Vec<f64> = match &cells.values {
                Values::Float(values) => values.iter().map(|value| by(*value)).collect(),
                Values::Integer(values) => values.iter().map(|value| by(*value as f64)).collect(),
                Values::Unsigned(values) => values.iter().map(|value| by(*value as f64)).collect(),
                Values::Boolean(_) | Values::Text(_) => continue,
            };
            changed.iter_mut().enumerate().for_each(|(row, it)| *it |= cells.has(row));
            let cells = Cells { values: Values::Float(values), valid: cells.valid.clone() };
            output.push((column.kind, index, column.name.clone(), cells));
        }
        // Converted integers merge into the float column, and their own column is removed.
        output.sort_by_key(|(kind, index, ..)| (*kind != Kind::Float, std::cmp::Reverse(*index)));
        for (_, index, name, cells) in output {
            rows.replace(index, Column { name, kind: Kind::Float }, Arc::new(cells));
        }
        changed.iter().filter(|it| **it).count()
    }

    fn fresh_copy(&self) -> Box<dyn Step> {
        Box::new(self.clone())
    }

    fn unit(&self, field: &str) -> Option<Option<&str>> {
        self.fields.matches(field).then_some(self.to.as_deref())
    }
}
