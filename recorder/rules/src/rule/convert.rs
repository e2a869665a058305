//! The rule `convert`, which changes the unit of numeric fields: `{from: °F, to: °C}`, or
//! `{factor: 0.1, offset: -40}`. The results are always floats.

use std::cmp::Reverse;
use std::sync::Arc;

use tidewire_table::{Cells, Column, Kind, Values};
use tidewire_yaml::{Node, Problems, suggest};

use super::yaml::{number_or, parse_text};
use super::{NamePatterns, RowStep, RuleAction, RuleRef, RuleSource, UnitEffect};
use crate::quality::QualifiedFields;
use crate::rows::RuleRows;
use tidewire_csv::unit::{self, ConversionError, LinearConversion};

#[derive(Clone, Debug)]
struct ConvertRule {
    fields: NamePatterns,
    conversion: LinearConversion,
    /// This is `None` for a conversion by factor and offset.
    target_unit: Option<String>,
}

pub(super) fn parse(source: &RuleSource<'_>, problems: &mut Problems) -> Option<RuleAction> {
    let keys = problems.fields(source.node, "`convert`", &["from", "to", "factor", "offset"])?;
    let conversion = match (keys.get("from"), keys.get("to")) {
        (Some(from), Some(to)) => parse_units(from, to, problems)?,
        (None, None) if !keys.entries.is_empty() => {
            let factor = number_or(&keys, "factor", 1.0, problems)?;
            let offset = number_or(&keys, "offset", 0.0, problems)?;
            LinearConversion::new(factor, offset)
        }
        _ => {
            let remedy = "write `{from: °F, to: °C}`, or `{factor: 0.1, offset: -40}`";
            problems.add(&source.node.span, "`convert` needs two units", remedy);
            return None;
        }
    };

    let target_unit = keys.get("to").and_then(|node| parse_text(node, "`to`", problems));
    let rule = ConvertRule { fields: source.field_patterns.clone(), conversion, target_unit };
    Some(RuleAction::Rows(Box::new(rule)))
}

fn parse_units(
    from_node: &Node,
    to_node: &Node,
    problems: &mut Problems,
) -> Option<LinearConversion> {
    let from = parse_text(from_node, "`from`", problems)?;
    let to = parse_text(to_node, "`to`", problems)?;
    let remedy_for = |name: &str| suggest::remedy(name, &unit::suggestions(&from));
    match unit::conversion(&from, &to) {
        Ok(conversion) => return Some(conversion),
        Err(ConversionError::UnknownSource) => {
            problems.add(&from_node.span, format!("there is no unit `{from}`"), remedy_for(&from));
        }
        Err(ConversionError::UnknownTarget) => {
            problems.add(&to_node.span, format!("there is no unit `{to}`"), remedy_for(&to));
        }
        Err(ConversionError::DifferentQuantities(from_quantity, to_quantity)) => {
            let message = format!("`{from}` is of {from_quantity}, and `{to}` of {to_quantity}");
            problems.add(&to_node.span, message, remedy_for(&to));
        }
    }
    None
}

impl ConvertRule {
    /// Returns `None` if the cells are not numbers.
    fn convert(&self, cells: &Cells) -> Option<Cells> {
        let convert = |value: f64| self.conversion.apply(value);
        let floats = match &cells.values {
            Values::Float(values) => values.iter().map(|value| convert(*value)).collect(),
            Values::Integer(values) => values.iter().map(|value| convert(*value as f64)).collect(),
            Values::Unsigned(values) => values.iter().map(|value| convert(*value as f64)).collect(),
            Values::Boolean(_) | Values::Text(_) => return None,
        };
        Some(Cells { values: Values::Float(floats), valid: cells.valid.clone() })
    }
}

impl RowStep for ConvertRule {
    fn apply(&mut self, _: RuleRef, rows: &mut RuleRows) -> usize {
        let qualified = QualifiedFields::find_in(rows);
        let mut changed_rows = vec![false; rows.len()];
        let mut converted = Vec::new();
        for (index, column) in rows.columns.iter().enumerate() {
            // The readings of bad quality in `x_bad` are converted with `x`.
            let field = qualified.owner(column.name()).unwrap_or(column.name());
            if !self.fields.matches(field) {
                continue;
            }
            let Some(cells) = self.convert(&column.cells) else { continue };
            for (row, is_changed) in changed_rows.iter_mut().enumerate() {
                *is_changed |= cells.has(row);
            }
            converted.push((index, cells));
        }

        // Converted integers merge into their field's float column, so that must be replaced first.
        // Merging removes their own column, so going backwards keeps the other indices valid.
        converted.sort_by_key(|(index, _)| {
            (rows.columns[*index].kind() != Kind::Float, Reverse(*index))
        });
        for (index, cells) in converted {
            let name = rows.columns[index].header.name.clone();
            rows.replace_column(index, Column { name, kind: Kind::Float }, Arc::new(cells));
        }
        changed_rows.iter().filter(|is_changed| **is_changed).count()
    }

    fn fresh_copy(&self) -> Box<dyn RowStep> {
        Box::new(self.clone())
    }

    fn effect_on_unit(&self, field: &str) -> UnitEffect<'_> {
        if !self.fields.matches(field) {
            return UnitEffect::Unchanged;
        }
        self.target_unit.as_deref().map_or(UnitEffect::Scaled, UnitEffect::ConvertedTo)
    }
}
