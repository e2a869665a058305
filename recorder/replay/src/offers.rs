//! The QoS that the replay's writers offer: as recorded, unless the options override it.

use tidewire_bus::Participant;
use tidewire_bus::origin::Origin;
use tidewire_qos::policy::{Durability, History, Policy, Reliability};
use tidewire_qos::{Duration, Profile, Qos};
use tidewire_store::MAX_LATCHED_DEPTH;
use tidewire_types::ros::type_hash;

use crate::error::ReplayError;
use crate::options::ReplayOptions;
use crate::overrides::Overrides;
use crate::plan::Track;

pub(crate) struct Offers {
    profile: Option<Profile>,
    overrides: Overrides,
    keep_timestamps: bool,
}

impl Offers {
    pub(crate) fn new(options: &ReplayOptions, tracks: &[Track]) -> Result<Self, ReplayError> {
        let profile = options.qos.as_deref().map(|spec| {
            tidewire_qos::load(spec)
                .map_err(|source| ReplayError::Qos { spec: spec.to_owned(), source })
        });
        let overrides = match &options.qos_profile_overrides_path {
            Some(path) => Overrides::read(path).map_err(ReplayError::Overrides)?,
            None => Overrides::default(),
        };
        for topic in overrides.unused(tracks) {
            tracing::warn!("QoS overrides: no topic \"{topic}\" is played");
        }
        let keep_timestamps = options.keep_timestamps;
        Ok(Self { profile: profile.transpose()?, overrides, keep_timestamps })
    }

    /// Whether writers offer what the recorded ones did, and not a profile.
    pub(crate) fn are_recorded(&self) -> bool {
        self.profile.is_none()
    }

    /// The QoS offered instead of each of [`Track::offers`].
    pub(crate) fn of(&self, track: &Track, participant: &Participant) -> Vec<Qos> {
        let announced = track.offers.iter().find_map(|qos| qos.ros_type_hash().map(str::to_owned));
        let hash = announced.or_else(|| type_hash(track.ty.as_deref().filter(|_| track.is_ros())?));
        let of = |recorded| {
            let mut qos = match &self.profile {
                Some(profile) => profile.writer_qos(&track.topic),
                None => offer(recorded, self.keep_timestamps),
            };
            self.overrides.apply(track, &mut qos);
            if let Some(hash) =
                hash.as_ref().filter(|_| qos.user_data.is_empty() && participant.announces_data())
            {
                qos.set_ros_type_hash(hash);
            }
            qos
        };
        track.offers.iter().map(of).collect()
    }

    /// For each of [`Track::offers`], how many samples per instance its writers kept for late joiners; 0 if none.
    pub(crate) fn held(&self, track: &Track) -> Vec<usize> {
        track
            .offers
            .iter()
            .map(|qos| if track.is_table() { 0 } else { self.depth(track, qos) })
            .collect()
    }

    fn depth(&self, track: &Track, recorded: &Qos) -> usize {
        let mut qos = match &self.profile {
            Some(profile) => profile.writer_qos(&track.topic),
            None => recorded.clone(),
        };
        self.overrides.apply(track, &mut qos);
        match (qos.durability, qos.history) {
            (Durability::Volatile, _) => 0,
            (_, History::KeepLast(depth)) => depth.clamp(1, MAX_LATCHED_DEPTH) as usize,
            // Events rather than a state: the last one is enough.
            (_, History::KeepAll) => 1,
        }
    }
}

/// As recorded, except where that would lose samples now.
fn offer(recorded: &Qos, keep_timestamps: bool) -> Qos {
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
        // All samples are old by now.
        qos.lifespan = Duration::INFINITE;
    }
    qos
}

/// The same offer with the default of one policy; `None` if that changes nothing.
pub(crate) fn without(qos: &Qos, policy: Policy) -> Option<Qos> {
    let (mut new, default) = (qos.clone(), Qos::reliable());
    match policy {
        Policy::UserData => new.user_data.clear(),
        Policy::TopicData => new.topic_data.clear(),
        Policy::GroupData => new.group_data.clear(),
        Policy::Partition => new.partition.clear(),
        Policy::Liveliness => new.liveliness = default.liveliness,
        Policy::Presentation => new.presentation = default.presentation,
        Policy::EntityFactory => new.entity_factory = default.entity_factory,
        Policy::ReaderDataLifecycle => new.reader_data_lifecycle = default.reader_data_lifecycle,
        Policy::History | Policy::ResourceLimits => {
            (new.history, new.resource_limits) = (default.history, default.resource_limits)
        }
        _ => {}
    }
    (new != *qos).then_some(new)
}
