//! `pivot()`: from a row for each value to a row with many columns.

use std::collections::HashMap;
use std::sync::Arc;

use tidewire_influxql::Value;

use super::aggregate::total;
use crate::error::{Failure, Offset, Result};
use crate::table::{Cells, Column, Limits, Table, append_key};

/// Turns the values of some columns into columns, and those of others into row keys.
pub(super) fn pivot(
    tables: &[Table],
    rows: &[Arc<str>],
    columns: &[Arc<str>],
    value: &str,
    limits: Limits,
    at: Offset,
) -> Result<Vec<Table>> {
    if rows.is_empty() || columns.is_empty() {
        return Err(Failure::new(at, "`pivot` needs columns in `rowKey` and `columnKey`").help(
            "write pivot(rowKey: [\"_time\"], columnKey: [\"_field\"], valueColumn: \"_value\")",
        ));
    }
    let mut indices: HashMap<Vec<u8>, usize> = HashMap::new();
    let mut output: Vec<Output> = Vec::new();
    let mut cells = 0;
    for table in tables {
        let from = Input::new(table, rows, columns, value, at)?;
        let index = *indices.entry(from.key()).or_insert(output.len());
        if index == output.len() {
            output.push(Output::new(&from));
        }
        let output = &mut output[index];
        cells -= output.cells();
        output.add(&from, limits, at)?;
        cells += output.cells();
        limits.check_size(0, cells.saturating_mul(size_of::<Value>()))?;
    }
    Ok(output.into_iter().map(Output::table).collect())
}

/// An input table, and the roles of its columns by index.
struct Input<'a> {
    table: &'a Table,
    rows: Vec<usize>,
    columns: Vec<usize>,
    value: usize,
    /// The columns that are kept: the rest of the group key, and the row key.
    stay: Vec<usize>,
}

impl<'a> Input<'a> {
    fn new(
        table: &'a Table,
        rows: &[Arc<str>],
        columns: &[Arc<str>],
        value: &str,
        at: Offset,
    ) -> Result<Self> {
        let indices = |names: &[Arc<str>]| -> Result<Vec<usize>> {
            names.iter().map(|name| table.require(name, at)).collect()
        };
        let (rows, columns, value) = (indices(rows)?, indices(columns)?, table.require(value, at)?);
        let stays = |index: &usize| {
            let is_used = *index == value || columns.contains(index);
            !is_used && (table.columns[*index].key || rows.contains(index))
        };
        let stay = (0..table.columns.len()).filter(stays).collect();
        Ok(Self { table, rows, columns, value, stay })
    }

    /// The encoded group key of the output table.
    fn key(&self) -> Vec<u8> {
        let mut key = Vec::new();
        for column in self.stay.iter().map(|index| &self.table.columns[*index]) {
            if column.key {
                append_key(&Value::Text(column.name.clone()), &mut key);
                append_key(column.cells.get(0), &mut key);
            }
        }
        key
    }

    /// The name of the column that a row's value goes to.
    fn name(&self, row: usize) -> Arc<str> {
        let names = self.columns.iter().map(|index| crate::csv::text(self.cell(*index, row)));
        names.collect::<Vec<String>>().join("_").into()
    }

    fn cell(&self, index: usize, row: usize) -> &Value {
        self.table.columns[index].cells.get(row)
    }
}

struct Output {
    /// The kept columns, and then the new ones.
    columns: Vec<Column>,
    stay: usize,
    /// The row keys, concatenated.
    keys: Vec<Value>,
    /// Values that each row has in `keys`.
    width: usize,
    rows: usize,
    /// Whether the keys ascend so far, so that a greater one must be new.
    sorted: bool,
    /// Rows by their keys, as far as they had to be looked up.
    indices: HashMap<Vec<u8>, usize>,
}

impl Output {
    fn new(from: &Input<'_>) -> Self {
        let column = |index: &usize| {
            let column = &from.table.columns[*index];
            let cells = match column.key {
                true => column.cells.clone(),
                false => Cells::Each(Vec::new()),
            };
            Column { name: column.name.clone(), cells, ..*column }
        };
        let columns: Vec<Column> = from.stay.iter().map(column).collect();
        let (stay, width) = (columns.len(), from.rows.len());
        let (keys, indices) = (Vec::new(), HashMap::new());
        Self { columns, stay, keys, width, rows: 0, sorted: width == 1, indices }
    }

    fn cells(&self) -> usize {
        self.rows.saturating_mul(self.columns.len())
    }

    fn add(&mut self, from: &Input<'_>, limits: Limits, at: Offset) -> Result<()> {
        let mut next = 0;
        let mut last: Option<(Arc<str>, usize)> = None;
        let same = |index: &usize| from.table.columns[*index].cells.same().is_some();
        let one_name = from.columns.iter().all(same);
        for row in 0..from.table.rows {
            let key: Vec<&Value> = from.rows.iter().map(|index| from.cell(*index, row)).collect();
            let to = self.row(&key, next);
            next = to + 1;
            if to == self.rows {
                self.rows += 1;
                self.keys.extend(key.into_iter().cloned());
                for (column, index) in self.columns.iter_mut().zip(&from.stay) {
                    if let Cells::Each(values) = &mut column.cells {
                        values.push(from.cell(*index, row).clone());
                    }
                }
            }
            let name = match &last {
                Some((name, _)) if one_name => name.clone(),
                _ => from.name(row),
            };
            let column = match &last {
                Some((known, index)) if *known == name => *index,
                _ => {
                    let index = self.column(&name, from, at)?;
                    limits.check_size(0, self.cells().saturating_mul(size_of::<Value>()))?;
                    last = Some((name, index));
                    index
                }
            };
            if let Cells::Each(values) = &mut self.columns[column].cells {
                if values.len() <= to {
                    values.resize(to + 1, Value::Null);
                }
                values[to] = from.cell(from.value, row).clone();
            }
        }
        Ok(())
    }

    /// The row of a key, or the number of rows if it is new. Usually it is the next one.
    fn row(&mut self, key: &[&Value], next: usize) -> usize {
        let known = |row: usize| &self.keys[row * self.width..][..self.width];
        if next < self.rows && known(next).iter().eq(key.iter().copied()) {
            return next;
        }
        let is_behind = || total(&known(self.rows - 1)[0], key[0]).is_lt();
        if self.sorted && (self.rows == 0 || is_behind()) {
            return self.rows;
        }
        let marked = |key: &mut dyn Iterator<Item = &Value>| {
            let mut marked = Vec::new();
            key.for_each(|value| append_key(value, &mut marked));
            marked
        };
        for row in self.indices.len()..self.rows {
            self.indices.insert(marked(&mut known(row).iter()), row);
        }
        match self.indices.get(&marked(&mut key.iter().copied())) {
            Some(row) => *row,
            None => {
                self.sorted = false;
                self.rows
            }
        }
    }

    /// The index of a new column.
    fn column(&mut self, name: &str, from: &Input<'_>, at: Offset) -> Result<usize> {
        let kind = from.table.columns[from.value].kind;
        match self.columns.iter().position(|column| *column.name == *name) {
            Some(index) if index < self.stay => {
                let message = format!("a column `{name}` already exists");
                Err(Failure::new(at, message).help("rename it first: |> rename(columns: {…})"))
            }
            Some(index) if self.columns[index].kind != kind => {
                let message = format!("the column `{name}` would hold values of different types");
                Err(Failure::new(at, message).help("convert them to one type first: |> toFloat()"))
            }
            Some(index) => Ok(index),
            None => {
                self.columns.push(Column::new(name, kind, Cells::Each(Vec::new())));
                Ok(self.columns.len() - 1)
            }
        }
    }

    fn table(mut self) -> Table {
        for column in &mut self.columns {
            if let Cells::Each(values) = &mut column.cells {
                values.resize(self.rows, Value::Null);
            }
        }
        Table { columns: self.columns, rows: self.rows }
    }
}
