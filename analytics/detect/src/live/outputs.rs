//! The detector's writers, and its reader of reviews.
//!
//! A full writer must not block detection: samples that it refuses are only counted.

use std::cell::LazyCell;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tidewire_bus::{BusError, Participant, Reader, Writer};
use tidewire_qos::{Profile, Qos};
use tidewire_types::event::{self, Anomaly, IncidentReview};

use crate::event::Detection;
use crate::incident::{self, Incident};
use crate::{DetectStats, point};

/// It is created for the first explanation, since many detectors never have one.
type ExplanationWriter = Option<Writer<event::IncidentExplanation>>;

/// How long the first explanation waits for the recorders to find its topic.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Outputs {
    anomalies: Writer<Anomaly>,
    incidents: Option<Writer<event::Incident>>,
    reviews: Option<Reader<IncidentReview>>,
    explanations: LazyCell<ExplanationWriter, Box<dyn FnOnce() -> ExplanationWriter>>,
}

impl Outputs {
    pub fn new(
        participant: &Participant,
        anomalies: &str,
        incidents: &str,
        profile: Option<&Profile>,
    ) -> Result<Self, BusError> {
        let qos = profile.map_or_else(Qos::event, |profile| profile.writer_qos(anomalies));
        let anomalies = participant.writer(anomalies, &qos)?;
        // Permissions that allow only the topic of anomalies must not stop the detector.
        let (qos, reviews) = (incident::qos(profile, incidents), incident::review_topic(incidents));
        let explanations = {
            let participant = participant.clone();
            let topic = incident::explanation_topic(incidents);
            let qos = qos.clone();
            move || open_explanation_writer(&participant, &topic, &qos)
        };
        let incidents = participant.writer(incidents, &qos);
        let incidents =
            incidents.inspect_err(|error| tracing::warn!(%error, "incidents are not published"));
        let reviews = participant.reader(&reviews, &qos);
        let reviews = reviews
            .inspect_err(|error| tracing::warn!(%error, "reviews are not read from the bus"));
        Ok(Self {
            anomalies,
            incidents: incidents.ok(),
            reviews: reviews.ok(),
            explanations: LazyCell::new(Box::new(explanations)),
        })
    }

    pub fn publish(&self, detection: &Detection, stats: &DetectStats) {
        tracing::info!(phase = ?detection.phase, anomaly = ?detection.anomaly, "anomaly");
        let point = point::published(&detection.anomaly.point);
        let written = self.anomalies.write(&Anomaly { point, ..detection.anomaly.clone() });
        let written = written.inspect_err(|error| tracing::warn!(%error, "anomaly not published"));
        if written.is_ok() { &stats.published } else { &stats.unpublished }.fetch_add(1, Relaxed);
    }

    fn publish_explanations(&self, incident: &Incident, stats: &DetectStats) {
        for mut explanation in incident.explanations() {
            explanation.point = point::published(&incident.point);
            let is_written = self.explanations.as_ref().is_some_and(|writer| {
                let written = writer.write(&explanation);
                written
                    .inspect_err(|error| tracing::warn!(%error, "explanation not published"))
                    .is_ok()
            });
            let count =
                if is_written { &stats.explanations } else { &stats.unpublished_explanations };
            count.fetch_add(1, Relaxed);
        }
    }

    pub fn publish_incident(&self, incident: &Incident, stats: &DetectStats) {
        self.publish_explanations(incident, stats);
        let is_written = self.incidents.as_ref().is_some_and(|writer| {
            let point = point::published(&incident.point);
            let written = writer.write(&event::Incident { point, ..incident.to_sample() });
            written.inspect_err(|error| tracing::warn!(%error, "incident not published")).is_ok()
        });
        let count = if is_written { &stats.incidents } else { &stats.unpublished_incidents };
        count.fetch_add(1, Relaxed);
    }

    pub fn take_reviews(&self) -> Vec<IncidentReview> {
        let Some(reader) = &self.reviews else { return Vec::new() };
        let next = || {
            let taken = reader.take().inspect_err(|error| tracing::warn!(%error, "review skipped"));
            Some(taken.ok()??.data)
        };
        std::iter::from_fn(next).collect()
    }
}

fn open_explanation_writer(participant: &Participant, topic: &str, qos: &Qos) -> ExplanationWriter {
    let writer = participant.writer(topic, qos);
    let writer = writer
        .inspect_err(|error| tracing::warn!(%error, "explanations are not published"))
        .ok()?;
    // The first explanation may be the detector's last sample. Its history ends with the process, before a recorder could ask for it.
    writer.wait_for_followers(FOLLOWER_TIMEOUT);
    Some(writer)
}
