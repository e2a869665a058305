//! Online detection: each series is compared with its own history, and with a model of relations if
//! it has one.
//!
//! An [`OnlineDetector`] serves one topic. It reads the numbers out of each sample, finds the
//! sample's series by its key, and passes the row to that series' own detector. It drops rows that
//! are duplicates or out of order, and tells the detector of rows that were lost.
//!
//! `now` is always on the arrival clock: the host's clock when live, and event time in a recording.

mod anomalies;
mod context;
mod explain;
mod join;
mod rows;
mod scope;
mod series;
mod source_clock;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use serde::{Deserialize, Serialize};
use tidewire_idl::{InstanceState, Sample, SampleInfo, TypeHandle};
use tidewire_models::Model;
use tidewire_models::relations::Relations;
use tidewire_stream::{Extractor, fields_hash};
use tidewire_types::event::Anomaly;

use self::source_clock::{SourceClock, Timestamp};
use crate::arrivals::{Arrivals, Continuity, Delivery, InputState, MAX_CLOCK_SKEW_NS};
use crate::error::{DecodeError, EncodeError};
use crate::event::Detection;
use crate::fields::LeftOutNotice;
use crate::incident::Evidence;
use crate::machines::Machines;
use crate::series_id::SeriesId;
use crate::{DetectError, DetectOptions, DetectStats, point};
pub use anomalies::Near;
use context::SeriesContext;
pub use explain::short_number;
pub(crate) use join::CompanionRow;
use join::{ArrivedRow, Join};
pub use rows::{RowFinding, RowScan, scan_rows};
use scope::MAX_FIELDS;
pub(crate) use scope::WatchScope;
use series::SeriesDetector;

/// A detector for a topic or table, which needs no trained model.
pub struct OnlineDetector {
    ty: TypeHandle,
    setup: TopicSetup,
    /// A hash of the type, and of the fields that were known before the first sample.
    fields_hash: String,
    join: Join,
    machines: Machines,
    series: BTreeMap<SeriesId, WatchedSeries>,
    /// The highest event time.
    newest: i64,
    /// A series was refused for the limit of fields, and the user has been warned.
    is_full: bool,
    left_out: LeftOutNotice,
    /// This detector's part in the node's count of series that are unlike their model.
    unfit: u64,
}

/// What all series of a topic share.
struct TopicSetup {
    topic: Arc<str>,
    extractor: Extractor,
    model: Option<Arc<Model>>,
    false_alarms: f64,
    /// An anomaly closes this long after its last finding, in ns of event time.
    cool_down: i64,
}

impl TopicSetup {
    /// The fields of a row. Those of a model include the ones of its companions.
    fn fields(&self) -> &[String] {
        self.model.as_ref().map_or(self.extractor.fields(), |model| &model.header().fields)
    }

    fn context<'a>(&'a self, id: &'a SeriesId) -> SeriesContext<'a> {
        SeriesContext {
            topic: &self.topic,
            point: &id.point,
            group: &id.group,
            fields: self.fields(),
            extractor: Some(&self.extractor),
            model: self.model.as_deref(),
            false_alarms: self.false_alarms,
            cool_down: self.cool_down,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct WatchedSeries {
    detector: SeriesDetector,
    arrivals: Arrivals,
    #[serde(skip)]
    clock: SourceClock,
}

impl WatchedSeries {
    /// Makes the series watch so many fields. Returns false if the limit does not allow that.
    fn try_widen(
        &mut self,
        context: &SeriesContext<'_>,
        fields: usize,
        scope: &mut WatchScope,
    ) -> bool {
        let width = self.detector.width();
        if fields <= width {
            return true;
        }
        let fits = scope.try_reserve(fields - width);
        if fits {
            self.detector.widen(context, fields);
        }
        fits
    }

    /// Records the arrival of a row, and prepares the detector if it does not follow the last one.
    fn follow_arrival(
        &mut self,
        context: &SeriesContext<'_>,
        info: &SampleInfo,
        delivery: Delivery,
        out: &mut Vec<Detection>,
    ) -> Continuity {
        let continuity = self.arrivals.push(info, delivery);
        match continuity {
            Continuity::Duplicate | Continuity::Follows => {}
            Continuity::AfterLoss => self.detector.lose_rows(context, out),
            Continuity::StartsOver => {
                tracing::warn!(
                    topic = context.topic,
                    point = context.point,
                    "its times are before the saved ones: it warms up again"
                );
                self.start_over(context, info.source_time, delivery.now, out);
            }
        }
        continuity
    }

    /// Prepares for a row after a step of its source's clock. Returns whether its time is believed.
    fn follow_clock(
        &mut self,
        context: &SeriesContext<'_>,
        time: i64,
        now: i64,
        out: &mut Vec<Detection>,
    ) -> bool {
        let SeriesContext { topic, point, .. } = context;
        match self.clock.judge(time, self.detector.last_time(), now) {
            Timestamp::Plausible => {}
            Timestamp::Doubtful => return false,
            Timestamp::SetForward => {
                tracing::warn!(
                    topic,
                    point,
                    "its clock is over an hour fast, and so are the times of its anomalies"
                );
                self.detector.lose_rows(context, out);
            }
            Timestamp::SetBack => {
                tracing::warn!(topic, point, "its clock was set back: it warms up again");
                self.arrivals = Arrivals::default();
                self.start_over(context, time, now, out);
            }
        }
        true
    }

    fn start_over(
        &mut self,
        context: &SeriesContext<'_>,
        first: i64,
        now: i64,
        out: &mut Vec<Detection>,
    ) {
        self.detector.finish(context, now, out);
        // The new detector takes over the room that the old one has reserved, and no more.
        let fields = &context.fields[..self.detector.width()];
        self.detector = SeriesDetector::new(&SeriesContext { fields, ..*context }, first);
    }
}

/// The saved state of a topic. The order of the fields here and in all parts is the file format.
/// `S` is a [`WatchedSeries`], which is only borrowed for saving.
#[derive(Serialize, Deserialize)]
struct SavedTopic<S> {
    fields: Vec<String>,
    series: Vec<SavedOnlineSeries<S>>,
}

#[derive(Serialize, Deserialize)]
struct SavedOnlineSeries<S> {
    point: String,
    group: String,
    watched: S,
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
        Ok(Self::with_extractor(topic, ty, extractor, options))
    }

    pub(crate) fn with_extractor(
        topic: &str,
        ty: TypeHandle,
        extractor: Extractor,
        options: &DetectOptions,
    ) -> Self {
        let fields_hash = fields_hash(&ty.name, extractor.fields());
        let setup = TopicSetup {
            topic: topic.into(),
            extractor,
            model: None,
            false_alarms: options.false_alarms,
            cool_down: options.events.cool_down_ns(),
        };
        Self {
            ty,
            setup,
            fields_hash,
            join: Join::default(),
            machines: Machines::default(),
            series: BTreeMap::new(),
            newest: i64::MIN,
            is_full: false,
            left_out: LeftOutNotice::default(),
            unfit: 0,
        }
    }

    /// Runs a model of relations of the same fields from now on.
    pub(crate) fn set_model(&mut self, model: Arc<Model>) {
        self.join.expect(model.relations().map_or(&[], Relations::companions));
        self.setup.model = Some(model);
        for (id, watched) in &mut self.series {
            watched.detector.follow_model(&self.setup.context(id));
        }
    }

    /// Counts the series that have long differed from the model, or are too slow for it.
    pub(crate) fn count_unfit(&mut self, stats: &DetectStats) {
        let unfit =
            self.series.values().filter(|watched| watched.detector.is_unfit()).count() as u64;
        // Other detectors share the counter, so only the change is applied. One of these two is 0.
        stats.unfit.fetch_add(unfit.saturating_sub(self.unfit), Relaxed);
        stats.unfit.fetch_sub(self.unfit.saturating_sub(unfit), Relaxed);
        self.unfit = unfit;
    }

    /// Frees the room that the series took in `scope`, and takes them out of the node's counts.
    pub(crate) fn release(self, scope: &mut WatchScope, stats: &DetectStats) {
        scope.release(self.series.values().map(|watched| watched.detector.width()).sum());
        stats.unfit.fetch_sub(self.unfit, Relaxed);
    }

    pub fn topic(&self) -> &str {
        &self.setup.topic
    }

    pub fn ty(&self) -> &TypeHandle {
        &self.ty
    }

    /// The event time that the topic has reached, or the collection point if its clock is fast.
    pub(crate) fn newest(&self, point: &str) -> i64 {
        self.detectors_at(point).map(SeriesDetector::last_time).fold(self.newest, i64::max)
    }

    /// Takes a sample. Its row may wait for a batch before it is scored.
    pub(crate) fn push(
        &mut self,
        sample: &Sample,
        delivery: Delivery,
        scope: &mut WatchScope,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) {
        if sample.info.state != InstanceState::Alive {
            self.release_rows(i64::MAX, scope, stats, out);
            let point = self.machines.point_of_writer(&sample.info.point).to_owned();
            self.leave(&point, out);
            return;
        }
        let Ok(row) = self.setup.extractor.read(&sample.payload) else {
            stats.undecodable.fetch_add(1, Relaxed);
            return;
        };
        let point = point::of_sample(&sample.info, row.point);
        if !row.concerned || !scope.includes(&point, row.group) {
            self.warn_left_out();
            return;
        }
        let id = self.machines.of_row(&sample.info, &row);
        let values = row.values.to_vec();
        self.warn_left_out();
        self.join.push(ArrivedRow { id, info: sample.info.clone(), delivery, values });
        self.release_rows(delivery.now, scope, stats, out);
    }

    /// Takes a sample of one of the model's companions, which arrived at `now`.
    pub(crate) fn push_companion(&mut self, row: &CompanionRow, now: i64) {
        self.join.push_companion(row, now);
    }

    /// Passes on the rows that need not wait for companions at `now`.
    pub(crate) fn release_rows(
        &mut self,
        now: i64,
        scope: &mut WatchScope,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) {
        while let Some(row) = self.join.pop(now) {
            self.push_row(row, scope, stats, out);
        }
    }

    fn push_row(
        &mut self,
        ArrivedRow { id, info, delivery, values }: ArrivedRow,
        scope: &mut WatchScope,
        stats: &DetectStats,
        out: &mut Vec<Detection>,
    ) {
        let time = info.source_time;
        if !self.series.contains_key(&id) && !self.add_series(&id, time, scope) {
            stats.unwatched.fetch_add(1, Relaxed);
            return;
        }
        let Some(watched) = self.series.get_mut(&id) else { return };
        let context = self.setup.context(&id);
        if !watched.try_widen(&context, values.len(), scope) {
            // The fields that the series had before are still scored.
            stats.unwatched.fetch_add(1, Relaxed);
        }

        if !watched.follow_clock(&context, time, delivery.now, out) {
            stats.late.fetch_add(1, Relaxed);
            return;
        }
        match watched.follow_arrival(&context, &info, delivery, out) {
            Continuity::Duplicate => return,
            Continuity::StartsOver => self.newest = time,
            Continuity::Follows | Continuity::AfterLoss => {}
        }
        if time < watched.detector.last_time() {
            stats.late.fetch_add(1, Relaxed);
            return;
        }

        // A fast clock must not end the incidents of other machines.
        if time.saturating_sub(delivery.now) <= MAX_CLOCK_SKEW_NS {
            self.newest = self.newest.max(time);
        }
        // Here each row is scored, and so counts as a window.
        stats.windows.fetch_add(1, Relaxed);
        watched.detector.push(&context, time, &values, delivery.now, out);
    }

    /// Records that the source of a collection point has left cleanly, so its series are not
    /// silent.
    fn leave(&mut self, point: &str, out: &mut Vec<Detection>) {
        self.for_each_series(out, |context, watched, out| {
            if context.point == point {
                watched.detector.leave(context, out);
                watched.arrivals.leave();
            }
        });
    }

    fn warn_left_out(&mut self) {
        let TopicSetup { topic, extractor, model, .. } = &self.setup;
        if model.is_some() {
            self.left_out.update_for_model(topic, extractor);
        } else {
            self.left_out.update(topic, extractor);
        }
    }

    /// Adds a series whose first row has the time `first`. Returns whether the limit of fields
    /// allows it.
    fn add_series(&mut self, id: &SeriesId, first: i64, scope: &mut WatchScope) -> bool {
        let fields = self.setup.fields().len();
        while !scope.try_reserve(fields) {
            if self.is_full {
                return false;
            }
            let Some(dormant) = self.remove_dormant_series() else {
                self.is_full = true;
                tracing::warn!(
                    topic = self.topic(),
                    "it has more than {MAX_FIELDS} fields in all its series: the others are not watched"
                );
                return false;
            };
            scope.release(dormant.detector.width());
        }

        let detector = SeriesDetector::new(&self.setup.context(id), first);
        let watched = WatchedSeries {
            detector,
            arrivals: Arrivals::default(),
            clock: SourceClock::default(),
        };
        self.series.insert(id.clone(), watched);
        true
    }

    /// Removes a series that was restored from the saved state and has not come back.
    fn remove_dormant_series(&mut self) -> Option<WatchedSeries> {
        let (id, _) = self.series.iter().find(|(_, watched)| watched.arrivals.is_dormant())?;
        self.series.remove(&id.clone())
    }

    /// Visits all series, and sorts their detections by when they were noticed.
    fn for_each_series(
        &mut self,
        out: &mut Vec<Detection>,
        mut visit: impl FnMut(&SeriesContext<'_>, &mut WatchedSeries, &mut Vec<Detection>),
    ) {
        let before = out.len();
        for (id, watched) in &mut self.series {
            visit(&self.setup.context(id), watched, out);
        }
        out[before..].sort_by_key(|detection| detection.noticed);
    }

    fn detectors_at<'a>(
        &'a self,
        point: &str,
    ) -> impl Iterator<Item = &'a SeriesDetector> + use<'a> {
        // The empty group sorts before all others of its collection point.
        let first = SeriesId::new(point, "");
        self.series
            .range(first.clone()..)
            .take_while(move |(id, _)| id.point == first.point)
            .map(|(_, watched)| &watched.detector)
    }

    /// The most anomalous subsequence of an open or just closed event.
    pub(crate) fn near(&self, anomaly: &Anomaly) -> Option<&Near> {
        self.detectors_at(&anomaly.point).find_map(|detector| detector.anomalies().near(anomaly))
    }

    /// What each field has contributed to an open or just closed event.
    pub(crate) fn evidence(&self, anomaly: &Anomaly) -> Option<&Evidence> {
        self.detectors_at(&anomaly.point)
            .find_map(|detector| detector.anomalies().evidence(anomaly))
    }

    /// Lets the series of an open anomaly learn what goes on after the time `seen`.
    pub(crate) fn accept(&mut self, anomaly: &Anomaly, seen: i64) {
        let at_point = self.series.iter_mut().filter(|(id, _)| *id.point == anomaly.point);
        at_point.for_each(|(_, watched)| watched.detector.accept(anomaly, seen));
    }

    /// The arrivals of each series, with its collection point.
    pub(crate) fn arrivals(&mut self) -> impl Iterator<Item = (&str, &mut Arrivals)> {
        self.series.iter_mut().map(|(id, watched)| (&*id.point, &mut watched.arrivals))
    }

    /// Scores rows that have waited long enough, and looks for silent series.
    pub(crate) fn tick(&mut self, now: i64, input: InputState, out: &mut Vec<Detection>) {
        self.for_each_series(out, |context, WatchedSeries { detector, arrivals, .. }, out| {
            detector.score_overdue(context, now, out);
            if input == InputState::Gone && arrivals.awaited_since().is_some() {
                // The topic has just lost its last writer.
                arrivals.leave();
                detector.leave(context, out);
                detector.close_if_calm(now, out);
            } else if let Some(pause) = arrivals.silence(now, input) {
                detector.check_silence(context, pause, now, out);
            }
        });
    }

    /// Ends the stream: closes the open events.
    pub(crate) fn finish(&mut self, now: i64, out: &mut Vec<Detection>) {
        self.for_each_series(out, |context, watched, out| {
            watched.detector.finish(context, now, out)
        });
    }

    /// Saved series fit only a detector with the same fingerprint.
    pub(crate) fn fingerprint(&self) -> String {
        format!(
            "novelty {} {} {}",
            tidewire_novelty::STATE_VERSION,
            self.fields_hash,
            self.setup.false_alarms
        )
    }

    /// Scores the rows that wait, and returns what has been learned.
    pub(crate) fn save(&mut self, out: &mut Vec<Detection>) -> Result<Vec<u8>, EncodeError> {
        self.for_each_series(out, |context, watched, out| {
            watched.detector.score_pending(context, out)
        });

        let series = self.series.iter().map(|(id, watched)| SavedOnlineSeries {
            point: id.point.to_string(),
            group: id.group.to_string(),
            watched,
        });
        let fields = self.setup.extractor.fields().to_vec();
        postcard::to_vec(&SavedTopic { fields, series: series.collect() })
    }

    /// Continues with those of the saved series that are within `scope`.
    pub(crate) fn restore(
        &mut self,
        saved: &[u8],
        scope: &mut WatchScope,
    ) -> Result<(), DecodeError> {
        let saved: SavedTopic<WatchedSeries> = postcard::from_bytes(saved)?;
        self.setup.extractor.continue_with(&saved.fields);
        for SavedOnlineSeries { point, group, mut watched } in saved.series {
            if scope.includes(&point, &group) && scope.try_reserve(watched.detector.width()) {
                watched.arrivals.restore();
                self.series.insert(SeriesId::new(&point, &group), watched);
            }
        }
        Ok(())
    }
}
