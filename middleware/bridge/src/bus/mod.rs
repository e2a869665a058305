//! Moves samples between the logs and this site's bus. This file has the bridge's DDS participants.
//!
//! - Outwards, the `intake` has a `source` for each topic, which reads each local `writer` and
//!   hands its samples to the `inlet` of its feed. `ros` finds a writer's node and type, a
//!   `throttle` limits the rate, `stall` breaks deadlocks, and `backfill` adds what the bridge has
//!   missed.
//! - Inwards, `outlets` starts an `outlet` for each feed of another site: a thread that publishes
//!   the feed here. It has a `proxy` for each remote writer, which is a local writer with the same
//!   type and QoS.

pub mod backfill;
mod inlet;
pub mod intake;
mod outlet;
pub mod outlets;
mod proxy;
mod ros;
mod source;
mod stall;
mod throttle;
mod writer;

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_bus::origin::{BRIDGE_PREFIX, RecordingMark};
use tidewire_bus::type_offers::TypeOffers;
use tidewire_bus::{Builder, BusError, Participant, TopicFollower, Transports};
use tidewire_idl::TypeRegistry;
use tidewire_qos::Profile;

use crate::{BridgeError, BridgeOptions, Routes};

/// Shared memory takes 64 writers of a topic on a host, and 2,048 endpoints of a participant.
/// Proxies leave room for the others.
const MAX_SHARED_PROXIES_PER_TOPIC: usize = 32;
const MAX_SHARED_PROXIES: usize = 1024;

/// Whether a participant of this name is a bridge.
pub fn is_bridge(participant: &str) -> bool {
    participant.starts_with(BRIDGE_PREFIX)
}

/// The bridge's side of the DDS domain.
pub struct Bus {
    pub participant: Participant,
    pub types: TypeRegistry,
    /// The user's QoS profile, which replaces what the writers offer.
    pub profile: Option<Profile>,
    /// Makes the types of the proxies on ROS 2 topics available to other participants.
    pub type_offers: TypeOffers,
    /// The recording to which the samples of all proxies are handed over.
    pub handed_to: Option<RecordingMark>,
    options: BridgeOptions,
    /// A participant on DDS alone, for the proxies that shared memory has no room for.
    overflow: Mutex<Option<Participant>>,
    /// Counts the proxies on shared memory by topic. Each holds a clone of its topic's `Arc`, so
    /// its slot is free again when it is dropped.
    shared_slots: Mutex<HashMap<String, Arc<()>>>,
    /// Makes writers wait until the bridge reads their topic.
    _follower: TopicFollower,
}

/// The participant of a proxy, and its share of shared memory if it has one.
pub struct ProxyHost {
    pub participant: Participant,
    _slot: Option<Arc<()>>,
}

impl Bus {
    /// Joins the domain, and announces which topics this bridge forwards.
    pub fn join(
        options: &BridgeOptions,
        types: &TypeRegistry,
        routes: &Routes,
        handed_to: Option<RecordingMark>,
    ) -> Result<Self, BridgeError> {
        let profile = options.qos.as_deref().map(load_profile).transpose()?;
        let failed = |source| BridgeError::Join { domain: options.domain, source };
        let participant = builder(options, profile.clone()).build().map_err(failed)?;

        // What the proxies publish never leaves this site again.
        participant.ignore_own_writers();
        let outwards = routes.outwards();
        let follower = participant.relay_topics(&outwards.allow, &outwards.deny).map_err(failed)?;

        Ok(Self {
            participant,
            types: types.clone(),
            profile,
            type_offers: TypeOffers::default(),
            handed_to,
            options: options.clone(),
            overflow: Mutex::default(),
            shared_slots: Mutex::default(),
            _follower: follower,
        })
    }

    /// Where the next proxy of a topic is created.
    pub fn proxy_host(&self, topic: &str) -> Result<ProxyHost, BusError> {
        let mut slots = self.shared_slots.lock();
        let taken = |slot: &Arc<()>| Arc::strong_count(slot) - 1;
        let has_room = slots.values().map(taken).sum::<usize>() < MAX_SHARED_PROXIES
            && slots.get(topic).map_or(0, taken) < MAX_SHARED_PROXIES_PER_TOPIC;
        if has_room || !self.participant.transports().shm {
            let slot = slots.entry(topic.to_owned()).or_default().clone();
            return Ok(ProxyHost { participant: self.participant.clone(), _slot: Some(slot) });
        }
        drop(slots);

        let mut overflow = self.overflow.lock();
        let participant = match &*overflow {
            Some(participant) => participant.clone(),
            None => {
                tracing::info!(topic, "further writers of other sites are published on DDS alone");
                let builder = builder(&self.options, self.profile.clone());
                let dds_alone = Transports { dds: true, shm: false };
                let participant = builder.transports(dds_alone).build()?;
                *overflow = Some(participant.clone());
                participant
            }
        };
        Ok(ProxyHost { participant, _slot: None })
    }

    /// The GUID prefixes of the bridge's participants. It does not wait for an outlet that is
    /// creating the overflow participant, and leaves that out then.
    pub fn prefixes(&self) -> Vec<[u8; 12]> {
        let mut prefixes = Vec::new();
        if let Some(overflow) = self.overflow.try_lock()
            && let Some(participant) = &*overflow
        {
            prefixes.push(participant.guid_prefix());
        }
        prefixes.push(self.participant.guid_prefix());
        prefixes
    }
}

fn load_profile(spec: &str) -> Result<Profile, BridgeError> {
    tidewire_qos::load(spec).map_err(|source| BridgeError::Qos { spec: spec.to_owned(), source })
}

fn builder(options: &BridgeOptions, profile: Option<Profile>) -> Builder {
    let mut builder = Participant::builder()
        .domain(options.domain)
        .name(options.participant_name())
        .profile(profile)
        .peers(options.peers.clone());
    for interface in &options.interfaces {
        builder = builder.interface(interface.clone());
    }
    builder
}
