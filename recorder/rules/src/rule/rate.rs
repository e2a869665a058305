//! `rate: {max: 5, per: 1s}`: how fast a field of a series may change

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_store::{Store, StoreError};
use tidewire_table::{Registry, Table, TableName, Want};
use tidewire_text::duration::saturating_nanos;
use tidewire_yaml::Problems;

use super::{Action, Names, Rejection, RuleSource, SampleCheck, number, text};
use crate::rows::{Rows, RuleRef, number as value, numbers, renumber};
use crate::samples::{DecodedSample, Instances};

#[derive(Clone, Debug)]
pub(crate) struct Rate {
    fields: Names,
    max: f64,
    per: Duration,
    /// Values that lie further apart are not compared.
    within: Duration,
}

pub(super) fn read(given: &RuleSource<'_>, problems: &mut Problems) -> Option<Action> {
    let keys = problems.fields(given.node, "`rate`", &["max", "per", "within"])?;
    let Some(max) = keys.get("max") else {
        problems.add(&given.node.span, "`rate` has no `max`", "write `{max: 5, per: 1s}`");
        return None;
    };
    let max = number(max, "`max`", problems)?;
    let mut duration = |name: &str, usual| {
        let Some(node) = keys.get(name) else { return Some(Duration::from_secs(usual)) };
        let what = format!("`{name}`");
        let text = text(node, &what, problems)?;
        let found = problems.duration(&text, &node.span, &what)?;
        if found.is_zero() {
            problems.add(
                &node.span,
                format!("{what} must be a duration greater than 0"),
                "write `1s`",
            );
        }
        Some(found)
    };
    let (per, within) = (duration("per", 1)?, duration("within", 3600)?);
    if max < 0.0 {
        problems.add(
            &given.node.span,
            "`max` is below 0",
            "it applies in both directions: write it without `-`",
        );
    }
    let rate = Rate { fields: given.fields.clone(), max, per, within };
    Some(match given.of_topic {
        true => Action::Samples(Box::new(Samples { rate, last: Instances::default() })),
        false => Action::Rate(rate),
    })
}

/// The last stored value of each series, with its time.
type LastValues = Vec<Option<(i64, f64)>>;

#[derive(Debug)]
struct TableState {
    table: Arc<Table>,
    /// By name.
    fields: HashMap<String, LastValues>,
}

/// The last values of all tables that have such rules.
#[derive(Debug, Default)]
pub(crate) struct Rates {
    tables: Mutex<HashMap<TableName, Arc<Mutex<Option<TableState>>>>>,
    /// Numbers the series in a sharded cluster, where the IDs in a batch do not last.
    registry: Registry,
}

impl Rates {
    /// Checks rows that are about to be stored in a table; `series` are their IDs there.
    pub fn check(
        &self,
        rules: &[(RuleRef, Rate)],
        rows: &mut Rows,
        series: &[u32],
        table: &Arc<Table>,
        store: Option<&Store>,
    ) -> Result<(), StoreError> {
        let Some(within) = rules.iter().map(|(_, rule)| rule.within).max() else { return Ok(()) };
        let lasting = store.and_then(Store::shards).map(|_| {
            let own = self.registry.table(&table.name);
            let mut known = HashMap::new();
            let number = |(series, removed): (&u32, &bool)| match removed {
                true => 0,
                false => *known.entry(*series).or_insert_with(|| renumber(table, *series, &own)),
            };
            (series.iter().zip(&rows.removed).map(number).collect::<Vec<_>>(), own)
        });
        let (series, table) = lasting.as_ref().map_or((series, table), |it| (&it.0, &it.1));
        let known = self.tables.lock().entry(table.name.clone()).or_default().clone();
        let mut known = known.lock();
        // The table may have been dropped since.
        if known.as_ref().is_none_or(|known| !Arc::ptr_eq(&known.table, table)) {
            let from = rows
                .times
                .iter()
                .min()
                .map_or(0, |first| first.saturating_sub(saturating_nanos(within)));
            let fields = match store {
                Some(store) => stored(store, table, from, |name| {
                    rules.iter().any(|(_, rule)| rule.fields.matches(name))
                })?,
                None => HashMap::new(),
            };
            *known = Some(TableState { table: table.clone(), fields });
        }
        let Some(TableState { fields, .. }) = &mut *known else { return Ok(()) };
        for column in numbers(rows, &Names::default()) {
            let (named, cells) = rows.columns[column].clone();
            let own: Vec<&(RuleRef, Rate)> =
                rules.iter().filter(|(_, rule)| rule.fields.matches(&named.name)).collect();
            if own.is_empty() {
                continue;
            }
            let last = fields.entry(named.name.to_string()).or_default();
            for (row, series) in series.iter().enumerate() {
                let Some(now) = value(&cells, row).filter(|_| !rows.removed[row]) else { continue };
                let (index, time) = (*series as usize, rows.times[row]);
                if last.len() <= index {
                    last.resize(index + 1, None);
                }
                if let Some(before) = last[index] {
                    for (at, rule) in &own {
                        if let Some(reason) = rule.violation(&named.name, before, (time, now)) {
                            rows.fail(*at, row, Some(column), reason);
                        }
                    }
                }
                let is_stored = !rows.removed[row] && rows.columns[column].1.has(row);
                if is_stored && last[index].is_none_or(|(then, _)| time >= then) {
                    last[index] = Some((time, now));
                }
            }
        }
        Ok(())
    }
}

impl Rate {
    /// Why a value changes too fast after the previous one, if it does. A value with the same timestamp replaces it.
    fn violation(&self, name: &str, before: (i64, f64), now: (i64, f64)) -> Option<String> {
        let Self { max, per, within, .. } = self;
        let ((then, before), (time, now)) = (before, now);
        let apart = Duration::from_nanos(time.abs_diff(then));
        let limit = max * apart.as_secs_f64() / per.as_secs_f64();
        // Tolerates rounding errors.
        let is_fine = (now - before).abs() <= limit * (1.0 + 1e-9);
        let why = || {
            format!("{name} went from {before} to {now} in {apart:?}, more than {max} in {per:?}")
        };
        (!apart.is_zero() && apart <= *within && !is_fine).then(why)
    }
}

/// The rate limit for members of a topic's instances.
#[derive(Debug)]
struct Samples {
    rate: Rate,
    /// By name.
    last: Instances<HashMap<String, (i64, f64)>>,
}

impl SampleCheck for Samples {
    fn check(&mut self, sample: &DecodedSample<'_>) -> Result<(), Rejection> {
        let (last, mut invalid) = (self.last.of(sample.info), None);
        sample.numbers(&self.rate.fields, &mut |name, value| {
            let now = (sample.info.source_time, value);
            let why = || self.rate.violation(name, *last.get(name)?, now);
            invalid = invalid.take().or_else(why);
        });
        invalid.map_or(Ok(()), |why| Err(Rejection::Invalid(why)))
    }

    fn take(&mut self, sample: &DecodedSample<'_>) {
        let (own, time) = (self.last.of(sample.info), sample.info.source_time);
        sample.numbers(&self.rate.fields, &mut |name, value| match own.get_mut(name) {
            Some((then, _)) if *then > time => {}
            Some(last) => *last = (time, value),
            None => _ = own.insert(name.to_owned(), (time, value)),
        });
    }

    fn unknown(&self, has: &dyn Fn(&str) -> bool) -> Vec<String> {
        self.rate.fields.unknown(has)
    }

    fn fresh_copy(&self) -> Box<dyn SampleCheck> {
        Box::new(Self { rate: self.rate.clone(), last: Instances::default() })
    }
}

/// The last stored value of each series since a time, by field. Series that other groups store have none.
fn stored(
    store: &Store,
    table: &Arc<Table>,
    from: i64,
    wanted: impl Fn(&str) -> bool,
) -> Result<HashMap<String, LastValues>, StoreError> {
    let mut last = HashMap::new();
    let range = from..=i64::MAX;
    let mut damaged =
        |error: StoreError| tracing::warn!(%error, "rate rules restart without previous values");
    let view = store.tables().own().view_past_damage(&table.name, &range, &mut damaged)?;
    let Some(view) = view else { return Ok(last) };
    let all = view.fields().iter().enumerate();
    let (fields, names): (Vec<usize>, Vec<String>) = all
        .filter(|(_, field)| field.kind.is_number() && wanted(&field.name))
        .map(|(at, field)| (at, field.name.to_string()))
        .unzip();
    let series = view.series_in(&range);
    let want = Want { times: range, newest_first: true, ..Want::new(&series, &fields) };
    let mut found: Vec<LastValues> = vec![vec![None; view.all_series().len()]; fields.len()];
    let mut take = |series: u32, piece: &tidewire_table::Piece<'_>| {
        let mut is_done = true;
        for (cells, found) in piece.cells.iter().zip(&mut found) {
            let Some(found) = found.get_mut(series as usize).filter(|it| it.is_none()) else {
                continue;
            };
            let rows = piece.times.iter().zip(piece.rows.clone()).rev();
            let mut rows = rows.filter_map(|(time, row)| Some((*time, value((*cells)?, row)?)));
            *found = rows.next();
            is_done &= found.is_some();
        }
        if is_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    view.read_past_damage(&want, &mut take, &mut |error| {
        tracing::warn!(%error, "rate rules restart without previous values");
    });
    // The series of a staging table, or of one that was renewed since, have other numbers than the stored ones.
    if !Arc::ptr_eq(view.table(), table) {
        let (all, mut own) = (view.all_series(), vec![LastValues::new(); found.len()]);
        for series in series.iter().copied() {
            let tags = all.tags().enumerate().map(|(at, tag)| (&**tag, all.value(series, at)));
            let tags: Vec<_> = tags.filter(|(_, value)| !value.is_empty()).collect();
            let at = table.number(tags.iter().copied()) as usize;
            for (own, found) in own.iter_mut().zip(&found) {
                own.resize(own.len().max(at + 1), None);
                own[at] = found[series as usize];
            }
        }
        found = own;
    }
    last.extend(names.into_iter().zip(found));
    Ok(last)
}
