//! The rules that apply to one table, and what they remember from batch to batch.
//!
//! Rows arrive in a *staging* table, which accepts any types. The rules may rename them, and they
//! are stored in a *destination* table. The two tables number their series independently.

use std::sync::Arc;

use tidewire_store::{Store, StoreError};
use tidewire_table::{Batch, Table, TableName};

use crate::counters::Counters;
use crate::rows::RuleRows;
use crate::rule::{OnFailure, RateLimit, RateTracker, RowStep, Rule, RuleAction, RuleRef};
use crate::series::{PerSeries, renumber};
use crate::types::TypeRule;

#[derive(Debug, Default)]
pub(crate) struct Pipeline {
    /// The table whose series IDs all cached state refers to.
    staging: Option<Arc<Table>>,
    steps: Vec<(RuleRef, Box<dyn RowStep>)>,
    rate_limits: Vec<(RuleRef, RateLimit)>,
    type_rule: TypeRule,
    destination: Option<Arc<Table>>,
    /// The ID in the destination of each series of the staging table.
    destination_ids: PerSeries<u32>,
}

impl Pipeline {
    /// Starts afresh unless the pipeline is for this very table. One that was dropped and recreated
    /// has the same name, but new series IDs.
    pub fn prepare(&mut self, rules: &[Rule], staging: &Arc<Table>) {
        if !is_same_table(&self.staging, staging) {
            *self = Self { staging: Some(staging.clone()), ..Self::default() };
            self.add_rules(rules, staging.name.clone());
        }
    }

    /// Adds the rules that match a table. After a rename, they must match its new name.
    fn add_rules(&mut self, rules: &[Rule], mut table: TableName) {
        for (index, rule) in rules.iter().enumerate() {
            if !rule.target.matches_table(&table) {
                continue;
            }
            let rule_ref = RuleRef { index, on_failure: rule.on_failure };
            match &rule.action {
                RuleAction::Rate(limit) => self.rate_limits.push((rule_ref, limit.clone())),
                RuleAction::Rows(step) => {
                    if let Some(name) = step.new_table_name() {
                        table.name = name.to_owned();
                    }
                    self.steps.push((rule_ref, step.fresh_copy()));
                }
                RuleAction::Samples(_) => {}
            }
        }
    }

    /// Applies the rules, and returns the series ID of each row in the destination. A dry run has
    /// no `store`.
    pub fn apply(
        &mut self,
        rows: &mut RuleRows,
        batch: &mut Batch,
        store: Option<&Store>,
        rates: &RateTracker,
        counters: &Counters,
    ) -> Result<Vec<u32>, StoreError> {
        for (rule, step) in &mut self.steps {
            let changed = step.apply(*rule, rows);
            counters.count_changes(rule.index, changed);
            if let Some(name) = step.new_table_name() {
                rows.destination.name = name.to_owned();
            }
        }

        // Types and rates are compared with stored data, so they are checked last, on the values as
        // they will be stored.
        let destination = batch.rows(&rows.destination).table().clone();
        self.set_destination(&destination);
        let rule = RuleRef { index: counters.type_rule_index(), on_failure: OnFailure::Quarantine };
        self.type_rule.apply(rule, rows, &destination, store)?;

        let series = self.destination_series(rows, &destination);
        rates.check(&self.rate_limits, rows, &series, &destination, store)?;
        Ok(series)
    }

    /// Forgets what is known of an earlier destination, which may have been dropped.
    fn set_destination(&mut self, table: &Arc<Table>) {
        if !is_same_table(&self.destination, table) {
            self.destination = Some(table.clone());
            self.destination_ids = PerSeries::default();
            self.type_rule = TypeRule::default();
        }
    }

    /// A removed row gets the placeholder 0, so that it creates no series.
    fn destination_series(&mut self, rows: &RuleRows, destination: &Table) -> Vec<u32> {
        let ids = rows.series.iter().zip(&rows.removed).map(|(&series, &is_removed)| {
            if is_removed {
                return 0;
            }
            let cached = self.destination_ids.slot(series);
            *cached.get_or_insert_with(|| renumber(&rows.table, series, destination))
        });
        ids.collect()
    }
}

fn is_same_table(known: &Option<Arc<Table>>, table: &Arc<Table>) -> bool {
    known.as_ref().is_some_and(|known| Arc::ptr_eq(known, table))
}
