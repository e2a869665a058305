//! Incidents: the anomalies of one collection point that are close in time, and what operators
//! have decided about them.
//!
//! [`Incidents`] groups the anomalies of files, recordings and live topics alike.

mod evidence;
mod excursion;
mod explanation;
mod left_over;
mod recent;
mod record;
mod similarity;
mod tracker;

use tidewire_qos::{Profile, Qos};

pub(crate) use evidence::Evidence;
pub use evidence::Field;
pub(crate) use excursion::Excursions;
pub(crate) use explanation::Insight;
pub use record::{Incident, Review, Similar, Verdict};
pub use tracker::{Incidents, Notice};

/// The default topic of `Incident` samples.
pub const TOPIC: &str = "incident";

/// The topic of the `IncidentReview` samples for the incidents on `topic`.
pub fn review_topic(topic: &str) -> String {
    format!("{topic}_review")
}

/// The topic of the `IncidentExplanation` samples for the incidents on `topic`.
pub fn explanation_topic(topic: &str) -> String {
    format!("{topic}_explanation")
}

/// The kind of fault that an anomaly's `model` stands for: `event`, `state`, `stuck` or `silent`.
///
/// That member ends with the kind, as in `novelty/stuck`. A model of windows has the name of one of
/// its detectors there instead, as in `pump/flatline`.
pub fn kind_of(model: &str) -> &str {
    match model.rsplit('/').next().unwrap_or_default() {
        "autoencoder" | "shock" => "event",
        "pca" | "drift" => "state",
        "flatline" => "stuck",
        "stale" => "silent",
        kind => kind,
    }
}

/// The QoS of the topics of incidents, reviews and explanations. Late joiners must get their
/// samples, so only the partition follows the profile.
pub fn qos(profile: Option<&Profile>, topic: &str) -> Qos {
    let partition = profile.map(|profile| profile.writer_qos(topic).partition).unwrap_or_default();
    Qos { partition, ..Qos::event() }
}
