//! The reader's side of durability: requests history from the services, and merges it with the
//! *live* samples that come from writers directly.
//!
//! The request is a subscription to a private response topic. It stays open until the services have
//! responded, and while one is responding the reader withholds its live samples.
//!
//! A sample may arrive both ways, in either order, and is delivered once. The client remembers a
//! fingerprint of each live sample to remove it from the history, and one of each history sample to
//! drop its live copy later.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_transport::dds::HEADER;
use tidewire_transport::{EndpointSpec, Prefix, history, now_ns};

use super::{KnownServices, history_qos, history_topic};
use crate::error::BusError;
use crate::participant::ParticipantCore;
use crate::reader::{ChangeHeader, FilterState, QueuedSample, ReaderCore, ReaderKind};

/// How long a reader withholds live samples for a service that is present but silent. RustDDS may
/// take seconds to retransmit the lost fragments of a large sample on a busy host.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// A reader remembers each live sample while it waits for a service, and gives up after this many.
const MAX_LIVE_SAMPLES: usize = 65_536;

pub(crate) enum HistoryProgress {
    /// No service is present, or the request was completed earlier.
    NoService,
    /// A service is present and has not sent everything yet.
    Pending,
    /// The complete history, oldest first.
    Complete(Vec<QueuedSample>),
}

/// The history request of a TRANSIENT or PERSISTENT reader.
#[derive(Default)]
pub(crate) struct HistoryClient {
    /// Whether the request has begun and not ended.
    open: AtomicBool,
    withholds_live: AtomicBool,
    /// Whether no duplicates are left to detect, so that live samples skip the hash and the lock.
    idle: AtomicBool,
    hasher: RandomState,
    state: Mutex<RequestState>,
}

#[derive(Default)]
struct RequestState {
    /// The reader of the response topic.
    reader: Option<Arc<ReaderCore>>,
    is_closed: bool,
    /// The fingerprints of the live samples so far.
    live_samples: HashSet<u64>,
    live_instances: HashMap<KeyHash, LiveInstance>,
    /// The fingerprints of samples delivered as history whose live copy has not arrived yet.
    history_samples: HashSet<u64>,
    /// The history that has arrived so far.
    response: Vec<QueuedSample>,
    /// The services that have sent their last message.
    responded: BTreeSet<Prefix>,
    /// When the first service was found, or a service last sent a message.
    last_activity: Option<Instant>,
}

/// The live samples of one instance since the request began.
struct LiveInstance {
    /// How many there were, without those that the reader's policies filtered out.
    count: usize,
    newest_source_time: i64,
}

impl RequestState {
    fn add_live(&mut self, change: &ChangeHeader, fingerprint: u64) {
        self.live_samples.insert(fingerprint);
        let empty = LiveInstance { count: 0, newest_source_time: i64::MIN };
        let instance = self.live_instances.entry(change.key).or_insert(empty);
        instance.count += 1;
        instance.newest_source_time = instance.newest_source_time.max(change.source_time);
    }

    /// Whether a history sample is too late: its instance has a newer live sample, and some of its
    /// live samples have left the queue.
    fn is_superseded(
        &self,
        change: &ChangeHeader,
        queued_count: impl Fn(&KeyHash) -> usize,
    ) -> bool {
        self.live_instances.get(&change.key).is_some_and(|live| {
            live.count > queued_count(&change.key) && change.source_time < live.newest_source_time
        })
    }

    fn receive_messages(&mut self, reader: &ReaderCore) {
        while let Ok(Some((info, payload))) = reader.take() {
            let Some((is_last, samples)) = history::read(&payload.into_bytes()) else {
                tracing::warn!(topic = reader.spec.topic, "dropped an invalid history message");
                continue;
            };
            let reception_time = now_ns();
            self.response.extend(samples.into_iter().map(|(sample, expires)| QueuedSample {
                disposes: sample.state == InstanceState::Disposed,
                sample,
                reception_time,
                expires,
                filter_state: FilterState::Pending,
            }));
            if is_last {
                self.responded.insert(info.writer.prefix());
            }
            self.last_activity = Some(Instant::now());
        }
    }
}

impl HistoryClient {
    /// Opens the response topic of `reader`.
    pub fn begin(&self, core: &Arc<ParticipantCore>, reader: &Guid) -> Result<(), BusError> {
        let topic = history_topic(reader);
        let mut spec = EndpointSpec::new(topic.name, topic.type_name, topic.keyed);
        spec.qos = history_qos();
        self.state.lock().reader =
            Some(ReaderCore::new(core, spec, None, None, ReaderKind::Plain)?);
        self.open.store(true, Ordering::Release);
        Ok(())
    }

    /// Closes the response topic, as the requesting reader is dropped.
    pub fn end(&self) {
        // The reader is dropped after the lock is released, because deleting it may wait.
        let reader = self.state.lock().reader.take();
        drop(reader);
    }

    pub fn is_open(&self) -> bool {
        self.open.load(Ordering::Acquire)
    }

    /// Whether live samples are withheld until the history has arrived.
    pub fn is_withholding_live(&self) -> bool {
        self.withholds_live.load(Ordering::Acquire)
    }

    /// Records a live sample. Returns false if it was already delivered as history.
    pub fn record_live(&self, change: &ChangeHeader, payload: &[u8]) -> bool {
        if self.idle.load(Ordering::Acquire) {
            return true;
        }
        let fingerprint = self.fingerprint(change, payload);
        let mut state = self.state.lock();

        let came_as_history = state.history_samples.remove(&fingerprint);
        if came_as_history {
            if state.is_closed && state.history_samples.is_empty() {
                self.idle.store(true, Ordering::Release);
            }
            return false;
        }

        if !state.is_closed {
            state.add_live(change, fingerprint);
            if state.live_samples.len() >= MAX_LIVE_SAMPLES && !self.is_withholding_live() {
                tracing::debug!("no durability service was found: no longer waiting for history");
                self.close(&mut state);
            }
        }
        true
    }

    /// Stops counting a recorded live sample that was filtered out. It would otherwise look as if
    /// the application had taken it.
    pub fn discount(&self, key: &KeyHash) {
        if let Some(live) = self.state.lock().live_instances.get_mut(key) {
            live.count = live.count.saturating_sub(1);
        }
    }

    /// Counts a discounted sample again, because it will be delivered after all.
    pub fn recount(&self, key: &KeyHash) {
        if let Some(live) = self.state.lock().live_instances.get_mut(key) {
            live.count += 1;
        }
    }

    /// Receives what the services have sent, and decides whether the history is complete.
    pub fn poll(&self, core: &Arc<ParticipantCore>, services: &KnownServices) -> HistoryProgress {
        let mut state = self.state.lock();
        let Some(reader) = state.reader.clone() else { return HistoryProgress::NoService };
        state.receive_messages(&reader);

        let alive = services.alive(core);
        if alive.is_empty() && state.responded.is_empty() && state.response.is_empty() {
            self.withholds_live.store(false, Ordering::Release);
            return HistoryProgress::NoService;
        }

        let last_activity = *state.last_activity.get_or_insert_with(Instant::now);
        if !alive.is_subset(&state.responded) {
            if last_activity.elapsed() < RESPONSE_TIMEOUT {
                self.withholds_live.store(true, Ordering::Release);
                return HistoryProgress::Pending;
            }
            tracing::warn!(
                topic = reader.spec.topic,
                "a durability service does not respond: continuing with the history received so far"
            );
        }

        let mut response = std::mem::take(&mut state.response);
        // Each service sends the oldest sample first, but the messages of several are interleaved.
        if state.responded.len() > 1 {
            response.sort_by_key(|queued| queued.sample.source_time);
        }
        HistoryProgress::Complete(response)
    }

    /// Ends the request, and returns the history to deliver before the queued live samples.
    /// `queued_count` gives their count per instance. Under KEEP_LAST, no old sample follows one
    /// that was already taken.
    pub fn finish(
        &self,
        response: Vec<QueuedSample>,
        keeps_last: bool,
        queued_count: impl Fn(&KeyHash) -> usize,
    ) -> Vec<QueuedSample> {
        let mut state = self.state.lock();
        let mut history = Vec::with_capacity(response.len());
        for queued in response {
            let change = queued.change();
            let fingerprint = self.fingerprint(&change, &queued.sample.payload);
            let is_superseded = keeps_last && state.is_superseded(&change, &queued_count);
            if is_superseded || state.live_samples.contains(&fingerprint) {
                continue;
            }
            // Several services may have sent the same sample.
            let is_first_copy = state.history_samples.insert(fingerprint);
            if is_first_copy {
                history.push(queued);
            }
        }
        self.close(&mut state);
        history
    }

    fn close(&self, state: &mut RequestState) {
        if let Some(reader) = state.reader.take() {
            delete_in_background(reader);
        }
        state.is_closed = true;
        state.live_samples = HashSet::new();
        state.live_instances = HashMap::new();
        self.idle.store(state.history_samples.is_empty(), Ordering::Release);
        self.withholds_live.store(false, Ordering::Release);
        self.open.store(false, Ordering::Release);
    }

    /// Identifies a sample across transports. Sequence numbers cannot: RTPS and shared memory count
    /// separately.
    fn fingerprint(&self, change: &ChangeHeader, payload: &[u8]) -> u64 {
        // A transport may pad the payload with zeros, and note that in the header.
        let body = payload.get(HEADER..).unwrap_or_default();
        let unpadded_len = body.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);

        let mut hasher = self.hasher.build_hasher();
        hasher.write(&change.writer.0);
        hasher.write_i64(change.source_time);
        // RustDDS does not distinguish unregister from dispose.
        hasher.write_u8(u8::from(change.state == InstanceState::Alive));
        hasher.write(&body[..unpadded_len]);
        hasher.finish()
    }
}

/// Deletes the response reader on a new thread. Deletion waits for deliveries in progress to any
/// reader, and the caller may hold locks that those deliveries need.
fn delete_in_background(reader: Arc<ReaderCore>) {
    let guard = reader.participant.thread_refs.hold();
    let delete = move || {
        drop(reader);
        drop(guard);
    };
    // If no thread can be started, the reader is dropped here.
    let _ = std::thread::Builder::new().name("tidewire-leave".into()).spawn(delete);
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidewire_transport::dds::DdsSample;

    fn queued(writer: u8, time: i64, key: u8, payload: &'static [u8]) -> QueuedSample {
        let sample = DdsSample {
            writer: Guid([writer; 16]),
            sequence: 0,
            source_time: time,
            key: KeyHash([key; 16]),
            state: InstanceState::Alive,
            payload: payload.into(),
        };
        QueuedSample {
            sample,
            reception_time: 0,
            expires: 0,
            filter_state: FilterState::Pending,
            disposes: false,
        }
    }

    fn record_live(client: &HistoryClient, writer: u8, time: i64, key: u8, payload: &[u8]) -> bool {
        let key = KeyHash([key; 16]);
        let change = ChangeHeader {
            state: InstanceState::Alive,
            key,
            writer: Guid([writer; 16]),
            source_time: time,
            expires: 0,
        };
        client.record_live(&change, payload)
    }

    fn times(left: &[QueuedSample]) -> Vec<i64> {
        left.iter().map(|queued| queued.sample.source_time).collect()
    }

    const A: &[u8] = &[0, 1, 0, 0, 7];
    const PADDED: &[u8] = &[0, 1, 0, 3, 7, 0, 0, 0];

    #[test]
    fn history_brings_each_sample_once_and_writers_do_not_repeat_it() {
        let client = HistoryClient::default();
        let response = vec![queued(1, 5, 1, A), queued(1, 6, 1, A), queued(1, 6, 1, PADDED)];
        let left = client.finish(response, false, |_| 0);
        assert_eq!(times(&left), [5, 6]);
        assert!(!record_live(&client, 1, 5, 1, PADDED), "came as history");
        assert!(record_live(&client, 2, 6, 1, A), "another writer's");
        assert!(record_live(&client, 1, 7, 1, A));
        assert!(!record_live(&client, 1, 6, 1, A));
        assert!(record_live(&client, 1, 6, 1, A), "written twice");
    }
}
