//! The event thread. It calls observers, which may do what callbacks from Cyclone DDS must not.
//!
//! Each participant has one. Callbacks post messages to it, mostly to ask for a *review* of one of
//! our endpoints: the thread compares its matches with those that it has reported, and reports the
//! difference. It also runs the participant's timers.
//!
//! An endpoint may have an *alias*, a second endpoint for earlier releases (see `alias`). Observers
//! hear only of the *original*.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, RecvTimeoutError};
use cyclors::{dds_entity_t, dds_instance_handle_t};
use tidewire_idl::Guid;
use tidewire_transport::dds::{DdsEvent, DdsStatus, Discovered};

use crate::alias::{Alias, TopicNaming};
use crate::batch::FlushSchedule;
use crate::endpoint::EndpointRole;
use crate::endpoint_record::EndpointRecord;
use crate::first_sample::FirstSampleRequests;
use crate::shared::{EventMessage, ParticipantState};
use crate::sys::{guid_from_api, guid_of_entity};
use crate::throttle::ThrottleTimer;

/// The thread is joined when the participant is dropped.
pub(crate) struct EventThread {
    shared: Arc<ParticipantState>,
    handle: Option<JoinHandle<()>>,
}

impl EventThread {
    pub fn spawn(
        shared: Arc<ParticipantState>,
        messages: Receiver<EventMessage>,
    ) -> Result<Self, std::io::Error> {
        let thread_shared = shared.clone();
        let handle = std::thread::Builder::new()
            .name("tidewire-dds".into())
            .spawn(move || run(&thread_shared, &messages))?;
        Ok(Self { shared, handle: Some(handle) })
    }
}

impl Drop for EventThread {
    fn drop(&mut self) {
        self.shared.post(EventMessage::Stop);
        // An observer may drop the participant, and a thread cannot join itself.
        if let Some(handle) = self.handle.take()
            && handle.thread().id() != std::thread::current().id()
        {
            let _ = handle.join();
        }
    }
}

/// The work that the event thread does at set times.
#[derive(Default)]
struct EventTimers {
    flushes: FlushSchedule,
    first_samples: FirstSampleRequests,
    throttles: ThrottleTimer,
}

impl EventTimers {
    fn next_due(&self) -> Option<Instant> {
        let times =
            [self.flushes.next_due(), self.first_samples.next_due(), self.throttles.next_due()];
        times.into_iter().flatten().min()
    }

    fn run_due(&mut self, shared: &ParticipantState) {
        self.flushes.flush_due();
        self.first_samples.send_due();
        self.throttles.run_if_due(&shared.throttles);
    }
}

fn run(shared: &ParticipantState, messages: &Receiver<EventMessage>) {
    let mut timers = EventTimers::default();
    loop {
        let received = match timers.next_due() {
            Some(due) => messages.recv_deadline(due),
            None => messages.recv().map_err(RecvTimeoutError::from),
        };
        // The timers run on every round, so that a stream of messages cannot hold them up.
        timers.run_due(shared);

        let message = match received {
            Ok(message) => message,
            Err(RecvTimeoutError::Timeout) => continue,
            Err(RecvTimeoutError::Disconnected) => return,
        };
        match message {
            EventMessage::Flush(flush) => timers.flushes.add(flush),
            EventMessage::Event(event) => notify_observers(shared, &event),
            EventMessage::Review(entity) => review(shared, entity, &mut timers.first_samples),
            EventMessage::Status { entity, status, writer_handle } => {
                report_status(shared, entity, status, writer_handle);
            }
            EventMessage::Throttle => timers.throttles.start(),
            EventMessage::Stop => return,
        }
    }
}

/// Tells the observers of a status, with GUIDs in place of Cyclone's handles.
fn report_status(
    shared: &ParticipantState,
    entity: dds_entity_t,
    mut status: DdsStatus,
    writer_handle: dds_instance_handle_t,
) {
    let original = original_of(shared, entity);
    // An alias has writers of its own, but its other statuses repeat those of its original.
    let is_alias = original != entity;
    if is_alias && !matches!(status, DdsStatus::LivelinessChanged { .. }) {
        return;
    }

    let Some(local) = guid_of_entity(original) else { return };
    if let DdsStatus::LivelinessChanged { writer, .. } = &mut status {
        *writer = guid_of_writer(entity, writer_handle);
    }
    notify_observers(shared, &DdsEvent::Status { local, status });
}

fn notify_observers(shared: &ParticipantState, event: &DdsEvent) {
    for observer in shared.observers.read().iter() {
        observer(event);
    }
}

/// The entity that `entity` is the alias of, else itself.
fn original_of(shared: &ParticipantState, entity: dds_entity_t) -> dds_entity_t {
    match shared.endpoints.lock().get(&entity).map(|record| record.naming) {
        Some(TopicNaming::AliasOf(original)) => original,
        _ => entity,
    }
}

/// How the matches of one of our endpoints differ from those that were reported.
struct MatchChanges {
    local: Guid,
    matched: Vec<Guid>,
    unmatched: Vec<Guid>,
}

impl MatchChanges {
    /// Finds the changes for `entity` and its alias together. `None` if it is not registered.
    fn find(shared: &ParticipantState, entity: dds_entity_t) -> Option<Self> {
        let endpoints = shared.endpoints.lock();
        let &EndpointRecord { guid: local, alias, .. } = endpoints.get(&entity)?;
        drop(endpoints);

        let mut current = shared.matches.of(entity);
        if let Some(alias) = alias {
            current.extend(shared.matches.of(alias));
        }
        let reported: BTreeSet<Guid> =
            shared.discovered.lock().matched(&local).into_iter().collect();
        Some(Self {
            local,
            matched: current.difference(&reported).copied().collect(),
            unmatched: reported.difference(&current).copied().collect(),
        })
    }

    /// Applies the changes to the discovery state, and returns the events that had an effect.
    fn apply(&self, discovered: &mut Discovered) -> Vec<DdsEvent> {
        let local = self.local;
        let matched = self.matched.iter().map(|&remote| DdsEvent::Matched { local, remote });
        let unmatched = self.unmatched.iter().map(|&remote| DdsEvent::Unmatched { local, remote });

        let mut events = Vec::new();
        for event in matched.chain(unmatched) {
            if discovered.apply(&event) {
                events.push(event);
            }
        }
        events
    }
}

/// Reports changes in the matches of `entity`, and newly incompatible endpoints.
fn review(shared: &ParticipantState, entity: dds_entity_t, requests: &mut FirstSampleRequests) {
    let entity = original_of(shared, entity);
    open_alias_if_needed(shared, entity);
    let Some(changes) = MatchChanges::find(shared, entity) else { return };

    // The record stays locked, so that an endpoint that is being dropped gets no new matches.
    let mut endpoints = shared.endpoints.lock();
    let Some(record) = endpoints.get_mut(&entity) else { return };
    let mut discovered = shared.discovered.lock();
    let mut events = changes.apply(&mut discovered);
    events.extend(record.report_incompatible_qos(&discovered));
    let unexplained_readers = record.unexplained_readers(&discovered);
    if record.role == EndpointRole::Reader && record.qos.reliability.is_reliable() {
        request_first_samples(shared, &changes, requests);
    }
    drop(discovered);
    drop(endpoints);

    for reader in unexplained_readers {
        if is_known_to_refuse_type(shared, &changes.local, &reader.guid)
            && let Some(record) = shared.endpoints.lock().get_mut(&entity)
        {
            events.push(record.report_incompatible(&reader));
        }
    }

    for event in events {
        notify_observers(shared, &event);
    }
}

/// Asks the newly matched writers of Fast DDS for their first sample, which may have arrived before
/// Cyclone DDS knew them.
fn request_first_samples(
    shared: &ParticipantState,
    changes: &MatchChanges,
    requests: &mut FirstSampleRequests,
) {
    for writer in &changes.matched {
        if let Some(locators) = shared.fast_dds_locators.lock().get(&writer.prefix()) {
            requests.add(changes.local, *writer, locators.clone());
        }
    }
}

/// Checks the types without waiting for them. Cyclone DDS looks them up itself, and calls the
/// writer's listener once it has decided. That leads to another review.
fn is_known_to_refuse_type(shared: &ParticipantState, writer: &Guid, reader: &Guid) -> bool {
    // SAFETY: the participant joins this thread before it leaves the domain.
    let refuses = unsafe { shared.type_matching.refuses(writer, reader, Duration::ZERO) };
    refuses == Some(true)
}

/// Opens the alias of `entity`, if it has one and a node of an earlier release is on the other side
/// of its topic.
fn open_alias_if_needed(shared: &ParticipantState, entity: dds_entity_t) {
    // Opening registers a new endpoint, so the locks must have been released by then.
    let Some(alias) = take_needed_alias(shared, entity) else { return };
    let Some(alias) = alias.upgrade() else { return };
    if let Err(error) = alias.open() {
        tracing::warn!(%error, "a node of an earlier release on Cyclone DDS is not matched");
    }
}

/// Takes the closed alias of `entity`, if a counterpart has announced the topic's escaped name.
fn take_needed_alias(shared: &ParticipantState, entity: dds_entity_t) -> Option<Weak<dyn Alias>> {
    let mut endpoints = shared.endpoints.lock();
    let record = endpoints.get_mut(&entity).filter(|record| record.closed_alias.is_some())?;

    let escaped: Vec<Guid> = shared.escaped_endpoints.lock().iter().copied().collect();
    let discovered = shared.discovered.lock();
    let counterparts = record.counterparts(&discovered);
    let is_needed = escaped
        .iter()
        .filter_map(|guid| counterparts.get(guid))
        .any(|remote| remote.topic == record.topic);
    if is_needed { record.closed_alias.take() } else { None }
}

/// The GUID of the writer that our `reader` knows by `handle`.
fn guid_of_writer(reader: dds_entity_t, handle: dds_instance_handle_t) -> Option<Guid> {
    // SAFETY: unknown handles give null; what is given is ours to free.
    unsafe {
        let writer = cyclors::dds_get_matched_publication_data(reader, handle);
        let guid = guid_from_api(&writer.as_ref()?.key);
        cyclors::dds_builtintopic_free_endpoint(writer);
        Some(guid)
    }
}
