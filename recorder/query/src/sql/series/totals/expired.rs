//! Plans how a total gets its readings from a rollup, for the time whose rows have expired.
//!
//! Each row of a rollup is one window of a series, and has a *trace* for each field: a condensed
//! form of its readings. The plan selects the windows, replays their traces as readings of the
//! fields, and computes from these the *signals*, the expressions that the total follows through
//! time. The result has the same columns as the sweep's other inputs.

use std::ops::Range;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, Result, ScalarValue};
use datafusion::datasource::provider_as_source;
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::logical_expr::utils::disjunction;
use datafusion::logical_expr::{
    Expr, LogicalPlan, LogicalPlanBuilder, TableScan, cast, lit, try_cast,
};
use tidewire_store::rollups::Ranges;

use super::context::{RollupPart, restore_key};
use super::inputs::{RangeConditions, ReadingColumns, SignalColumns, expand};
use super::signals::{Signal, Signals};
use crate::source::{TableSource, time_literal};
use crate::sql::SourceProvider;
use crate::sql::series::plans::{columns_of, filter, intern, project, union};
use crate::sql::series::sweep::ReadingLayout;
use crate::sql::series::trace::{ReplayPurpose, replay, stored_trace};
use crate::sql::walk::WalkDyn;

/// The condition that a time is in some ranges.
pub(super) fn is_within(time: &Expr, ranges: &Ranges) -> Expr {
    let conditions = ranges.iter().map(|Range { start, end }| {
        time.clone().gt_eq(lit(time_literal(start))).and(time.clone().lt(lit(time_literal(end))))
    });
    disjunction(conditions).unwrap_or(lit(false))
}

pub(super) struct ExpiredReadings<'a> {
    /// The scan of the original table. The rollup is read under its name, so that the statement's
    /// columns refer to it too.
    pub scan: &'a TableScan,
    pub source: &'a dyn TableSource,
    pub signals: &'a Signals,
    /// How the sweep reads the remaining rows.
    pub columns: &'a ReadingColumns,
    /// The conditions that select series. They depend only on tags.
    pub conditions: &'a [Expr],
    /// The statement's range lies within these times.
    pub times: &'a Range<i64>,
}

/// A field, and the total for which its trace is replayed.
#[derive(PartialEq)]
struct ReplayedField {
    column: Column,
    purpose: ReplayPurpose,
}

impl ExpiredReadings<'_> {
    /// The readings of the windows that overlap the range, and of their neighbours.
    pub fn plan(&self, rollup: &RollupPart) -> Result<LogicalPlan> {
        let fields = self.replayed_fields();
        let layout = ReadingLayout { series: self.signals.series.len(), signals: fields.len() };
        let windows = self.windows(rollup, &fields)?;
        let readings = replay_windows(windows, rollup.every, &fields, layout)?;

        let columns = columns_of(&readings);
        let signals = self
            .signals
            .all
            .iter()
            .map(|signal| self.compute_signal(signal, &fields, &columns, layout));
        let computed = ReadingColumns {
            series: columns[layout.series()].to_vec(),
            time: columns[layout.time()].clone(),
            arrival: columns[layout.arrival()].clone(),
            signals: signals.collect::<Result<_>>()?,
        };
        computed.project_rows(readings)
    }

    fn replayed_fields(&self) -> Vec<ReplayedField> {
        let mut fields = Vec::new();
        for signal in &self.signals.all {
            for column in self.signals.fields_of(&signal.expr) {
                intern(
                    &mut fields,
                    ReplayedField { column: column.clone(), purpose: signal.purpose },
                );
            }
        }
        fields
    }

    /// Rows of the rollup, with the trace of each field as a signal.
    fn windows(&self, rollup: &RollupPart, fields: &[ReplayedField]) -> Result<LogicalPlan> {
        let provider = SourceProvider::new(rollup.table.clone(), &Default::default());
        let scan = LogicalPlanBuilder::scan(
            self.scan.table_name.clone(),
            provider_as_source(Arc::new(provider)),
            None,
        )?;
        let time = &self.signals.time;
        let mut conditions = self.restore_keys(self.conditions, rollup)?;
        conditions.push(is_within(time, &rollup.times));
        let rows = filter(scan.build()?, conditions)?;

        let mut traces = Vec::new();
        for field in fields {
            let value = stored_trace(&field.column.name, |name| self.column(rollup, name))?;
            traces.push(SignalColumns {
                value,
                link: None,
                looks_ahead: self.looks_ahead(&field.column),
            });
        }
        let columns = ReadingColumns {
            series: self.restore_keys(&self.signals.series, rollup)?,
            time: time.clone(),
            arrival: lit(0_i64),
            signals: traces,
        };

        // A window has the time of its start, which may be before the range that it overlaps.
        let first = self.times.start.saturating_sub(self.times.start.rem_euclid(rollup.every));
        let end = self.times.end;
        let has_earlier = rollup.times.overlaps(&(i64::MIN..first));
        let has_later = rollup.times.overlaps(&(end..i64::MAX));
        let selection = RangeConditions {
            inside: vec![is_within(time, &(first..end).into())],
            before: has_earlier.then(|| time.clone().lt(lit(time_literal(first)))),
            after: has_later.then(|| time.clone().gt_eq(lit(time_literal(end)))),
        };

        let mut branches = columns.around(&rows, &selection)?;
        // A union needs a branch, even one without rows.
        if branches.is_empty() || rollup.times.overlaps(&(first..end)) {
            branches.push(columns.inside(&rows, &selection)?);
        }
        union(branches)
    }

    /// Whether any signal needs the readings of a field after the range.
    fn looks_ahead(&self, field: &Column) -> bool {
        let mut signals = self.columns.signals.iter();
        signals.any(|signal| signal.looks_ahead && signal.value.column_refs().contains(field))
    }

    /// A column of the rollup, or NULL: a rollup lacks the columns for which it has never had a
    /// value.
    fn column(&self, rollup: &RollupPart, name: &str) -> Expr {
        match rollup.table.role(name) {
            Some(_) => Column::new(Some(self.scan.table_name.clone()), name).into(),
            None => lit(ScalarValue::Utf8(None)),
        }
    }

    /// Restates expressions on the source's series keys in terms of the rollup's tags.
    fn restore_keys(&self, exprs: &[Expr], rollup: &RollupPart) -> Result<Vec<Expr>> {
        let restore =
            |tag: &Column| restore_key(self.source, &tag.name, self.column(rollup, &tag.name));
        exprs.iter().map(|expr| replace_columns(expr, restore)).collect()
    }

    /// Computes a signal from the replayed readings of its fields.
    fn compute_signal(
        &self,
        signal: &Signal,
        fields: &[ReplayedField],
        columns: &[Expr],
        layout: ReadingLayout,
    ) -> Result<SignalColumns> {
        let mut links = Vec::new();
        let value = replace_columns(&signal.expr, |column| {
            let column_expr = Expr::from(column.clone());
            if let Some(index) = self.signals.series.iter().position(|key| *key == column_expr) {
                return Ok(columns[index].clone());
            }

            // Any other column is among the replayed fields.
            let wanted = ReplayedField { column: column.clone(), purpose: signal.purpose };
            let index = fields.iter().take_while(|field| **field != wanted).count();
            links.push(columns[layout.link(index)].clone());
            // Replayed values are text.
            Ok(try_cast(
                columns[layout.value(index)].clone(),
                self.signals.type_of(&column_expr, signal.purpose)?,
            ))
        })?;
        Ok(SignalColumns {
            value: cast(value, self.signals.type_of(&signal.expr, signal.purpose)?),
            link: (!links.is_empty()).then(|| coalesce(links)),
            looks_ahead: false,
        })
    }
}

/// Turns windows of `every` ns, which have a trace for each field, into rows of readings.
fn replay_windows(
    windows: LogicalPlan,
    every: i64,
    fields: &[ReplayedField],
    layout: ReadingLayout,
) -> Result<LogicalPlan> {
    let columns = columns_of(&windows);
    let mut lists = columns[layout.series()].to_vec();
    for (index, field) in fields.iter().enumerate() {
        let trace = columns[layout.value(index)].clone();
        let start = columns[layout.time()].clone();
        lists.push(replay(trace, start, every, field.purpose));
    }
    let names = (0..lists.len()).map(|index| format!("replayed {index}"));
    expand(project(windows, lists, names)?, layout)
}

fn replace_columns(expr: &Expr, mut replace: impl FnMut(&Column) -> Result<Expr>) -> Result<Expr> {
    let replaced = expr.clone().transform_up_dyn(|part| match &part {
        Expr::Column(column) => replace(column).map(Transformed::yes),
        _ => Ok(Transformed::no(part)),
    });
    replaced.data()
}
