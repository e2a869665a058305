//! Builds the rows of a result by evaluating the formulas of its columns.
//!
//! The inputs of the formulas are the *slots*: first the values of the calls, such as `max(v)`, and
//! then the fields and tags that are selected outside of calls. `fill(…)` replaces a null in a slot
//! before the formulas see it.

use crate::formula::IntegerDivision;
use crate::plan::SelectPlan;
use crate::run::aggregate::Point;
use crate::run::fill::fill_value;
use crate::statement::Fill;
use crate::value::Value;

/// Evaluates the columns of a group's rows, one after the other.
pub(super) struct RowWriter<'q> {
    plan: &'q SelectPlan<'q>,
    /// The values for the next row. Until they are set, they are those of the previous one.
    slots: Vec<Value>,
    /// The slot of each column, if raw rows can take the fast path: see [`movable_slots`].
    movable_slots: Option<Vec<usize>>,
    /// One row after the other, each with its time first.
    pub cells: Vec<Value>,
}

impl<'q> RowWriter<'q> {
    pub fn new(plan: &'q SelectPlan<'q>) -> Self {
        let slots = vec![Value::Null; plan.calls.len() + plan.bare_reads.len()];
        let movable_slots = movable_slots(plan, slots.len());
        Self { plan, slots, movable_slots, cells: Vec::new() }
    }

    pub fn reserve(&mut self, rows: usize) {
        self.cells.reserve_exact(rows * (self.plan.columns.len() + 1));
    }

    /// Writes a row of a query without calls. It takes the `values`, of which there is one for each
    /// slot.
    pub fn write_raw_row(&mut self, time: i64, values: &mut [Value]) {
        if let Some(movable_slots) = &self.movable_slots {
            self.cells.push(Value::Time(time));
            let moved = movable_slots.iter().map(|slot| std::mem::take(&mut values[*slot]));
            self.cells.extend(moved.map(finite_or_null));
            return;
        }
        for (slot, value) in values.iter_mut().enumerate() {
            self.set_slot(slot, std::mem::take(value));
        }
        self.write_row(time);
    }

    /// Sets a slot for the next row, and applies `fill(…)` if the value is null.
    fn set_slot(&mut self, slot: usize, value: Value) {
        if !value.is_null() {
            self.slots[slot] = value;
            return;
        }
        match self.plan.fill {
            // The previous row's value stays.
            Fill::Previous => {}
            Fill::Number(number) => {
                let number = fill_value(number);
                let cast = self.plan.slot_types[slot].and_then(|kind| number.cast(kind));
                self.slots[slot] = cast.unwrap_or(number);
            }
            _ => self.slots[slot] = Value::Null,
        }
    }

    fn write_row(&mut self, time: i64) {
        self.cells.push(Value::Time(time));
        for column in &self.plan.columns {
            let value = match column.formula.as_slot() {
                Some(slot) => self.slots[slot].clone(),
                None => column.formula.evaluate(&self.slots, IntegerDivision::ToFloat),
            };
            self.cells.push(finite_or_null(value));
        }
    }
}

/// The slot of each column, if values can simply be moved into the result: nothing is computed or
/// filled, and no slot is used twice.
fn movable_slots(plan: &SelectPlan<'_>, slot_count: usize) -> Option<Vec<usize>> {
    if plan.fill != Fill::Null {
        return None;
    }
    let mut is_used = vec![false; slot_count];
    let mut slots = Vec::with_capacity(plan.columns.len());
    for column in &plan.columns {
        let slot = column.formula.as_slot()?;
        if is_used[slot] {
            return None;
        }
        is_used[slot] = true;
        slots.push(slot);
    }
    Some(slots)
}

/// NaN and infinities become null.
fn finite_or_null(value: Value) -> Value {
    match value {
        Value::Float(value) if !value.is_finite() => Value::Null,
        value => value,
    }
}

/// Merges the points of all calls into rows, with a null where a call has no point at a row's time.
/// The points and the rows are in result order.
pub(super) fn join_by_time(plan: &SelectPlan<'_>, calls: Vec<Vec<Point>>) -> Vec<Value> {
    let mut writer = RowWriter::new(plan);
    let has_single_call = calls.len() == 1;
    let mut calls: Vec<_> = calls.into_iter().map(|points| points.into_iter().peekable()).collect();
    loop {
        let times = calls.iter_mut().filter_map(|points| points.peek().map(|point| point.time));
        let next = if plan.descending { times.max() } else { times.min() };
        let Some(time) = next else { return writer.cells };

        for (slot, points) in calls.iter_mut().enumerate() {
            let Some(point) = points.next_if(|point| point.time == time) else {
                writer.set_slot(slot, Value::Null);
                continue;
            };
            writer.set_slot(slot, point.value);

            // Only a single selector can have fields and tags beside it, in the slots after its
            // own.
            if has_single_call {
                let mut auxiliary = point.auxiliary.into_iter();
                for index in 0..plan.bare_reads.len() {
                    writer.set_slot(1 + index, auxiliary.next().unwrap_or(Value::Null));
                }
            }
        }
        writer.write_row(time);
    }
}

/// The memory of some values, including their strings.
pub(super) fn memory_bytes(values: &[Value]) -> usize {
    let text_bytes = |value: &Value| if let Value::Text(text) = value { text.len() } else { 0 };
    size_of_val(values) + values.iter().map(text_bytes).sum::<usize>()
}
