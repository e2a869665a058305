//! Metadata queries: measurements, fields, tags and their values.
//!
//! `keep(columns: ["host"]) |> group() |> distinct(column: "host")` and
//! `keys() |> keep(columns: ["_value"]) |> distinct()` need no rows to be read. The package `schema`
//! consists of them.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::statement::{Expr, Keys, Listing, Measurement, Op, Show, Statement};

use super::condition::{condition, join};
use super::fields::{known, parts};
use super::{ReadSpec, Reader, select::ReadMode};
use crate::error::{Offset, Result};
use crate::formula::Formula;
use crate::table::{Cells, Column, Kind, Table};
use crate::transform::{Aggregator, ColumnSelection, Transform};

pub(super) enum ListKind<'a> {
    /// The values of a column that all rows of a series share.
    Values(&'a Arc<str>),
    /// The names of such columns.
    Names,
}

/// Recognises three steps that form a listing.
pub(super) fn list_kind<'a>(
    first: &'a Transform,
    second: &'a Transform,
    third: &'a Transform,
) -> Option<ListKind<'a>> {
    match (first, second, third) {
        (
            Transform::Keep(ColumnSelection::Listed(kept)),
            Transform::Group { columns, except: false },
            Transform::Distinct(of),
        ) => {
            let is_shared = !matches!(&**of, "_time" | "_value" | "_start" | "_stop");
            (columns.is_empty() && kept[..] == [of.clone()] && is_shared)
                .then_some(ListKind::Values(of))
        }
        (
            Transform::Keys(keys),
            Transform::Keep(ColumnSelection::Listed(kept)),
            Transform::Distinct(of),
        ) => {
            (keys == of && kept[..] == [of.clone()] && **of == *"_value").then_some(ListKind::Names)
        }
        _ => None,
    }
}

impl Reader<'_, '_> {
    /// The listing as one table.
    pub(super) fn list(
        &mut self,
        spec: &ReadSpec<'_>,
        filters: &[(Offset, &Formula)],
        wanted: ListKind<'_>,
    ) -> Result<Vec<Table>> {
        let mut found = match self.via_index(spec, filters, &wanted)? {
            Some(found) => found,
            None => self.by_series(spec, filters, &wanted)?,
        };
        let mut values: Vec<Value> = Vec::new();
        if matches!(wanted, ListKind::Names) && !found.is_empty() {
            // In the order of InfluxDB.
            let context = ["_start", "_stop", "_measurement", "_field"];
            found.retain(|name| !context.contains(&&**name));
            values.extend(context[..3].iter().map(|name| Value::from(*name)));
            values.extend(found.into_iter().map(Value::Text));
            values.push(Value::from("_field"));
        } else {
            values.extend(found.into_iter().map(Value::Text));
        }
        let rows = values.len();
        let columns = vec![Column::new("_value", Kind::Text, Cells::Each(values))];
        Ok(vec![Table { columns, rows }])
    }

    /// Lists with `SHOW` statements. `None` if the filters need more than those support.
    fn via_index(
        &mut self,
        spec: &ReadSpec<'_>,
        filters: &[(Offset, &Formula)],
        wanted: &ListKind<'_>,
    ) -> Result<Option<BTreeSet<Arc<str>>>> {
        let mut found = BTreeSet::new();
        let of: &str = if let ListKind::Values(of) = wanted { of } else { "" };
        // Measurements with equal conditions share a statement.
        let mut groups: Vec<(Vec<Expr>, Vec<Measurement>)> = Vec::new();
        for (measurement, fields) in self.fields(spec, filters)? {
            let Some(parts) = parts(filters, &known(spec, &measurement, None))? else { continue };
            if parts.iter().any(|(_, part)| part.reads("_field") || part.reads("_value")) {
                return Ok(None);
            }
            let conditions = parts.iter().map(|(_, part)| condition(part, "", Kind::Text));
            let Some(conditions) = conditions.collect::<Option<Vec<Expr>>>() else {
                return Ok(None);
            };
            if matches!(of, "_field" | "_measurement") && !conditions.is_empty() {
                return Ok(None);
            }
            if of == "_field" {
                found.extend(fields.into_iter().map(|(name, _)| name));
                continue;
            }
            let from = spec.measurement(&measurement);
            match groups.iter_mut().find(|(known, _)| *known == conditions) {
                Some((_, group)) => group.push(from),
                None => groups.push((conditions, vec![from])),
            }
        }
        for (conditions, mut from) in groups {
            if filters.is_empty() && spec.policy.is_none() {
                from.clear();
            }
            let what = match of {
                "_measurement" => Listing::Measurements,
                "" => Listing::TagKeys,
                tag => Listing::TagValues(Keys::In(vec![tag.to_owned()])),
            };
            let conditions = spec.times().into_iter().chain(conditions).collect();
            let condition = Some(join(Op::And, conditions));
            let show = Show { what, database: None, from, condition, limit: 0, offset: 0 };
            let result = self.ask(spec, &Statement::Show(show))?;
            for row in result.series.iter().flat_map(|series| series.rows()) {
                if let Some(Value::Text(text)) = row.last() {
                    found.insert(text.clone());
                }
            }
        }
        // A measurement without tags still has the other columns.
        if of.is_empty() && found.is_empty() && !self.fields(spec, filters)?.is_empty() {
            found.insert("_field".into());
        }
        Ok(Some(found))
    }

    /// Lists from the series that have matching rows.
    fn by_series(
        &mut self,
        spec: &ReadSpec<'_>,
        filters: &[(Offset, &Formula)],
        wanted: &ListKind<'_>,
    ) -> Result<BTreeSet<Arc<str>>> {
        let at = filters.first().map_or(Offset::new(0), |(at, _)| *at);
        let chosen = self.choose(spec, filters)?;
        let mut found = BTreeSet::new();
        for chosen in &chosen {
            let count = Transform::Aggregator(Aggregator::Count, "_value".into());
            let mode =
                ReadMode::step(&count).filter(|_| chosen.rest.is_empty()).unwrap_or(ReadMode::Rows);
            let tables = self.select(spec, std::slice::from_ref(chosen), mode, at)?;
            for key in tables.iter().flat_map(Table::keys) {
                match (wanted, key.cells.get(0)) {
                    (ListKind::Names, _) => drop(found.insert(key.name.clone())),
                    (ListKind::Values(of), Value::Text(text)) if **of == key.name => {
                        found.insert(text.clone());
                    }
                    _ => {}
                }
            }
        }
        Ok(found)
    }
}
