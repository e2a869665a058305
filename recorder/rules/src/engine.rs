//! The rule engine: applies rules on the write path.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_idl::Sample;
use tidewire_store::{Inspect, Rollup, Store, StoreError, TopicMeta, WriteHook};
use tidewire_table::{Batch, Cells, Column, Registry, Rows as Coming, Table, TableName, Value};

use crate::Rules;
use crate::counters::{Count, Counters};
use crate::logical::LogicalColumns;
use crate::rows::{Rows, RuleRef, renumber};
use crate::rule::{Action, OnFailure, Rate, Rates, Rule, Step, Target};
use crate::samples::TopicChecker;
use crate::types::TypeRule;

/// The table of rejected rows, in each database.
pub const QUARANTINE: &str = "quarantine";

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
/// let (pier, level) = (rows.series([("gauge", "pier")]), rows.column("level", Value::Float(0.0).kind()));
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
    pipelines: Mutex<HashMap<TableName, Arc<Mutex<Pipeline>>>>,
    rates: Rates,
    counters: Arc<Counters>,
}

/// The rules for one table, with their per-series state.
#[derive(Debug)]
struct Pipeline {
    /// The table whose series IDs the steps have cached.
    of: Option<Arc<Table>>,
    steps: Vec<(RuleRef, Box<dyn Step>)>,
    rates: Vec<(RuleRef, Rate)>,
    types: TypeRule,
    /// The destination table, and the series IDs there.
    into: Option<Arc<Table>>,
    series: Vec<Option<u32>>,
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
        let (pipelines, rates) = Default::default();
        Self { rules, pipelines, rates, counters }
    }

    /// The counters of each rule. The last is the implicit rule that fields keep their type.
    pub fn counts(&self) -> Vec<Count> {
        self.counters.counts()
    }

    /// The unit of a stored field: the `to` of its last `convert`, also across renames.
    pub fn unit(&self, table: &TableName, field: &str) -> Option<String> {
        // The names that the table and the field may have had, going back through the rules.
        let (mut tables, mut fields) = (vec![table.clone()], vec![field.to_owned()]);
        for rule in self.rules.iter().rev() {
            let (Action::Other(step), Target::Tables(names)) = (&rule.action, &rule.of) else {
                continue;
            };
            if step.renamed().is_some_and(|new| tables.iter().any(|it| it.name == new)) {
                let prefix = format!("{}.", table.database);
                tables.extend(names.0.iter().map(|name| {
                    let name = name.strip_prefix(&prefix).unwrap_or(name);
                    TableName::of(&table.database, &table.policy, name)
                }));
            }
            if !tables.iter().any(|it| rule.of.matches_table(it)) {
                continue;
            }
            if let Some(unit) = fields.iter().find_map(|it| step.unit(it)) {
                return unit.map(str::to_owned);
            }
            let earlier: Vec<_> = fields.iter().flat_map(|it| step.earlier_names(it)).collect();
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
    /// let (heads, registry) = (Heads::default(), engine.registry());
    /// let mut reader = Reader::new(&Format::Lines, &heads, Batch::new(registry), Target::default());
    /// reader.read(b"room t=212 7\n", true);
    /// engine.try_on(&mut reader.end().0, &mut |row| {
    ///     assert_eq!(row.after.as_deref(), Some("room t=100 7"));
    /// })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn registry(self: &Arc<Self>) -> Arc<Registry> {
        let (registry, engine) = (Registry::default(), self.clone());
        registry.watch(move |table| engine.watches(table));
        Arc::new(registry)
    }

    /// Dry-runs the rules on the rows of a batch whose tables they [watch](Gate::watches), and reports each row.
    ///
    /// # Errors
    /// The rows cannot be read.
    pub fn try_on(
        &self,
        batch: &mut Batch,
        on_trial: &mut dyn FnMut(Trial),
    ) -> Result<(), StoreError> {
        for rows in batch.release() {
            self.take(rows, None, batch, &mut |before, after| {
                for row in 0..before.len() {
                    let own = after.failures.iter().filter(|failure| failure.row == row);
                    let own =
                        own.map(|it| (self.counters.name(it.rule).to_owned(), it.reason.clone()));
                    on_trial(Trial {
                        before: before.line(row),
                        after: (!after.removed[row]).then(|| after.line(row)),
                        failures: own.collect(),
                    });
                }
            })?;
        }
        Ok(())
    }

    /// Dry-runs the rules on samples of a topic: nothing is recorded. `None` if no rule applies to it. The returned
    /// function yields nothing for samples without values.
    pub fn try_topic(
        &self,
        topic: &TopicMeta,
    ) -> Option<impl FnMut(&Sample) -> Option<Trial> + use<>> {
        let mut inspector = TopicChecker::new(&self.rules, &self.counters, topic)?;
        Some(move |sample: &Sample| inspector.trial(sample))
    }

    /// Collects the rules for a table, following renames.
    fn pipeline(&self, table: &TableName) -> Pipeline {
        let (of, into) = (None, None);
        let mut pipeline = Pipeline {
            of,
            steps: Vec::new(),
            rates: Vec::new(),
            types: TypeRule::default(),
            into,
            series: Vec::new(),
        };
        let mut name = table.clone();
        for (at, rule) in self.rules.iter().enumerate() {
            if !rule.of.matches_table(&name) {
                continue;
            }
            let at = RuleRef { rule: at, on_failure: rule.on_failure };
            match &rule.action {
                Action::Rate(rate) => pipeline.rates.push((at, rate.clone())),
                Action::Other(step) => {
                    name.name = step.renamed().map_or(name.name, str::to_owned);
                    pipeline.steps.push((at, step.fresh_copy()));
                }
                Action::Samples(_) => {}
            }
        }
        pipeline
    }

    fn take(
        &self,
        coming: Coming,
        store: Option<&Store>,
        batch: &mut Batch,
        inspect: &mut dyn FnMut(&Rows, &Rows),
    ) -> Result<(), StoreError> {
        let mut rows = Rows::new(coming.into_columns());
        let arrivals: Vec<_> =
            rows.columns.extract_if(.., |(column, _)| column.is_arrival()).collect();
        let logical = LogicalColumns::take(&mut rows);
        if rows.len() == 0 {
            return Ok(());
        }
        let before = rows.clone();
        let known = self.pipelines.lock().get(&rows.name).cloned();
        let pipeline = known.unwrap_or_else(|| {
            let new = Arc::new(Mutex::new(self.pipeline(&rows.name)));
            self.pipelines.lock().entry(rows.name.clone()).or_insert(new).clone()
        });
        let mut pipeline = pipeline.lock();
        if pipeline.of.as_ref().is_none_or(|of| !Arc::ptr_eq(of, &rows.table)) {
            // A table that was dropped and recreated has new series IDs.
            *pipeline = Pipeline { of: Some(rows.table.clone()), ..self.pipeline(&rows.name) };
        }
        for (at, step) in &mut pipeline.steps {
            let changed = step.apply(*at, &mut rows);
            self.counters.changed(at.rule, changed);
            rows.name.name = step.renamed().map_or(rows.name.name, str::to_owned);
        }
        let table = batch.rows(&rows.name).table().clone();
        pipeline.set_destination(&table);
        let type_rule = RuleRef { rule: self.rules.len(), on_failure: OnFailure::Quarantine };
        pipeline.types.apply(type_rule, &mut rows, &table, store)?;
        let series = pipeline.series(&rows, &table);
        self.rates.check(&pipeline.rates, &mut rows, &series, &table, store)?;
        drop(pipeline);
        inspect(&before, &rows);
        self.report_failures(&before, &rows, batch);
        logical.restore(&mut rows);
        rows.columns.extend(arrivals);
        // Dropping the input leaves most columns unshared, so they are not copied.
        drop(before);
        let into = batch.rows(&rows.name);
        let Rows { times, columns, removed, .. } = rows;
        let columns =
            columns.into_iter().map(|(column, cells)| (column, Arc::unwrap_or_clone(cells)));
        let has_some = |(_, cells): &(Column, Cells)| (0..cells.len()).any(|row| cells.has(row));
        if !removed.contains(&true) {
            into.extend(&series, Arc::unwrap_or_clone(times), columns.filter(has_some).collect());
            return Ok(());
        }
        let stay: Vec<u32> =
            (0..).zip(&removed).filter(|(_, removed)| !**removed).map(|(row, _)| row).collect();
        let of = |row: &u32| *row as usize;
        let columns = columns.map(|(column, cells)| (column, cells.gather(&stay)));
        let series: Vec<u32> = stay.iter().map(|row| series[of(row)]).collect();
        let times = stay.iter().map(|row| times[of(row)]).collect();
        into.extend(&series, times, columns.filter(has_some).collect());
        Ok(())
    }

    /// Counts the failures, and quarantines their rows.
    fn report_failures(&self, before: &Rows, after: &Rows, batch: &mut Batch) {
        for failure in &after.failures {
            self.counters.failed(failure.rule);
            if !failure.dropped {
                let line = before.line(failure.row);
                let about = [
                    ("reason", Value::Text(&failure.reason)),
                    ("row", Value::Text(&line)),
                    ("kept", Value::Boolean(failure.kept)),
                ];
                self.counters.quarantine(batch, &before.name, failure.rule, &about);
            }
        }
    }
}

impl WriteHook for RuleEngine {
    fn watches(&self, table: &TableName) -> bool {
        // Such databases are internal to the server.
        !table.database.starts_with('_')
            && table.name != QUARANTINE
            && !Rollup::is_one(table)
            && self.rules.iter().any(|rule| rule.of.matches_table(table))
    }

    fn pass(&self, rows: Vec<Coming>, store: &Store, batch: &mut Batch) -> Result<(), StoreError> {
        rows.into_iter().try_for_each(|rows| self.take(rows, Some(store), batch, &mut |_, _| {}))
    }

    fn topic(&self, topic: &TopicMeta) -> Option<Box<dyn Inspect>> {
        Some(Box::new(TopicChecker::new(&self.rules, &self.counters, topic)?))
    }
}

impl Pipeline {
    /// Forgets what it knows of the previous table, which may have been dropped.
    fn set_destination(&mut self, table: &Arc<Table>) {
        if self.into.as_ref().is_none_or(|into| !Arc::ptr_eq(into, table)) {
            self.into = Some(table.clone());
            self.series.clear();
            self.types = TypeRule::default();
        }
    }

    /// The series ID of each row in the destination table.
    fn series(&mut self, rows: &Rows, table: &Arc<Table>) -> Vec<u32> {
        let number = |(series, removed): (&u32, &bool)| {
            if *removed {
                return 0;
            }
            let index = *series as usize;
            if self.series.len() <= index {
                self.series.resize(index + 1, None);
            }
            *self.series[index].get_or_insert_with(|| renumber(&rows.table, *series, table))
        };
        rows.series.iter().zip(&rows.removed).map(number).collect()
    }
}
