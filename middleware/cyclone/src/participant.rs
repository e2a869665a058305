//! A DDS participant: how it joins and leaves its domain, and what the bus can ask of it.
//!
//! Each participant has a Cyclone domain of its own, readers of the discovery topics, and an event
//! thread that calls observers. An *entity* is Cyclone's handle of an object.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use cyclors::dds_entity_t;
use tidewire_idl::{Guid, TypeDescriptor};
use tidewire_transport::dds::{DdsError, DdsEvent, DdsOptions, Discovered, DiscoveryRange, Sink};
use tidewire_transport::{EndpointSpec, Prefix};

use crate::callback;
use crate::discovery::DiscoveryReaders;
use crate::domain::{CycloneDomain, join_error};
use crate::error::check;
use crate::event::EventThread;
use crate::farewell;
use crate::neighbours::NeighbourRelay;
use crate::qos::CQos;
use crate::reader::DdsReader;
use crate::security;
use crate::shared::ParticipantState;
use crate::sys;
use crate::types;
use crate::writer::DdsWriter;

/// The ports of a higher domain would not fit below 65536.
const MAX_DOMAIN_ID: u16 = 232;

/// The participant's entity, kept by all handles of it and by its endpoints.
pub(crate) struct ParticipantEntity {
    pub entity: dds_entity_t,
    pub shared: Arc<ParticipantState>,
    /// This is `None` only while the participant starts and while it is dropped.
    resources: Option<ParticipantResources>,
}

/// What must outlive the participant's entity. The fields drop in this order, so that the event
/// thread has ended before the domain is deleted.
struct ParticipantResources {
    _neighbours: Option<NeighbourRelay>,
    _discovery: DiscoveryReaders,
    _event_thread: EventThread,
    _domain: CycloneDomain,
}

impl Drop for ParticipantEntity {
    fn drop(&mut self) {
        let entity = self.entity;
        let resources = self.resources.take();
        // Only the first failure is logged. This one keeps discovery from taking the deletion below
        // for expired credentials.
        let _ = self.shared.failure.set("it has left the domain".to_owned());

        let shared = self.shared.clone();
        callback::run_outside(move || {
            shared.throttles.leave();
            let fast_dds_locators: Vec<_> =
                shared.fast_dds_locators.lock().values().flatten().copied().collect();
            // SAFETY: we own the entity, and its discovery readers go with it. Deleting waits for
            // calls that use their listener's argument, which goes after.
            unsafe { cyclors::dds_delete(entity) };
            drop(resources);
            farewell::send(&shared.prefix, &fast_dds_locators);
        });
    }
}

/// A DDS participant on Cyclone DDS; cheap to clone, gone with the last clone and endpoint.
#[derive(Clone)]
pub struct DdsParticipant {
    owner: Arc<ParticipantEntity>,
}

impl DdsParticipant {
    /// Joins the domain and starts receiving.
    pub fn start(options: DdsOptions) -> Result<Self, DdsError> {
        Self::start_in(options, None)
    }

    /// Joins like [`start`](Self::start). A `range` decides whether multicast is used, and the
    /// peers add to it. Without one, peers replace multicast.
    pub fn start_in(options: DdsOptions, range: Option<DiscoveryRange>) -> Result<Self, DdsError> {
        if options.domain > MAX_DOMAIN_ID {
            return Err(DdsError::Domain(options.domain));
        }
        let qos = participant_qos(&options)?;
        let neighbours = relay_neighbours(&options, range);
        let relay = neighbours.as_ref().map(NeighbourRelay::peer_address);
        let domain = CycloneDomain::new(&options, range, relay)?;
        let entity = create_participant(&options, &domain, &qos)?;

        let prefix = sys::guid_of_entity(entity).unwrap_or_default().prefix();
        let (messages, receiver) = crossbeam_channel::unbounded();
        let shared = Arc::new(ParticipantState::new(prefix, options.security.is_some(), messages));

        // From here on, an error deletes the entity by dropping `owner`.
        let mut owner = ParticipantEntity { entity, shared: shared.clone(), resources: None };
        let event_thread = EventThread::spawn(shared.clone(), receiver)?;
        let discovery = DiscoveryReaders::start(entity, &shared)
            .map_err(|error| join_error(&options, error))?;
        owner.resources = Some(ParticipantResources {
            _neighbours: neighbours,
            _discovery: discovery,
            _event_thread: event_thread,
            _domain: domain,
        });
        Ok(Self { owner: Arc::new(owner) })
    }

    /// The 12 bytes every GUID of this participant begins with.
    pub fn prefix(&self) -> Prefix {
        self.owner.shared.prefix
    }

    /// Calls `observer` on every discovery event from now on, on the event thread.
    pub fn observe(&self, observer: impl Fn(&DdsEvent) + Send + Sync + 'static) {
        self.owner.shared.observers.write().push(Box::new(observer));
    }

    /// A snapshot of the discovery state.
    pub fn discovered(&self) -> Discovered {
        self.owner.shared.discovered.lock().clone()
    }

    /// Reads the discovery state without copying it. `inspect` must be brief.
    pub fn with_discovered<R>(&self, inspect: impl FnOnce(&Discovered) -> R) -> R {
        inspect(&self.owner.shared.discovered.lock())
    }

    /// Fails if the backend has stopped receiving.
    pub fn check(&self) -> Result<(), DdsError> {
        match self.owner.shared.failure.get() {
            Some(reason) => Err(DdsError::Stopped(reason.clone())),
            None => Ok(()),
        }
    }

    /// Asserts the MANUAL_BY_PARTICIPANT writers (DDS 1.4, 2.2.2.2.1.21).
    pub fn assert_liveliness(&self) {
        // SAFETY: the participant is ours. A failure to reach peers can be ignored.
        unsafe { cyclors::dds_assert_liveliness(self.owner.entity) };
    }

    /// Whether readers can and may [slow down](Sink::pressure_on) this writer.
    pub fn may_press(&self, writer: &Guid) -> bool {
        crate::proxy_writer::IS_SUPPORTED
            && writer.prefix() != self.prefix()
            && !self.owner.shared.impatient_writers.lock().contains(writer)
    }

    /// A writer for `spec`.
    pub fn writer(&self, spec: &EndpointSpec) -> Result<DdsWriter, DdsError> {
        self.check()?;
        DdsWriter::new(&self.owner, spec)
    }

    /// A reader for `spec` that hands everything to `sink`.
    pub fn reader(&self, spec: &EndpointSpec, sink: Arc<dyn Sink>) -> Result<DdsReader, DdsError> {
        self.check()?;
        DdsReader::new(&self.owner, spec, sink)
    }

    /// The type that `endpoint`, another participant's, has announced: read from its
    /// TypeInformation, and asked for over the type lookup service (DDS-XTypes 1.3, 7.6.3.3.4) for
    /// up to `timeout`.
    ///
    /// # Errors
    /// [`DdsError::Type`] if it announced none, does not respond, or has a type that Tidewire
    /// cannot describe.
    pub fn type_of(&self, endpoint: &Guid, timeout: Duration) -> Result<TypeDescriptor, DdsError> {
        types::of_endpoint(&self.owner, endpoint, timeout)
    }

    /// Whether a reader refuses a writer's type. Either may belong to any participant. `None` if
    /// one of them is unknown, or if their types do not arrive within `timeout`.
    #[doc(hidden)]
    pub fn refuses_type(&self, writer: &Guid, reader: &Guid, timeout: Duration) -> Option<bool> {
        // SAFETY: the participant keeps its domain alive.
        unsafe { self.owner.shared.type_matching.refuses(writer, reader, timeout) }
    }
}

/// Only a participant that has nothing but loopback needs help to find the programs of its host.
fn relay_neighbours(options: &DdsOptions, range: Option<DiscoveryRange>) -> Option<NeighbourRelay> {
    let interfaces = &options.interfaces;
    let is_on_loopback = !interfaces.is_empty() && interfaces.iter().all(IpAddr::is_loopback);
    let keeps_apart = matches!(range, Some(DiscoveryRange::Loopback | DiscoveryRange::OnlyPeers));
    if !is_on_loopback || keeps_apart {
        return None;
    }
    NeighbourRelay::start(options.domain)
        .inspect_err(|error| {
            tracing::warn!(
                "programs of this host that do not use the interface lo are not found: {error}"
            );
        })
        .ok()
}

/// The participant's name and, under DDS Security, its validated credentials.
fn participant_qos(options: &DdsOptions) -> Result<CQos, DdsError> {
    let qos = CQos::new().entity_name(&options.name).map_err(|error| join_error(options, error))?;
    let Some(security) = &options.security else { return Ok(qos) };
    security::apply(qos, security).map_err(|fault| fault.in_domain(options.domain))
}

fn create_participant(
    options: &DdsOptions,
    domain: &CycloneDomain,
    qos: &CQos,
) -> Result<dds_entity_t, DdsError> {
    let created = security::capturing(|| {
        // SAFETY: the policies are valid; there is no listener.
        check(unsafe { cyclors::dds_create_participant(domain.id, qos.as_ptr(), std::ptr::null()) })
    });
    created.map_err(|failed_call| match options.security {
        Some(_) => security::access_denied(&failed_call).in_domain(options.domain),
        None => join_error(options, failed_call.reason()),
    })
}
