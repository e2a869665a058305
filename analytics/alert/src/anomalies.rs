//! Reads anomalies from the bus, and gives rules the open ones as rows, like the result of a query.
//!
//! A detector writes an anomaly when it opens and again, with the same start, when it closes. It is
//! open between these two samples, or until its detector leaves the bus. In between, only its
//! *incident*, which the detector publishes on a topic of its own, tells how its score grows.

use std::collections::BTreeMap;

use serde_json::Value;
use tidewire_bus::origin::point_of_key;
use tidewire_bus::{Guid, Participant, Reader, now_ns};
use tidewire_qos::Qos;
use tidewire_types::event::{Anomaly, Incident};
use tidewire_types::line::read_tags;

use crate::alert::Labels;
use crate::error::AlertError;
use crate::find::Finding;
use crate::notification::AlertPlace;
use crate::result::{Column, ColumnKind, ResultSet};

/// Tracks the open anomalies of a topic.
pub(crate) struct AnomalyReader {
    reader: Reader<Anomaly>,
    /// Permissions may allow only the topic of anomalies.
    incident_reader: Option<Reader<Incident>>,
    /// The ongoing incidents, by their writers and ids.
    incidents: BTreeMap<(Guid, String), Incident>,
    open: OpenAnomalies,
    /// Earlier samples are history: they update the open set, but raise no alert of their own.
    since: i64,
}

/// What has happened to the open anomalies of a topic.
#[derive(Default)]
pub(crate) struct AnomalyNews {
    /// Their successive states; empty if they are unchanged.
    pub states: Vec<ResultSet>,
    /// The anomalies that are no longer open because their detector has left the bus.
    pub orphans: ResultSet,
}

impl AnomalyReader {
    pub fn new(participant: &Participant, topic: &str, qos: &Qos) -> Result<Self, AlertError> {
        let reader = participant.reader(topic, qos)?;
        let incident_qos = Qos { partition: qos.partition.clone(), ..Qos::event() };
        let incident_reader = participant
            .reader(&incident_topic(topic), &incident_qos)
            .inspect_err(|error| tracing::warn!(%error, "rules see a score only when its anomaly begins and ends"))
            .ok();
        Ok(Self {
            reader,
            incident_reader,
            incidents: BTreeMap::new(),
            open: OpenAnomalies::default(),
            since: now_ns(),
        })
    }

    /// Replaces the readers. The open anomalies stay, so that no alert ends for this.
    pub fn move_to(&mut self, participant: &Participant) -> Result<(), AlertError> {
        let moved = Self::new(participant, self.reader.topic(), self.reader.qos())?;
        self.reader = moved.reader;
        self.incident_reader = moved.incident_reader;
        self.since = moved.since;
        Ok(())
    }

    pub fn topic(&self) -> &str {
        self.reader.topic()
    }

    /// Returns what has happened since the last call.
    pub fn take(&mut self, participant: &Participant) -> AnomalyNews {
        let mut states = Vec::new();
        let mut has_history = false;
        loop {
            let mut sample = match self.reader.take() {
                Ok(Some(sample)) => sample,
                Ok(None) => break,
                Err(error) => {
                    tracing::warn!(topic = self.topic(), %error, "cannot decode an anomaly");
                    break;
                }
            };
            // Detectors of several sites may report the same point.
            sample.data.point = point_of_key(&sample.info.point, &sample.data.point).into_owned();

            let before_closing = self.open.apply(sample.info.writer, sample.data);
            if sample.info.source_time >= self.since {
                // Rules see each state, so they miss no anomaly that opens and closes between two
                // calls.
                states.extend(before_closing);
                states.push(self.open.result());
            } else {
                has_history = true;
            }
        }

        let has_grown = self.follow_incidents(participant);
        let orphans = self.open.take_orphans(|writer| participant.is_there(writer));
        if !orphans.0.is_empty() || has_history || has_grown {
            states.push(self.open.result());
        }
        if states.is_empty() {
            return AnomalyNews::default();
        }
        AnomalyNews { states, orphans: orphans.result() }
    }

    /// Reads the new incidents. Returns whether the score of an open anomaly has grown.
    fn follow_incidents(&mut self, participant: &Participant) -> bool {
        let Some(reader) = &self.incident_reader else { return false };
        while let Ok(Some(mut sample)) = reader.take() {
            sample.data.point = point_of_key(&sample.info.point, &sample.data.point).into_owned();
            self.incidents.insert((sample.info.writer, sample.data.id.clone()), sample.data);
        }
        // Ongoing incidents are kept, because an incident may arrive before its anomaly.
        self.incidents
            .retain(|(writer, _), incident| incident.ongoing && participant.is_there(writer));

        let mut has_grown = false;
        for incident in self.incidents.values() {
            has_grown |= self.open.raise_score(incident);
        }
        has_grown
    }
}

/// A detector writes its incidents in the namespace of its anomalies.
fn incident_topic(anomaly_topic: &str) -> String {
    match anomaly_topic.rsplit_once('/') {
        Some((namespace, _)) => format!("{namespace}/incident"),
        None => "incident".to_owned(),
    }
}

/// Anomalies that have opened and not closed.
#[derive(Debug, Default)]
struct OpenAnomalies(BTreeMap<AnomalyKey, Anomaly>);

/// Identifies an open anomaly: a detector has one at a time for each machine and topic. `point` and
/// `topic` come first, so that their anomalies are adjacent in a map.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct AnomalyKey {
    point: String,
    topic: String,
    writer: Guid,
    model: String,
    tags: String,
}

impl AnomalyKey {
    fn equals_except_for_tags(&self, other: &Self) -> bool {
        self.point == other.point
            && self.topic == other.topic
            && self.writer == other.writer
            && self.model == other.model
    }
}

/// The tags of an anomaly's machine, which precede the name of each field: `oven=a/celsius`.
fn tags_of(field: &str) -> &str {
    match field.rsplit_once('/') {
        Some((tags, _)) if tags.contains('=') => tags,
        _ => "",
    }
}

impl OpenAnomalies {
    /// Applies a sample. If it closes an anomaly, returns the open set just before, with that
    /// anomaly's final values.
    fn apply(&mut self, writer: Guid, anomaly: Anomaly) -> Option<ResultSet> {
        let key = self.key_of(writer, &anomaly);
        let start = anomaly.start_ns;
        let previous = self.0.insert(key.clone(), anomaly)?;
        if previous.start_ns != start {
            // The end of the previous anomaly was lost, and this one takes its place.
            return None;
        }

        let before_closing = self.result();
        self.0.remove(&key);
        Some(before_closing)
    }

    /// The key under which this anomaly was opened, or else a new one.
    fn key_of(&self, writer: Guid, anomaly: &Anomaly) -> AnomalyKey {
        // The kind of the highest-scoring detector follows the last `/`, and may change.
        let model = anomaly.model.rsplit_once('/').map_or(&*anomaly.model, |(model, _)| model);
        let key = AnomalyKey {
            point: anomaly.point.clone(),
            topic: anomaly.topic.clone(),
            writer,
            model: model.to_owned(),
            tags: anomaly.fields.first().map_or("", |field| tags_of(field)).to_owned(),
        };

        // The tags may differ from those of the opening sample: the leading field may have changed,
        // and a slash in that field's name looks like a part of the tags.
        for (open_key, open) in &self.0 {
            let is_same_anomaly = open.start_ns == anomaly.start_ns
                && open.fields.iter().all(|field| anomaly.fields.contains(field));
            if is_same_anomaly && open_key.equals_except_for_tags(&key) {
                return open_key.clone();
            }
        }
        key
    }

    /// Gives an incident's score to the anomaly of its leading field. Returns whether that is more
    /// than it had.
    fn raise_score(&mut self, incident: &Incident) -> bool {
        let Some(field) = incident.fields.first() else { return false };
        let first = AnomalyKey {
            point: incident.point.clone(),
            topic: field.topic.clone(),
            ..AnomalyKey::default()
        };
        let of_topic = self
            .0
            .range_mut(first..)
            .take_while(|(key, _)| key.point == incident.point && key.topic == field.topic);

        let mut has_grown = false;
        for (key, anomaly) in of_topic {
            // An incident's score is a multiple of the threshold.
            let score = incident.score * anomaly.threshold;
            let is_part = key.tags == tags_of(&field.name) && anomaly.start_ns <= incident.end_ns;
            if is_part && score > anomaly.score {
                anomaly.score = score;
                has_grown = true;
            }
        }
        has_grown
    }

    /// Removes the anomalies whose detector is gone.
    fn take_orphans(&mut self, is_alive: impl Fn(&Guid) -> bool) -> Self {
        Self(self.0.extract_if(.., |key, _| !is_alive(&key.writer)).collect())
    }

    fn result(&self) -> ResultSet {
        ResultSet {
            columns: columns(),
            rows: self.0.iter().map(row).collect(),
            ..ResultSet::default()
        }
    }
}

/// The columns that rules on anomalies see: those in SQL, and the machine's tags.
pub(crate) fn columns() -> Vec<Column> {
    let columns = [
        ("point", ColumnKind::Text),
        ("topic", ColumnKind::Text),
        ("start_ns", ColumnKind::Integer),
        ("end_ns", ColumnKind::Integer),
        ("score", ColumnKind::Number),
        ("threshold", ColumnKind::Number),
        ("fields", ColumnKind::Formatted),
        ("model", ColumnKind::Formatted),
        ("tags", ColumnKind::Text),
    ];
    columns.map(|(name, kind)| Column { name: name.to_owned(), kind }).into()
}

/// Where the anomaly of a finding is. Its chart shows the leading field.
pub(crate) fn place_of(finding: &Finding) -> AlertPlace {
    let [point, tags, table] = ["point", "tags", "topic"]
        .map(|name| finding.labels.get(name).cloned().unwrap_or_default());
    let fields = finding.values.get("fields").and_then(Value::as_str).unwrap_or_default();
    place(&point, &tags, table, fields)
}

/// `fields` are separated by commas, and each has its machine's tags before it.
fn place(point: &str, tags: &str, table: String, fields: &str) -> AlertPlace {
    let prefix = if tags.is_empty() { String::new() } else { format!("{tags}/") };
    let unprefixed = fields.strip_prefix(&prefix).unwrap_or(fields);
    let leading_field = unprefixed.split_terminator(", ").next();

    let mut series = Labels::new();
    for (tag, value) in read_tags(tags).unwrap_or_default() {
        series.insert(tag.into_owned(), value.into_owned());
    }
    if !point.is_empty() {
        series.insert("point".to_owned(), point.to_owned());
    }
    AlertPlace {
        machine: format!("{point} {tags}").trim().to_owned(),
        table,
        fields: leading_field.map(str::to_owned).into_iter().collect(),
        tags: series,
    }
}

/// The values are in the order of [`columns`].
fn row((key, anomaly): (&AnomalyKey, &Anomaly)) -> Vec<Value> {
    vec![
        anomaly.point.clone().into(),
        anomaly.topic.clone().into(),
        anomaly.start_ns.into(),
        anomaly.end_ns.into(),
        anomaly.score.into(),
        anomaly.threshold.into(),
        anomaly.fields.join(", ").into(),
        anomaly.model.clone().into(),
        key.tags.clone().into(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn anomaly(point: &str, start_ns: i64, score: f64, model: &str) -> Anomaly {
        let (point, model) = (point.into(), model.into());
        Anomaly { point, topic: "vibration".into(), start_ns, score, model, ..Anomaly::default() }
    }

    fn points(open: &OpenAnomalies) -> Vec<String> {
        open.result().rows.iter().map(|row| row[0].as_str().unwrap().to_owned()).collect()
    }

    #[test]
    fn machines_of_one_point_fail_and_recover_on_their_own() {
        let mut open = OpenAnomalies::default();
        let mut tags_after = |fields: &[&str]| {
            let fields = fields.iter().map(|it| it.to_string()).collect();
            open.apply(
                Guid::default(),
                Anomaly { fields, ..anomaly("gateway", 10, 2.0, "kilns/pca") },
            );
            Vec::from_iter(open.result().rows.into_iter().filter_map(|mut row| row.pop()))
        };
        assert_eq!(tags_after(&["kiln=1/celsius"]), ["kiln=1"]);
        assert_eq!(tags_after(&["kiln=2/celsius"]), ["kiln=1", "kiln=2"]);
        assert_eq!(tags_after(&["kiln=1/fan/rpm", "kiln=1/celsius"]), ["kiln=2"]);
    }

    #[test]
    fn the_chart_of_an_anomaly_has_its_field_and_its_tags() {
        let tags = "line=2,topic=plant/oven";
        let fields = format!("{tags}/celsius, {tags}/kw");
        let tagged = place("broker", tags, "plant".into(), &fields);
        assert_eq!(tagged.fields, ["celsius"]);
        let series = [("line", "2"), ("point", "broker"), ("topic", "plant/oven")];
        assert_eq!(tagged.tags, series.map(|(tag, value)| (tag.into(), value.into())).into());

        let plain = place("pump1", "", "vibration".into(), "accel.x, accel.y");
        assert_eq!((plain.fields, plain.tags.len()), (vec!["accel.x".to_owned()], 1));
    }

    #[test]
    fn an_anomaly_goes_on_until_its_second_sample() {
        let (mut open, detector) = (OpenAnomalies::default(), Guid::default());
        assert!(open.apply(detector, anomaly("p1", 10, 2.0, "pump/pca")).is_none());
        assert!(open.apply(detector, anomaly("p2", 11, 2.0, "pump/pca")).is_none());
        assert_eq!(points(&open), ["p1", "p2"]);
        let last = open.apply(detector, anomaly("p1", 10, 9.0, "pump/flatline")).unwrap();
        assert_eq!((last.rows.len(), &last.rows[0][4]), (2, &Value::from(9.0)));
        assert_eq!(points(&open), ["p2"]);
        // The end of the last one was lost: a detector has one at a time for each point.
        assert!(open.apply(detector, anomaly("p2", 20, 2.0, "pump/pca")).is_none());
        assert_eq!(points(&open), ["p2"]);
        assert_eq!(points(&open.take_orphans(|_| false)), ["p2"]);
        assert!(points(&open).is_empty());
    }
}
