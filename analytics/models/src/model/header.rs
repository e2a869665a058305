//! What a model says about itself: its name, the topic that it fits, and its training data.

use serde::{Deserialize, Serialize};
use tidewire_stream::WindowSpec;

use crate::detector::Part;
use crate::{Kind, TrainingSet};

/// A model's metadata: the JSON at the head of its file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Header {
    /// The name of the model, which its anomalies carry.
    pub id: String,
    /// The main detector. It means nothing in a model of relations.
    pub kind: Kind,
    /// The topic it was trained on.
    pub topic: String,
    pub type_name: String,
    /// The fields it looks at, in order.
    pub fields: Vec<String>,
    /// The hash of the type name and the fields, in hex, which a topic must match.
    pub schema: String,
    /// How rows are windowed.
    pub window: WindowSpec,
    /// What it was trained on.
    pub training: TrainingRange,
    /// The model's detectors, the main one first; their weights follow the header in this order.
    pub parts: Vec<Part>,
}

/// A summary of the data that a model was trained on.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TrainingRange {
    /// The time of the first row, in ns since the Unix epoch.
    pub start: i64,
    /// The time of the last row, in ns since the Unix epoch.
    pub end: i64,
    pub rows: u64,
    pub windows: usize,
    /// The names of the series, as `point` or `point/group`.
    pub series: Vec<String>,
    /// The mean squared error of the last epoch, where there is one.
    pub loss: Option<f64>,
}

impl TrainingRange {
    pub(super) fn of_set(set: &TrainingSet, loss: Option<f64>) -> Self {
        let ranges = set.profiles.values().filter_map(|profile| profile.range());
        Self {
            start: ranges.clone().map(|(start, _)| start).min().unwrap_or(0),
            end: ranges.map(|(_, end)| end).max().unwrap_or(0),
            rows: set.profiles.values().map(|profile| profile.rows()).sum(),
            windows: set.len(),
            series: set.windows.keys().map(|key| key.name()).collect(),
            loss,
        }
    }
}
