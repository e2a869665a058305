//! Applies the steps that correct history, to a recorder and to the model.
//!
//! A recorder may refuse a correction, but only for a reason that holds in the model (an excuse).
//! The model then stays as it is, so the next check shows that the refusal has changed nothing.

use std::ops::Range;

use super::check;
use super::events::EVENTS;
use super::script::{Correction, FIELDS, HOUR, Key, TABLES};
use super::world::World;

/// The name of a table or field in the middle of a swap.
const SPARE: &str = "spare";

/// A reason for which a recorder may refuse a statement.
struct Excuse {
    /// A part of the error message.
    phrase: &'static str,
    /// Whether the reason holds in the model.
    is_valid: bool,
}

fn within(times: &Range<i64>) -> String {
    format!("time >= {} AND time < {}", times.start, times.end)
}

impl World {
    pub fn correct(&mut self, correction: &Correction, node_index: usize) -> Result<(), String> {
        self.settle();
        match correction.clone() {
            Correction::DeleteAbove { table, limit, times } => {
                self.delete_above(node_index, table, limit, &times)
            }
            Correction::SetHost { table, from, to, times } => {
                self.set_host(node_index, table, [from, to], &times)
            }
            Correction::DropField { table, field } => self.drop_field(node_index, table, field),
            Correction::SwapFields(table) => self.swap_fields(node_index, table),
            Correction::SwapTables => self.swap_tables(node_index),
        }
    }

    /// Returns whether a statement was applied. A refusal without a valid excuse is an error.
    fn attempt(
        &self,
        node_index: usize,
        statement: &str,
        excuses: &[Excuse],
    ) -> Result<bool, String> {
        let Err(error) = self.nodes[node_index].influxql(statement) else {
            println!("applied: {statement}");
            return Ok(true);
        };

        let general = [
            Excuse { phrase: "shard key", is_valid: self.started_groups > 1 },
            Excuse { phrase: "spread over", is_valid: self.has_volumes },
            Excuse { phrase: "cannot check", is_valid: self.has_damage },
        ];
        let mut excuses = excuses.iter().chain(&general);
        let Some(excuse) = excuses.find(|excuse| excuse.is_valid && error.contains(excuse.phrase))
        else {
            return Err(error);
        };
        println!("refused ({}): {statement}", excuse.phrase);
        Ok(false)
    }

    fn expiry_excuse(&self, times: &Range<i64>) -> Excuse {
        Excuse { phrase: "have expired", is_valid: times.start < self.model.horizon + HOUR }
    }

    fn delete_above(
        &mut self,
        node_index: usize,
        table: usize,
        limit: f64,
        times: &Range<i64>,
    ) -> Result<(), String> {
        let statement =
            format!("DELETE FROM \"{}\" WHERE x > {limit} AND {}", TABLES[table], within(times));
        let excuses = [
            self.expiry_excuse(times),
            Excuse { phrase: "no tag `x`", is_valid: !self.model.has_field(table, 0) },
        ];
        if self.attempt(node_index, &statement, &excuses)? {
            self.model.change_rows(|key, fields| {
                let is_deleted = key.is_in(table, None, times) && fields[0] > Some(limit);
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
        if self.attempt(node_index, &statement, &[self.expiry_excuse(times)])? {
            self.events.delete_numbers(&numbers, times);
        }
        Ok(())
    }

    fn set_host(
        &mut self,
        node_index: usize,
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

        let mut moved = self.model.rows.keys().filter(|key| key.is_in(table, Some(from), times));
        let collides = from != to
            && moved.any(|key| self.model.rows.contains_key(&Key { series: to, ..*key }));
        let excuses = [
            self.expiry_excuse(times),
            Excuse { phrase: "of other rows", is_valid: collides },
            Excuse { phrase: "no table", is_valid: !self.model.has_table(table) },
        ];
        if self.attempt(node_index, &update(TABLES[table]), &excuses)? {
            check::same("an UPDATE has merged rows", collides, false)?;
            self.model.change_rows(|key, fields| {
                let series = if key.is_in(table, Some(from), times) { to } else { key.series };
                Some((Key { series, ..key }, fields))
            });
        }

        let excuses = [
            self.expiry_excuse(times),
            Excuse { phrase: "no table", is_valid: self.events.is_empty() },
        ];
        if self.attempt(node_index, &update(EVENTS), &excuses)? {
            self.events.set_series(from, to, times);
        }
        Ok(())
    }

    fn drop_field(&mut self, node_index: usize, table: usize, field: usize) -> Result<(), String> {
        let statement = format!(
            "ALTER TABLE IF EXISTS \"{}\" DROP COLUMN IF EXISTS {}",
            TABLES[table], FIELDS[field]
        );
        let is_last = !self.model.has_field(table, 1 - field);
        if self.attempt(
            node_index,
            &statement,
            &[Excuse { phrase: "no field left", is_valid: is_last }],
        )? {
            self.model.change_rows(|key, mut fields| {
                if key.table == table {
                    fields[field] = None;
                }
                Some((key, fields))
            });
        }
        Ok(())
    }

    fn swap_fields(&mut self, node_index: usize, table: usize) -> Result<(), String> {
        let rename = |from: &str, to: &str| {
            format!("ALTER TABLE IF EXISTS \"{}\" RENAME COLUMN {from} TO {to}", TABLES[table])
        };
        let is_present = [0, 1].map(|field| self.model.has_field(table, field));
        if self.swap(node_index, FIELDS, is_present, rename)? {
            self.model.change_rows(|key, [x, y]| {
                Some((key, if key.table == table { [y, x] } else { [x, y] }))
            });
        }
        Ok(())
    }

    fn swap_tables(&mut self, node_index: usize) -> Result<(), String> {
        let rename = |from: &str, to: &str| format!("ALTER TABLE \"{from}\" RENAME TO \"{to}\"");
        let is_present = [0, 1].map(|table| self.model.has_table(table));
        if self.swap(node_index, [TABLES[0], TABLES[1]], is_present, rename)? {
            self.model.change_rows(|key, fields| {
                let table = match key.table {
                    0 => 1,
                    1 => 0,
                    topic => topic,
                };
                Some((Key { table, ..key }, fields))
            });
        }
        Ok(())
    }

    /// Exchanges two names, which goes wrong if a replica applies any of the statements twice.
    fn swap(
        &self,
        node_index: usize,
        [one, other]: [&str; 2],
        is_present: [bool; 2],
        rename: impl Fn(&str, &str) -> String,
    ) -> Result<bool, String> {
        // Damage may be met at any step, and the model knows no state in between.
        if is_present != [true; 2] || self.has_damage {
            return Ok(false);
        }

        if !self.attempt(node_index, &rename(one, SPARE), &[])? {
            return Ok(false);
        }
        let is_swapped = self.attempt(node_index, &rename(other, one), &[])?;
        self.nodes[node_index].influxql(&rename(SPARE, if is_swapped { other } else { one }))?;
        Ok(is_swapped)
    }
}
