//! The steps that correct history. A refusal needs a reason in the model, and must change nothing.

use std::ops::Range;

use super::events::EVENTS;
use super::model::is_in;
use super::script::{Correction, HOUR, TABLES};
use super::{World, check};

const FIELDS: [&str; 2] = ["x", "y"];

/// The name of a table or field in the middle of a swap.
const SPARE: &str = "spare";

fn within(times: &Range<i64>) -> String {
    format!("time >= {} AND time < {}", times.start, times.end)
}

impl World {
    pub fn correct(&mut self, correction: &Correction, at: usize) -> Result<(), String> {
        self.settle();
        match correction.clone() {
            Correction::DeleteAbove { table, limit, times } => {
                self.delete_above(at, table, limit, &times)
            }
            Correction::SetHost { table, from, to, times } => {
                self.set_host(at, table, [from, to], &times)
            }
            Correction::DropField { table, field } => self.drop_field(at, table, field),
            Correction::SwapFields(table) => self.swap_fields(at, table),
            Correction::SwapTables => self.swap_tables(at),
        }
    }

    /// Returns whether a statement was applied. Each excuse is a part of an error, and whether the model allows that error.
    fn attempt(
        &self,
        at: usize,
        statement: &str,
        excuses: &[(&str, bool)],
    ) -> Result<bool, String> {
        let Err(error) = self.nodes[at].influxql(statement) else {
            println!("applied: {statement}");
            return Ok(true);
        };
        let general = [("shard key", self.started_groups > 1), ("cannot check", self.has_damage)];
        let mut excuses = excuses.iter().chain(&general);
        let excuse = excuses.find(|(words, is_allowed)| *is_allowed && error.contains(words));
        println!("refused ({}): {statement}", excuse.ok_or(error)?.0);
        Ok(false)
    }

    fn expiry_excuse(&self, times: &Range<i64>) -> (&'static str, bool) {
        ("have expired", times.start < self.model.horizon + HOUR)
    }

    fn delete_above(
        &mut self,
        at: usize,
        table: usize,
        limit: f64,
        times: &Range<i64>,
    ) -> Result<(), String> {
        let statement =
            format!("DELETE FROM \"{}\" WHERE x > {limit} AND {}", TABLES[table], within(times));
        let excuses = [self.expiry_excuse(times), ("no tag `x`", !self.model.has_field(table, 0))];
        if self.attempt(at, &statement, &excuses)? {
            self.model.change_rows(|key, fields| {
                let is_deleted = is_in(&key, table, None, times) && fields[0] > Some(limit);
                (!is_deleted).then_some((key, fields))
            });
        }
        // Of the events that share a series and a time, this selects only some.
        let numbers = self.events.middle_numbers();
        let statement = format!(
            "DELETE FROM {EVENTS} WHERE n >= {} AND n < {} AND {}",
            numbers.start,
            numbers.end,
            within(times)
        );
        if self.attempt(at, &statement, &[self.expiry_excuse(times)])? {
            self.events.delete_numbers(&numbers, times);
        }
        Ok(())
    }

    fn set_host(
        &mut self,
        at: usize,
        table: usize,
        [from, to]: [u8; 2],
        times: &Range<i64>,
    ) -> Result<(), String> {
        let update = |name: &str| {
            format!(
                "UPDATE \"{name}\" SET host = '{to}' WHERE host = '{from}' AND {}",
                within(times)
            )
        };
        let mut moved = self.model.rows.keys().filter(|key| is_in(key, table, Some(from), times));
        let collides =
            from != to && moved.any(|key| self.model.rows.contains_key(&(table, to, key.2)));
        let excuses = [
            self.expiry_excuse(times),
            ("of other rows", collides),
            ("no table", !self.model.has_table(table)),
        ];
        if self.attempt(at, &update(TABLES[table]), &excuses)? {
            check::same("an UPDATE has merged rows", collides, false)?;
            self.model.change_rows(|key, fields| {
                let series = if is_in(&key, table, Some(from), times) { to } else { key.1 };
                Some(((key.0, series, key.2), fields))
            });
        }
        let excuses = [self.expiry_excuse(times), ("no table", self.events.is_empty())];
        if self.attempt(at, &update(EVENTS), &excuses)? {
            self.events.set_series(from, to, times);
        }
        Ok(())
    }

    fn drop_field(&mut self, at: usize, table: usize, field: usize) -> Result<(), String> {
        let statement = format!(
            "ALTER TABLE IF EXISTS \"{}\" DROP COLUMN IF EXISTS {}",
            TABLES[table], FIELDS[field]
        );
        let is_last = !self.model.has_field(table, 1 - field);
        if self.attempt(at, &statement, &[("no field left", is_last)])? {
            self.model.change_rows(|key, mut fields| {
                fields[field].take_if(|_| key.0 == table);
                Some((key, fields))
            });
        }
        Ok(())
    }

    fn swap_fields(&mut self, at: usize, table: usize) -> Result<(), String> {
        let rename = |from: &str, to: &str| {
            format!("ALTER TABLE IF EXISTS \"{}\" RENAME COLUMN {from} TO {to}", TABLES[table])
        };
        let is_present = [0, 1].map(|field| self.model.has_field(table, field));
        if self.swap(at, FIELDS, is_present, rename)? {
            self.model.change_rows(|key, [x, y]| {
                Some((key, if key.0 == table { [y, x] } else { [x, y] }))
            });
        }
        Ok(())
    }

    fn swap_tables(&mut self, at: usize) -> Result<(), String> {
        let rename = |from: &str, to: &str| format!("ALTER TABLE \"{from}\" RENAME TO \"{to}\"");
        let is_present = [0, 1].map(|table| self.model.has_table(table));
        if self.swap(at, [TABLES[0], TABLES[1]], is_present, rename)? {
            self.model.change_rows(|(table, series, time), fields| {
                Some((([1, 0, 2][table], series, time), fields))
            });
        }
        Ok(())
    }

    /// Exchanges two names, which goes wrong if a replica applies any of the statements twice.
    fn swap(
        &self,
        at: usize,
        [one, other]: [&str; 2],
        is_present: [bool; 2],
        rename: impl Fn(&str, &str) -> String,
    ) -> Result<bool, String> {
        // Damage may be met at any step, and the model knows no state in between.
        if is_present != [true; 2]
            || self.has_damage
            || !self.attempt(at, &rename(one, SPARE), &[])?
        {
            return Ok(false);
        }
        let is_swapped = self.attempt(at, &rename(other, one), &[])?;
        self.nodes[at].influxql(&rename(SPARE, if is_swapped { other } else { one }))?;
        Ok(is_swapped)
    }
}
