//! The recorder's thread: watch discovery, drain readers, append, keep books.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, Sample, TopicFollower, TopicInfo, now_ns};
use tidewire_qos::Profile;
use tidewire_qos::names::{matches, ros_topic};
use tidewire_store::{Store, StoreError};

use super::Shared;
use crate::common::{Common, Turn};
use crate::durable::Durable;
use crate::error::CaptureError;
use crate::options::CaptureOptions;
use crate::rate::Throttle;
use crate::recent::{Held, Recent};
use crate::ros::{Described, Ros};
use crate::rows::{self, NoRow, Waiting};
use crate::topic::{Appended, TopicRecorder};
use crate::types::Types;

/// How often discovery is looked at though it has no news: a topic's type may have been described since.
const DISCOVERY: Duration = Duration::from_millis(50);

/// How often the books are brought up to date.
const BOOKS: Duration = Duration::from_millis(100);

/// How often the size on disk is measured: it walks the recording's files.
const MEASURE: Duration = Duration::from_secs(1);

/// When stopping: silence on all topics for this long means that everything has come.
const QUIET: Duration = Duration::from_millis(150);

/// How often it is looked whether the others have taken something, or the disk has.
const SOON: Duration = Duration::from_millis(2);

/// Pause between two tries of an append that the store refuses for now.
const RETRY: Duration = Duration::from_millis(50);

/// Samples of a snapshot, and their bytes, that are written before the bus has its turn.
const TURN: usize = 4096;
const TURN_BYTES: usize = 4 << 20;

pub(super) struct Worker {
    /// Says that topics are recorded as they appear.
    pub _follower: Option<TopicFollower>,
    pub participant: Participant,
    pub store: Arc<Store>,
    pub options: CaptureOptions,
    pub types: Types,
    pub ros: Ros,
    pub profile: Option<Profile>,
    pub shared: Arc<Shared>,
    pub topics: Vec<TopicRecorder>,
    pub durable: Option<Durable>,
    pub by_name: HashMap<String, usize>,
    /// Where others hear the same samples.
    pub common: Option<Common>,
    /// Samples that are to become rows.
    pub rows: Waiting,
    /// Samples that are written only when somebody wants them.
    pub recent: Option<Recent>,
    /// Problems told once.
    pub reported: HashSet<String>,
    pub bytes_on_disk: u64,
    pub measured: Option<Instant>,
}

impl Worker {
    pub fn run(mut self) -> Result<(), CaptureError> {
        let result = self.record();
        if let Some(left) = self.common.as_ref().map(Common::len).filter(|left| *left > 0) {
            self.report(format!(
                "{left} samples came last, and the cluster has not said that it has them"
            ));
        }
        // Even after an error: what was taken must reach the disk.
        let result = result.and_then(|()| {
            while self.write_snapshot()? {}
            Ok(())
        });
        let result = result.and(self.write_rows());
        let result = result.and(self.close());
        if let Err(error) = &result {
            tracing::error!(%error, "recording ended");
        }
        result
    }

    fn record(&mut self) -> Result<(), CaptureError> {
        let start = Instant::now();
        let (mut discovery, mut books, mut busy) = (start, start, start);
        let mut changes = None;
        loop {
            let epoch = self.participant.epoch();
            let now = Instant::now();
            let news = Some(self.participant.changes());
            if now >= discovery || news != changes {
                // Read before it looks: what comes meanwhile is looked at in the next turn.
                changes = news;
                self.discover();
                discovery = now + DISCOVERY;
            }
            // Read before the samples are: none of them waits once it is set.
            let ending = self.shared.ending();
            let moved = self.drain()? | self.write_snapshot()?;
            let (acknowledged, at) = (self.store.acknowledged(), now_ns());
            self.topics.iter_mut().for_each(|topic| topic.acknowledge(acknowledged, at));
            let now = Instant::now();
            if now >= books {
                self.balance(self.store.acknowledged());
                books = now + BOOKS;
            }
            if moved {
                busy = now;
            }
            let is_done = self.common.as_ref().is_none_or(Common::is_done);
            if let Some(ending) = ending
                && (ending.is_overdue(now)
                    || (!moved && is_done && now >= ending.cutoff.min(busy + QUIET)))
            {
                return Ok(());
            }
            if !moved {
                let timeout = discovery.min(books).saturating_duration_since(now).min(QUIET / 4);
                let timeout = self.rows.patience().map_or(timeout, |left| left.min(timeout));
                let is_calm = is_done && !self.topics.iter().any(TopicRecorder::is_timed);
                let timeout = if is_calm { timeout } else { timeout.min(SOON) };
                self.participant.wait_since(epoch, timeout);
            }
        }
    }

    /// Follows every topic that is to be recorded and has a writer.
    fn discover(&mut self) {
        if let Some(clock) = &mut self.ros.clock {
            clock.update();
            if clock.at(i64::MAX).is_none() {
                return;
            }
        }
        let all = self.participant.topics();
        if all.iter().any(|it| ros_topic(&it.name).is_some() && self.options.takes(&it.name))
            && let Err(error) = self.ros.graph.take(&self.participant, &all)
        {
            self.report(format!("the nodes of ROS 2 are not known: {error}"));
        }
        for mut info in all {
            rows::without_copies(&mut info);
            if info.writers.is_empty() && !self.by_name.contains_key(&info.name) {
                continue;
            }
            if !self.options.takes(&info.name) {
                continue;
            }
            let Some(index) = self.by_name.get(&info.name).copied().or_else(|| self.begin(&info))
            else {
                continue;
            };
            let topic = &mut self.topics[index];
            let stranger = topic.stranger(&info.writers).map(|writer| {
                format!(
                    "topic \"{}\" is recorded with type {}; {} writes it with {}{}, which is not \
                     recorded: give one of them another name",
                    info.name,
                    topic.stats.type_name,
                    writer.participant_name,
                    writer.type_name,
                    if writer.guid.is_keyed() { " (keyed)" } else { " (unkeyed)" },
                )
            });
            let noted = topic.note_offers(&info.writers, &self.store);
            let failed = topic
                .follow(&info.writers, &self.participant, self.profile.as_ref())
                .and(noted)
                .err();
            let undescribed = self.describe(index, &info).err();
            if let Some(common) = &mut self.common {
                self.topics[index].take_meta().into_iter().for_each(|meta| common.begin(meta));
            }
            for problem in
                [stranger, failed.map(|error| error.to_string()), undescribed].into_iter().flatten()
            {
                self.report(problem);
            }
        }
    }

    /// Gives a topic of ROS 2 the type that its node has described.
    fn describe(&mut self, index: usize, info: &TopicInfo) -> Result<(), String> {
        let (topic, Ros { graph, descriptions, .. }) = (&mut self.topics[index], &mut self.ros);
        if info.type_name != topic.stats.type_name {
            return Ok(());
        }
        let described = descriptions.of(info, topic.ty.as_ref(), graph, &self.participant);
        topic.lacks_type = matches!(described, Described::Pending);
        match described {
            Described::Type(ty)
                if topic
                    .ty
                    .as_ref()
                    .is_none_or(|own| !Arc::ptr_eq(own, &ty) && !own.is_same(&ty)) =>
            {
                topic
                    .set_type(ty, &self.store)
                    .map_err(|error| format!("topic \"{}\": {error}", info.name))
            }
            Described::Failed(why) if topic.ty.is_none() => Err(format!(
                "topic \"{}\" is recorded without its type, since {why}: give its definition with --types",
                info.name
            )),
            _ => Ok(()),
        }
    }

    /// Begins to record a topic; `None` if it cannot be, or its type is still being asked for.
    fn begin(&mut self, info: &TopicInfo) -> Option<usize> {
        let (known, filter) =
            (self.types.of(info, &self.participant)?, self.options.filter(&info.name));
        let ty = match self.ros.descriptions.of(
            info,
            known.as_ref(),
            &self.ros.graph,
            &self.participant,
        ) {
            Described::Type(ty) => Some(ty),
            // A filter is compiled for one type.
            Described::Pending if filter.is_some() => return None,
            _ => known,
        };
        match TopicRecorder::new(info, ty, filter, &self.store) {
            Ok(mut topic) => {
                tracing::info!(topic = info.name, ty = info.type_name, "recording");
                let limit =
                    self.options.max_hz.iter().find(|limit| matches(&limit.topic, &info.name));
                topic.throttle = limit.map(Throttle::new);
                if let Some(recent) = &mut self.recent {
                    recent.begin(self.topics.len(), &info.name);
                }
                self.topics.push(topic);
                self.by_name.insert(info.name.clone(), self.topics.len() - 1);
                Some(self.topics.len() - 1)
            }
            Err(error) => {
                self.report(match error {
                    CaptureError::Filter { .. } | CaptureError::FilterType { .. } => {
                        error.to_string()
                    }
                    _ => format!("topic \"{}\": {error}", info.name),
                });
                None
            }
        }
    }

    /// Says a problem once, in the log and in the books.
    fn report(&mut self, problem: String) {
        if self.reported.insert(problem.clone()) {
            tracing::warn!("{problem}");
            self.shared.stats.lock().problems.push(problem);
        }
    }

    /// One turn of every topic. Returns whether anything came that is to be recorded.
    fn drain(&mut self) -> Result<bool, CaptureError> {
        let Self { topics, store, shared, durable, rows, common, recent, ros, .. } = self;
        let cutoff_ns = shared.ending().map_or(i64::MAX, |ending| ending.cutoff_ns);
        let mut moved = 0;
        for (at, topic) in topics.iter_mut().enumerate() {
            let is_durable = topic.is_durable;
            let mut append = |id: Option<_>, sample: &Sample| {
                if let Some(recent) = &mut *recent {
                    let durable = is_durable && id.is_some();
                    recent.add(Held { topic: at, id, sample: sample.clone(), durable });
                    return Ok(Appended::Later);
                }
                match (&mut *common, id) {
                    (Some(common), id) => Ok(common.add(at, id, sample)),
                    (None, Some(id)) => persist(shared, &mut || store.append(id, sample)),
                    (None, None) => {
                        rows.add(at, sample);
                        Ok(Appended::Later)
                    }
                }
            };
            moved += topic.drain(cutoff_ns, ros, durable.as_ref(), &mut append)?;
        }
        if rows.patience().is_some_and(|left| left.is_zero()) {
            self.write_rows()?;
        }
        Ok(self.bring() || moved > 0)
    }

    /// Writes some of the snapshot that is wanted. Returns whether there was something to write.
    fn write_snapshot(&mut self) -> Result<bool, CaptureError> {
        let Self { topics, store, shared, rows, recent: Some(recent), .. } = self else {
            return Ok(false);
        };
        recent.start(shared.snapshot.swap(false, Ordering::AcqRel));
        let (mut moved, mut bytes) = (0, 0);
        while moved < TURN && bytes < TURN_BYTES {
            let Some(Held { topic: at, id, sample, .. }) = recent.next() else { break };
            moved += 1;
            bytes += sample.payload.len();
            let Some(id) = id else {
                rows.add(at, &sample);
                continue;
            };
            let written = persist(shared, &mut || store.append(id, &sample))?;
            topics[at].count(&sample, written);
            if let Appended::At(seq) = written {
                topics[at].settle(seq, now_ns());
            }
        }
        Ok(moved > 0)
    }

    /// Has the others take what they lack. Returns whether there was something to do.
    fn bring(&mut self) -> bool {
        let Some(common) = &mut self.common else { return false };
        if self.shared.ending().is_some() {
            common.hurry();
        }
        let Turn { moved, refusing, wrong } = common.turn(&mut self.topics);
        if let Some(refusing) = refusing {
            let mut stats = self.shared.stats.lock();
            if refusing != stats.refusing {
                match &refusing {
                    Some(why) => tracing::error!("recording waits: {why}"),
                    None => tracing::info!("the cluster takes samples again"),
                }
                stats.refusing = refusing;
            }
        }
        for (topic, error) in wrong {
            let stats = &self.topics[topic].stats;
            let problem = format!("topic \"{}\": a sample is not recorded: {error}", stats.topic);
            if stats.rejected == 0 || matches!(error, NoRow::Name(_)) {
                self.report(problem);
            }
        }
        moved
    }

    /// Writes the samples that are to become rows.
    fn write_rows(&mut self) -> Result<(), CaptureError> {
        let (samples, mut problems) = (self.rows.take(), Vec::new());
        let Self { topics, store, shared, recent, .. } = self;
        let mut rest = &samples[..];
        while !rest.is_empty() {
            let (mut taken, mut wrong) = (0, Vec::new());
            let written = persist(shared, &mut || {
                let mut batch = store.batch();
                wrong.clear();
                let mut note = |at, error| wrong.push((at, error));
                taken = rows::fill(&mut batch, rest, |topic| &topics[topic].table, &mut note);
                store.write(batch)
            })?;
            let (done, left) = rest.split_at(taken);
            let mut wrong = wrong.into_iter().peekable();
            for (at, (topic, sample)) in done.iter().enumerate() {
                let topic = &mut topics[*topic];
                let Some((_, error)) = wrong.next_if(|(wrong, _)| *wrong == at) else {
                    topic.count(sample, written);
                    continue;
                };
                // Whoever hears of broken samples shall hear of wrong names, too.
                if topic.stats.rejected == 0 || matches!(error, NoRow::Name(_)) {
                    let name = &topic.stats.topic;
                    problems.push(format!("topic \"{name}\": a sample is not recorded: {error}"));
                }
                topic.count(sample, Appended::Rejected);
            }
            if let Appended::At(seq) = written {
                for some in done.chunk_by(|(one, _), (other, _)| one == other) {
                    let (topic, last) = &some[some.len() - 1];
                    // What waited for a snapshot is not late.
                    let since = if recent.is_some() { now_ns() } else { last.info.reception_time };
                    topics[*topic].settle(seq, since);
                }
            }
            rest = left;
        }
        problems.into_iter().for_each(|problem| self.report(problem));
        Ok(())
    }

    fn balance(&mut self, acknowledged: u64) {
        if self.measured.is_none_or(|at| at.elapsed() >= MEASURE) {
            self.bytes_on_disk = self.store.stats().bytes_on_disk;
            self.measured = Some(Instant::now());
        }
        if let Some(recent) = &mut self.recent {
            recent.trim(now_ns());
        }
        let mut stats = self.shared.stats.lock();
        stats.snapshot = self.recent.as_ref().map(Recent::stats);
        stats.topics.clear();
        for topic in &mut self.topics {
            topic.balance(acknowledged);
            stats.topics.push(topic.stats.clone());
        }
        stats.bytes_on_disk = self.bytes_on_disk;
        stats.durable = self.durable.as_ref().map(Durable::stats);
    }

    fn close(mut self) -> Result<(), CaptureError> {
        let acknowledged = self.store.sync();
        self.measured = None;
        self.balance(*acknowledged.as_ref().unwrap_or(&self.store.acknowledged()));
        let closed = Arc::into_inner(self.store).map_or(Ok(()), Store::close);
        acknowledged?;
        Ok(closed?)
    }
}

/// Hands samples over with `put`, and waits as long as the store takes nothing: a sample is never dropped
/// for a full disk, unless the recording is being stopped.
fn persist(
    shared: &Shared,
    put: &mut dyn FnMut() -> Result<u64, StoreError>,
) -> Result<Appended, CaptureError> {
    let mut refused = false;
    loop {
        match put() {
            Ok(seq) => {
                if refused {
                    tracing::info!("the store takes samples again");
                    shared.stats.lock().refusing = None;
                }
                return Ok(Appended::At(seq));
            }
            Err(error @ StoreError::TooLarge { .. }) => {
                tracing::warn!(%error, "a sample is not recorded");
                return Ok(Appended::Rejected);
            }
            Err(
                error @ (StoreError::DiskFull { .. }
                | StoreError::Refusing { .. }
                | StoreError::Busy { .. }),
            ) => {
                if !refused {
                    tracing::error!(%error, "recording waits");
                    shared.stats.lock().refusing = Some(error.to_string());
                    refused = true;
                }
                if shared.ending().is_some_and(|ending| ending.is_overdue(Instant::now())) {
                    return Err(error.into());
                }
                std::thread::sleep(RETRY);
            }
            Err(error) => return Err(error.into()),
        }
    }
}
