//! The event thread. It calls observers, which may do what callbacks from Cyclone DDS must not.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError};
use cyclors::{dds_entity_t, dds_instance_handle_t};
use tidewire_idl::Guid;
use tidewire_transport::dds::{DdsEvent, DdsStatus};

use crate::alias::Naming;
use crate::batch::Due;
use crate::first_sample::Requests;
use crate::shared::{Message, Shared};
use crate::sys::{guid_of_entity, guid_shown};
use crate::throttle::ThrottleReview;

/// The thread is joined when the participant is dropped.
pub(crate) struct EventThread {
    shared: Arc<Shared>,
    handle: Option<JoinHandle<()>>,
}

impl EventThread {
    pub fn spawn(shared: Arc<Shared>, messages: Receiver<Message>) -> Result<Self, std::io::Error> {
        let of_thread = shared.clone();
        let handle = std::thread::Builder::new()
            .name("tidewire-dds".into())
            .spawn(move || run(&of_thread, &messages))?;
        Ok(Self { shared, handle: Some(handle) })
    }
}

impl Drop for EventThread {
    fn drop(&mut self) {
        self.shared.post(Message::Stop);
        if let Some(handle) = self.handle.take()
            && handle.thread().id() != std::thread::current().id()
        {
            let _ = handle.join();
        }
    }
}

fn run(shared: &Shared, messages: &Receiver<Message>) {
    let (mut due, mut requests) = (Due::default(), Requests::default());
    let mut throttles = ThrottleReview::default();
    loop {
        let post = match [due.next(), requests.next(), throttles.next()].into_iter().flatten().min()
        {
            Some(at) => messages.recv_deadline(at),
            None => messages.recv().map_err(RecvTimeoutError::from),
        };
        due.flush();
        requests.send_due();
        throttles.run_if_due(&shared.throttles);
        let post = match post {
            Ok(post) => post,
            Err(RecvTimeoutError::Timeout) => continue,
            Err(RecvTimeoutError::Disconnected) => return,
        };
        match post {
            Message::Flush(at, batch) => due.add(at, batch),
            Message::Event(event) => notify_observers(shared, &event),
            Message::Review(entity) => review(shared, entity, &mut requests),
            Message::Status(entity, status, writer) => {
                let original = original(shared, entity);
                // An alias repeats the other statuses of its original.
                if original != entity && !matches!(status, DdsStatus::LivelinessChanged { .. }) {
                    continue;
                }
                let Some(local) = guid_of_entity(original) else { continue };
                let status = match status {
                    DdsStatus::LivelinessChanged { is_alive, alive, not_alive, .. } => {
                        let writer = guid_of_writer(entity, writer);
                        DdsStatus::LivelinessChanged { writer, is_alive, alive, not_alive }
                    }
                    other => other,
                };
                notify_observers(shared, &DdsEvent::Status { local, status });
            }
            Message::Throttle => throttles.start(),
            Message::Stop => return,
        }
    }
}

fn notify_observers(shared: &Shared, event: &DdsEvent) {
    for observer in shared.observers.read().iter() {
        observer(event);
    }
}

/// The entity that `entity` is the alias of, else itself.
fn original(shared: &Shared, entity: dds_entity_t) -> dds_entity_t {
    match shared.own.lock().get(&entity).map(|own| own.naming) {
        Some(Naming::AliasOf(original)) => original,
        _ => entity,
    }
}

/// Reports changes in the matches of `entity`, and newly incompatible endpoints.
fn review(shared: &Shared, entity: dds_entity_t, requests: &mut Requests) {
    let entity = original(shared, entity);
    open_alias(shared, entity);
    let own = shared.own.lock().get(&entity).map(|own| (own.guid, own.alias));
    let Some((local, alias)) = own else { return };
    let mut now = shared.matches.of(entity);
    now.extend(alias.into_iter().flat_map(|alias| shared.matches.of(alias)));
    let before: BTreeSet<Guid> = shared.discovered.lock().matched(&local).into_iter().collect();
    let came = now.difference(&before).map(|remote| DdsEvent::Matched { local, remote: *remote });
    let went = before.difference(&now).map(|remote| DdsEvent::Unmatched { local, remote: *remote });
    let mut events: Vec<DdsEvent> = came.chain(went).collect();
    let unexplained;
    {
        let mut own = shared.own.lock();
        let Some(own) = own.get_mut(&entity) else { return };
        let mut discovered = shared.discovered.lock();
        events.retain(|event| discovered.apply(event));
        events.extend(own.incompatible(&discovered));
        unexplained = own.unexplained_readers(&discovered);
        if !own.writer && own.qos.reliability.is_reliable() {
            for writer in now.difference(&before) {
                if let Some(locators) = shared.fast_dds.lock().get(&writer.prefix()) {
                    requests.add(local, *writer, locators.clone());
                }
            }
        }
    }
    for reader in unexplained {
        // Cyclone DDS looks the types up itself, and calls the writer's listener once it has decided. That leads here again.
        // SAFETY: the participant joins this thread before it leaves the domain.
        let refuses = unsafe { shared.type_matching.refuses(&local, &reader.guid, Duration::ZERO) };
        if refuses == Some(true) {
            events.extend(shared.own.lock().get_mut(&entity).map(|own| own.refused_by(reader)));
        }
    }
    for event in events {
        notify_observers(shared, &event);
    }
}

/// Opens the alias of `entity`, if it has one and a node of an earlier release is on the other side of its topic.
fn open_alias(shared: &Shared, entity: dds_entity_t) {
    let mut all = shared.own.lock();
    let Some(own) = all.get_mut(&entity).filter(|own| own.closed_alias.is_some()) else { return };
    let escaped: Vec<Guid> = shared.escaped.lock().iter().copied().collect();
    let known = shared.discovered.lock();
    let others = if own.writer { &known.readers } else { &known.writers };
    if !escaped.iter().filter_map(|guid| others.get(guid)).any(|other| other.topic == own.topic) {
        return;
    }
    let alias = own.closed_alias.take();
    drop((known, all));
    if let Some(Err(error)) = alias.and_then(|alias| alias.upgrade()).map(|alias| alias.open()) {
        tracing::warn!(%error, "a node of an earlier release on Cyclone DDS is not matched");
    }
}

/// The GUID of the writer that our `reader` knows by `handle`.
fn guid_of_writer(reader: dds_entity_t, handle: dds_instance_handle_t) -> Option<Guid> {
    // SAFETY: unknown handles give null; what is given is ours to free.
    unsafe {
        let writer = cyclors::dds_get_matched_publication_data(reader, handle);
        let guid = guid_shown(&writer.as_ref()?.key);
        cyclors::dds_builtintopic_free_endpoint(writer);
        Some(guid)
    }
}
