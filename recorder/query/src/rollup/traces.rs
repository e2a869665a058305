//! Chooses the rollups whose traces replace expired rows in totals.

use std::ops::RangeInclusive;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use tidewire_store::rollups::{Coverage, Ranges};

use super::choice::{expired, for_expired};
use super::rewrite::UseRollups;
use super::warnings::{missing, partial, pending};
use crate::source::{Diagnostics, TableSource};
use crate::sql::series::{ExpiredRows, RollupPart, Share};

impl ExpiredRows for UseRollups {
    fn shares(
        &self,
        table: &Arc<dyn TableSource>,
        conditions: &[Expr],
        times: &RangeInclusive<i64>,
    ) -> Result<Vec<Share>> {
        let mut shares = Vec::new();
        for table in self.parts(table, conditions)? {
            let coverage = self.coverage(&*table)?;
            let all: Vec<&Coverage> = coverage.iter().collect();
            // A value may hold from long before the range, so the choice is for all time. The shortest windows know the most.
            let chosen = for_expired(
                &all,
                &vec![false; all.len()],
                &(i64::MIN..=i64::MAX),
                &Diagnostics::default(),
            );
            self.warn_of_flaws(&all, &chosen, times);
            let used = all.iter().zip(chosen).filter(|(_, times)| !times.is_empty());
            let rollups = used.map(|(one, times)| RollupPart {
                every: one.every,
                table: self.table_of(&*table, one),
                times,
            });
            shares.push(Share { rollups: rollups.collect(), table });
        }
        if shares.iter().all(|share| share.rollups.is_empty()) {
            shares.clear();
        }
        Ok(shares)
    }

    fn end(
        &self,
        table: &Arc<dyn TableSource>,
        conditions: &[Expr],
        times: &RangeInclusive<i64>,
    ) -> Result<Option<i64>> {
        let mut coverage = Vec::new();
        for share in self.parts(table, conditions)? {
            coverage.extend(self.coverage(&*share)?);
        }
        Ok(expired(&Vec::from_iter(&coverage), times).hull().map(|hull| hull.end))
    }

    fn warn_of_missing(&self, end: i64) {
        self.0.diagnostics.warn(missing(end));
    }
}

impl UseRollups {
    /// The shares of a table that may have rollups.
    fn parts(
        &self,
        table: &Arc<dyn TableSource>,
        conditions: &[Expr],
    ) -> Result<Vec<Arc<dyn TableSource>>> {
        if !self.0.has_rollups() {
            return Ok(Vec::new());
        }
        Ok(table.shares(conditions)?.unwrap_or_else(|| vec![table.clone()]))
    }

    fn warn_of_flaws(&self, all: &[&Coverage], chosen: &[Ranges], times: &RangeInclusive<i64>) {
        let needed = expired(all, times);
        let Some(end) = needed.hull().map(|hull| hull.end) else { return };
        let oldest = all.iter().map(|one| one.from).min().unwrap_or(i64::MAX);
        let mut uncovered = needed.within(&(oldest..i64::MAX).into());
        for (one, chosen) in all.iter().zip(chosen) {
            let read = chosen.within(&needed);
            if !read.within(&one.partial).is_empty() {
                self.0.diagnostics.warn(partial(end));
            }
            if !read.within(&one.pending).is_empty() {
                self.0.diagnostics.warn(pending(end));
            }
            uncovered = uncovered.minus(chosen);
        }
        if !uncovered.is_empty() {
            self.warn_of_missing(end);
        }
    }
}
