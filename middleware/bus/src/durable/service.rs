//! The service's side: lists history requests and responds to them.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_idl::{Guid, Sample};
use tidewire_qos::Qos;
use tidewire_transport::history::Message;

use super::{SERVICE_TOPIC, history_qos, history_topic, requester_of};
use crate::error::{BusError, WriteError};
use crate::participant::{EndpointInfo, Participant, RawTopic};
use crate::writer::RawWriter;

/// Delay between discovering a reader and responding. Writers match the reader meanwhile, so that
/// samples written after the response reach it directly.
const RESPONSE_DELAY: Duration = Duration::from_millis(100);

/// A durability service (DDS 1.4, 2.2.3.4): sends stored samples to readers that request TRANSIENT
/// or PERSISTENT. The caller provides the storage: `tidewire-capture` serves from a recording.
///
/// ```
/// use std::time::Duration;
/// use tidewire_bus::{DurabilityService, Participant, RawTopic};
/// use tidewire_qos::{Durability, Qos};
///
/// let domain = tidewire_bus::testing::free_domain();
/// let bus = |name: &str| Participant::builder().domain(domain).name(name).build();
/// let (plant, console, server) = (bus("plant")?, bus("console")?, bus("server")?);
/// let topic = RawTopic::new("state", "State", false);
/// let qos = Qos { durability: Durability::Transient, ..Qos::event() };
///
/// let writer = plant.raw_writer(&topic, &qos)?;
/// let recorder = server.raw_reader(&topic, &Qos::event())?;
/// writer.write(b"\0\x01\0\0\x2a\0\0\0", tidewire_bus::now_ns(), None)?;
/// let kept = recorder.recv_timeout(Duration::from_secs(10))?.expect("just written");
/// drop(writer);
///
/// let service = DurabilityService::new(&server)?;
/// let late = console.raw_reader(&topic, &qos)?;
/// std::thread::scope(|scope| -> Result<(), Box<dyn std::error::Error>> {
///     let waiter = scope.spawn(|| late.wait_for_historical_data(Duration::from_secs(20)));
///     while !waiter.is_finished() {
///         for request in service.requests().iter().filter(|r| r.topic == "state") {
///             service.answer(request, [(kept.clone(), 0)])?;
///         }
///         std::thread::sleep(Duration::from_millis(10));
///     }
///     assert!(waiter.join().expect("no panic")?);
///     Ok(())
/// })?;
/// assert_eq!(late.take()?.expect("kept").payload, kept.payload);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct DurabilityService {
    participant: Participant,
    marker: RawWriter,
    known: Mutex<HashMap<Guid, Requester>>,
}

struct Requester {
    since: Instant,
    /// The writer of the response, kept while the reader is subscribed.
    answer: Option<RawWriter>,
}

/// A reader that is waiting for history.
#[derive(Clone, Debug)]
pub struct HistoryRequest {
    /// The reader's GUID.
    pub reader: Guid,
    /// The reader's topic.
    pub topic: String,
    /// The reader's type name.
    pub type_name: String,
    /// The requested QoS. Send only samples of writers that would match it.
    pub qos: Qos,
}

impl DurabilityService {
    /// Announces the service. From now on, readers wait for its responses.
    ///
    /// # Errors
    /// The same as for creating a writer.
    pub fn new(participant: &Participant) -> Result<Self, BusError> {
        let topic = RawTopic::new(SERVICE_TOPIC, "tidewire::DurabilityService", false);
        let marker = participant.raw_writer(&topic, &history_qos())?;
        participant.core.services.add(marker.guid());
        Ok(Self { participant: participant.clone(), marker, known: Mutex::default() })
    }

    /// The pending requests. Respond to each, even with no samples, because the reader is waiting.
    pub fn requests(&self) -> Vec<HistoryRequest> {
        let asking = self.requesters();
        let mut known = self.known.lock();
        known.retain(|reader, _| asking.contains(reader));
        let mut requests = Vec::new();
        for guid in asking {
            let requester = known.entry(guid);
            let requester =
                requester.or_insert_with(|| Requester { since: Instant::now(), answer: None });
            if requester.answer.is_some() || requester.since.elapsed() < RESPONSE_DELAY {
                continue;
            }
            if let Some((topic, reader)) = self.reader(&guid) {
                let EndpointInfo { type_name, qos, .. } = reader;
                requests.push(HistoryRequest { reader: guid, topic, type_name, qos });
            }
        }
        requests
    }

    /// Sends the complete history: `samples`, oldest first, each with its expiry time (ns since the
    /// Unix epoch, 0 for never).
    ///
    /// # Errors
    /// [`WriteError::Timeout`] if the reader does not keep up.
    pub fn answer(
        &self,
        request: &HistoryRequest,
        samples: impl IntoIterator<Item = (Sample, i64)>,
    ) -> Result<(), AnswerError> {
        let writer =
            self.participant.raw_writer(&history_topic(&request.reader), &history_qos())?;
        let mut message = Message::new();
        let send = |bytes: Vec<u8>| writer.write(&bytes, crate::now_ns(), None);
        for (sample, expires) in samples {
            message.push(&sample, expires);
            if message.is_full() {
                send(std::mem::replace(&mut message, Message::new()).finish(false))?;
            }
        }
        send(message.finish(true))?;
        if let Some(known) = self.known.lock().get_mut(&request.reader) {
            known.answer = Some(writer);
        }
        Ok(())
    }

    /// The readers that have subscribed to their response topic.
    fn requesters(&self) -> Vec<Guid> {
        let core = &self.participant.core;
        let ours = core.readers();
        let mut asking: Vec<Guid> =
            ours.iter().filter_map(|reader| requester_of(&reader.spec.topic)).collect();
        if let Some(dds) = &core.dds {
            asking.extend(dds.with_discovered(|known| -> Vec<Guid> {
                let readers = known.readers.values();
                readers.filter_map(|reader| requester_of(&reader.topic)).collect()
            }));
        }
        asking.retain(|reader| core.is_alive(&reader.prefix()));
        asking.sort_unstable();
        asking.dedup();
        asking
    }

    fn reader(&self, guid: &Guid) -> Option<(String, EndpointInfo)> {
        self.participant.topics().into_iter().find_map(|topic| {
            let reader = topic.readers.into_iter().find(|reader| reader.guid == *guid)?;
            Some((topic.name, reader))
        })
    }
}

impl Drop for DurabilityService {
    fn drop(&mut self) {
        let marker = self.marker.guid();
        self.participant.core.services.retain(|writer| *writer != marker);
    }
}

/// A response could not be sent.
#[derive(Debug, thiserror::Error)]
pub enum AnswerError {
    /// The response writer could not be created.
    #[error(transparent)]
    Writer(#[from] BusError),
    /// The write failed.
    #[error(transparent)]
    Write(#[from] WriteError),
}
