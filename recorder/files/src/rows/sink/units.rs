//! Keeps the units that a file names with its table, and converts values that come in another one.
//!
//! A field has the unit with which it was first imported. That is in the table's
//! [description](tidewire_store::description).

use std::collections::BTreeMap;

use tidewire_csv::unit::{self, LinearConversion};
use tidewire_line::quality::BAD_SUFFIX;
use tidewire_store::Value;
use tidewire_store::description::{self, Descriptions, TableDescription};

use super::{FileColumn, RowSink};
use crate::rows::RowsError;

/// The units of the sink's current table.
#[derive(Default)]
pub struct FileUnits {
    /// This is read when the first unit is declared.
    stored: Option<TableDescription>,
    /// The units of the fields that have had none.
    new: BTreeMap<String, String>,
    conversions_by_name: BTreeMap<String, LinearConversion>,
    /// The same for each column of the file. It is empty if nothing is converted.
    conversions: Vec<Option<LinearConversion>>,
}

impl FileUnits {
    pub fn prepare(&mut self, columns: &[FileColumn]) {
        if !self.conversions_by_name.is_empty() {
            let conversion_of = |column: &FileColumn| self.conversions_by_name.get(&column.name);
            self.conversions =
                columns.iter().map(|column| conversion_of(column).copied()).collect();
        }
    }

    /// A value of a column, in the unit of its field.
    #[inline]
    pub fn convert<'v>(&self, column: usize, value: Value<'v>) -> Value<'v> {
        let Some(Some(conversion)) = self.conversions.get(column) else { return value };
        match value {
            Value::Float(number) => Value::Float(conversion.apply(number)),
            Value::Integer(number) => Value::Float(conversion.apply(number as f64)),
            Value::Unsigned(number) => Value::Float(conversion.apply(number as f64)),
            other => other,
        }
    }
}

impl RowSink<'_> {
    /// Declares the unit in which the file has a column. Exact decimals must be declared before.
    pub fn declare_unit(&mut self, column: &FileColumn, unit: &str) -> Result<(), RowsError> {
        if column.is_tag || unit.is_empty() || self.survey.is_some() {
            return Ok(());
        }
        let name = &column.name;
        let stored_unit = self.stored_unit(name)?;
        let Some(stored_unit) = stored_unit.filter(|_| self.is_stored_field(name)) else {
            if self.is_stored_field(name) {
                self.notes.push(format!("`{name}` is in {unit} here, so its earlier values, which have no unit, are taken to be too"));
            }
            self.units.new.insert(name.clone(), unit.to_owned());
            return Ok(());
        };
        if stored_unit == unit {
            return Ok(());
        }

        let title = self.title(&self.table);
        let difference =
            format!("`{name}` is in {unit} here, and in {stored_unit} in table `{title}`");
        match unit::conversion(unit, &stored_unit) {
            Ok(conversion) if conversion.is_identity() => {}
            Ok(conversion) if !self.is_decimal(name) => {
                self.notes.push(format!("{difference}, so its values are converted"));
                for field in [name.clone(), format!("{name}{BAD_SUFFIX}")] {
                    self.units.conversions_by_name.insert(field, conversion);
                }
                self.batch_columns.clear();
            }
            _ => {
                return Err(self.file_error(format!(
                    "{difference}, and its values cannot be converted: use `--table` for another \
                     table, or correct the unit in the file"
                )));
            }
        }
        Ok(())
    }

    fn stored_unit(&mut self, field: &str) -> Result<Option<String>, RowsError> {
        if self.units.stored.is_none() {
            let all =
                Descriptions::read(self.store.dir()).map_err(|error| self.file_error(error))?;
            self.units.stored = Some(all.of(&self.table.database, &self.table.name));
        }
        Ok(self.units.stored.as_ref().and_then(|stored| stored.units.get(field).cloned()))
    }

    /// Adds the new units to the current table, if it has got rows.
    pub(super) fn save_units(&mut self) {
        let FileUnits { new, .. } = std::mem::take(&mut self.units);
        if new.is_empty() || !self.destinations.contains_key(&self.table) {
            return;
        }
        let table = &self.table;
        let saved = description::change(self.store.dir(), &table.database, &table.name, |own| {
            own.units.extend(new);
        });
        if let Err(error) = saved {
            self.notes.push(format!("the units of `{}` are not kept: {error}", self.title(table)));
        }
    }
}
