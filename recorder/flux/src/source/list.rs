//! Answers metadata queries, which list measurements, fields, tags or the values of a tag.
//!
//! Flux has no statement for these. They are written as one of two sequences of steps, to which the
//! package `schema` also expands:
//!
//! - `keep(columns: ["host"]) |> group() |> distinct(column: "host")`
//! - `keys() |> keep(columns: ["_value"]) |> distinct()`
//!
//! Where the filters allow it, `SHOW` statements answer them without reading rows.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::statement::{Expr, Keys, Listing, Measurement};

use super::condition::{to_condition, where_clause};
use super::fields::{Conjunct, MeasurementFields};
use super::mode::ReadMode;
use super::{ReadSpec, StreamReader, all_rows};
use crate::error::{QueryOffset, Result};
use crate::table::{Cells, Column, ColumnKind, Table};
use crate::transform::{ColumnSelection, Transform};

type ListedNames = BTreeSet<Arc<str>>;

#[derive(Clone, Copy)]
pub(super) enum ListKind<'a> {
    /// The values of a column that all rows of a series share: a tag, `_field` or `_measurement`.
    ValuesOf(&'a str),
    /// The names of the columns in the group keys.
    KeyNames,
}

impl<'a> ListKind<'a> {
    /// Recognises three steps that form a listing.
    pub fn recognise(steps: [&'a Transform; 3]) -> Option<Self> {
        let [first, second, Transform::Distinct(column)] = steps else { return None };
        match first {
            Transform::Keys(output) => {
                let is_listing =
                    output == column && **column == *"_value" && keeps_only(second, column);
                is_listing.then_some(Self::KeyNames)
            }
            _ => {
                let Transform::Group { columns: group_key, except: false } = second else {
                    return None;
                };
                let identifies_series =
                    !matches!(&**column, "_time" | "_value" | "_start" | "_stop");
                let is_listing =
                    keeps_only(first, column) && group_key.is_empty() && identifies_series;
                is_listing.then_some(Self::ValuesOf(column))
            }
        }
    }
}

fn keeps_only(step: &Transform, column: &Arc<str>) -> bool {
    let Transform::Keep(ColumnSelection::Listed(kept)) = step else { return false };
    kept == std::slice::from_ref(column)
}

/// Measurements with equal conditions, which share a `SHOW` statement.
struct ShowGroup {
    conditions: Vec<Expr>,
    measurements: Vec<Measurement>,
}

impl StreamReader<'_, '_> {
    /// Returns a listing as a table with the one column `_value`.
    pub(super) fn list(&mut self, spec: &ReadSpec<'_>, kind: ListKind<'_>) -> Result<Table> {
        let names = match self.list_from_index(spec, kind)? {
            Some(names) => names,
            None => self.list_from_series(spec, kind)?,
        };
        let values = match kind {
            ListKind::KeyNames if !names.is_empty() => with_standard_keys(names),
            _ => names.into_iter().map(Value::Text).collect(),
        };

        let row_count = values.len();
        let columns = vec![Column::new("_value", ColumnKind::Text, Cells::Varying(values))];
        Ok(Table { columns, row_count })
    }

    /// Lists with `SHOW` statements. Returns `None` if the filters need more than those support.
    fn list_from_index(
        &mut self,
        spec: &ReadSpec<'_>,
        kind: ListKind<'_>,
    ) -> Result<Option<ListedNames>> {
        let listing = match kind {
            ListKind::KeyNames | ListKind::ValuesOf("") => Listing::TagKeys,
            ListKind::ValuesOf("_field") => Listing::FieldKeys,
            ListKind::ValuesOf("_measurement") => Listing::Measurements,
            ListKind::ValuesOf(tag) => Listing::TagValues(Keys::In(vec![tag.to_owned()])),
        };
        let allows_conditions = !matches!(listing, Listing::FieldKeys | Listing::Measurements);

        let mut names = ListedNames::new();
        let mut groups: Vec<ShowGroup> = Vec::new();
        for MeasurementFields { measurement, fields } in self.list_fields(spec)? {
            let Some(conjuncts) = spec.conjuncts(&measurement, None)? else { continue };
            let Some(conditions) = tag_conditions(&conjuncts) else { return Ok(None) };
            if !allows_conditions && !conditions.is_empty() {
                return Ok(None);
            }
            // The fields are at hand, so they need no further statement.
            if listing == Listing::FieldKeys {
                names.extend(fields.into_iter().map(|field| field.name));
                continue;
            }

            let measurement = spec.measurement(&measurement);
            match groups.iter_mut().find(|group| group.conditions == conditions) {
                Some(group) => group.measurements.push(measurement),
                None => groups.push(ShowGroup { conditions, measurements: vec![measurement] }),
            }
        }

        for group in groups {
            self.show_group(spec, listing.clone(), group, &mut names)?;
        }
        // A measurement without tags still has the standard keys.
        if listing == Listing::TagKeys && names.is_empty() && !self.list_fields(spec)?.is_empty() {
            names.insert("_field".into());
        }
        Ok(Some(names))
    }

    /// Runs one `SHOW` statement, and adds its last column to `names`.
    fn show_group(
        &mut self,
        spec: &ReadSpec<'_>,
        listing: Listing,
        group: ShowGroup,
        names: &mut ListedNames,
    ) -> Result<()> {
        let is_whole_database = spec.filters.is_empty() && spec.policy.is_none();
        let from = if is_whole_database { Vec::new() } else { group.measurements };
        let condition = where_clause(spec.range, group.conditions);
        let result = self.show(spec.database, listing, from, Some(condition))?;
        for row in all_rows(&result) {
            if let Some(Value::Text(name)) = row.last() {
                names.insert(name.clone());
            }
        }
        Ok(())
    }

    /// Lists from the group keys of the series that have matching rows.
    fn list_from_series(&mut self, spec: &ReadSpec<'_>, kind: ListKind<'_>) -> Result<ListedNames> {
        let position = spec.filters.first().map_or(QueryOffset::new(0), |filter| filter.position);
        let mut names = ListedNames::new();
        for set in self.choose_fields(spec)? {
            // A count shows which series have rows, unless a filter must see the rows in memory.
            let mode =
                if set.filter.residual.is_empty() { ReadMode::COUNT } else { ReadMode::Rows };
            let tables = self.select(spec, &[set], mode, position)?;
            for key in tables.iter().flat_map(Table::key_columns) {
                let name = match (kind, key.cells.get(0)) {
                    (ListKind::KeyNames, _) => &key.name,
                    (ListKind::ValuesOf(column), Value::Text(value)) if *column == *key.name => {
                        value
                    }
                    _ => continue,
                };
                names.insert(name.clone());
            }
        }
        Ok(names)
    }
}

/// Translates filters to InfluxQL, if they all test nothing but tags.
fn tag_conditions(conjuncts: &[Conjunct]) -> Option<Vec<Expr>> {
    let mut conditions = Vec::new();
    for Conjunct { formula, .. } in conjuncts {
        if formula.reads("_field") || formula.reads("_value") {
            return None;
        }
        // The field's name and type only matter for `_value`.
        conditions.push(to_condition(formula, "", ColumnKind::Text)?);
    }
    Some(conditions)
}

/// Surrounds the names of tags with the keys that every series has, in InfluxDB's order.
fn with_standard_keys(mut names: ListedNames) -> Vec<Value> {
    const LEADING: [&str; 3] = ["_start", "_stop", "_measurement"];
    const TRAILING: &str = "_field";

    names.retain(|name| !LEADING.contains(&name.as_ref()) && **name != *TRAILING);
    let mut values = Vec::from(LEADING.map(Value::from));
    values.extend(names.into_iter().map(Value::Text));
    values.push(Value::from(TRAILING));
    values
}
