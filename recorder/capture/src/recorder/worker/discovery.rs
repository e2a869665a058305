//! How the recorder's thread reacts to discovery: it starts recording new topics, and adapts each
//! topic to its current writers.
//!
//! Nothing here ends the recording. What fails is reported once as a [`TopicProblem`].
//!
//! A ROS 2 writer announces only a hash of its type. The recorder asks the writer's node to
//! *describe* the type, and reads the topic while that request is pending.

use std::sync::Arc;

use tidewire_bus::{EndpointInfo, TopicInfo};
use tidewire_qos::names::ros_topic;

use super::RecorderWorker;
use crate::error::CaptureError;
use crate::options::matches_any;
use crate::rate::Throttle;
use crate::receipts::ReceiptSender;
use crate::ros::{Described, Descriptions};
use crate::rows;
use crate::topic::TopicRecorder;
use crate::types::TypeLookup;

/// Why a topic is not recorded, or not in full.
#[derive(Debug, thiserror::Error)]
enum TopicProblem {
    #[error(
        "topic \"{topic}\" is recorded with type {recorded_type}; {participant} writes it with \
         {other_type} ({keying}), which is not recorded: give one of them another name"
    )]
    OtherTypeName {
        topic: String,
        recorded_type: String,
        participant: String,
        other_type: String,
        keying: &'static str,
    },
    #[error(
        "topic \"{topic}\": {participant} writes {type_name} with other members than the topic's \
         first writer, and is not recorded: a filter needs one type, so leave it out"
    )]
    OtherMembers { topic: String, participant: String, type_name: String },
    #[error(
        "topic \"{topic}\" is recorded without its type, since {reason}: give its definition with \
         --types"
    )]
    Undescribed { topic: String, reason: String },
    #[error("topic \"{topic}\": {source}")]
    Registration { topic: String, source: Box<CaptureError> },
    /// An error that is reported in its own words.
    #[error(transparent)]
    Other(#[from] CaptureError),
}

impl TopicProblem {
    fn other_type_name(topic: &TopicRecorder, writer: &EndpointInfo) -> Self {
        Self::OtherTypeName {
            topic: topic.stats.topic.clone(),
            recorded_type: topic.stats.type_name.clone(),
            participant: writer.participant_name.to_string(),
            other_type: writer.type_name.clone(),
            keying: if writer.guid.is_keyed() { "keyed" } else { "unkeyed" },
        }
    }

    fn other_members(info: &TopicInfo, writer: &EndpointInfo) -> Self {
        Self::OtherMembers {
            topic: info.name.clone(),
            participant: writer.participant_name.to_string(),
            type_name: writer.type_name.clone(),
        }
    }

    fn registration(info: &TopicInfo, error: CaptureError) -> Self {
        Self::Registration { topic: info.name.clone(), source: Box::new(error) }
    }
}

impl RecorderWorker {
    /// Makes one pass over the topics of the bus, and reads each selected one that has a writer.
    pub(super) fn discover(&mut self) {
        // In simulated time, nothing is recorded before the first message on `/clock`.
        if let Some(clock) = &mut self.ros.clock {
            clock.update();
            if !clock.has_started() {
                return;
            }
        }

        let bus_topics = self.participant.topics();
        self.selection.decline_others(&self.participant, &self.options, &bus_topics);
        self.discover_ros_nodes(&bus_topics);

        for mut info in bus_topics {
            rows::remove_duplicate_writers(&mut info);
            if let Some(snapshot_buffer) = &mut self.snapshot_buffer {
                snapshot_buffer.note_writers(&info.writers);
            }
            if let Some(ring) = &mut self.ring {
                ring.triggers.note_writers(&info.writers);
            }
            if let Some(index) = self.find_or_start_topic(&info) {
                self.update_topic(index, &info);
            }
        }
    }

    /// Whether an answer is under way that the next pass has to collect.
    pub(super) fn awaits_discovery(&self) -> bool {
        self.types.is_looking_up() || self.ros.is_awaiting()
    }

    fn discover_ros_nodes(&mut self, bus_topics: &[TopicInfo]) {
        let records_ros =
            bus_topics.iter().any(|info| ros_topic(&info.name).is_some() && self.is_selected(info));
        if records_ros && let Err(error) = self.ros.graph.take(&self.participant, bus_topics) {
            self.report(format!("cannot discover ROS 2 nodes: {error}"));
        }
    }

    /// A topic that is being recorded stays selected, whichever type a later writer has.
    fn is_selected(&self, info: &TopicInfo) -> bool {
        self.topic_indices.contains_key(&info.name) || self.selection.includes(&self.options, info)
    }

    /// Returns the topic's index in `self.topics`, or `None` if it is not recorded for now.
    fn find_or_start_topic(&mut self, info: &TopicInfo) -> Option<usize> {
        if let Some(index) = self.topic_indices.get(&info.name) {
            return Some(*index);
        }
        if info.writers.is_empty() || !self.is_selected(info) {
            return None;
        }

        match self.start_topic(info) {
            Ok(index) => return index,
            // These errors name the topic themselves.
            Err(error @ (CaptureError::Filter { .. } | CaptureError::FilterType { .. })) => {
                self.report(error.to_string());
            }
            Err(error) => self.report(TopicProblem::registration(info, error).to_string()),
        }
        None
    }

    /// Starts recording a topic. Returns its index, or `None` while DDS still looks up its type.
    fn start_topic(&mut self, info: &TopicInfo) -> Result<Option<usize>, CaptureError> {
        let TypeLookup::Done(known_type) = self.types.topic_type(info, &self.participant) else {
            return Ok(None);
        };
        let described = self.ros.describe_type(info, known_type.as_ref(), &self.participant);
        let is_type_pending = matches!(described, Described::Pending);
        let ty = if let Described::Type(ty) = described { Some(ty) } else { known_type };

        let filter = self.options.filter(&info.name);
        let mut topic =
            TopicRecorder::new(info, ty, is_type_pending, filter, &self.participant, &self.store)?;
        tracing::info!(topic = info.name, ty = info.type_name, "recording");
        topic.throttle = self.options.rate_limit(&info.name).map(Throttle::new);
        topic.pause = self.pause.clone();
        topic.never_blocks = matches_any(&self.never_block, &info.name);

        let index = self.topics.len();
        if let Some(snapshot_buffer) = &mut self.snapshot_buffer {
            snapshot_buffer.add_topic(index, &info.name, &info.type_name);
        } else if let Some(ring) = &mut self.ring {
            ring.triggers.add_topic(index, &info.name, &info.type_name);
        } else if topic.keeps_every_row() {
            self.start_receipts(&mut topic);
        }
        self.topics.push(topic);
        self.topic_indices.insert(info.name.clone(), index);
        Ok(Some(index))
    }

    /// Lets the writers of a topic of rows learn what is on disk. The receipts are announced before
    /// the topic has a reader, so that those writers know to wait for the first one.
    fn start_receipts(&mut self, topic: &mut TopicRecorder) {
        if self.receipts.is_none() {
            match ReceiptSender::new(&self.participant) {
                Ok(sender) => self.receipts = Some(sender),
                Err(error) => {
                    tracing::info!(%error, "writers of rows get no receipts");
                    return;
                }
            }
        }
        topic.enable_receipts();
    }

    /// Adapts a recorded topic to what discovery shows now. A problem in one step skips no other.
    fn update_topic(&mut self, index: usize, info: &TopicInfo) {
        let mut problems = Vec::from_iter(self.tell_versions_apart(index, info).err());
        problems.extend(self.update_writers(index, info));
        match self.apply_description(index, info) {
            Ok(()) => self.warn_if_untyped(index, info),
            Err(problem) => problems.push(problem),
        }

        if let Some(cluster_feed) = &mut self.cluster_feed {
            for meta in self.topics[index].take_changed_metas() {
                cluster_feed.register_topic(meta);
            }
        }

        for problem in problems {
            self.report(problem.to_string());
        }
    }

    /// Checks the types of a topic's new writers, stores their QoS and creates readers for them.
    fn update_writers(&mut self, index: usize, info: &TopicInfo) -> Vec<TopicProblem> {
        let Self { topics, types, participant, store, profile, .. } = self;
        let topic = &mut topics[index];
        let mut problems = Vec::new();

        if let Some(writer) = topic.conflicting_writer(&info.writers) {
            problems.push(TopicProblem::other_type_name(topic, writer));
        }

        let announced_type = |writer: &_| types.writer_type(&info.name, writer, participant);
        match topic.check_writer_types(&info.writers, participant, announced_type, store) {
            Ok(None) => {}
            Ok(Some(writer)) => problems.push(TopicProblem::other_members(info, writer)),
            Err(error) => problems.push(TopicProblem::registration(info, error)),
        }

        // The readers come last: to the steps before, a writer is new only until it has one.
        let offers_recorded = topic.record_offers(&info.writers, participant, store);
        let readers_created = topic.create_readers(&info.writers, participant, profile.as_ref());
        if let Err(error) = readers_created.and(offers_recorded) {
            problems.push(error.into());
        }

        topic.address_receipts(&info.writers, store);
        problems
    }

    /// If the writers of a ROS 2 topic announce different hashes of its type, gives each the version
    /// that its node describes.
    fn tell_versions_apart(&mut self, index: usize, info: &TopicInfo) -> Result<(), TopicProblem> {
        let topic = &mut self.topics[index];
        let usual_hash = Descriptions::hash_of(info);
        let mut hashes = info.writers.iter().filter_map(|writer| writer.qos.ros_type_hash());
        let has_versions = usual_hash.is_some() && hashes.any(|hash| Some(hash) != usual_hash);

        for writer in &info.writers {
            let is_due = has_versions || topic.awaits_version_of(&writer.guid);
            if !is_due || writer.qos.ros_type_hash().is_none() || !topic.lacks_version_of(writer) {
                continue;
            }
            let alone = TopicInfo {
                name: info.name.clone(),
                type_name: writer.type_name.clone(),
                keyed: info.keyed,
                writers: vec![writer.clone()],
                readers: Vec::new(),
            };
            match self.ros.describe_type(&alone, topic.ty.as_ref(), &self.participant) {
                Described::Type(ty) => topic
                    .set_version(writer, ty, &self.store)
                    .map_err(|error| TopicProblem::registration(info, error))?,
                described => {
                    topic.await_version(writer.guid, matches!(described, Described::Pending))
                }
            }
        }
        Ok(())
    }

    /// Gives a topic of ROS 2 the type that its node has described.
    fn apply_description(&mut self, index: usize, info: &TopicInfo) -> Result<(), TopicProblem> {
        let topic = &mut self.topics[index];
        if info.type_name != topic.stats.type_name {
            return Ok(());
        }

        let described = self.ros.describe_type(info, topic.ty.as_ref(), &self.participant);
        topic.is_type_pending = matches!(described, Described::Pending);
        match described {
            Described::Pending => Ok(()),
            Described::Nothing => check_final_type(topic, None),
            Described::Failed(reason) => check_final_type(topic, Some(&reason)),
            Described::Type(ty) => {
                let is_current = topic
                    .ty
                    .as_ref()
                    .is_some_and(|current| Arc::ptr_eq(current, &ty) || current.is_same(&ty));
                if !is_current {
                    topic
                        .set_type(ty, &self.store)
                        .map_err(|error| TopicProblem::registration(info, error))?;
                }
                check_final_type(topic, None)
            }
        }
    }

    /// Reports the topics whose types are still being requested when the recording ends.
    pub(super) fn report_undescribed(&mut self) {
        let failure = Some("its node has not described the type");
        let problems: Vec<TopicProblem> = self
            .topics
            .iter()
            .filter(|topic| topic.is_type_pending && topic.stats.received > 0)
            .filter_map(|topic| check_final_type(topic, failure).err())
            .collect();
        for problem in problems {
            self.report(problem.to_string());
        }
    }

    /// Warns once that a topic has no columns. That is no problem in the counters, since its bytes
    /// are recorded.
    fn warn_if_untyped(&mut self, index: usize, info: &TopicInfo) {
        let topic = &self.topics[index];
        let is_unused = info.writers.is_empty() && topic.stats.received == 0;
        if topic.ty.is_some() || topic.is_type_pending || is_unused {
            return;
        }

        let warning = format!(
            "topic \"{}\" is recorded without columns, since its type {} is unknown: give its \
             definition with --types, or run its writer and the recorder on Cyclone DDS",
            info.name, topic.stats.type_name
        );
        self.warn_once(&warning);
    }
}

/// Checks the type that a topic has once its request has ended. `failure` is why its node did not
/// describe it.
fn check_final_type(topic: &TopicRecorder, failure: Option<&str>) -> Result<(), TopicProblem> {
    topic.check_filter()?;
    match failure {
        Some(reason) if topic.ty.is_none() => Err(TopicProblem::Undescribed {
            topic: topic.stats.topic.clone(),
            reason: reason.to_owned(),
        }),
        _ => Ok(()),
    }
}
