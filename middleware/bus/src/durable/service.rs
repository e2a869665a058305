//! The service's side of durability: lists history requests and responds to them.
//!
//! A request is no message. A reader makes it by subscribing to a *response topic* that is named
//! after its GUID, and the service finds that subscription in discovery.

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
/// let plant = bus("plant")?;
/// let console = bus("console")?;
/// let server = bus("server")?;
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
    /// A writer without data, by which readers discover the service.
    marker: RawWriter,
    /// The readers that are subscribed to their response topic.
    known: Mutex<HashMap<Guid, Requester>>,
}

struct Requester {
    discovered_at: Instant,
    /// The writer of the response, kept while the reader is subscribed.
    response_writer: Option<RawWriter>,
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
        let requesters = self.requesters();
        let mut known = self.known.lock();
        known.retain(|reader, _| requesters.contains(reader));
        let mut requests = Vec::new();
        for guid in requesters {
            let requester = known.entry(guid).or_insert_with(|| Requester {
                discovered_at: Instant::now(),
                response_writer: None,
            });
            if requester.response_writer.is_some()
                || requester.discovered_at.elapsed() < RESPONSE_DELAY
            {
                continue;
            }
            if let Some((topic, reader)) = self.find_reader(&guid) {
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
                let full = std::mem::replace(&mut message, Message::new());
                send(full.finish(false))?;
            }
        }
        // The last message marks the end of the history, so it is sent even if it is empty.
        send(message.finish(true))?;
        if let Some(known) = self.known.lock().get_mut(&request.reader) {
            known.response_writer = Some(writer);
        }
        Ok(())
    }

    /// The readers that have subscribed to their response topic.
    fn requesters(&self) -> Vec<Guid> {
        let core = &self.participant.core;
        let own_readers = core.readers();
        let mut requesters: Vec<Guid> =
            own_readers.iter().filter_map(|reader| requester_of(&reader.spec.topic)).collect();
        if let Some(dds) = &core.dds {
            dds.with_discovered(|known| {
                let readers = known.readers.values();
                requesters.extend(readers.filter_map(|reader| requester_of(&reader.topic)));
            });
        }
        requesters.retain(|reader| core.is_alive(&reader.prefix()));
        requesters.sort_unstable();
        requesters.dedup();
        requesters
    }

    /// The name of a reader's topic, and what the reader has announced.
    fn find_reader(&self, guid: &Guid) -> Option<(String, EndpointInfo)> {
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
