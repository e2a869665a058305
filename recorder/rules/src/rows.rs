//! The rows of one table in columnar form, while rules work on them.

use std::sync::Arc;

use tidewire_line::{FieldValue, Line};
use tidewire_table::{Cells, Column, Columns, Kind, Series, Table, TableName, Value, Values};

use crate::quality::QualifiedFields;
use crate::rule::OnFailure;

/// Rows of one table. Unchanged columns are shared with the input.
#[derive(Clone, Debug)]
pub(crate) struct Rows {
    pub name: TableName,
    /// The table that the series IDs refer to.
    pub table: Arc<Table>,
    pub series: Arc<Vec<u32>>,
    pub times: Arc<Vec<i64>>,
    pub columns: Vec<(Column, Arc<Cells>)>,
    /// Rows that are not to be stored.
    pub removed: Vec<bool>,
    pub failures: Vec<Failure>,
}

#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub row: usize,
    pub rule: usize,
    pub reason: String,
    /// Whether the row is only counted.
    pub dropped: bool,
    /// Whether it is stored all the same, at least in part.
    pub kept: bool,
}

/// The rule that is being applied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RuleRef {
    pub rule: usize,
    pub on_failure: OnFailure,
}

pub(crate) type Tags = Vec<(String, String)>;

/// Caches a rule's result for each series, by ID.
pub(crate) type SeriesCache = Vec<Option<Result<u32, String>>>;

impl Rows {
    pub fn new(rows: Columns) -> Self {
        let Columns { table, series, times, columns } = rows;
        Self {
            name: table.name.clone(),
            removed: vec![false; times.len()],
            table,
            series: Arc::new(series),
            times: Arc::new(times),
            columns: columns.into_iter().map(|(column, it)| (column, Arc::new(it))).collect(),
            failures: Vec::new(),
        }
    }

    pub fn len(&self) -> usize {
        self.times.len()
    }

    pub fn index_of(&self, column: &Column) -> Option<usize> {
        self.columns.iter().position(|(known, _)| known == column)
    }

    /// Fails a row; `column` is that of the offending value, if any.
    pub fn fail(&mut self, at: RuleRef, row: usize, column: Option<usize>, reason: String) {
        if self.removed[row] || at.on_failure == OnFailure::Keep {
            return;
        }
        match (at.on_failure, column) {
            (OnFailure::Clear, Some(column)) => self.clear(column, row),
            (OnFailure::Flag, _) => {}
            _ => self.removed[row] = true,
        }
        let (dropped, kept) = (at.on_failure == OnFailure::Drop, !self.removed[row]);
        self.failures.push(Failure { row, rule: at.rule, reason, dropped, kept });
    }

    /// Sets a value to null.
    fn clear(&mut self, column: usize, row: usize) {
        let cells = Arc::make_mut(&mut self.columns[column].1);
        let rows = cells.len();
        cells.valid.get_or_insert_with(|| vec![true; rows])[row] = false;
        if self.columns.iter().all(|(_, cells)| !cells.has(row)) {
            self.removed[row] = true;
        }
    }

    /// Adds a column. If one of the same name and type exists, they are merged, and the new values win.
    pub fn put(&mut self, column: Column, cells: Cells) {
        match self.columns.iter_mut().find(|(known, _)| *known == column) {
            Some((_, old)) => *old = Arc::new(either(&cells, old)),
            None => self.columns.push((column, Arc::new(cells))),
        }
    }

    /// Replaces a column, or merges into the one that already has the new name and type.
    pub fn replace(&mut self, index: usize, column: Column, cells: Arc<Cells>) {
        match self.columns.iter().position(|(known, _)| *known == column) {
            Some(known) if known != index => {
                self.columns[known].1 = Arc::new(either(&cells, &self.columns[known].1));
                self.columns.remove(index);
            }
            _ => self.columns[index] = (column, cells),
        }
    }

    /// Overwrites a field wherever there are new values, whatever types it had. Rows in `cleared` lose their values in
    /// any case.
    pub fn overwrite(&mut self, name: &str, new: Vec<Cells>, cleared: &[usize]) {
        for (_, old) in self.columns.iter_mut().filter(|(column, _)| *column.name == *name) {
            let rows = old.len();
            let stays = |row: usize| old.has(row) && !new.iter().any(|new| new.has(row));
            let mut valid: Vec<bool> = (0..rows).map(stays).collect();
            cleared.iter().for_each(|row| valid[*row] = false);
            Arc::make_mut(old).valid = Some(valid);
        }
        for cells in new {
            self.put(Column { name: name.into(), kind: cells.kind() }, cells);
        }
    }

    /// Resolves a name to its columns or its tag.
    pub fn named(&self, name: &str) -> ValueLookup {
        let own = self.columns.iter().filter(|(column, _)| *column.name == *name);
        let columns = own.map(|(_, cells)| cells.clone()).collect();
        ValueLookup { columns, tag: self.table.series.read().tag(name) }
    }

    /// Changes tags, series by series. Returns how many rows have changed.
    pub fn retag(
        &mut self,
        at: RuleRef,
        known: &mut SeriesCache,
        change: impl Fn(&mut Tags) -> Result<(), String>,
    ) -> usize {
        let (table, mut changed) = (self.table.clone(), 0);
        let mut series = Vec::with_capacity(self.len());
        for (row, before) in self.series.clone().iter().enumerate() {
            let index = *before as usize;
            if known.len() <= index {
                known.resize(index + 1, None);
            }
            let output = known[index].get_or_insert_with(|| {
                let mut tags = tags(&table, *before);
                change(&mut tags)?;
                Ok(table.number(tags.iter().map(|(name, value)| (&**name, &**value))))
            });
            match output {
                Ok(after) => {
                    changed += usize::from(after != before);
                    series.push(*after);
                }
                Err(why) => {
                    let why = why.clone();
                    series.push(*before);
                    self.fail(at, row, None, why);
                }
            }
        }
        if changed > 0 {
            self.series = Arc::new(series);
        }
        changed
    }

    /// A row as line protocol. It has no fields if all were cleared.
    pub fn line(&self, row: usize) -> String {
        let field = |(column, cells): &(Column, Arc<Cells>)| {
            let value = match cells.get(row)? {
                Value::Float(value) => FieldValue::Float(value),
                Value::Integer(value) => FieldValue::Integer(value),
                Value::Unsigned(value) => FieldValue::Unsigned(value),
                Value::Boolean(value) => FieldValue::Boolean(value),
                Value::Text(value) => FieldValue::String(value.to_owned().into()),
            };
            Some((column.name.to_string().into(), value))
        };
        let tags = tags(&self.table, self.series[row]).into_iter();
        Line {
            measurement: self.name.name.as_str().into(),
            tags: tags.map(|(name, value)| (name.into(), value.into())).collect(),
            fields: self.columns.iter().filter_map(field).collect(),
            timestamp: Some(self.times[row]),
        }
        .to_string()
    }
}

pub(crate) fn tags(table: &Table, series: u32) -> Tags {
    let all = table.series.read();
    let tags = all.tags().enumerate().map(|(at, name)| (name.to_string(), all.value(series, at)));
    tags.filter(|(_, value)| !value.is_empty()).map(|(name, value)| (name, value.into())).collect()
}

/// The ID that a series of one table has in another.
pub(crate) fn renumber(from: &Table, series: u32, to: &Table) -> u32 {
    to.number(tags(from, series).iter().map(|(name, value)| (&**name, &**value)))
}

/// The values of `first`, and those of `second` where it is null.
fn either(first: &Cells, second: &Cells) -> Cells {
    let mut cells = Cells::new(first.kind());
    for row in 0..first.len() {
        if let Some(value) = first.get(row).or_else(|| second.get(row)) {
            cells.put(row, value);
        }
    }
    cells.fill_to(first.len());
    cells
}

/// The values of a name: a field, which may have a column for each type, or a tag.
pub(crate) struct ValueLookup {
    columns: Vec<Arc<Cells>>,
    tag: Option<usize>,
}

impl ValueLookup {
    /// The value of a row, whose series is `own`.
    pub fn get<'a>(&'a self, series: &'a Series, own: u32, row: usize) -> Option<Value<'a>> {
        let tag = || self.tag.map(|tag| series.value(own, tag)).filter(|value| !value.is_empty());
        self.columns.iter().find_map(|cells| cells.get(row)).or_else(|| tag().map(Value::Text))
    }

    /// Whether no field has it.
    pub fn is_tag(&self) -> bool {
        self.columns.is_empty() && self.tag.is_some()
    }
}

/// Collects values of differing types, row by row.
#[derive(Debug, Default)]
pub(crate) struct MixedColumn(Vec<Cells>);

impl MixedColumn {
    pub fn put(&mut self, row: usize, value: Value<'_>) {
        // NaN and infinities cannot be stored.
        if matches!(value, Value::Float(number) if !number.is_finite()) {
            return;
        }
        let kind = value.kind();
        let at = self.0.iter().position(|cells| cells.kind() == kind).unwrap_or_else(|| {
            self.0.push(Cells::new(kind));
            self.0.len() - 1
        });
        self.0[at].put(row, value);
    }

    /// A column for each type.
    pub fn end(mut self, rows: usize) -> Vec<Cells> {
        self.0.iter_mut().for_each(|cells| cells.fill_to(rows));
        self.0
    }
}

/// A value of any numeric type.
pub(crate) fn number(cells: &Cells, row: usize) -> Option<f64> {
    Some(match cells.get(row)? {
        Value::Float(value) => value,
        Value::Integer(value) => value as f64,
        Value::Unsigned(value) => value as f64,
        Value::Boolean(_) | Value::Text(_) => return None,
    })
}

/// The rows whose number does not pass.
pub(crate) fn failing(cells: &Cells, passes: impl Fn(f64) -> bool) -> Vec<(usize, f64)> {
    let look =
        |(row, value): (usize, f64)| (!passes(value) && cells.has(row)).then_some((row, value));
    match &cells.values {
        Values::Float(values) => values.iter().copied().enumerate().filter_map(look).collect(),
        Values::Integer(values) => {
            values.iter().map(|value| *value as f64).enumerate().filter_map(look).collect()
        }
        Values::Unsigned(values) => {
            values.iter().map(|value| *value as f64).enumerate().filter_map(look).collect()
        }
        Values::Boolean(_) | Values::Text(_) => Vec::new(),
    }
}

/// The indices of the numeric columns that match `fields`, without those of bad values.
pub(crate) fn numbers<'a>(rows: &'a Rows, fields: &'a crate::rule::Names) -> Vec<usize> {
    let qualified = QualifiedFields::of(rows);
    let meant = |(column, _): &(Column, _)| {
        column.kind.is_number()
            && fields.matches(&column.name)
            && qualified.owner(&column.name).is_none()
    };
    (0..rows.columns.len()).filter(|at| meant(&rows.columns[*at])).collect()
}

/// The name of a type in messages.
pub(crate) fn type_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Float | Kind::Integer | Kind::Unsigned => "a number",
        Kind::Boolean => "true or false",
        Kind::Text => "a string",
    }
}
