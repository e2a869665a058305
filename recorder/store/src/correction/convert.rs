//! Changes the type of a field, or merges one field into another.
//!
//! Both move values into one column. That is refused if a value has no equal in the new type, or if
//! a row would get two different values. The windows of rollups that have such values are built
//! again.

use std::ops::RangeInclusive;

use tidewire_table::cast::{cast_to_scalar, cast_to_text};
use tidewire_table::{Cells, Kind, TableName, TableView, Value, timestamp_text};

use super::edit::TableEdit;
use super::plan::{CorrectionPlan, RollupEffect, each_row};
use super::request::Action;
use crate::base::StoreError;
use crate::rows::Tables;

const ALL_TIMES: RangeInclusive<i64> = i64::MIN..=i64::MAX;

/// What devices send in place of a number that they do not have.
const MISSING_TEXTS: [&str; 7] = ["", "-", "nan", "null", "none", "n/a", "na"];

/// An error shows no more of a text than this.
const MAX_SHOWN_CHARS: usize = 40;

/// Plans an [`Action::ConvertFields`] on a snapshot.
pub struct Conversion<'a, 'c> {
    pub tables: &'a Tables,
    pub action: &'c Action,
    pub from: &'c [String],
    pub into: &'c str,
    pub kind: Kind,
}

impl<'c> Conversion<'_, 'c> {
    pub fn add_to(
        &self,
        plan: &mut CorrectionPlan<'c>,
        table: &TableName,
    ) -> Result<(), StoreError> {
        plan.edits.push(TableEdit::new(table, self.action));
        let mut refusal = match self.tables.view(table, &ALL_TIMES)? {
            Some(view) => self.find_loss(&view)?,
            None => None,
        };

        for mut rollup in RollupEffect::all(self.tables, table) {
            plan.edits.push(self.remove_windows(&mut rollup)?);
            if let Some(window) = rollup.lost.iter().max_by_key(|window| window.end) {
                refusal.get_or_insert_with(|| self.expired(window.end));
            }
            plan.rollups.push(rollup);
        }
        if refusal.is_some() {
            plan.lossy_conversion = refusal;
        }
        Ok(())
    }

    /// Looks for a row that would lose a value.
    fn find_loss(&self, view: &TableView) -> Result<Option<StoreError>, StoreError> {
        let is_involved =
            |name: &str| name == self.into || self.from.iter().any(|from| from == name);
        let fields = fields_where(view, is_involved);
        let schema = view.table().schema.read().clone();
        let mut names = fields.iter().map(|field| &view.fields()[*field].name);
        if let Some(name) = names.find(|name| schema.logical_type(name).is_some()) {
            return Ok(Some(StoreError::uncorrectable(
                format!("`{name}` has exact decimals, times or lists, which are not converted"),
                "export the table with a CAST, and import it again",
            )));
        }

        let mut loss = None;
        each_row(view, &view.series_in(&ALL_TIMES), &fields, &ALL_TIMES, |_, key, piece, row| {
            if loss.is_none() {
                let cells = piece.cells[..fields.len()].iter().flatten();
                loss = self.loss_in_row(cells.filter_map(|cells| cells.get(row)), key.time);
            }
        })?;
        Ok(loss)
    }

    fn loss_in_row<'v>(
        &self,
        values: impl Iterator<Item = Value<'v>>,
        time: i64,
    ) -> Option<StoreError> {
        let mut kept = None;
        for value in values {
            let converted = match convert(value, self.kind) {
                Converted::Missing => continue,
                Converted::Impossible => return Some(self.inconvertible(value, time)),
                converted => converted,
            };
            if kept.as_ref().is_some_and(|kept| *kept != converted) {
                return Some(StoreError::uncorrectable(
                    format!(
                        "the row of {} would get two different values for `{}`",
                        timestamp_text(time),
                        self.into
                    ),
                    "delete that row, or write it again with the same value in both fields",
                ));
            }
            kept = Some(converted);
        }
        None
    }

    fn inconvertible(&self, value: Value<'_>, time: i64) -> StoreError {
        let shown: String = cast_to_text(value).chars().take(MAX_SHOWN_CHARS).collect();
        StoreError::uncorrectable(
            format!("the value {shown:?} of {} is no {}", timestamp_text(time), self.kind.name()),
            "delete such rows first, or rename the field so that later rows begin a new one",
        )
    }

    fn expired(&self, until: i64) -> StoreError {
        StoreError::uncorrectable(
            format!(
                "rollups before {} would have to be computed again, but their rows have expired",
                timestamp_text(until)
            ),
            "rename the field instead, so that later rows begin a new one",
        )
    }

    /// Removes the windows of a rollup that have values of the converted fields.
    fn remove_windows(&self, rollup: &mut RollupEffect) -> Result<TableEdit<'c>, StoreError> {
        let mut edit = TableEdit::new(&rollup.table, self.action);
        let Some(view) = self.tables.view(&rollup.table, &ALL_TIMES)? else { return Ok(edit) };
        let counts = fields_where(&view, |name| {
            name.strip_prefix("count_")
                .is_some_and(|field| self.from.iter().any(|from| from == field))
        });

        let mut previous = None;
        each_row(
            &view,
            &view.series_in(&ALL_TIMES),
            &counts,
            &ALL_TIMES,
            |series, key, piece, row| {
                let has_values =
                    piece.cells[..counts.len()].iter().flatten().any(|cells| cells.has(row));
                let start = rollup.window(key.time).start;
                // A window may have several parts.
                if has_values && previous.replace((series, start)) != Some((series, start)) {
                    edit.remove_window(series, start, rollup.every);
                    rollup.rebuild(start);
                }
            },
        )?;
        Ok(edit)
    }
}

fn fields_where(view: &TableView, is_wanted: impl Fn(&str) -> bool) -> Vec<usize> {
    (0..view.fields().len()).filter(|field| is_wanted(&view.fields()[*field].name)).collect()
}

/// Converts a column to a kind. The second part has the values that cannot be converted, if any.
pub fn convert_cells(cells: Cells, kind: Kind) -> (Cells, Option<Cells>) {
    if cells.kind() == kind {
        return (cells, None);
    }

    let mut converted = Cells::new(kind);
    let mut rest = None;
    for row in 0..cells.len() {
        let Some(value) = cells.get(row) else { continue };
        match convert(value, kind) {
            Converted::Value(value) => converted.put(row, value),
            Converted::Text(text) => converted.put(row, Value::Text(&text)),
            Converted::Missing => {}
            Converted::Impossible => {
                rest.get_or_insert_with(|| Cells::new(cells.kind())).put(row, value);
            }
        }
    }
    converted.fill_to(cells.len());
    if let Some(rest) = &mut rest {
        rest.fill_to(cells.len());
    }
    (converted, rest)
}

#[derive(Debug, PartialEq)]
enum Converted {
    /// A number or a boolean.
    Value(Value<'static>),
    Text(String),
    /// The value only says that there is none.
    Missing,
    Impossible,
}

fn convert(value: Value<'_>, kind: Kind) -> Converted {
    match value {
        _ if kind == Kind::Text => Converted::Text(cast_to_text(value)),
        Value::Text(text) if is_missing(text) => Converted::Missing,
        // Not every such number passes through the signed integers that casts work with.
        Value::Unsigned(number) if kind == Kind::Unsigned => {
            Converted::Value(Value::Unsigned(number))
        }
        _ => cast_to_scalar(value, kind).map_or(Converted::Impossible, Converted::Value),
    }
}

fn is_missing(text: &str) -> bool {
    MISSING_TEXTS.iter().any(|missing| text.trim().eq_ignore_ascii_case(missing))
}
