//! What the detector of one series needs to know, but does not own: names, settings and the model.
//!
//! The detector holds only what it has learned, which is saved. It borrows the rest for each call.

use std::borrow::Cow;

use tidewire_models::Model;
use tidewire_models::relations::Relations;
use tidewire_novelty::Kind;
use tidewire_stream::{Extractor, SeriesKey};

use crate::series_id::qualified_field;

#[derive(Clone, Copy)]
pub(super) struct SeriesContext<'a> {
    pub topic: &'a str,
    pub point: &'a str,
    /// The values of the key fields other than the collection point, or the tags of a line.
    pub group: &'a str,
    pub fields: &'a [String],
    /// This is `None` for the rows of a file.
    pub extractor: Option<&'a Extractor>,
    pub model: Option<&'a Model>,
    /// The target rate of false alarms a day.
    pub false_alarms: f64,
    /// An anomaly closes this long after its last finding, in ns of event time.
    pub cool_down: i64,
}

impl SeriesContext<'_> {
    pub fn relations(&self) -> Option<&Relations> {
        self.model?.relations()
    }

    /// The member `model` of an anomaly of this kind, such as `novelty/stuck`.
    pub fn model_and_kind(&self, kind: Kind) -> String {
        let detector = self.model.map_or("novelty", |model| &model.header().id);
        format!("{detector}/{}", kind.name())
    }

    /// The name of the series in a model.
    pub fn series_name(&self) -> String {
        SeriesKey::new(self.topic, self.point, self.group).name()
    }

    /// The tags that set the series' machine apart from others of the collection point. A typed
    /// topic has none, since its keys name parts of one machine.
    pub fn tags(&self) -> &str {
        if self.extractor.is_some_and(Extractor::is_sparse) { self.group } else { "" }
    }

    /// The name of a field in anomalies.
    pub fn field_name(&self, field: usize) -> Cow<'_, str> {
        qualified_field(self.group, &self.fields[field])
    }
}
