//! Chooses the rollups whose traces replace expired rows in totals.
//!
//! *Totals* are SQL's aggregates over the course of a value, such as its integral. A *trace* is
//! what a rollup keeps of a field's readings in each window for that purpose. The planner of totals
//! asks through [`ExpiredRows`] which windows to read, for each *share* of a table: the part in one
//! replica group, or the whole table if it is not sharded.

use std::ops::RangeInclusive;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use tidewire_store::rollups::{Coverage, Ranges};

use super::choice::{expired, expired_until, for_expired, retained};
use super::rewrite::UseRollups;
use super::warnings;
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
        for table in self.shares_with_rollups(table, conditions)? {
            let coverage = self.coverage(&*table)?;
            let rollups: Vec<&Coverage> = coverage.iter().collect();

            // A value may hold from long before the range, so the choice is for all time, and its
            // warnings do not apply. If no rollup fits, the shortest windows win, which know the
            // most.
            let none_fits = vec![false; rollups.len()];
            let chosen =
                for_expired(&rollups, &none_fits, &(i64::MIN..=i64::MAX), &Diagnostics::default());
            self.warn_of_flaws(&rollups, &chosen, times);

            let used = rollups.iter().zip(chosen).filter(|(_, times)| !times.is_empty());
            let parts = used.map(|(rollup, times)| RollupPart {
                every: rollup.every,
                table: self.table_of(&*table, rollup),
                times,
            });
            shares.push(Share { rollups: parts.collect(), table });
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
        for share in self.shares_with_rollups(table, conditions)? {
            coverage.extend(self.coverage(&*share)?);
        }
        Ok(expired_until(&Vec::from_iter(&coverage), times))
    }

    fn warn_of_missing(&self, end: i64) {
        self.catalog().diagnostics.warn(warnings::missing(end));
    }
}

impl UseRollups {
    /// The shares of a table that may have rollups.
    fn shares_with_rollups(
        &self,
        table: &Arc<dyn TableSource>,
        conditions: &[Expr],
    ) -> Result<Vec<Arc<dyn TableSource>>> {
        if !self.catalog().has_rollups() {
            return Ok(Vec::new());
        }
        Ok(table.shares(conditions)?.unwrap_or_else(|| vec![table.clone()]))
    }

    /// Warns of what the chosen windows lack within `times`.
    fn warn_of_flaws(&self, rollups: &[&Coverage], chosen: &[Ranges], times: &RangeInclusive<i64>) {
        let needed = expired(rollups, times);
        let Some(end) = needed.hull().map(|hull| hull.end) else { return };

        let mut uncovered = needed.within(&retained(rollups));
        for (rollup, chosen) in rollups.iter().zip(chosen) {
            let read = chosen.within(&needed);
            if !read.within(&rollup.partial).is_empty() {
                self.catalog().diagnostics.warn(warnings::partial(end));
            }
            if !read.within(&rollup.pending).is_empty() {
                self.catalog().diagnostics.warn(warnings::pending(end));
            }
            uncovered = uncovered.minus(chosen);
        }
        if !uncovered.is_empty() {
            self.warn_of_missing(end);
        }
    }
}
