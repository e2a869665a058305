//! Gives the recorder's HTTP server access to the bus, which the server's crate cannot join itself.
//!
//! The dashboard uses it to draw the graph of nodes and topics, and to send a "review": a user's
//! verdict on an incident, which the detector confirms by publishing the incident again.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_bus::{Participant, TopicInfo};
use tidewire_capture::StatsHandle;
use tidewire_detect::incident;
use tidewire_edge::base::Counts;
use tidewire_qos::Qos;
use tidewire_server::bus::{Bus, Graph, Review, Verdict};
use tidewire_types::event::{self, Incident, IncidentReview};

use super::graph;
use crate::kinds::shared::review;

/// How long a review waits for its confirmation.
const REVIEW_TIMEOUT: Duration = Duration::from_secs(3);

/// A detector has sent its earlier incidents when none has come for this long.
const HISTORY_QUIET_TIME: Duration = Duration::from_millis(100);

/// How long a request waits for the names of ROS 2 nodes. The next one has those that come later.
const ROS_NAMES_TIMEOUT: Duration = Duration::from_millis(200);

const ROS_NAMES_POLL_INTERVAL: Duration = Duration::from_millis(10);

pub struct RecorderBus {
    pub participant: Mutex<Participant>,
    /// The recorder's full name.
    pub name: String,
    pub counts: Counts,
    /// The server starts before the recorder, which sets this once it records.
    pub stats: Arc<OnceLock<StatsHandle>>,
    pub incident_qos: Qos,
    /// What is known so far about which endpoint belongs to which ROS 2 node.
    pub ros: Mutex<tidewire_ros::Graph>,
}

impl RecorderBus {
    /// The participant that the recorder uses by now.
    fn participant(&self) -> Participant {
        let mut participant = self.participant.lock();
        if participant.follow_successor() {
            self.ros.lock().drop_reader();
        }
        participant.clone()
    }

    fn topic(&self, name: &str) -> Option<TopicInfo> {
        self.participant().topics().into_iter().find(|topic| topic.name == name)
    }

    /// Returns whether a detector has confirmed the review in time.
    fn send_review(&self, review: &IncidentReview) -> anyhow::Result<bool> {
        // The recorder's own reader of reviews confirms nothing.
        let review_topic = self.topic(&incident::review_topic(incident::TOPIC));
        let has_other_reader =
            review_topic.is_some_and(|topic| topic.readers.iter().any(|reader| !reader.own));
        if !has_other_reader {
            return Ok(false);
        }

        // A new reader first gets the earlier incidents, which must not pass for a confirmation.
        let started = Instant::now();
        let participant = self.participant();
        let incidents = participant.reader::<Incident>(incident::TOPIC, &self.incident_qos)?;
        while started.elapsed() < REVIEW_TIMEOUT / 3 {
            if incidents.recv_timeout(HISTORY_QUIET_TIME)?.is_none() {
                break;
            }
        }

        let time_left = REVIEW_TIMEOUT.saturating_sub(started.elapsed());
        let confirmation = review::send(&participant, &incidents, review, time_left)?;
        Ok(confirmation.is_some())
    }
}

impl Bus for RecorderBus {
    fn graph(&self) -> Graph {
        let started = Instant::now();
        let participant = self.participant();
        let topics = participant.topics();
        let mut ros = self.ros.lock();
        while ros.take(&participant, &topics).is_ok()
            && !ros.is_complete()
            && started.elapsed() < ROS_NAMES_TIMEOUT
        {
            std::thread::sleep(ROS_NAMES_POLL_INTERVAL);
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
        self.send_review(&review).unwrap_or_else(|error| {
            tracing::warn!("the review of incident {id} was not published: {error:#}");
            false
        })
    }
}
