//! Builds the [`Column`]s of values at the end of a scan: their names, types, units and decimal
//! signs.
//!
//! A historian's export in *long form* has one column that names the series and one with the
//! values of all series. *States* are words such as `Shutdown` that stand in place of numbers.

use std::collections::HashSet;

use super::stats::{ColumnStats, ProvenSigns};
use super::{Inference, ScanMode};
use crate::column::not_a_number;
use crate::options::normal;
use crate::{Column, CsvError, Kind};

impl Inference<'_> {
    /// All columns except those of the time, and those with neither a name nor contents.
    /// `unit_suffixes` has, for each cell of a row, the unit that follows its numbers.
    pub(super) fn value_columns(
        &self,
        unit_suffixes: Vec<Option<String>>,
    ) -> Result<Vec<Column>, CsvError> {
        let time_cells = self.time_columns.indices();
        let forced_text: Vec<usize> =
            self.options.text.iter().filter_map(|name| self.layout.find_column(name)).collect();

        let mut taken_names = HashSet::new();
        let mut columns = Vec::new();
        for (index, unit_suffix) in unit_suffixes.into_iter().enumerate() {
            let header = self.layout.names[index].split_whitespace().collect::<Vec<_>>().join(" ");
            let is_unused = header.is_empty() && self.column_stats[index].is_blank();
            if time_cells.contains(&index) || is_unused {
                continue;
            }

            let name = unique_name(&header, index, &mut taken_names);
            let mut column = self.typed_column(index, name, forced_text.contains(&index))?;
            if column.kind == Kind::Number {
                column.unit_suffix = unit_suffix;
            }
            column.unit = self.declared_unit(index, &header).or_else(|| column.unit_suffix.clone());
            columns.push(column);
        }

        self.set_decimal_signs(&mut columns)?;
        Ok(columns)
    }

    /// A column with its type, but still without its unit and its decimal sign.
    fn typed_column(
        &self,
        index: usize,
        name: String,
        is_forced_text: bool,
    ) -> Result<Column, CsvError> {
        let stats = &self.column_stats[index];
        let names_series = self.long_form.is_some_and(|form| form.series_cell == index);
        let keeps_strings = names_series || is_forced_text;
        let has_states = self.mode == ScanMode::Lenient && !keeps_strings && self.has_states(index);

        let kind = if is_forced_text {
            Kind::Text
        } else if has_states {
            Kind::Number
        } else {
            self.inferred_kind(stats, &name, names_series)?
        };

        let integer_type = stats.integer_type();
        let rounded = if integer_type.is_none() { stats.rounded_example() } else { None };
        Ok(Column {
            name,
            unit: None,
            kind,
            whole: if kind == Kind::Number { integer_type } else { None },
            cell_index: index,
            decimal: '.',
            is_empty: stats.has_no_value(),
            unit_suffix: None,
            has_states,
            holds_times: stats.has_only_times() && !keeps_strings,
            rounded: rounded.map(str::to_owned),
        })
    }

    /// Whether the words in a column are states among numbers.
    fn has_states(&self, index: usize) -> bool {
        let stats = &self.column_stats[index];
        match self.long_form {
            // The column of values counts even if this file happens to have no numbers: the next
            // one of its feed will.
            Some(form) => stats.has_texts_among_numbers() || form.value_cell == index,
            None => stats.has_state_among_numbers(),
        }
    }

    fn inferred_kind(
        &self,
        stats: &ColumnStats,
        name: &str,
        names_series: bool,
    ) -> Result<Kind, CsvError> {
        // Only a strict scan turns booleans with gaps into numbers.
        if !self.is_strict() && stats.has_only_flags() {
            return Ok(Kind::Flag);
        }
        let text_among_numbers = match stats.kind() {
            Ok(kind) => return Ok(kind),
            Err(cell) => cell,
        };

        if names_series {
            Ok(Kind::Text)
        } else if self.is_strict() {
            let what = not_a_number(&text_among_numbers.text, name);
            Err(CsvError::at(self.path, text_among_numbers.line, what))
        } else {
            // The rows with a text are rejected one by one when they are read.
            Ok(Kind::Number)
        }
    }

    /// The unit from the row of units, or else from brackets in the header.
    fn declared_unit(&self, index: usize, header: &str) -> Option<String> {
        match self.layout.units.get(index) {
            Some(unit) if !unit.is_empty() => {
                Some(unit.trim_matches(['[', ']', '(', ')']).to_owned())
            }
            _ => bracketed_unit(header),
        }
    }

    /// This comes last, because a column that proves no sign takes that of the other numeric ones.
    fn set_decimal_signs(&self, columns: &mut [Column]) -> Result<(), CsvError> {
        let given = self.options.decimal()?;
        let in_table = self.proven_signs(columns);
        for column in columns.iter_mut().filter(|column| column.kind == Kind::Number) {
            column.decimal = self.stats_of(column).decimal(given, in_table).map_err(|problem| {
                let name = &column.name;
                let what = format!(
                    "{} in column `{name}`; pass `--decimal ,` or `--decimal .`, or \
                     `--text '{name}'` if it is not a number",
                    problem.what
                );
                CsvError::at(self.path, problem.line, what)
            })?;
        }
        Ok(())
    }

    /// The decimal signs that the numeric ones of these columns prove.
    pub(super) fn proven_signs(&self, columns: &[Column]) -> ProvenSigns {
        let numeric = columns.iter().filter(|column| column.kind == Kind::Number);
        ProvenSigns::in_columns(numeric.map(|column| self.stats_of(column)))
    }

    pub(super) fn stats_of(&self, column: &Column) -> &ColumnStats {
        &self.column_stats[column.cell_index]
    }
}

/// Names a column, and numbers repeated names: `flow`, `flow 2`. Names are compared without case
/// and punctuation; one that is all punctuation stays as it is.
fn unique_name(header: &str, index: usize, taken: &mut HashSet<String>) -> String {
    let base = if header.is_empty() { format!("column {}", index + 1) } else { header.to_owned() };
    let mut name = base.clone();
    let mut number = 2;
    while !taken.insert(normal(&name)) && !normal(&name).is_empty() {
        name = format!("{base} {number}");
        number += 1;
    }
    name
}

/// Finds `bar` in `Pressure [bar]` and `Pressure (bar)`, but nothing in `f(x)`.
fn bracketed_unit(name: &str) -> Option<String> {
    let open = match name.chars().next_back()? {
        ']' => name.rfind('[')?,
        ')' => name.rfind(" (")? + 1,
        _ => return None,
    };
    let unit = &name[open + 1..name.len() - 1];
    (open > 0 && !unit.is_empty()).then(|| unit.trim().to_owned())
}
