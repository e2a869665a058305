//! Sends the review of an incident to its detector.

use std::time::{Duration, Instant};

use tidewire_bus::{Participant, Reader};
use tidewire_detect::incident::review_topic;
use tidewire_types::event::{Incident, IncidentReview};

/// Publishes a review, and returns the sample of `incidents` that confirms it in time. The caller has taken the earlier samples.
///
/// The writer ends with the call, so that a detector that starts later gets no outdated review.
pub fn send(
    participant: &Participant,
    incidents: &Reader<Incident>,
    review: &IncidentReview,
    timeout: Duration,
) -> anyhow::Result<Option<Incident>> {
    let writer = participant.writer(&review_topic(incidents.topic()), incidents.qos())?;
    writer.write(review)?;
    let IncidentReview { id, verdict, note, .. } = review;
    let confirms = |it: &Incident| {
        it.id == *id && it.verdict == *verdict && (note.is_empty() || it.note == *note)
    };
    let deadline = Instant::now() + timeout;
    while let Some(left) = deadline.checked_duration_since(Instant::now()) {
        let sample = incidents.recv_timeout(left)?.map(|sample| sample.data);
        if let Some(confirmed) = sample.filter(confirms) {
            return Ok(Some(confirmed));
        }
    }
    Ok(None)
}
