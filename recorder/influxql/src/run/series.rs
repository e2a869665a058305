//! Selects measurements and series by tags and time, for the statements that list or delete them.
//!
//! Unlike a `SELECT`, these cannot test fields, and they apply to all retention policies by
//! default.

use indexmap::IndexSet;

use crate::error::QueryError;
use crate::plan::constant::QueryClock;
use crate::plan::filter::Filter;
use crate::plan::times::{TimeRange, split_time_range};
use crate::run::bind::BoundTable;
use crate::source::{Scan, Source, Table};
use crate::statement::{Expr, Measurement, Name, Op, Type};

/// A condition on tags and time.
pub(super) struct SeriesPredicate {
    pub times: TimeRange,
    pub tags: Option<Expr>,
}

impl SeriesPredicate {
    pub fn new(condition: Option<&Expr>, now: i64) -> Result<Self, QueryError> {
        let (times, rest) = split_time_range(condition, QueryClock { now, zone: None })?;
        Ok(Self { times, tags: rest })
    }

    /// Whether it selects everything.
    pub fn selects_everything(&self) -> bool {
        self.tags.is_none() && self.times.is_unbounded()
    }

    /// Rejects a condition on a field.
    pub fn reject_fields(&self, table: &dyn Table) -> Result<(), QueryError> {
        let Some(condition) = &self.tags else { return Ok(()) };
        let mut field = None;
        condition.walk(&mut |expr| {
            if let Expr::Name(name) = expr {
                let is_tag = table.tags().contains(&name.name);
                let is_field = table.fields().iter().any(|field| field.name == name.name);
                // Here a tag takes precedence over a field of the same name.
                let is_marked_as_field = matches!(name.kind, Some(Type::Field | Type::As(_)));
                if is_field && (!is_tag || is_marked_as_field) {
                    field = Some(name);
                }
            }
        });
        if let Some(field) = field {
            return Err(QueryError::new(
                format!("{field} is a field, and series are selected only by tags and time"),
                "name a tag, or leave the field out; only a DELETE from one named table tests fields",
            ));
        }
        Ok(())
    }

    /// The series of a table that match, and have rows in the range.
    pub fn matching_series(&self, table: &dyn Table) -> Result<Vec<usize>, QueryError> {
        table.prepare(&self.times.range()).map_err(QueryError::Read)?;
        let Some(condition) = &self.tags else {
            return self.with_rows_in_range(table, table.alive());
        };
        self.reject_fields(table)?;

        let mut reads = IndexSet::new();
        let filter = Filter::new(Some(&as_tags(condition)), &mut reads);
        if filter.has_formula() {
            return Err(QueryError::new(
                "series are selected by comparisons of tags with strings",
                "write host = 'a', host != 'a' or host =~ /a/",
            ));
        }

        let bound = BoundTable::stored(table, &Vec::from_iter(reads));
        let alive = table.alive();
        let candidates = filter.candidates(&bound).into_iter().map(|candidate| candidate.series);
        // An index also lists series whose rows are gone.
        let series = candidates.filter(|series| alive.binary_search(series).is_ok()).collect();
        self.with_rows_in_range(table, series)
    }

    /// Whether a measurement matches. Unlike a series, it matches `tag != 'a'` only if it has the
    /// tag, and none of its series has this value.
    pub fn matches_measurement(&self, table: &dyn Table) -> Result<bool, QueryError> {
        if let Some(condition) = &self.tags
            && !self.measurement_satisfies(condition, table)?
        {
            return Ok(false);
        }
        self.has_series_where(None, table)
    }

    /// Each comparison is decided for the measurement as a whole, so different series may satisfy
    /// the sides of an AND.
    fn measurement_satisfies(
        &self,
        condition: &Expr,
        table: &dyn Table,
    ) -> Result<bool, QueryError> {
        let Expr::Binary(op, left, right) = condition else { return Ok(true) };
        let satisfies = |side| self.measurement_satisfies(side, table);
        let (positive_op, is_negated) = match op {
            Op::And => return Ok(satisfies(left)? && satisfies(right)?),
            Op::Or => return Ok(satisfies(left)? || satisfies(right)?),
            Op::NotEqual => (Op::Equal, true),
            Op::NotMatches => (Op::Matches, true),
            op => (*op, false),
        };

        let positive = Expr::Binary(positive_op, left.clone(), right.clone());
        let has_match = self.has_series_where(Some(positive), table)?;
        let is_unknown_tag =
            |side: &Expr| side.as_name().is_some_and(|name| !table.tags().contains(&name.name));
        if is_unknown_tag(left) || is_unknown_tag(right) {
            return Ok(false);
        }
        Ok(if is_negated { !has_match } else { has_match })
    }

    /// Whether any series in this time range satisfies another condition on tags.
    fn has_series_where(&self, tags: Option<Expr>, table: &dyn Table) -> Result<bool, QueryError> {
        let predicate = Self { times: self.times, tags };
        Ok(!predicate.matching_series(table)?.is_empty())
    }

    fn with_rows_in_range(
        &self,
        table: &dyn Table,
        candidates: Vec<usize>,
    ) -> Result<Vec<usize>, QueryError> {
        if self.times.is_unbounded() {
            return Ok(candidates);
        }
        let mut with_rows = Vec::with_capacity(candidates.len());
        for series in candidates {
            if has_rows(table, series, self.times)? {
                with_rows.push(series);
            }
        }
        Ok(with_rows)
    }
}

/// Whether a series has rows in a range, whatever their fields.
pub(super) fn has_rows(
    table: &dyn Table,
    series: usize,
    times: TimeRange,
) -> Result<bool, QueryError> {
    let fields: Vec<usize> = (0..table.fields().len()).collect();
    let mut found = false;
    let scan = Scan {
        series: &[series],
        fields: &fields,
        times: times.range(),
        newest_first: false,
        enough: Some(1),
        sketches: false,
    };
    table
        .scan(&scan, &mut |_, chunk| {
            found |= !chunk.times.is_empty();
            std::ops::ControlFlow::Break(())
        })
        .map_err(QueryError::Read)?;
    Ok(found)
}

/// Marks every name in an expression as a tag.
fn as_tags(expr: &Expr) -> Expr {
    match expr {
        Expr::Name(name) => Expr::Name(Name { name: name.name.clone(), kind: Some(Type::Tag) }),
        Expr::Call(name, args) => Expr::Call(name.clone(), args.iter().map(as_tags).collect()),
        Expr::Binary(op, left, right) => {
            Expr::Binary(*op, Box::new(as_tags(left)), Box::new(as_tags(right)))
        }
        other => other.clone(),
    }
}

/// A measurement in one retention policy.
pub(super) struct PolicyTable<'s> {
    pub policy: String,
    pub name: String,
    /// Whether it is a rollup that the statement does not name.
    pub is_implicit_rollup: bool,
    pub table: Box<dyn Table + 's>,
}

/// The selected measurements, sorted by name, in all retention policies unless one is named.
pub(super) fn open_in_policies<'s>(
    source: &'s dyn Source,
    from: &[Measurement],
) -> Result<Vec<PolicyTable<'s>>, QueryError> {
    let mut tables = Vec::new();
    for policy in source.policies().map_err(QueryError::Read)? {
        let is_named = from.iter().any(|wanted| wanted.policy.as_ref() == Some(&policy.name));
        let is_implicit_rollup = policy.rollup && !is_named;
        for name in source.measurements(Some(&policy.name)).map_err(QueryError::Read)? {
            if !is_selected(from, &policy.name, &name) {
                continue;
            }
            if let Some(table) =
                source.table(Some(&policy.name), &name).map_err(QueryError::Read)?
            {
                tables.push(PolicyTable {
                    policy: policy.name.clone(),
                    name,
                    is_implicit_rollup,
                    table,
                });
            }
        }
    }
    tables.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(tables)
}

/// Whether FROM selects a measurement. A statement without FROM selects all.
fn is_selected(from: &[Measurement], policy: &str, name: &str) -> bool {
    from.is_empty()
        || from.iter().any(|wanted| {
            wanted.which.matches(name) && wanted.policy.as_ref().is_none_or(|named| named == policy)
        })
}
