//! Runs a script on each row of a table.
//!
//! Each variable that the script uses without declaring it is *bound* to a part of the row. It is
//! filled before the run, and compared with its old value afterwards. The differences are
//! collected, and applied to the columns once all rows have run.

use std::sync::Arc;

use rhai::{Dynamic, Map, Scope};
use tidewire_table::{Series, Value};

use super::changes::{AssignmentError, RowChanges, is_same_scalar};
use super::memo::{SeriesMemo, run_with_memo};
use super::program::{Program, ScriptStop};
use super::{CircuitBreaker, FIELDS, MEMO, TABLE, TAGS, TIME};
use crate::rows::{RuleRows, ValueLookup};
use crate::rule::{RowStep, RuleRef};
use crate::series::present_tags;

#[derive(Clone, Debug)]
pub(super) struct RowScript {
    program: Arc<Program>,
    /// The map that the script keeps between the rows of each series, by series ID.
    memos: Vec<SeriesMemo>,
    breaker: CircuitBreaker,
}

struct Variable<'p> {
    name: &'p str,
    binding: Binding,
    /// The value before the current run.
    initial: Dynamic,
}

enum Binding {
    Time,
    Table,
    /// A map of all fields.
    Fields,
    /// A map of all tags.
    Tags,
    Memo,
    /// The field or the tag with the variable's name.
    Named(ValueLookup),
}

/// The state of running a script on one batch of rows.
struct BatchRun<'p> {
    variables: Vec<Variable<'p>>,
    /// The values of the variables. It is reused from row to row.
    scope: Scope<'static>,
    changes: RowChanges,
    changed_rows: usize,
}

impl RowScript {
    pub fn new(program: Arc<Program>) -> Self {
        Self { program, memos: Vec::new(), breaker: CircuitBreaker::default() }
    }
}

impl RowStep for RowScript {
    fn apply(&mut self, rule: RuleRef, rows: &mut RuleRows) -> usize {
        let Self { program, memos, breaker } = self;
        let all_series = rows.table.series.read().clone();
        let mut run = BatchRun::new(program, rows);
        for row in 0..rows.len() {
            if rows.removed[row] {
                continue;
            }
            if let Some(reason) = breaker.skip_reason() {
                rows.fail(rule, row, None, reason);
                continue;
            }

            run.load_row(rows, row, &all_series, memos);
            let mut outcome = run_with_memo(program, &mut run.scope, |memo| {
                memo_of(memos, rows.series[row]).save(memo, &rows.table);
            });
            breaker.record(&outcome, &rows.destination.name);

            // A call of `fail` does not undo the script's earlier corrections.
            let keeps_changes = matches!(outcome, Ok(()) | Err(ScriptStop::Fail(_)));
            if keeps_changes && let Err(error) = run.record_changes(row) {
                outcome = Err(ScriptStop::Broken(error.to_string()));
            }

            match outcome {
                Ok(()) => {}
                Err(ScriptStop::Drop) => {
                    rows.removed[row] = true;
                    run.changed_rows += 1;
                }
                Err(
                    ScriptStop::Fail(reason)
                    | ScriptStop::Broken(reason)
                    | ScriptStop::Limit(reason),
                ) => rows.fail(rule, row, None, reason),
            }
        }

        run.changes.apply(rule, rows);
        run.changed_rows
    }

    fn fresh_copy(&self) -> Box<dyn RowStep> {
        Box::new(Self::new(self.program.clone()))
    }
}

impl<'p> BatchRun<'p> {
    fn new(program: &'p Program, rows: &RuleRows) -> Self {
        let mut variables = Vec::with_capacity(program.variables.len());
        let mut scope = Scope::new();
        for name in &program.variables {
            let binding = match name.as_str() {
                TIME => Binding::Time,
                TABLE => Binding::Table,
                FIELDS => Binding::Fields,
                TAGS => Binding::Tags,
                MEMO => Binding::Memo,
                _ => Binding::Named(rows.lookup(name)),
            };
            variables.push(Variable { name, binding, initial: Dynamic::UNIT });
            scope.push_dynamic(name.as_str(), Dynamic::UNIT);
        }
        Self { variables, scope, changes: RowChanges::default(), changed_rows: 0 }
    }

    /// Fills the variables from a row. A missing value is Rhai's `()`.
    fn load_row(
        &mut self,
        rows: &RuleRows,
        row: usize,
        all_series: &Series,
        memos: &mut Vec<SeriesMemo>,
    ) {
        let series = rows.series[row];
        for variable in &mut self.variables {
            let Some(value) = self.scope.get_mut(variable.name) else { continue };
            *value = match &variable.binding {
                Binding::Time => rows.times[row].into(),
                Binding::Table => rows.destination.name.as_str().into(),
                Binding::Fields => fields_map(rows, row).into(),
                Binding::Tags => tags_map(all_series, series).into(),
                Binding::Named(lookup) => {
                    lookup.get(all_series, series, row).map_or(Dynamic::UNIT, to_dynamic)
                }
                Binding::Memo => {
                    // The memo is no part of the row, so it needs no copy to compare with.
                    *value = std::mem::take(&mut memo_of(memos, series).values).into();
                    continue;
                }
            };
            variable.initial.clone_from(value);
        }
    }

    /// Records what the script has assigned. An invalid value does not stop the other variables
    /// from being recorded; the last error is returned.
    fn record_changes(&mut self, row: usize) -> Result<(), AssignmentError> {
        let mut is_row_changed = false;
        let mut result = Ok(());
        for variable in &self.variables {
            let Some(value) = self.scope.get(variable.name) else { continue };
            match variable.record_change(&mut self.changes, row, value) {
                Ok(is_changed) => is_row_changed |= is_changed,
                Err(error) => result = Err(error),
            }
        }
        self.changed_rows += usize::from(is_row_changed);
        result
    }
}

impl Variable<'_> {
    /// Records the value that a script has left in this variable. Returns whether it changes the
    /// row.
    fn record_change(
        &self,
        changes: &mut RowChanges,
        row: usize,
        value: &Dynamic,
    ) -> Result<bool, AssignmentError> {
        if is_same_scalar(&self.initial, value) {
            return Ok(false);
        }
        match &self.binding {
            Binding::Memo | Binding::Table => return Ok(false),
            Binding::Fields | Binding::Tags => return self.record_map_changes(changes, row, value),
            Binding::Time => changes.set_time(row, value)?,
            Binding::Named(lookup) if lookup.is_tag() => changes.set_tag(row, self.name, value)?,
            Binding::Named(_) => changes.set_field(row, self.name, &self.initial, value)?,
        }
        Ok(true)
    }

    /// Compares the map `fields` or `tags` entry by entry. A missing entry counts as `()`.
    fn record_map_changes(
        &self,
        changes: &mut RowChanges,
        row: usize,
        value: &Dynamic,
    ) -> Result<bool, AssignmentError> {
        let (Ok(old_map), Ok(new_map)) = (self.initial.as_map_ref(), value.as_map_ref()) else {
            return Err(AssignmentError::NotAMap(self.name.to_owned()));
        };

        let added_names = new_map.keys().filter(|name| !old_map.contains_key(*name));
        let mut is_changed = false;
        for name in old_map.keys().chain(added_names) {
            let old = old_map.get(name).cloned().unwrap_or_default();
            let new = new_map.get(name).cloned().unwrap_or_default();
            if is_same_scalar(&old, &new) {
                continue;
            }
            if name.is_empty() || name == TIME {
                return Err(AssignmentError::InvalidName(name.to_string()));
            }

            is_changed = true;
            match self.binding {
                Binding::Tags => changes.set_tag(row, name, &new)?,
                _ => changes.set_field(row, name, &old, &new)?,
            }
        }
        Ok(is_changed)
    }
}

fn memo_of(memos: &mut Vec<SeriesMemo>, series: u32) -> &mut SeriesMemo {
    let index = series as usize;
    if memos.len() <= index {
        memos.resize(index + 1, SeriesMemo::default());
    }
    &mut memos[index]
}

fn fields_map(rows: &RuleRows, row: usize) -> Map {
    let entries = rows.columns.iter().filter_map(|column| {
        let value = column.cells.get(row)?;
        Some((column.name().into(), to_dynamic(value)))
    });
    entries.collect()
}

fn tags_map(all_series: &Series, series: u32) -> Map {
    present_tags(all_series, series).map(|(name, value)| (name.into(), value.into())).collect()
}

fn to_dynamic(value: Value<'_>) -> Dynamic {
    match value {
        Value::Float(value) => value.into(),
        Value::Integer(value) => value.into(),
        Value::Unsigned(value) => match i64::try_from(value) {
            Ok(integer) => integer.into(),
            // Scripts have no integers beyond `i64`.
            Err(_) => (value as f64).into(),
        },
        Value::Boolean(value) => value.into(),
        Value::Text(value) => value.into(),
    }
}
