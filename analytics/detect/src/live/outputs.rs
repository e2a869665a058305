//! A live detector's writers of anomalies, incidents and explanations, and its reader of the
//! operators' reviews.
//!
//! A full writer must not block detection, so a sample that it refuses is logged and counted, and
//! is not retried.

use std::cell::LazyCell;
use std::fmt::Display;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tidewire_bus::{BusError, Participant, Reader, Writer};
use tidewire_idl::TypeSupport;
use tidewire_qos::{Profile, Qos};
use tidewire_types::event::{self, Anomaly, IncidentReview};

use crate::event::Detection;
use crate::incident::{self, Incident};
use crate::{DetectStats, point};

/// This is `None` if the bus has refused the writer.
type ExplanationWriter = Option<Writer<event::IncidentExplanation>>;

/// How long the first explanation waits for the recorders to find its topic.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct Outputs {
    anomalies: Writer<Anomaly>,
    /// These two are `None` if the bus has refused them.
    incidents: Option<Writer<event::Incident>>,
    reviews: Option<Reader<IncidentReview>>,
    /// The writer is created for the first explanation, since many detectors never have one.
    explanations: LazyCell<ExplanationWriter, Box<dyn FnOnce() -> ExplanationWriter>>,
}

impl Outputs {
    pub fn new(
        participant: &Participant,
        anomaly_topic: &str,
        incident_topic: &str,
        profile: Option<&Profile>,
    ) -> Result<Self, BusError> {
        let qos = profile.map_or_else(Qos::event, |profile| profile.writer_qos(anomaly_topic));
        let anomalies = participant.writer(anomaly_topic, &qos)?;

        // Permissions that allow only the topic of anomalies must not stop the detector.
        let qos = incident::qos(profile, incident_topic);
        let incidents =
            ok_or_warn(participant.writer(incident_topic, &qos), "incidents are not published");
        let review_topic = incident::review_topic(incident_topic);
        let reviews = ok_or_warn(
            participant.reader(&review_topic, &qos),
            "reviews are not read from the bus",
        );

        let participant = participant.clone();
        let explanation_topic = incident::explanation_topic(incident_topic);
        let open_explanations =
            move || open_explanation_writer(&participant, &explanation_topic, &qos);
        Ok(Self {
            anomalies,
            incidents,
            reviews,
            explanations: LazyCell::new(Box::new(open_explanations)),
        })
    }

    pub fn publish_anomaly(&self, detection: &Detection, stats: &DetectStats) {
        tracing::info!(phase = ?detection.phase, anomaly = ?detection.anomaly, "anomaly");
        let point = point::published(&detection.anomaly.point);
        let sample = Anomaly { point, ..detection.anomaly.clone() };
        let is_written = try_write(Some(&self.anomalies), &sample, "anomaly not published");
        let counter = if is_written { &stats.published } else { &stats.unpublished };
        counter.fetch_add(1, Relaxed);
    }

    fn publish_explanations(&self, incident: &Incident, stats: &DetectStats) {
        for mut explanation in incident.explanations() {
            explanation.point = point::published(&incident.point);
            let is_written =
                try_write(self.explanations.as_ref(), &explanation, "explanation not published");
            let counter =
                if is_written { &stats.explanations } else { &stats.unpublished_explanations };
            counter.fetch_add(1, Relaxed);
        }
    }

    pub fn publish_incident(&self, incident: &Incident, stats: &DetectStats) {
        self.publish_explanations(incident, stats);

        let point = point::published(&incident.point);
        let sample = event::Incident { point, ..incident.to_sample() };
        let is_written = try_write(self.incidents.as_ref(), &sample, "incident not published");
        let counter = if is_written { &stats.incidents } else { &stats.unpublished_incidents };
        counter.fetch_add(1, Relaxed);
    }

    /// Takes the reviews that have arrived. Those after an unreadable one wait for the next call.
    pub fn take_reviews(&self) -> Vec<IncidentReview> {
        let Some(reader) = &self.reviews else { return Vec::new() };
        let mut reviews = Vec::new();
        while let Some(sample) = ok_or_warn(reader.take(), "review skipped").flatten() {
            reviews.push(sample.data);
        }
        reviews
    }
}

fn open_explanation_writer(participant: &Participant, topic: &str, qos: &Qos) -> ExplanationWriter {
    let writer = ok_or_warn(participant.writer(topic, qos), "explanations are not published")?;
    // The first explanation may be the detector's last sample. The writer's history ends with the
    // process, before a recorder could ask for it.
    writer.wait_for_followers(FOLLOWER_TIMEOUT);
    Some(writer)
}

/// Returns whether there is a writer and it has accepted the sample.
fn try_write<T: TypeSupport>(writer: Option<&Writer<T>>, sample: &T, warning: &str) -> bool {
    let Some(writer) = writer else { return false };
    ok_or_warn(writer.write(sample), warning).is_some()
}

fn ok_or_warn<T>(result: Result<T, impl Display>, warning: &str) -> Option<T> {
    if let Err(error) = &result {
        tracing::warn!(%error, "{warning}");
    }
    result.ok()
}
