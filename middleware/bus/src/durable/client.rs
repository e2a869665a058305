//! The reader's side: requests history and delivers it before live samples, without duplicates.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::hash::{BuildHasher, Hasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_transport::dds::DdsSample;
use tidewire_transport::{EndpointSpec, Prefix, history, now_ns};

use super::{KnownServices, history_qos, history_topic};
use crate::error::BusError;
use crate::participant::ParticipantCore;
use crate::reader::{FilterState, QueuedSample, ReaderCore, ReaderKind};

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
    open: AtomicBool,
    holding: AtomicBool,
    /// Whether no duplicates are left to detect.
    idle: AtomicBool,
    hasher: RandomState,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The reader of the response topic.
    reader: Option<Arc<ReaderCore>>,
    over: bool,
    /// Fingerprints of the live samples so far.
    live_samples: HashSet<u64>,
    /// Their count per instance, and the source time of the newest.
    instances: HashMap<KeyHash, (usize, i64)>,
    /// Samples delivered as history whose live copy has not arrived yet.
    ahead: HashSet<u64>,
    response: Vec<QueuedSample>,
    responded: BTreeSet<Prefix>,
    /// When a service was last discovered or last sent a message.
    last: Option<Instant>,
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
        let reader = self.state.lock().reader.take();
        drop(reader);
    }

    pub fn is_open(&self) -> bool {
        self.open.load(Ordering::Acquire)
    }

    /// Whether live samples are withheld until the history has arrived.
    pub fn is_withholding_live(&self) -> bool {
        self.holding.load(Ordering::Acquire)
    }

    /// Records a live sample. Returns false if it was already delivered as history.
    pub fn record_live(&self, sample: (Guid, i64, InstanceState, KeyHash), payload: &[u8]) -> bool {
        if self.idle.load(Ordering::Acquire) {
            return true;
        }
        let (writer, source_time, state, key) = sample;
        let name = self.fingerprint(writer, source_time, state, payload);
        let mut all = self.state.lock();
        if all.ahead.remove(&name) {
            if all.over && all.ahead.is_empty() {
                self.idle.store(true, Ordering::Release);
            }
            return false;
        }
        if !all.over {
            all.live_samples.insert(name);
            let (count, newest) = all.instances.entry(key).or_insert((0, i64::MIN));
            *count += 1;
            *newest = source_time.max(*newest);
            if all.live_samples.len() >= MAX_LIVE_SAMPLES && !self.is_withholding_live() {
                tracing::debug!("no durability service was found: no longer waiting for history");
                self.close(&mut all);
            }
        }
        true
    }

    /// Discounts a recorded live sample of the instance that was filtered out.
    pub fn discount(&self, key: &KeyHash) {
        if let Some((count, _)) = self.state.lock().instances.get_mut(key) {
            *count = count.saturating_sub(1);
        }
    }

    /// Counts a discounted sample again, because it will be delivered after all.
    pub fn recount(&self, key: &KeyHash) {
        if let Some((count, _)) = self.state.lock().instances.get_mut(key) {
            *count += 1;
        }
    }

    pub fn collect(
        &self,
        core: &Arc<ParticipantCore>,
        services: &KnownServices,
    ) -> HistoryProgress {
        let mut all = self.state.lock();
        let Some(reader) = all.reader.clone() else { return HistoryProgress::NoService };
        while let Ok(Some((info, payload))) = reader.take() {
            let service = info.writer.prefix();
            let Some((last, samples)) = history::read(&payload.into_bytes()) else {
                tracing::warn!(topic = reader.spec.topic, "dropped an invalid history message");
                continue;
            };
            let reception_time = now_ns();
            all.response.extend(samples.into_iter().map(|(sample, expires)| QueuedSample {
                disposes: sample.state == InstanceState::Disposed,
                sample,
                reception_time,
                expires,
                filter_state: FilterState::Pending,
            }));
            if last {
                all.responded.insert(service);
            }
            all.last = Some(Instant::now());
        }
        let present = services.alive(core);
        if present.is_empty() && all.responded.is_empty() && all.response.is_empty() {
            self.holding.store(false, Ordering::Release);
            return HistoryProgress::NoService;
        }
        let last = *all.last.get_or_insert_with(Instant::now);
        if !present.is_subset(&all.responded) {
            if last.elapsed() < RESPONSE_TIMEOUT {
                self.holding.store(true, Ordering::Release);
                return HistoryProgress::Pending;
            }
            tracing::warn!(
                topic = reader.spec.topic,
                "a durability service does not respond: continuing with the history received so far"
            );
        }
        let mut response = std::mem::take(&mut all.response);
        if all.responded.len() > 1 {
            response.sort_by_key(|arrived| arrived.sample.source_time);
        }
        HistoryProgress::Complete(response)
    }

    /// Ends the request, and returns the history to deliver before the queued live samples.
    /// `waiting` gives their count per instance. Under KEEP_LAST, no old sample follows one that
    /// was already taken.
    pub fn settle(
        &self,
        response: Vec<QueuedSample>,
        keeps_last: bool,
        waiting: impl Fn(&KeyHash) -> usize,
    ) -> Vec<QueuedSample> {
        let mut all = self.state.lock();
        let state = &mut *all;
        let mut left = Vec::with_capacity(response.len());
        for arrived in response {
            let DdsSample { writer, source_time, state: change, key, .. } = arrived.sample;
            let name = self.fingerprint(writer, source_time, change, &arrived.sample.payload);
            let stale = keeps_last
                && state
                    .instances
                    .get(&key)
                    .is_some_and(|(count, newest)| *count > waiting(&key) && source_time < *newest);
            if !stale && !state.live_samples.contains(&name) && state.ahead.insert(name) {
                left.push(arrived);
            }
        }
        self.close(state);
        left
    }

    fn close(&self, state: &mut State) {
        if let Some(reader) = state.reader.take() {
            retire(reader);
        }
        state.over = true;
        state.live_samples = HashSet::new();
        state.instances = HashMap::new();
        self.idle.store(state.ahead.is_empty(), Ordering::Release);
        self.holding.store(false, Ordering::Release);
        self.open.store(false, Ordering::Release);
    }

    /// Identifies a sample across transports. Sequence numbers cannot: RTPS and shared memory count separately.
    /// Transports may pad a payload, and RustDDS does not distinguish unregister from dispose.
    fn fingerprint(
        &self,
        writer: Guid,
        source_time: i64,
        state: InstanceState,
        payload: &[u8],
    ) -> u64 {
        let body = payload.get(4..).unwrap_or_default();
        let end = body.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1);
        let mut hasher = self.hasher.build_hasher();
        hasher.write(&writer.0);
        hasher.write_i64(source_time);
        hasher.write_u8(u8::from(state == InstanceState::Alive));
        hasher.write(&body[..end]);
        hasher.finish()
    }
}

/// Deletes the response reader on a new thread. Deletion waits for deliveries in progress to any
/// reader, and the caller may hold locks that those deliveries need.
fn retire(reader: Arc<ReaderCore>) {
    let hold = reader.participant.thread_refs.hold();
    let leave = move || {
        drop(reader);
        drop(hold);
    };
    // If no thread can be started, the reader is dropped here.
    let _ = std::thread::Builder::new().name("tidewire-leave".into()).spawn(leave);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arrived(writer: u8, time: i64, key: u8, payload: &'static [u8]) -> QueuedSample {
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
        client.record_live((Guid([writer; 16]), time, InstanceState::Alive, key), payload)
    }

    fn times(left: &[QueuedSample]) -> Vec<i64> {
        left.iter().map(|arrived| arrived.sample.source_time).collect()
    }

    const A: &[u8] = &[0, 1, 0, 0, 7];
    const PADDED: &[u8] = &[0, 1, 0, 3, 7, 0, 0, 0];

    #[test]
    fn history_brings_each_sample_once_and_writers_do_not_repeat_it() {
        let client = HistoryClient::default();
        let response = vec![arrived(1, 5, 1, A), arrived(1, 6, 1, A), arrived(1, 6, 1, PADDED)];
        let left = client.settle(response, false, |_| 0);
        assert_eq!(times(&left), [5, 6]);
        assert!(!record_live(&client, 1, 5, 1, PADDED), "came as history");
        assert!(record_live(&client, 2, 6, 1, A), "another writer's");
        assert!(record_live(&client, 1, 7, 1, A));
        assert!(!record_live(&client, 1, 6, 1, A));
        assert!(record_live(&client, 1, 6, 1, A), "written twice");
    }
}
