//! Reads the traces of a rollup in place of expired rows.

use std::ops::Range;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::common::{Column, Result, ScalarValue};
use datafusion::datasource::provider_as_source;
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::logical_expr::utils::disjunction;
use datafusion::logical_expr::{
    Expr, LogicalPlan, LogicalPlanBuilder, TableScan, cast, lit, try_cast,
};
use tidewire_store::rollups::Ranges;

use super::context::{RollupPart, restore_key};
use super::inputs::{ReadingColumns, Selection, SignalColumns, expand};
use super::signals::{Signal, Signals};
use crate::source::{TableSource, time_literal};
use crate::sql::Provider;
use crate::sql::series::plans::{columns_of, filter, intern, project, union};
use crate::sql::series::sweep::Layout;
use crate::sql::series::trace::{Purpose, replay, stored_trace};

/// The condition that a time is in some ranges.
pub(super) fn is_within(time: &Expr, ranges: &Ranges) -> Expr {
    let conditions = ranges.iter().map(|Range { start, end }| {
        time.clone().gt_eq(lit(time_literal(start))).and(time.clone().lt(lit(time_literal(end))))
    });
    disjunction(conditions).unwrap_or(lit(false))
}

pub(super) struct ExpiredReadings<'a> {
    pub scan: &'a TableScan,
    pub source: &'a dyn TableSource,
    pub signals: &'a Signals,
    /// How the sweep reads the remaining rows.
    pub columns: &'a ReadingColumns,
    /// They depend only on tags.
    pub conditions: &'a [Expr],
    /// The statement's range lies within these times.
    pub times: &'a Range<i64>,
}

/// A field, and the total for which its trace is replayed.
type Replayed = (Column, Purpose);

impl ExpiredReadings<'_> {
    /// The readings of the windows that overlap the range, and of their neighbours.
    pub fn of(&self, rollup: &RollupPart) -> Result<LogicalPlan> {
        let mut fields: Vec<Replayed> = Vec::new();
        for signal in &self.signals.all {
            for field in self.signals.fields_of(&signal.expr) {
                intern(&mut fields, (field.clone(), signal.purpose));
            }
        }
        let layout = Layout { series: self.signals.series.len(), signals: fields.len() };
        let windows = self.windows(rollup, &fields)?;
        let columns = columns_of(&windows);
        let mut lists = columns[layout.series()].to_vec();
        for (at, (_, purpose)) in fields.iter().enumerate() {
            lists.push(replay(
                columns[layout.value(at)].clone(),
                columns[layout.time()].clone(),
                rollup.every,
                *purpose,
            ));
        }
        let names = (0..lists.len()).map(|at| format!("replayed {at}"));
        let readings = expand(project(windows, lists, names)?, layout)?;

        let columns = columns_of(&readings);
        let signals = self.signals.all.iter().map(|it| self.signal(it, &fields, &columns, layout));
        let computed = ReadingColumns {
            series: columns[layout.series()].to_vec(),
            time: columns[layout.time()].clone(),
            arrival: columns[layout.arrival()].clone(),
            signals: signals.collect::<Result<_>>()?,
        };
        computed.of_rows(readings)
    }

    /// Rows of the rollup, with the trace of each field as a signal.
    fn windows(&self, rollup: &RollupPart, fields: &[Replayed]) -> Result<LogicalPlan> {
        let provider = Provider::new(rollup.table.clone(), &Default::default());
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
        for (field, _) in fields {
            let looks_ahead = self
                .columns
                .signals
                .iter()
                .any(|it| it.looks_ahead && it.value.column_refs().contains(field));
            let value = stored_trace(&field.name, |name| self.column(rollup, name))?;
            traces.push(SignalColumns { value, link: None, looks_ahead });
        }
        let columns = ReadingColumns {
            series: self.restore_keys(&self.signals.series, rollup)?,
            time: time.clone(),
            arrival: lit(0_i64),
            signals: traces,
        };
        let first = self.times.start.saturating_sub(self.times.start.rem_euclid(rollup.every));
        let end = self.times.end;
        let selection = Selection {
            inside: vec![is_within(time, &(first..end).into())],
            before: rollup
                .times
                .overlaps(&(i64::MIN..first))
                .then(|| time.clone().lt(lit(time_literal(first)))),
            after: rollup
                .times
                .overlaps(&(end..i64::MAX))
                .then(|| time.clone().gt_eq(lit(time_literal(end)))),
        };
        let mut branches = columns.around(&rows, &selection)?;
        if branches.is_empty() || rollup.times.overlaps(&(first..end)) {
            branches.push(columns.inside(&rows, &selection)?);
        }
        union(branches)
    }

    /// A rollup lacks the columns for which it has never had a value.
    fn column(&self, rollup: &RollupPart, name: &str) -> Expr {
        match rollup.table.role(name) {
            Some(_) => Column::new(Some(self.scan.table_name.clone()), name).into(),
            None => lit(ScalarValue::Utf8(None)),
        }
    }

    fn restore_keys(&self, exprs: &[Expr], rollup: &RollupPart) -> Result<Vec<Expr>> {
        let restore =
            |tag: &Column| restore_key(self.source, &tag.name, self.column(rollup, &tag.name));
        exprs.iter().map(|expr| replace_columns(expr, restore)).collect()
    }

    /// Computes a signal from the replayed readings of its fields.
    fn signal(
        &self,
        signal: &Signal,
        fields: &[Replayed],
        columns: &[Expr],
        layout: Layout,
    ) -> Result<SignalColumns> {
        let mut links = Vec::new();
        let value = replace_columns(&signal.expr, |column| {
            let own = Expr::from(column.clone());
            if let Some(at) = self.signals.series.iter().position(|key| *key == own) {
                return Ok(columns[at].clone());
            }
            let at =
                fields.iter().take_while(|it| it.0 != *column || it.1 != signal.purpose).count();
            links.push(columns[layout.link(at)].clone());
            Ok(try_cast(
                columns[layout.value(at)].clone(),
                self.signals.type_of(&own, signal.purpose)?,
            ))
        })?;
        Ok(SignalColumns {
            value: cast(value, self.signals.type_of(&signal.expr, signal.purpose)?),
            link: (!links.is_empty()).then(|| coalesce(links)),
            looks_ahead: false,
        })
    }
}

fn replace_columns(expr: &Expr, mut replace: impl FnMut(&Column) -> Result<Expr>) -> Result<Expr> {
    let replaced = expr.clone().transform_up(|part| match &part {
        Expr::Column(column) => replace(column).map(Transformed::yes),
        _ => Ok(Transformed::no(part)),
    });
    replaced.data()
}
