//! Chooses the QoS of the replay's writers.
//!
//! An *offer* is the QoS of a writer. A track, which is one topic to play, has one for each kind of
//! writer that was recorded. The replay offers nearly the same, unless the user names a QoS profile
//! instead. A file of overrides by topic applies on top of either.

use tidewire_bus::Participant;
use tidewire_bus::origin::Origin;
use tidewire_qos::policy::{Durability, History, Policy, Reliability};
use tidewire_qos::{Duration, Profile, Qos};
use tidewire_store::MAX_LATCHED_DEPTH;
use tidewire_types::ros::type_hash;

use crate::error::ReplayError;
use crate::options::ReplayOptions;
use crate::overrides::QosOverrides;
use crate::track::Track;

pub(crate) struct ReplayQos {
    profile: Option<Profile>,
    overrides: QosOverrides,
    keep_timestamps: bool,
}

impl ReplayQos {
    pub(crate) fn new(options: &ReplayOptions, tracks: &[Track]) -> Result<Self, ReplayError> {
        let profile = options.qos.as_deref().map(|spec| {
            tidewire_qos::load(spec)
                .map_err(|source| ReplayError::Qos { spec: spec.to_owned(), source })
        });

        let overrides = match &options.qos_profile_overrides_path {
            Some(path) => QosOverrides::read(path)
                .map_err(|error| ReplayError::Overrides(error.to_string()))?,
            None => QosOverrides::default(),
        };
        for topic in overrides.unused(tracks) {
            tracing::warn!("QoS overrides: no topic \"{topic}\" is played");
        }

        let keep_timestamps = options.keep_timestamps;
        Ok(Self { profile: profile.transpose()?, overrides, keep_timestamps })
    }

    /// Whether writers offer what the recorded ones did, and not a profile.
    pub(crate) fn is_as_recorded(&self) -> bool {
        self.profile.is_none()
    }

    /// The QoS offered instead of each of [`Track::offers`].
    pub(crate) fn offers_for(&self, track: &Track, participant: &Participant) -> Vec<Qos> {
        let type_hash = ros_type_hash(track);
        let mut offers = Vec::new();
        for recorded in &track.offers {
            let mut qos = match &self.profile {
                Some(profile) => profile.writer_qos(&track.topic),
                None => adapt_recorded(recorded, self.keep_timestamps),
            };
            self.overrides.apply(track, &mut qos);

            // ROS 2 announces the hash in USER_DATA, which RustDDS does not support.
            if let Some(hash) = &type_hash
                && qos.user_data.is_empty()
                && participant.announces_data()
            {
                qos.set_ros_type_hash(hash);
            }
            offers.push(qos);
        }
        offers
    }

    /// For each of [`Track::offers`], how many samples per instance its writers kept for late
    /// joiners; 0 if none.
    pub(crate) fn latched_depths(&self, track: &Track) -> Vec<usize> {
        track
            .offers
            .iter()
            .map(|qos| if track.is_table() { 0 } else { self.latched_depth(track, qos) })
            .collect()
    }

    fn latched_depth(&self, track: &Track, recorded: &Qos) -> usize {
        let mut qos = match &self.profile {
            Some(profile) => profile.writer_qos(&track.topic),
            None => recorded.clone(),
        };
        self.overrides.apply(track, &mut qos);

        match (qos.durability, qos.history) {
            (Durability::Volatile, _) => 0,
            (_, History::KeepLast(depth)) => depth.clamp(1, MAX_LATCHED_DEPTH) as usize,
            // Such a topic has events rather than a state, and the last one is enough.
            (_, History::KeepAll) => 1,
        }
    }
}

/// The type hash that a recorded writer has announced, or else that of a ROS 2 topic's recorded
/// type.
fn ros_type_hash(track: &Track) -> Option<String> {
    if let Some(announced) = track.offers.iter().find_map(Qos::ros_type_hash) {
        return Some(announced.to_owned());
    }
    if !track.is_ros() {
        return None;
    }
    type_hash(track.ty.as_deref()?)
}

/// Copies a recorded offer, except where that would lose samples now.
fn adapt_recorded(recorded: &Qos, keep_timestamps: bool) -> Qos {
    let mut qos = recorded.clone();
    // An offer stands for many writers, and has the origin of only one.
    Origin::remove(&mut qos);

    // Discovery does not announce a writer's history, so the recorded one may be a default that is
    // too short for what was written.
    match (qos.reliability, qos.durability, qos.history) {
        (Reliability::BestEffort, ..) => {}
        (_, Durability::Volatile, _) => {
            qos.history = History::KeepAll;
            qos.resource_limits = Qos::reliable().resource_limits;
        }
        (_, _, History::KeepLast(depth)) => {
            qos.history = History::KeepLast(depth.max(MAX_LATCHED_DEPTH))
        }
        (_, _, History::KeepAll) => {}
    }

    if keep_timestamps {
        // With their recorded timestamps, all samples would have expired by now.
        qos.lifespan = Duration::INFINITE;
    }
    qos
}

/// The same offer with the default of one policy; `None` if that changes nothing.
pub(crate) fn with_default_policy(qos: &Qos, policy: Policy) -> Option<Qos> {
    let default = Qos::reliable();
    let mut reset = qos.clone();
    match policy {
        Policy::UserData => reset.user_data.clear(),
        Policy::TopicData => reset.topic_data.clear(),
        Policy::GroupData => reset.group_data.clear(),
        Policy::Partition => reset.partition.clear(),
        Policy::Liveliness => reset.liveliness = default.liveliness,
        Policy::Presentation => reset.presentation = default.presentation,
        Policy::EntityFactory => reset.entity_factory = default.entity_factory,
        Policy::ReaderDataLifecycle => reset.reader_data_lifecycle = default.reader_data_lifecycle,
        Policy::History | Policy::ResourceLimits => {
            reset.history = default.history;
            reset.resource_limits = default.resource_limits;
        }
        _ => {}
    }
    (reset != *qos).then_some(reset)
}

/// Adapts a QoS for the replay's own clock and status: only the latest sample matters, and a slow
/// reader must not hold up the replay.
pub(crate) fn latest_without_blocking(base: Qos) -> Qos {
    let reliability = Reliability::Reliable { max_blocking_time: Duration::ZERO };
    Qos { reliability, history: History::KeepLast(1), ..base }
}
