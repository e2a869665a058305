//! Selects series by tags and time, for statements that list or delete them.

use indexmap::IndexSet;

use crate::error::QueryError;
use crate::plan::constant::Clock;
use crate::plan::times::{TimeRange, split};
use crate::run::filter::Filter;
use crate::run::group::matching;
use crate::run::read::BoundTable;
use crate::source::{Scan, Source, Table};
use crate::statement::{Expr, Measurement, Name, Op, Type};

/// A condition on tags and time.
pub(super) struct SeriesPredicate {
    pub times: TimeRange,
    pub tags: Option<Expr>,
}

impl SeriesPredicate {
    pub fn new(condition: Option<&Expr>, now: i64) -> Result<Self, QueryError> {
        let (times, rest) = split(condition, Clock { now, zone: None })?;
        Ok(Self { times, tags: rest })
    }

    /// Whether it selects everything.
    pub fn is_open(&self) -> bool {
        self.tags.is_none() && self.times == TimeRange::default()
    }

    /// Rejects a condition on a field.
    pub fn check(&self, table: &dyn Table) -> Result<(), QueryError> {
        let Some(condition) = &self.tags else { return Ok(()) };
        let mut field = None;
        condition.walk(&mut |expr| {
            if let Expr::Name(name) = expr {
                let is_tag = table.tags().contains(&name.name);
                let is_field = table.fields().iter().any(|field| field.name == name.name);
                if is_field && (!is_tag || matches!(name.kind, Some(Type::Field | Type::As(_)))) {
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
    pub fn series(&self, table: &dyn Table) -> Result<Vec<usize>, QueryError> {
        table.prepare(&self.times.range()).map_err(QueryError::Read)?;
        let Some(condition) = &self.tags else {
            return self.alive(table, table.alive());
        };
        self.check(table)?;
        let mut reads = IndexSet::new();
        let filter = Filter::new(Some(&as_tags(condition)), &mut reads);
        let bound = BoundTable::new(table, &Vec::from_iter(reads), false);
        let alive = table.alive();
        let series = matching(&filter, &bound).into_iter().map(|(series, _)| series);
        // An index also lists series whose rows are gone.
        self.alive(table, series.filter(|series| alive.binary_search(series).is_ok()).collect())
    }

    /// Whether a measurement matches. Unlike a series, it matches `tag != 'a'` only if it has the tag, and none of its
    /// series has this value.
    pub fn measurement(&self, table: &dyn Table) -> Result<bool, QueryError> {
        let all = Self { times: self.times, tags: None };
        Ok(match &self.tags {
            Some(tags) => self.fits(tags, table)? && !all.series(table)?.is_empty(),
            None => !all.series(table)?.is_empty(),
        })
    }

    fn fits(&self, expr: &Expr, table: &dyn Table) -> Result<bool, QueryError> {
        let Expr::Binary(op, left, right) = expr else { return Ok(true) };
        let positive = match op {
            Op::And => return Ok(self.fits(left, table)? && self.fits(right, table)?),
            Op::Or => return Ok(self.fits(left, table)? || self.fits(right, table)?),
            Op::NotEqual => Op::Equal,
            Op::NotMatches => Op::Matches,
            op => *op,
        };
        let has = |expr: &Expr| expr.as_name().is_none_or(|name| table.tags().contains(&name.name));
        let positively = Expr::Binary(positive, left.clone(), right.clone());
        let found = Self { times: self.times, tags: Some(positively) }.series(table)?;
        Ok(has(left) && has(right) && found.is_empty() == (positive != *op))
    }

    /// Those that have rows in the range.
    fn alive(&self, table: &dyn Table, mut series: Vec<usize>) -> Result<Vec<usize>, QueryError> {
        if self.times != TimeRange::default() {
            let mut alive = Vec::with_capacity(series.len());
            for series in series {
                if has_rows(table, series, self.times)? {
                    alive.push(series);
                }
            }
            series = alive;
        }
        Ok(series)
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
pub(super) fn tables<'s>(
    source: &'s dyn Source,
    from: &[Measurement],
) -> Result<Vec<PolicyTable<'s>>, QueryError> {
    let mut found = Vec::new();
    for policy in source.policies().map_err(QueryError::Read)? {
        let (policy, is_rollup) = (policy.name, policy.rollup);
        let is_named = from.iter().any(|from| from.policy.as_ref() == Some(&policy));
        let is_meant = |name: &str| {
            from.is_empty()
                || from.iter().any(|from| {
                    from.which.matches(name) && from.policy.as_ref().is_none_or(|p| *p == policy)
                })
        };
        for name in source.measurements(Some(&policy)).map_err(QueryError::Read)? {
            if is_meant(&name)
                && let Some(table) = source.table(Some(&policy), &name).map_err(QueryError::Read)?
            {
                let is_implicit_rollup = is_rollup && !is_named;
                found.push(PolicyTable { policy: policy.clone(), name, is_implicit_rollup, table });
            }
        }
    }
    found.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(found)
}
