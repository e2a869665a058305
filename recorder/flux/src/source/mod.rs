//! Executes streams: pushes down to InfluxQL what it can do, and applies the remaining steps in memory.

mod condition;
mod fields;
mod list;
mod select;

use std::sync::Arc;

use tidewire_influxql::result::QueryResult;
use tidewire_influxql::statement::{Listing, Statement};
use tidewire_influxql::{QueryError, Value};

use crate::Ask;
use crate::error::{Failure, Offset, Result};
use crate::evaluate::{Bucket, Source, Stream};
use crate::formula::Formula;
use crate::table::{Cells, Column, Kind, Limits, Table};
use crate::transform::{Aggregator, Context, Step, Transform};
use fields::FieldSet;
use select::ReadMode;

/// Reads tables for streams.
pub(crate) struct Reader<'a, 'b> {
    pub ask: &'a mut Ask<'b>,
    pub limits: Limits,
}

/// What a stream reads.
struct ReadSpec<'a> {
    database: &'a str,
    policy: Option<&'a str>,
    /// The inclusive start and the exclusive end.
    range: (i64, i64),
    /// The columns that rows are grouped by, if series are merged.
    by: Option<&'a [Arc<str>]>,
}

impl Reader<'_, '_> {
    /// The result tables of a stream.
    pub fn tables(&mut self, stream: &Stream) -> Result<Vec<Table>> {
        let (mut tables, done, range) = match &stream.source {
            Source::Bucket(bucket) => {
                let range = bucket.range.ok_or_else(|| unbounded(bucket))?;
                let (tables, done) = self.bucket(bucket, range, &stream.steps)?;
                (tables, done, Some(range))
            }
            Source::Buckets => (self.buckets()?, 0, None),
            Source::Windows => (Vec::new(), 0, None),
        };
        self.limits.check(&tables)?;
        for step in &stream.steps[done..] {
            tables = step.run(tables, Context { limits: self.limits, range })?;
        }
        Ok(tables)
    }

    fn ask(&mut self, spec: &ReadSpec<'_>, statement: &Statement) -> Result<QueryResult> {
        Ok((self.ask)(statement, spec.database)?)
    }

    /// Reads a bucket with its first steps pushed down. Also returns how many these were.
    fn bucket(
        &mut self,
        bucket: &Bucket,
        range: (i64, i64),
        steps: &[Arc<Step>],
    ) -> Result<(Vec<Table>, usize)> {
        let (database, policy) = match bucket.name.split_once('/') {
            Some((database, policy)) => (database, Some(policy)),
            None => (&*bucket.name, None),
        };
        let spec = ReadSpec { database, policy, range, by: None };
        let filters: Vec<(Offset, &Formula)> = steps
            .iter()
            .map_while(|step| match &step.what {
                Transform::Filter(formula) => Some((step.at, formula)),
                _ => None,
            })
            .collect();
        let done = filters.len();
        let steps = &steps[done..];
        if let [first, second, third, ..] = steps
            && let Some(of) = list::list_kind(&first.what, &second.what, &third.what)
        {
            return Ok((self.list(&spec, &filters, of)?, done + 3));
        }
        let chosen = self.choose(&spec, &filters)?;
        // Residual filters must run before any other step.
        let is_simple = chosen.iter().all(|chosen| chosen.rest.is_empty());
        let step = steps.first().filter(|_| is_simple);
        if let Some((step, mode)) = step.and_then(|step| Some((step, ReadMode::step(&step.what)?)))
        {
            return Ok((self.select(&spec, &chosen, mode, step.at)?, done + 1));
        }
        if let Some(step) = step
            && let Transform::Group { columns, except: false } = &step.what
            && !columns.iter().any(|name| matches!(&**name, "_time" | "_value"))
        {
            let tables = self.grouped(&spec, &chosen, columns, steps)?;
            return Ok((tables, done + steps.len().min(2)));
        }
        Ok((self.select(&spec, &chosen, ReadMode::Rows, bucket.at)?, done))
    }

    /// Pushes down a leading `group()`, and the step after it.
    ///
    /// InfluxDB's storage does this, and keeps the range in the group key.
    fn grouped(
        &mut self,
        spec: &ReadSpec<'_>,
        chosen: &[FieldSet],
        columns: &[Arc<str>],
        steps: &[Arc<Step>],
    ) -> Result<Vec<Table>> {
        let at = steps[0].at;
        let range = ["_start".into(), "_stop".into()];
        let keys = range.into_iter().chain(columns.iter().cloned()).collect();
        let group = Step { at, what: Transform::Group { columns: keys, except: false } };
        let context = Context { limits: self.limits, range: Some(spec.range) };
        let next = steps.get(1);
        let is_one = matches!(chosen, [chosen] if chosen.fields.len() == 1);
        let mode = next
            .and_then(|next| ReadMode::step(&next.what))
            .filter(|mode| mode.is_fold() && is_one);
        let mut tables = match (next, mode) {
            // The values of one field can be aggregated while they are read.
            (Some(next), Some(mode)) => {
                let spec = ReadSpec { by: Some(columns), ..*spec };
                group.run(self.select(&spec, chosen, mode, next.at)?, context)?
            }
            (Some(next), None) => next.run(
                group.run(self.select(spec, chosen, ReadMode::Rows, at)?, context)?,
                context,
            )?,
            (None, _) => group.run(self.select(spec, chosen, ReadMode::Rows, at)?, context)?,
        };
        if let Some(Transform::Aggregator(Aggregator::Count | Aggregator::Sum, column)) =
            next.map(|next| &next.what)
        {
            for table in &mut tables {
                table.move_to(column, 2);
            }
        }
        Ok(tables)
    }

    /// Rejects an unknown retention policy. The caller's InfluxQL rejects unknown databases.
    fn check_policy(&mut self, spec: &ReadSpec<'_>) -> Result<()> {
        let Some(policy) = spec.policy else { return Ok(()) };
        let policies = self.ask(spec, &fields::show(Listing::Policies, Vec::new()))?;
        let mut rows = policies.series.iter().flat_map(|series| series.rows());
        match rows.any(|row| matches!(row, [Value::Text(name), ..] if **name == *policy)) {
            true => Ok(()),
            false => Err(QueryError::NoDatabase(format!("{}/{policy}", spec.database)).into()),
        }
    }

    /// All buckets: databases, and retention policies other than the default.
    fn buckets(&mut self) -> Result<Vec<Table>> {
        let spec = ReadSpec { database: "", policy: None, range: (0, 0), by: None };
        let databases = self.ask(&spec, &fields::show(Listing::Databases, Vec::new()))?;
        let mut names: Vec<(Value, Value, Value)> = Vec::new();
        for row in databases.series.iter().flat_map(|series| series.rows()) {
            let [Value::Text(database)] = row else { continue };
            let spec = ReadSpec { database, ..spec };
            let policies = self.ask(&spec, &fields::show(Listing::Policies, Vec::new()))?;
            for row in policies.series.iter().flat_map(|series| series.rows()) {
                let [Value::Text(policy), Value::Text(duration), _, _, default] = row else {
                    continue;
                };
                let name = match *default == Value::Boolean(true) {
                    true => database.clone(),
                    false => format!("{database}/{policy}").into(),
                };
                let duration = crate::time::Duration::parse(duration).unwrap_or_default();
                let policy = Value::Text(policy.clone());
                names.push((Value::Text(name), policy, Value::Integer(duration.ns)));
            }
        }
        let column = |name: &str, kind, value: &dyn Fn(&(Value, Value, Value)) -> Value| {
            Column::new(name, kind, Cells::Each(names.iter().map(value).collect()))
        };
        let columns = vec![
            column("name", Kind::Text, &|bucket| bucket.0.clone()),
            column("id", Kind::Text, &|bucket| bucket.0.clone()),
            Column::key("organizationID", Kind::Text, Value::from("tidewire")),
            column("retentionPolicy", Kind::Text, &|bucket| bucket.1.clone()),
            column("retentionPeriod", Kind::Long, &|bucket| bucket.2.clone()),
        ];
        Ok(vec![Table { columns, rows: names.len() }])
    }
}

fn unbounded(bucket: &Bucket) -> Failure {
    let name = &bucket.name;
    let message = format!("cannot submit unbounded read to {name:?}");
    Failure::new(bucket.at, message)
        .help("give a time range, right after from(): |> range(start: -1h)")
}
