//! The recorder's view of the bus, for its HTTP server.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_bus::{Participant, TopicInfo};
use tidewire_capture::StatsHandle;
use tidewire_detect::incident;
use tidewire_qos::Qos;
use tidewire_server::bus::{Bus, Graph, Review, Verdict};
use tidewire_types::event::{self, Incident, IncidentReview};

use super::graph;
use crate::base::Counts;
use crate::kinds::shared::review;

/// How long a review waits for its confirmation.
const REVIEW_TIMEOUT: Duration = Duration::from_secs(3);

/// A detector has sent its earlier incidents when none has come for this long.
const QUIET: Duration = Duration::from_millis(100);

/// How long a request waits for the names of ROS 2 nodes. The next one has those that come later.
const ROS_NAMES_TIMEOUT: Duration = Duration::from_millis(200);

pub struct RecorderBus {
    pub participant: Participant,
    /// The recorder's full name.
    pub name: String,
    pub counts: Counts,
    /// Set once it records.
    pub stats: Arc<OnceLock<StatsHandle>>,
    pub incident_qos: Qos,
    pub ros: Mutex<tidewire_ros::Graph>,
}

impl RecorderBus {
    fn topic(&self, name: &str) -> Option<TopicInfo> {
        self.participant.topics().into_iter().find(|topic| topic.name == name)
    }

    fn send(&self, review: &IncidentReview) -> anyhow::Result<bool> {
        let readers = self.topic(&incident::review_topic(incident::TOPIC)).map(|it| it.readers);
        if readers.iter().flatten().all(|reader| reader.own) {
            return Ok(false);
        }
        let started = Instant::now();
        let incidents = self.participant.reader::<Incident>(incident::TOPIC, &self.incident_qos)?;
        while started.elapsed() < REVIEW_TIMEOUT / 3 && incidents.recv_timeout(QUIET)?.is_some() {}
        let left = REVIEW_TIMEOUT.saturating_sub(started.elapsed());
        Ok(review::send(&self.participant, &incidents, review, left)?.is_some())
    }
}

impl Bus for RecorderBus {
    fn graph(&self) -> Graph {
        let (started, topics) = (Instant::now(), self.participant.topics());
        let mut ros = self.ros.lock();
        while ros.take(&self.participant, &topics).is_ok()
            && !ros.is_complete()
            && started.elapsed() < ROS_NAMES_TIMEOUT
        {
            std::thread::sleep(Duration::from_millis(10));
        }
        let recorded = self.stats.get().map(StatsHandle::get).unwrap_or_default();
        graph::build(&self.name, &self.counts.neighbours().nodes, &topics, &ros, &recorded)
    }

    fn writers(&self, topic: &str) -> Vec<String> {
        let writers = self.topic(topic).into_iter().flat_map(|topic| topic.writers);
        writers.map(|writer| writer.guid.to_string()).collect()
    }

    fn review(&self, point: &str, Review { id, verdict, note }: &Review) -> bool {
        let verdict = match verdict {
            Verdict::Acknowledged => event::Verdict::Acknowledged,
            Verdict::Normal => event::Verdict::Normal,
        };
        let review =
            IncidentReview { point: point.into(), id: id.clone(), verdict, note: note.clone() };
        self.send(&review).unwrap_or_else(|error| {
            tracing::warn!("the review of incident {id} was not published: {error:#}");
            false
        })
    }
}
