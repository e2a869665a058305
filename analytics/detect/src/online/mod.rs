//! Online detection without a model: each series is compared with its own history.

mod rows;
mod series;

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use serde::{Deserialize, Serialize};
use tidewire_idl::{InstanceState, Sample, TypeHandle, TypeSupport};
use tidewire_stream::{Extractor, fields_hash};
use tidewire_types::event::Anomaly;
use tidewire_types::line::Row;

pub(crate) use crate::arrivals::MAX_CLOCK_SKEW_NS;
use crate::arrivals::{Arrivals, Continuity, Delivery, InputState};
use crate::event::Detection;
use crate::incident::Evidence;
use crate::{DetectError, DetectOptions, DetectStats, point};
pub use rows::{RowFinding, RowScan, scan_rows};
pub use series::Near;
use series::{Context, Series};

/// Limits the watched fields, summed over all series, and so the memory.
const MAX_FIELDS: usize = 5000;

/// A detector for a topic or table that has no trained model.
pub struct OnlineDetector {
    topic: Arc<str>,
    ty: TypeHandle,
    extractor: Extractor,
    alarms: f64,
    /// In ns of event time.
    cool_down: i64,
    series: BTreeMap<Key, Watched>,
    /// The highest event time.
    newest: i64,
    is_full: bool,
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
    /// The number of fields in all series without a model.
    pub fields: usize,
}

impl Scope {
    pub fn includes(&self, point: &str) -> bool {
        self.points.is_empty() || self.points.contains(point)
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
        if ty.name == Row::TYPE_NAME && fields.is_empty() {
            return Err(DetectError::Lines { topic: topic.into() });
        }
        let extractor = crate::fields::extractor(&ty, fields)?;
        Ok(Self {
            topic: topic.into(),
            ty,
            extractor,
            alarms: options.false_alarms,
            cool_down: options.events.cool_down_ns(),
            series: BTreeMap::new(),
            newest: i64::MIN,
            is_full: false,
        })
    }

    pub fn topic(&self) -> &str {
        &self.topic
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
        let Ok(row) = self.extractor.read(&sample.payload) else {
            stats.undecodable.fetch_add(1, Relaxed);
            return;
        };
        let point = point::of_sample(&sample.info, row.point);
        if !row.concerned || !scope.includes(&point) {
            return;
        }
        let (time, now) = (sample.info.source_time, delivery.now);
        if time.saturating_sub(now) > MAX_CLOCK_SKEW_NS {
            stats.late.fetch_add(1, Relaxed);
            return;
        }
        let (key, values): (Key, _) = ((point.into(), row.group.into()), row.values.to_vec());
        if !self.series.contains_key(&key) && !self.add_series(&key, scope) {
            stats.unwatched.fetch_add(1, Relaxed);
            return;
        }
        let Some(Watched { series, arrivals }) = self.series.get_mut(&key) else { return };
        let (topic, fields, cool_down) = (&*self.topic, self.extractor.fields(), self.cool_down);
        let context = Context { topic, point: &key.0, group: &key.1, fields, cool_down };
        match arrivals.push(&sample.info, delivery) {
            Continuity::Duplicate => return,
            Continuity::Follows => {}
            Continuity::AfterLoss => series.lose_rows(&context, out),
            Continuity::StartsOver => {
                tracing::warn!(
                    topic,
                    point = &*key.0,
                    "its times are before the saved ones: it warms up again"
                );
                series.finish(&context, now, out);
                *series = Series::new(fields.len(), self.alarms);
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

    /// Returns whether the limit of fields allows it.
    fn add_series(&mut self, key: &Key, scope: &mut Scope) -> bool {
        let fields = self.extractor.fields().len();
        if !scope.admit(fields) {
            // A saved series that has not come back makes way.
            let is_idle = |it: &Arrivals| it.is_restored() && it.awaited_since().is_none();
            let mut all = self.series.iter().take_while(|_| !self.is_full);
            let Some(idle) = all.find(|(_, it)| is_idle(&it.arrivals)).map(|it| it.0.clone())
            else {
                if !std::mem::replace(&mut self.is_full, true) {
                    tracing::warn!(
                        topic = &*self.topic,
                        "it has more than {MAX_FIELDS} fields in all its series: the others are not watched"
                    );
                }
                return false;
            };
            self.series.remove(&idle);
        }
        let series = Series::new(fields, self.alarms);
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
        let (topic, fields, cool_down) = (&*self.topic, self.extractor.fields(), self.cool_down);
        for ((point, group), watched) in &mut self.series {
            visit(&Context { topic, point, group, fields, cool_down }, watched, out);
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

    pub(crate) fn score_pending(&mut self, out: &mut Vec<Detection>) {
        self.each(out, |context, watched, out| watched.series.score_pending(context, out));
    }

    /// Ends the stream: closes the open events.
    pub(crate) fn finish(&mut self, now: i64, out: &mut Vec<Detection>) {
        self.each(out, |context, watched, out| watched.series.finish(context, now, out));
    }

    /// Saved series fit only a detector with the same fingerprint.
    pub(crate) fn fingerprint(&self) -> String {
        let fields = fields_hash(&self.ty.name, self.extractor.fields());
        format!("novelty {} {fields} {}", tidewire_novelty::STATE_VERSION, self.alarms)
    }

    /// What has been learned from the scored rows.
    pub(crate) fn save(&self) -> postcard::Result<Vec<u8>> {
        let all = self.series.iter().map(|((point, group), it)| (&**point, &**group, it));
        postcard::to_allocvec(&all.collect::<Vec<_>>())
    }

    pub(crate) fn restore(&mut self, saved: &[u8], scope: &mut Scope) -> postcard::Result<()> {
        let all: Vec<(&str, &str, Watched)> = postcard::from_bytes(saved)?;
        for (point, group, mut watched) in all {
            if scope.includes(point) && scope.admit(self.extractor.fields().len()) {
                watched.arrivals.restore();
                self.series.insert((point.into(), group.into()), watched);
            }
        }
        Ok(())
    }
}
