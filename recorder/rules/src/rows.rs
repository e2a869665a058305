//! The rows of one table in columnar form, while rules work on them.
//!
//! A *field* has one *column* for each type of value in it. Rows keep their indices throughout: one
//! that fails a rule is only marked as removed, and left out at the end. Columns are shared until
//! they change, so a copy of the input, which the quarantine needs, is cheap.

use std::sync::Arc;

use tidewire_line::{FieldValue, Line};
use tidewire_table::{Batch, Cells, Column, Columns, Kind, Series, Table, TableName, Value};

use crate::cells::{MixedColumn, coalesce, rows_with_value};
use crate::quality::QualifiedFields;
use crate::rule::{NamePatterns, OnFailure, RuleRef};
use crate::series::{RetagCache, TagError, Tags, borrow_tags, read_tags};

#[derive(Clone, Debug)]
pub(crate) struct RuleRows {
    /// The table that the rows will be stored in. A rule may rename it.
    pub destination: TableName,
    /// The table that the rows arrived in, and that the series IDs refer to.
    pub table: Arc<Table>,
    /// The series ID of each row.
    pub series: Arc<Vec<u32>>,
    pub times: Arc<Vec<i64>>,
    /// No two columns have the same name and type.
    pub columns: Vec<RuleColumn>,
    /// For each row, whether it is not to be stored.
    pub removed: Vec<bool>,
    pub failures: Vec<RowFailure>,
    /// The columns whose type a rule has asked for.
    pub declared: Vec<Column>,
}

#[derive(Clone, Debug)]
pub(crate) struct RuleColumn {
    /// The column's name and type.
    pub header: Column,
    pub cells: Arc<Cells>,
}

impl RuleColumn {
    pub fn name(&self) -> &str {
        &self.header.name
    }

    pub fn kind(&self) -> Kind {
        self.header.kind
    }
}

#[derive(Clone, Debug)]
pub(crate) struct RowFailure {
    pub row: usize,
    pub rule: RuleRef,
    pub reason: String,
    /// Whether the row has survived this failure, at least in part.
    pub is_kept: bool,
}

impl RuleRows {
    pub fn new(rows: Columns) -> Self {
        let Columns { table, series, times, columns } = rows;
        let share = |(header, cells)| RuleColumn { header, cells: Arc::new(cells) };
        Self {
            destination: table.name.clone(),
            removed: vec![false; times.len()],
            table,
            series: Arc::new(series),
            times: Arc::new(times),
            columns: columns.into_iter().map(share).collect(),
            failures: Vec::new(),
            declared: Vec::new(),
        }
    }

    pub fn len(&self) -> usize {
        self.times.len()
    }

    pub fn index_of(&self, header: &Column) -> Option<usize> {
        self.columns.iter().position(|column| column.header == *header)
    }

    /// Returns the cells of each column of a field.
    pub fn cells_of(&self, field: &str) -> Vec<Arc<Cells>> {
        let columns = self.columns.iter().filter(|column| column.name() == field);
        columns.map(|column| column.cells.clone()).collect()
    }

    /// Returns the indices of the numeric columns that match `fields`, except those that hold
    /// readings of bad quality.
    pub fn numeric_columns(&self, fields: &NamePatterns) -> Vec<usize> {
        let qualified = QualifiedFields::find_in(self);
        let is_wanted = |column: &RuleColumn| {
            column.kind().is_number()
                && fields.matches(column.name())
                && qualified.owner(column.name()).is_none()
        };
        (0..self.columns.len()).filter(|index| is_wanted(&self.columns[*index])).collect()
    }

    /// Prepares for reading a field or a tag by name.
    pub fn lookup(&self, name: &str) -> ValueLookup {
        ValueLookup { columns: self.cells_of(name), tag: self.table.series.read().tag(name) }
    }

    /// Records that a row fails a rule, and does what the rule's `else` says. `column` is that of
    /// the offending value; without one, `clear` removes the whole row.
    pub fn fail(&mut self, rule: RuleRef, row: usize, column: Option<usize>, reason: String) {
        if self.removed[row] {
            return;
        }
        match (rule.on_failure, column) {
            (OnFailure::Keep, _) => return,
            (OnFailure::Flag, _) => {}
            (OnFailure::Clear, Some(column)) => self.clear(column, row),
            (OnFailure::Clear | OnFailure::Quarantine | OnFailure::Drop, _) => {
                self.removed[row] = true
            }
        }
        self.failures.push(RowFailure { row, rule, reason, is_kept: !self.removed[row] });
    }

    /// Sets a value to null.
    fn clear(&mut self, column: usize, row: usize) {
        let cells = Arc::make_mut(&mut self.columns[column].cells);
        let row_count = cells.len();
        let valid = cells.valid.get_or_insert_with(|| vec![true; row_count]);
        valid[row] = false;
        self.remove_if_empty(row);
    }

    pub fn remove_if_empty(&mut self, row: usize) {
        if self.columns.iter().all(|column| !column.cells.has(row)) {
            self.removed[row] = true;
        }
    }

    /// Adds a column. If one of the same name and type exists, they are merged, and the new values
    /// win.
    pub fn add_column(&mut self, header: Column, cells: Arc<Cells>) {
        match self.index_of(&header) {
            Some(existing) => self.merge_into(existing, &cells),
            None => self.columns.push(RuleColumn { header, cells }),
        }
    }

    /// Replaces a column. If another one has the new name and type, the cells are merged into that,
    /// and the column at `index` is removed, which shifts later indices.
    pub fn replace_column(&mut self, index: usize, header: Column, cells: Arc<Cells>) {
        match self.index_of(&header) {
            Some(existing) if existing != index => {
                self.merge_into(existing, &cells);
                self.columns.remove(index);
            }
            _ => self.columns[index] = RuleColumn { header, cells },
        }
    }

    fn merge_into(&mut self, index: usize, cells: &Cells) {
        let column = &mut self.columns[index];
        column.cells = Arc::new(coalesce(cells, &column.cells));
    }

    /// Overwrites a field wherever there are new values, whatever types it had. Rows in `cleared`
    /// lose their old values even without a new one.
    pub fn overwrite(&mut self, field: &str, values: MixedColumn, cleared: &[usize]) {
        let new_cells = values.finish(self.len());
        let has_new_value = |row| new_cells.iter().any(|cells| cells.has(row));
        for column in self.columns.iter_mut().filter(|column| column.name() == field) {
            let stays = |row| column.cells.has(row) && !has_new_value(row);
            let mut valid: Vec<bool> = (0..column.cells.len()).map(stays).collect();
            for row in cleared {
                valid[*row] = false;
            }
            Arc::make_mut(&mut column.cells).valid = Some(valid);
        }

        for cells in new_cells {
            self.add_column(Column { name: field.into(), kind: cells.kind() }, Arc::new(cells));
        }
    }

    /// Changes tags, which moves rows to other series. `change` runs once for each series that is
    /// not in `cache`, and its error fails all rows of that series. Returns how many rows have
    /// moved.
    pub fn retag(
        &mut self,
        rule: RuleRef,
        cache: &mut RetagCache,
        change: impl Fn(&mut Tags) -> Result<(), TagError>,
    ) -> usize {
        let old_series = self.series.clone();
        let mut new_series = Vec::with_capacity(self.len());
        let mut moved = 0;
        for (row, &old) in old_series.iter().enumerate() {
            let outcome = cache.slot(old).get_or_insert_with(|| {
                let mut tags = read_tags(&self.table, old);
                change(&mut tags)?;
                Ok(self.table.number(borrow_tags(&tags)))
            });
            match outcome {
                Ok(new) => {
                    moved += usize::from(*new != old);
                    new_series.push(*new);
                }
                // No reason is reported for such a row, so none is formatted.
                Err(_) if rule.on_failure == OnFailure::Keep => new_series.push(old),
                Err(error) => {
                    new_series.push(old);
                    self.fail(rule, row, None, error.to_string());
                }
            }
        }

        if moved > 0 {
            self.series = Arc::new(new_series);
        }
        moved
    }

    /// Formats a row as line protocol. It has no fields if all were cleared.
    pub fn to_line(&self, row: usize) -> String {
        let field = |column: &RuleColumn| {
            let value = match column.cells.get(row)? {
                Value::Float(value) => FieldValue::Float(value),
                Value::Integer(value) => FieldValue::Integer(value),
                Value::Unsigned(value) => FieldValue::Unsigned(value),
                Value::Boolean(value) => FieldValue::Boolean(value),
                Value::Text(value) => FieldValue::String(value.to_owned().into()),
            };
            Some((column.name().to_owned().into(), value))
        };
        let tags = read_tags(&self.table, self.series[row]).into_iter();
        let line = Line {
            measurement: self.destination.name.as_str().into(),
            tags: tags.map(|(name, value)| (name.into(), value.into())).collect(),
            fields: self.columns.iter().filter_map(field).collect(),
            timestamp: Some(self.times[row]),
        };
        line.to_string()
    }

    /// Adds the rows that are not removed to their destination, where their series have the IDs
    /// `series`. Columns without any value are left out.
    pub fn append_to(self, batch: &mut Batch, series: &[u32]) {
        let Self { destination, times, columns, removed, .. } = self;
        let destination = batch.rows(&destination);
        let has_values = |(_, cells): &(Column, Cells)| rows_with_value(cells).next().is_some();

        if !removed.contains(&true) {
            let unshare = |column: RuleColumn| (column.header, Arc::unwrap_or_clone(column.cells));
            let columns = columns.into_iter().map(unshare).filter(has_values).collect();
            destination.extend(series, Arc::unwrap_or_clone(times), columns);
            return;
        }

        let kept: Vec<u32> =
            (0..removed.len() as u32).filter(|row| !removed[*row as usize]).collect();
        let series: Vec<u32> = kept.iter().map(|row| series[*row as usize]).collect();
        let times = kept.iter().map(|row| times[*row as usize]).collect();
        let gather = |column: RuleColumn| (column.header, column.cells.gather(&kept));
        let columns = columns.into_iter().map(gather).filter(has_values).collect();
        destination.extend(&series, times, columns);
    }
}

/// Reads the values of one name, which may be a field, a tag or both.
pub(crate) struct ValueLookup {
    columns: Vec<Arc<Cells>>,
    /// The index of the tag in the table.
    tag: Option<usize>,
}

impl ValueLookup {
    /// Returns the field's value in a row, or else the tag of the row's `series`.
    pub fn get<'a>(&'a self, all_series: &'a Series, series: u32, row: usize) -> Option<Value<'a>> {
        if let Some(value) = self.columns.iter().find_map(|cells| cells.get(row)) {
            return Some(value);
        }
        let tag = all_series.value(series, self.tag?);
        if tag.is_empty() { None } else { Some(Value::Text(tag)) }
    }

    /// Whether the name is a tag and no field.
    pub fn is_tag(&self) -> bool {
        self.columns.is_empty() && self.tag.is_some()
    }
}
