//! Builds the rows of a result: fills gaps, and then evaluates the columns.

use crate::plan::Query;
use crate::run::fill::plain;
use crate::run::fold::Point;
use crate::statement::Fill;
use crate::value::Value;

/// Evaluates the columns of a group's rows, one after the other.
pub(super) struct Writer<'q> {
    query: &'q Query<'q>,
    /// The inputs of the formulas: the functions, then the fields and tags beside them.
    symbols: Vec<Value>,
    /// The indices of the columns among the symbols, if they are only distinct symbols and nothing is filled.
    plain: Option<Vec<usize>>,
    /// One row after the other, each with its time first.
    pub cells: Vec<Value>,
}

impl<'q> Writer<'q> {
    pub fn new(query: &'q Query<'q>) -> Self {
        let symbols = vec![Value::Null; query.calls.len() + query.direct.len()];
        let indices = query.columns.iter().map(|column| column.formula.place());
        let plain = indices.collect::<Option<Vec<usize>>>().filter(|indices| {
            let mut is_used = vec![false; symbols.len()];
            let are_distinct =
                indices.iter().all(|index| !std::mem::replace(&mut is_used[*index], true));
            query.fill == Fill::Null && are_distinct
        });
        Self { query, symbols, plain, cells: Vec::new() }
    }

    pub fn reserve(&mut self, rows: usize) {
        self.cells.reserve_exact(rows * (self.query.columns.len() + 1));
    }

    /// Writes a row of what was read directly, in a query without functions.
    pub fn found(&mut self, time: i64, values: &mut [Value]) {
        if let Some(plain) = &self.plain {
            self.cells.push(Value::Time(time));
            self.cells
                .extend(plain.iter().map(|index| finite(std::mem::take(&mut values[*index]))));
            return;
        }
        for (symbol, value) in values.iter_mut().enumerate() {
            self.set(symbol, std::mem::take(value));
        }
        self.row(time);
    }

    /// Sets a symbol for the next row.
    pub fn set(&mut self, symbol: usize, value: Value) {
        if !value.is_null() {
            self.symbols[symbol] = value;
            return;
        }
        match self.query.fill {
            // The previous row's value stays.
            Fill::Previous => {}
            Fill::Number(number) => {
                let number = plain(number);
                let cast = self.query.kinds[symbol].and_then(|kind| number.cast(kind));
                self.symbols[symbol] = cast.unwrap_or(number);
            }
            _ => self.symbols[symbol] = Value::Null,
        }
    }

    pub fn row(&mut self, time: i64) {
        self.cells.push(Value::Time(time));
        for column in &self.query.columns {
            let value = match column.formula.place() {
                Some(symbol) => self.symbols[symbol].clone(),
                None => column.formula.value(&self.symbols, false),
            };
            self.cells.push(finite(value));
        }
    }
}

/// NaN and infinities become null.
fn finite(value: Value) -> Value {
    match value {
        Value::Float(value) if !value.is_finite() => Value::Null,
        value => value,
    }
}

/// Joins the values of functions that have the same time.
pub(super) fn join(query: &Query<'_>, calls: Vec<Vec<Point>>) -> Vec<Value> {
    let mut writer = Writer::new(query);
    let count = calls.len();
    let mut calls: Vec<_> = calls.into_iter().map(|points| points.into_iter().peekable()).collect();
    loop {
        let times = calls.iter_mut().filter_map(|points| points.peek().map(|point| point.time));
        let next = if query.descending { times.max() } else { times.min() };
        let Some(time) = next else { return writer.cells };
        for (symbol, points) in calls.iter_mut().enumerate() {
            let Some(point) = points.next_if(|point| point.time == time) else {
                writer.set(symbol, Value::Null);
                continue;
            };
            writer.set(symbol, point.value);
            if count == 1 {
                let mut beside = point.beside.into_iter();
                for index in 0..query.direct.len() {
                    writer.set(1 + index, beside.next().unwrap_or(Value::Null));
                }
            }
        }
        writer.row(time);
    }
}
