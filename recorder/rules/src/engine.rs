//! The rule engine, which a store calls as its write hook.
//!
//! The store holds back the rows of each table that the engine *watches*. The engine runs them
//! through that table's [`Pipeline`] of rules, puts those that pass back into the batch, and adds a
//! row to the quarantine for each failure. The samples of topics get a [`TopicChecker`] instead.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_idl::Sample;
use tidewire_store::{Inspect, Rollup, Store, StoreError, TopicMeta, WriteHook};
use tidewire_table::{Batch, Registry, Rows, TableName, Value};

use crate::Rules;
use crate::counters::{Count, Counters};
use crate::logical::LogicalColumns;
use crate::pipeline::Pipeline;
use crate::quarantine::{QUARANTINE, QuarantineWriter};
use crate::rows::RuleRows;
use crate::rule::{OnFailure, RateTracker, Rule, RuleAction, RuleTarget, UnitEffect};
use crate::samples::TopicChecker;

/// Applies rules to rows and samples: before a store accepts them, or in a dry run.
///
/// ```
/// use std::sync::Arc;
/// use tidewire_rules::{RuleEngine, Rules};
/// use tidewire_store::{Store, TableName, Value};
///
/// let rules = Rules::parse("rules.yaml", "rules: [{field: level, range: {max: 9}}]", ".".as_ref())?;
/// let dir = tempfile::tempdir()?;
/// let store = Store::open(dir.path(), Default::default())?;
/// let engine = Arc::new(RuleEngine::new(&rules));
/// store.guard(engine.clone());
///
/// let mut batch = store.batch();
/// let rows = batch.rows(&TableName::new("tide"));
/// let pier = rows.series([("gauge", "pier")]);
/// let level = rows.column("level", Value::Float(0.0).kind());
/// for (time, value) in [(1, 1.5), (2, 99.0)] {
///     rows.set(level, Value::Float(value));
///     rows.end(pier, time);
/// }
/// store.write(batch)?;
/// assert_eq!(engine.counts()[0].failed, 1);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct RuleEngine {
    rules: Arc<[Rule]>,
    /// Each pipeline has a lock of its own, so writes to different tables do not wait for each
    /// other.
    pipelines: Mutex<HashMap<TableName, Arc<Mutex<Pipeline>>>>,
    rates: RateTracker,
    quarantine: Arc<QuarantineWriter>,
    counters: Arc<Counters>,
}

/// The outcome of a dry run for one row or sample.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trial {
    /// The input as line protocol; for a sample, the topic and the values as JSON.
    pub before: String,
    /// What would be stored, if anything.
    pub after: Option<String>,
    /// The rules that it failed, each with the reason.
    pub failures: Vec<(String, String)>,
}

impl RuleEngine {
    /// Creates an engine without any per-series state.
    pub fn new(rules: &Rules) -> Self {
        let rules = rules.0.clone();
        let counters = Arc::new(Counters::new(rules.clone()));
        Self {
            rules,
            pipelines: Mutex::default(),
            rates: RateTracker::default(),
            quarantine: Arc::default(),
            counters,
        }
    }

    /// The counters of each rule. The last is the implicit rule that fields keep their type.
    pub fn counts(&self) -> Vec<Count> {
        self.counters.counts()
    }

    /// The unit of a stored field: the `to` of its last `convert`, also across renames.
    pub fn unit(&self, table: &TableName, field: &str) -> Option<String> {
        // Going backwards through the rules, these collect the names that the table and the field
        // may have had.
        let mut tables = vec![table.clone()];
        let mut fields = vec![field.to_owned()];
        for rule in self.rules.iter().rev() {
            let RuleAction::Rows(step) = &rule.action else { continue };
            let RuleTarget::Tables(targets) = &rule.target else { continue };
            if let Some(new_name) = step.new_table_name()
                && tables.iter().any(|table| table.name == new_name)
            {
                let database_prefix = format!("{}.", table.database);
                for target in targets.iter() {
                    let old_name = target.strip_prefix(&database_prefix).unwrap_or(target);
                    tables.push(TableName::of(&table.database, &table.policy, old_name));
                }
            }
            if !tables.iter().any(|table| rule.target.matches_table(table)) {
                continue;
            }

            for field in &fields {
                match step.effect_on_unit(field) {
                    UnitEffect::Unchanged => {}
                    UnitEffect::Scaled => return None,
                    UnitEffect::ConvertedTo(unit) => return Some(unit.to_owned()),
                }
            }
            let earlier: Vec<_> =
                fields.iter().flat_map(|field| step.earlier_names(field)).collect();
            fields.extend(earlier);
        }
        None
    }

    /// A table registry for the batches of a dry run: nothing is stored.
    ///
    /// ```
    /// use std::sync::Arc;
    /// use tidewire_points::{Format, Heads, Reader, Target};
    /// use tidewire_rules::{RuleEngine, Rules};
    /// use tidewire_store::Batch;
    ///
    /// let rules = "rules: [{field: t, convert: {from: °F, to: °C}}]";
    /// let engine = Arc::new(RuleEngine::new(&Rules::parse("rules.yaml", rules, ".".as_ref())?));
    /// let heads = Heads::default();
    /// let registry = engine.registry();
    /// let mut reader = Reader::new(&Format::Lines, &heads, Batch::new(registry), Target::default());
    /// reader.read(b"room t=212 7\n", true);
    /// engine.try_on(&mut reader.end().0, &mut |row| {
    ///     assert_eq!(row.after.as_deref(), Some("room t=100 7"));
    /// })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn registry(self: &Arc<Self>) -> Arc<Registry> {
        let registry = Registry::default();
        let engine = self.clone();
        registry.watch(move |table| engine.watches(table));
        Arc::new(registry)
    }

    /// Dry-runs the rules on the rows of a batch whose tables they [watch](WriteHook::watches), and
    /// reports each row.
    ///
    /// # Errors
    /// The rows cannot be read.
    pub fn try_on(
        &self,
        batch: &mut Batch,
        on_trial: &mut dyn FnMut(Trial),
    ) -> Result<(), StoreError> {
        for rows in batch.release() {
            self.process(rows, None, batch, &mut |before, after| {
                for row in 0..before.len() {
                    on_trial(self.trial(before, after, row));
                }
            })?;
        }
        Ok(())
    }

    /// Dry-runs the rules on samples of a topic: nothing is recorded. `None` if no rule applies to
    /// it. The returned function yields nothing for samples without values.
    pub fn try_topic(
        &self,
        topic: &TopicMeta,
    ) -> Option<impl FnMut(&Sample) -> Option<Trial> + use<>> {
        let mut checker = self.topic_checker(topic)?;
        Some(move |sample: &Sample| checker.trial(sample))
    }

    fn topic_checker(&self, topic: &TopicMeta) -> Option<TopicChecker> {
        TopicChecker::new(&self.rules, &self.counters, &self.quarantine, topic)
    }

    fn trial(&self, before: &RuleRows, after: &RuleRows, row: usize) -> Trial {
        let mut failures = Vec::new();
        for failure in after.failures.iter().filter(|failure| failure.row == row) {
            let rule_name = self.counters.rule_name(failure.rule.index);
            failures.push((rule_name.to_owned(), failure.reason.clone()));
        }
        let stored = if after.removed[row] { None } else { Some(after.to_line(row)) };
        Trial { before: before.to_line(row), after: stored, failures }
    }

    /// Applies the rules to the rows of one table, and adds the outcome to `batch`. `inspect` sees
    /// the rows before and after. A dry run has no `store`.
    fn process(
        &self,
        incoming: Rows,
        store: Option<&Store>,
        batch: &mut Batch,
        inspect: &mut dyn FnMut(&RuleRows, &RuleRows),
    ) -> Result<(), StoreError> {
        // Rules see neither the arrival numbers of an event table nor logical types such as
        // decimals. Both are put back below.
        let mut rows = RuleRows::new(incoming.into_columns());
        let arrivals: Vec<_> =
            rows.columns.extract_if(.., |column| column.header.is_arrival()).collect();
        let logical = LogicalColumns::take(&mut rows);
        if rows.len() == 0 {
            return Ok(());
        }
        let before = rows.clone();

        let pipeline = self.pipeline(&rows.table.name);
        let mut pipeline = pipeline.lock();
        pipeline.prepare(&self.rules, &rows.table);
        let series = pipeline.apply(&mut rows, batch, store, &self.rates, &self.counters)?;
        drop(pipeline);

        inspect(&before, &rows);
        self.report_failures(&before, &rows, batch);

        logical.restore(&mut rows);
        rows.columns.extend(arrivals);
        // Dropping the input leaves most columns unshared, so they are not copied.
        drop(before);
        rows.append_to(batch, &series);
        Ok(())
    }

    fn pipeline(&self, table: &TableName) -> Arc<Mutex<Pipeline>> {
        let mut pipelines = self.pipelines.lock();
        // The usual case needs no copy of the name.
        if let Some(pipeline) = pipelines.get(table) {
            return pipeline.clone();
        }
        pipelines.entry(table.clone()).or_default().clone()
    }

    /// Counts the failures, and quarantines their rows as they arrived.
    fn report_failures(&self, before: &RuleRows, after: &RuleRows, batch: &mut Batch) {
        for failure in &after.failures {
            self.counters.count_failure(failure.rule.index);
            if failure.rule.on_failure == OnFailure::Drop {
                continue;
            }

            let line = before.to_line(failure.row);
            let fields = [
                ("reason", Value::Text(&failure.reason)),
                ("row", Value::Text(&line)),
                ("kept", Value::Boolean(failure.is_kept)),
            ];
            let rule_name = self.counters.rule_name(failure.rule.index);
            self.quarantine.add(batch, &before.destination, rule_name, &fields);
        }
    }
}

impl WriteHook for RuleEngine {
    fn watches(&self, table: &TableName) -> bool {
        // Databases that begin with an underscore are internal to the server.
        !table.database.starts_with('_')
            && table.name != QUARANTINE
            && !Rollup::is_one(table)
            && self.rules.iter().any(|rule| rule.target.matches_table(table))
    }

    fn pass(&self, rows: Vec<Rows>, store: &Store, batch: &mut Batch) -> Result<(), StoreError> {
        for table_rows in rows {
            self.process(table_rows, Some(store), batch, &mut |_, _| {})?;
        }
        Ok(())
    }

    fn topic(&self, topic: &TopicMeta) -> Option<Box<dyn Inspect>> {
        Some(Box::new(self.topic_checker(topic)?))
    }
}
