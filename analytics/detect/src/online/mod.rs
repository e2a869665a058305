//! Online detection: each series is compared with its own history, and with a model of relations if it has one.

mod explain;
mod rows;
mod series;

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use serde::{Deserialize, Serialize};
use tidewire_idl::{InstanceState, Sample, TypeHandle};
use tidewire_models::Model;
use tidewire_stream::{Extractor, fields_hash};
use tidewire_types::event::Anomaly;

pub(crate) use crate::arrivals::MAX_CLOCK_SKEW_NS;
use crate::arrivals::{Arrivals, Continuity, Delivery, InputState};
use crate::event::Detection;
use crate::fields::LeftOutNotice;
use crate::incident::Evidence;
use crate::{DetectError, DetectOptions, DetectStats, point};
pub use explain::short_number;
pub use rows::{RowFinding, RowScan, scan_rows};
pub use series::Near;
use series::{Context, Series};

/// Limits the watched fields, summed over all series, and so the memory.
const MAX_FIELDS: usize = 5000;

/// A detector for a topic or table, which needs no trained model.
pub struct OnlineDetector {
    ty: TypeHandle,
    setup: Setup,
    /// It covers the fields that were known before the first sample.
    fields_hash: String,
    series: BTreeMap<Key, Watched>,
    /// The highest event time.
    newest: i64,
    is_full: bool,
    left_out: LeftOutNotice,
    /// How many series it has counted as unlike their model.
    unfit: u64,
}

/// What all series of a topic share.
struct Setup {
    topic: Arc<str>,
    extractor: Extractor,
    model: Option<Arc<Model>>,
    alarms: f64,
    /// In ns of event time.
    cool_down: i64,
}

impl Setup {
    fn context<'a>(&'a self, (point, group): &'a Key) -> Context<'a> {
        Context {
            topic: &self.topic,
            point,
            group,
            fields: self.extractor.fields(),
            extractor: Some(&self.extractor),
            model: self.model.as_deref(),
            alarms: self.alarms,
            cool_down: self.cool_down,
        }
    }
}

/// A collection point, and the group within it.
type Key = (Arc<str>, Arc<str>);

#[derive(Serialize, Deserialize)]
struct Watched {
    series: Series,
    arrivals: Arrivals,
}

/// Which series may be watched.
#[derive(Debug)]
pub(crate) struct Scope {
    /// Collection points; empty: all.
    pub points: HashSet<String>,
    /// The number of fields in all series that are compared with their history.
    pub fields: usize,
}

impl Scope {
    pub fn includes(&self, point: &str, tags: &str) -> bool {
        self.points.is_empty() || point::is_chosen(point, tags, |name| self.points.contains(name))
    }

    /// Counts the fields of a new series, if they are within the limit.
    fn admit(&mut self, fields: usize) -> bool {
        let fits = self.fields + fields <= MAX_FIELDS;
        self.fields += if fits { fields } else { 0 };
        fits
    }
}

impl OnlineDetector {
    /// Watches the named fields of a topic, or all numeric ones.
    ///
    /// # Errors
    /// When it has no numeric field, or lacks a named one.
    pub fn new(
        topic: &str,
        ty: TypeHandle,
        fields: &[String],
        options: &DetectOptions,
    ) -> Result<Self, DetectError> {
        let extractor = crate::fields::growing_extractor(&ty, fields)?;
        Ok(Self::reading(topic, ty, extractor, options))
    }

    pub(crate) fn reading(
        topic: &str,
        ty: TypeHandle,
        extractor: Extractor,
        options: &DetectOptions,
    ) -> Self {
        let fields_hash = fields_hash(&ty.name, extractor.fields());
        let setup = Setup {
            topic: topic.into(),
            extractor,
            model: None,
            alarms: options.false_alarms,
            cool_down: options.events.cool_down_ns(),
        };
        Self {
            ty,
            setup,
            fields_hash,
            series: BTreeMap::new(),
            newest: i64::MIN,
            is_full: false,
            left_out: LeftOutNotice::default(),
            unfit: 0,
        }
    }

    /// Runs a model of relations of the same fields from now on.
    pub(crate) fn set_model(&mut self, model: Arc<Model>) {
        self.setup.model = Some(model);
        for (key, watched) in &mut self.series {
            watched.series.follow_model(&self.setup.context(key));
        }
    }

    /// Counts the series that have differed from the model for so long that this is accepted.
    pub(crate) fn count_unfit(&mut self, stats: &DetectStats) {
        let unfit = self.series.values().filter(|it| it.series.is_unfit()).count() as u64;
        stats.unfit.fetch_add(unfit.saturating_sub(self.unfit), Relaxed);
        stats.unfit.fetch_sub(self.unfit.saturating_sub(unfit), Relaxed);
        self.unfit = unfit;
    }

    /// Takes its series out of the counts.
    pub(crate) fn release(self, scope: &mut Scope, stats: &DetectStats) {
        scope.fields -= self.series.values().map(|it| it.series.width()).sum::<usize>();
        stats.unfit.fetch_sub(self.unfit, Relaxed);
    }

    pub fn topic(&self) -> &str {
        &self.setup.topic
    }

    pub fn ty(&self) -> &TypeHandle {
        &self.ty
    }

    pub(crate) fn newest(&self) -> i64 {
        self.newest
    }

    pub(crate) fn push(
        &mut self,
        sample: &Sample,
        delivery: Delivery,
        scope: &mut Scope,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) {
        if sample.info.state != InstanceState::Alive {
            return self.each(out, |context, watched, out| {
                if *context.point == *sample.info.point {
                    watched.series.leave(context, out);
                    watched.arrivals.leave();
                }
            });
        }
        let Ok(row) = self.setup.extractor.read(&sample.payload) else {
            stats.undecodable.fetch_add(1, Relaxed);
            return;
        };
        let point = point::of_sample(&sample.info, row.point);
        if !row.concerned || !scope.includes(&point, row.group) {
            return self.say_left_out();
        }
        let (time, now) = (sample.info.source_time, delivery.now);
        if time.saturating_sub(now) > MAX_CLOCK_SKEW_NS {
            stats.late.fetch_add(1, Relaxed);
            return;
        }
        let (key, values): (Key, _) = ((point.into(), row.group.into()), row.values.to_vec());
        self.say_left_out();
        if !self.series.contains_key(&key) && !self.add_series(&key, time, scope) {
            stats.unwatched.fetch_add(1, Relaxed);
            return;
        }
        let Some(Watched { series, arrivals }) = self.series.get_mut(&key) else { return };
        let context = self.setup.context(&key);
        if values.len() > series.width() {
            if scope.admit(values.len() - series.width()) {
                series.widen(values.len());
            } else {
                stats.unwatched.fetch_add(1, Relaxed);
            }
        }
        match arrivals.push(&sample.info, delivery) {
            Continuity::Duplicate => return,
            Continuity::Follows => {}
            Continuity::AfterLoss => series.lose_rows(&context, out),
            Continuity::StartsOver => {
                tracing::warn!(
                    topic = context.topic,
                    point = context.point,
                    "its times are before the saved ones: it warms up again"
                );
                series.finish(&context, now, out);
                let fields = &context.fields[..series.width()];
                *series = Series::new(&Context { fields, ..context }, time);
                self.newest = time;
            }
        }
        if time < series.last() {
            stats.late.fetch_add(1, Relaxed);
            return;
        }
        self.newest = self.newest.max(time);
        stats.windows.fetch_add(1, Relaxed);
        series.push(&context, (time, &values), now, out);
    }

    fn say_left_out(&mut self) {
        let Setup { topic, extractor, model, .. } = &self.setup;
        if model.is_some() {
            self.left_out.update_for_model(topic, extractor);
        } else {
            self.left_out.update(topic, extractor);
        }
    }

    /// Adds a series whose first row has the time `first`. Returns whether the limit of fields allows it.
    fn add_series(&mut self, key: &Key, first: i64, scope: &mut Scope) -> bool {
        let fields = self.setup.extractor.fields().len();
        while !scope.admit(fields) {
            // A saved series that has not come back makes way.
            let is_idle = |it: &Arrivals| it.is_restored() && it.awaited_since().is_none();
            let mut all = self.series.iter().take_while(|_| !self.is_full);
            let Some(idle) = all.find(|(_, it)| is_idle(&it.arrivals)).map(|it| it.0.clone())
            else {
                if !std::mem::replace(&mut self.is_full, true) {
                    tracing::warn!(
                        topic = self.topic(),
                        "it has more than {MAX_FIELDS} fields in all its series: the others are not watched"
                    );
                }
                return false;
            };
            scope.fields -= self.series.remove(&idle).map_or(0, |it| it.series.width());
        }
        let series = Series::new(&self.setup.context(key), first);
        self.series.insert(key.clone(), Watched { series, arrivals: Arrivals::default() });
        true
    }

    /// Visits all series, and sorts their detections.
    fn each(
        &mut self,
        out: &mut Vec<Detection>,
        mut visit: impl FnMut(&Context<'_>, &mut Watched, &mut Vec<Detection>),
    ) {
        let before = out.len();
        for (key, watched) in &mut self.series {
            visit(&self.setup.context(key), watched, out);
        }
        out[before..].sort_by_key(|detection| detection.noticed);
    }

    fn series_of<'a>(&'a self, point: &str) -> impl Iterator<Item = &'a Series> + use<'a> {
        let first: Key = (point.into(), "".into());
        let own = self.series.range(first.clone()..).take_while(move |(key, _)| key.0 == first.0);
        own.map(|(_, watched)| &watched.series)
    }

    /// The most anomalous subsequence of an open or just closed event.
    pub(crate) fn near(&self, anomaly: &Anomaly) -> Option<&Near> {
        self.series_of(&anomaly.point).find_map(|series| series.near(anomaly))
    }

    pub(crate) fn evidence(&self, anomaly: &Anomaly) -> Option<&Evidence> {
        self.series_of(&anomaly.point).find_map(|series| series.evidence(anomaly))
    }

    /// The arrivals of each series, with its collection point.
    pub(crate) fn arrivals(&mut self) -> impl Iterator<Item = (&str, &mut Arrivals)> {
        self.series.iter_mut().map(|((point, _), watched)| (&**point, &mut watched.arrivals))
    }

    /// Scores rows that have waited long enough, and looks for silent series.
    pub(crate) fn tick(&mut self, now: i64, input: InputState, out: &mut Vec<Detection>) {
        self.each(out, |context, Watched { series, arrivals }, out| {
            series.score_overdue(context, now, out);
            if input == InputState::Gone && arrivals.awaited_since().is_some() {
                arrivals.leave();
                series.leave(context, out);
                series.close_if_calm(now, out);
            } else if let Some(silence) = arrivals.silence(now, input) {
                series.check_silence(context, silence, now, out);
            }
        });
    }

    /// Ends the stream: closes the open events.
    pub(crate) fn finish(&mut self, now: i64, out: &mut Vec<Detection>) {
        self.each(out, |context, watched, out| watched.series.finish(context, now, out));
    }

    /// Saved series fit only a detector with the same fingerprint.
    pub(crate) fn fingerprint(&self) -> String {
        format!(
            "novelty {} {} {}",
            tidewire_novelty::STATE_VERSION,
            self.fields_hash,
            self.setup.alarms
        )
    }

    /// Scores the rows that wait, and returns what has been learned.
    pub(crate) fn save(&mut self, out: &mut Vec<Detection>) -> postcard::Result<Vec<u8>> {
        self.each(out, |context, watched, out| watched.series.score_pending(context, out));
        let all = self.series.iter().map(|((point, group), it)| (&**point, &**group, it));
        postcard::to_allocvec(&(self.setup.extractor.fields(), all.collect::<Vec<_>>()))
    }

    pub(crate) fn restore(&mut self, saved: &[u8], scope: &mut Scope) -> postcard::Result<()> {
        let (fields, all): (Vec<String>, Vec<(&str, &str, Watched)>) = postcard::from_bytes(saved)?;
        self.setup.extractor.continue_with(&fields);
        for (point, group, mut watched) in all {
            if scope.includes(point, group) && scope.admit(watched.series.width()) {
                watched.arrivals.restore();
                self.series.insert((point.into(), group.into()), watched);
            }
        }
        Ok(())
    }
}
