//! `pivot()`, which turns a row for each value into rows with many columns.
//!
//! Each input row supplies one output cell. Its *row key*, usually `_time`, selects the output row,
//! and its *column key*, usually `_field`, names the output column. Input tables go to the same
//! output table if they agree in the rest of their group key, which is the set of constant columns
//! that identifies a table.

use std::collections::HashMap;
use std::sync::Arc;

use tidewire_influxql::Value;

use crate::csv::to_text;
use crate::error::{Failure, QueryOffset, Result};
use crate::table::{
    Cells, Column, ColumnKind, Table, TableLimits, encode_group_key, encode_values,
};
use crate::value::total_order;

/// The arguments of `pivot()`, which are all names of columns.
#[derive(Debug)]
pub(crate) struct Pivot {
    pub row_key: Vec<Arc<str>>,
    pub column_key: Vec<Arc<str>>,
    pub value_column: Arc<str>,
}

impl Pivot {
    pub(super) fn apply(
        &self,
        tables: &[Table],
        limits: TableLimits,
        position: QueryOffset,
    ) -> Result<Vec<Table>> {
        if self.row_key.is_empty() || self.column_key.is_empty() {
            let message = "`pivot` needs columns in `rowKey` and `columnKey`";
            let help =
                r#"write pivot(rowKey: ["_time"], columnKey: ["_field"], valueColumn: "_value")"#;
            return Err(Failure::new(position, message).help(help));
        }

        let mut output_by_key: HashMap<Vec<u8>, usize> = HashMap::new();
        let mut outputs: Vec<PivotOutput> = Vec::new();
        let mut total_cells = 0;
        for table in tables {
            let input = PivotInput::new(table, self, position)?;
            let index = *output_by_key.entry(input.output_group_key()).or_insert(outputs.len());
            if index == outputs.len() {
                outputs.push(PivotOutput::new(&input));
            }

            let output = &mut outputs[index];
            let cells_before = output.cell_count();
            output.add(&input, limits, position)?;
            total_cells += output.cell_count() - cells_before;
            limits.check_cells(total_cells)?;
        }
        Ok(outputs.into_iter().map(PivotOutput::into_table).collect())
    }
}

/// An input table, and the roles of its columns by index.
struct PivotInput<'a> {
    table: &'a Table,
    row_key: Vec<usize>,
    column_key: Vec<usize>,
    value_column: usize,
    /// The columns that the output keeps: the rest of the group key, and the row key.
    kept: Vec<usize>,
}

impl<'a> PivotInput<'a> {
    fn new(table: &'a Table, pivot: &Pivot, position: QueryOffset) -> Result<Self> {
        let require_all = |names: &[Arc<str>]| -> Result<Vec<usize>> {
            names.iter().map(|name| table.require(name, position)).collect()
        };
        let row_key = require_all(&pivot.row_key)?;
        let column_key = require_all(&pivot.column_key)?;
        let value_column = table.require(&pivot.value_column, position)?;

        let is_kept = |index: &usize| {
            let is_consumed = *index == value_column || column_key.contains(index);
            !is_consumed && (table.columns[*index].is_key || row_key.contains(index))
        };
        let kept = (0..table.columns.len()).filter(is_kept).collect();
        Ok(Self { table, row_key, column_key, value_column, kept })
    }

    fn kept_columns(&self) -> impl Iterator<Item = &Column> {
        self.kept.iter().map(|index| &self.table.columns[*index])
    }

    fn output_group_key(&self) -> Vec<u8> {
        encode_group_key(self.kept_columns().filter(|column| column.is_key))
    }

    /// The name of the column that a row's value goes to.
    fn output_column_name(&self, row: usize) -> String {
        let parts = self.column_key.iter().map(|index| to_text(self.cell(*index, row)));
        parts.collect::<Vec<String>>().join("_")
    }

    fn has_constant_column_key(&self) -> bool {
        self.column_key.iter().all(|index| self.table.columns[*index].cells.as_constant().is_some())
    }

    fn cell(&self, column: usize, row: usize) -> &Value {
        self.table.columns[column].cells.get(row)
    }
}

/// An output table under construction.
struct PivotOutput {
    /// The kept columns, and then the new ones. A new column only reaches to its last value so far.
    columns: Vec<Column>,
    kept_count: usize,
    rows: RowIndex,
}

impl PivotOutput {
    fn new(input: &PivotInput<'_>) -> Self {
        let mut columns = Vec::with_capacity(input.kept.len());
        for column in input.kept_columns() {
            let cells =
                if column.is_key { column.cells.clone() } else { Cells::Varying(Vec::new()) };
            columns.push(Column { name: column.name.clone(), cells, ..*column });
        }
        Self { kept_count: columns.len(), columns, rows: RowIndex::new(input.row_key.len()) }
    }

    fn cell_count(&self) -> usize {
        self.rows.count.saturating_mul(self.columns.len())
    }

    fn add(
        &mut self,
        input: &PivotInput<'_>,
        limits: TableLimits,
        position: QueryOffset,
    ) -> Result<()> {
        let kind = input.table.columns[input.value_column].kind;
        let fills_one_column = input.has_constant_column_key();
        let mut predicted_row = 0;
        let mut column = 0;
        for input_row in 0..input.table.row_count {
            let row = self.find_or_add_row(input, input_row, predicted_row);
            predicted_row = row + 1;

            // The output column is only looked up when its name changes.
            let is_first = input_row == 0;
            if is_first || !fills_one_column {
                let name = input.output_column_name(input_row);
                if is_first || *self.columns[column].name != *name {
                    column = self.find_or_add_column(&name, kind, position)?;
                    limits.check_cells(self.cell_count())?;
                }
            }

            if let Cells::Varying(values) = &mut self.columns[column].cells {
                if values.len() <= row {
                    values.resize(row + 1, Value::Null);
                }
                values[row] = input.cell(input.value_column, input_row).clone();
            }
        }
        Ok(())
    }

    fn find_or_add_row(
        &mut self,
        input: &PivotInput<'_>,
        input_row: usize,
        predicted: usize,
    ) -> usize {
        let key: Vec<&Value> =
            input.row_key.iter().map(|index| input.cell(*index, input_row)).collect();
        if let Some(row) = self.rows.find(&key, predicted) {
            return row;
        }

        for (column, index) in self.columns.iter_mut().zip(&input.kept) {
            if let Cells::Varying(values) = &mut column.cells {
                values.push(input.cell(*index, input_row).clone());
            }
        }
        self.rows.push(key)
    }

    fn find_or_add_column(
        &mut self,
        name: &str,
        kind: ColumnKind,
        position: QueryOffset,
    ) -> Result<usize> {
        match self.columns.iter().position(|column| *column.name == *name) {
            Some(index) if index < self.kept_count => {
                let message = format!("a column `{name}` already exists");
                Err(Failure::new(position, message)
                    .help("rename it first: |> rename(columns: {…})"))
            }
            Some(index) if self.columns[index].kind != kind => {
                let message = format!("the column `{name}` would hold values of different types");
                Err(Failure::new(position, message)
                    .help("convert them to one type first: |> toFloat()"))
            }
            Some(index) => Ok(index),
            None => {
                self.columns.push(Column::new(name, kind, Cells::Varying(Vec::new())));
                Ok(self.columns.len() - 1)
            }
        }
    }

    fn into_table(mut self) -> Table {
        for column in &mut self.columns {
            if let Cells::Varying(values) = &mut column.cells {
                values.resize(self.rows.count, Value::Null);
            }
        }
        Table { columns: self.columns, row_count: self.rows.count }
    }
}

/// Finds output rows by their row keys. Usually all fields have the same ascending times, and then
/// it needs no hashing.
struct RowIndex {
    count: usize,
    /// The keys of all rows, concatenated, with `key_width` values each.
    keys: Vec<Value>,
    key_width: usize,
    /// Whether the keys are single values that ascend so far, so that a greater one must be new.
    is_ascending: bool,
    /// This is only brought up to date when a lookup needs it.
    row_by_key: HashMap<Vec<u8>, usize>,
}

impl RowIndex {
    fn new(key_width: usize) -> Self {
        Self {
            count: 0,
            keys: Vec::new(),
            key_width,
            is_ascending: key_width == 1,
            row_by_key: HashMap::new(),
        }
    }

    fn key(&self, row: usize) -> &[Value] {
        &self.keys[row * self.key_width..][..self.key_width]
    }

    /// Returns the row of a key, trying `predicted` first. After `None`, the caller pushes the key.
    fn find(&mut self, key: &[&Value], predicted: usize) -> Option<usize> {
        if predicted < self.count && self.key(predicted).iter().eq(key.iter().copied()) {
            return Some(predicted);
        }
        if self.is_ascending
            && self.keys.last().is_none_or(|last| total_order(last, key[0]).is_lt())
        {
            return None;
        }

        for row in self.row_by_key.len()..self.count {
            self.row_by_key.insert(encode_values(self.key(row)), row);
        }
        let row = self.row_by_key.get(&encode_values(key.iter().copied())).copied();
        if row.is_none() {
            // The new key will be appended out of order.
            self.is_ascending = false;
        }
        row
    }

    /// Appends a row and returns its index.
    fn push(&mut self, key: Vec<&Value>) -> usize {
        self.keys.extend(key.into_iter().cloned());
        self.count += 1;
        self.count - 1
    }
}
