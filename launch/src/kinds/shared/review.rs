//! Sends a review, which is a user's verdict on an incident, to the detector that has reported the
//! incident.
//!
//! The detector sends no reply. It publishes the incident again with the verdict, and that serves
//! as the confirmation.

use std::time::{Duration, Instant};

use tidewire_bus::{Participant, Reader};
use tidewire_detect::incident::review_topic;
use tidewire_types::event::{Incident, IncidentReview};

/// Publishes a review, and returns the sample of `incidents` that confirms it in time. The caller
/// has taken the earlier samples.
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

    let deadline = Instant::now() + timeout;
    while let Some(time_left) = deadline.checked_duration_since(Instant::now()) {
        if let Some(sample) = incidents.recv_timeout(time_left)?
            && confirms(&sample.data, review)
        {
            return Ok(Some(sample.data));
        }
    }
    Ok(None)
}

fn confirms(incident: &Incident, review: &IncidentReview) -> bool {
    let has_note = review.note.is_empty() || incident.note == review.note;
    incident.id == review.id && incident.verdict == review.verdict && has_note
}
