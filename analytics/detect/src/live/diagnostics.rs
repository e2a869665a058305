//! Publishes anomalies as `diagnostic_msgs/msg/DiagnosticArray`, which every ROS 2 node can read.
//!
//! Each collection point and topic has one *status*. It is WARN or ERROR while any of its anomalies
//! is open. It is published when one opens, every second while one lasts, and when the last one closes.
//!
//! A *site* is a robot or plant whose topics a bridge brings here. The anomalies of another site go
//! to that site's namespace, so that the bridge can send them to that site alone. A message that a
//! writer refuses is not retried.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tidewire_bus::origin::in_namespace;
use tidewire_bus::{Participant, RawTopic, RawWriter, now_ns};
use tidewire_idl::{Codec, Encoding, Guid, TypeHandle};
use tidewire_qos::names::ros_topic;
use tidewire_qos::{History, Qos, Reliability};
use tidewire_types::event::Anomaly;
use tidewire_types::ros::type_hash;

use crate::discovery::DIAGNOSTICS_TYPE;
use crate::event::{Detection, Phase};
use crate::incident::Incident;

/// The topic for the collection points of the detector's own site.
pub(super) const TOPIC: &str = "rt/diagnostics";

/// An anomaly that reaches this multiple of its threshold is an error rather than a warning.
/// False alarms seldom score as high.
const ERROR_RATIO: f64 = 2.0;

/// REP 107 asks for a status every second, and an aggregator calls one STALE after five without.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

/// Messages that a writer can send again to a reader that has missed them.
const HISTORY_DEPTH: u32 = 256;

/// How long a detector that stops waits for each topic's readers to confirm its last messages.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(250);

const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// Stands for the detector's own site.
const LOCAL_SITE: &str = "";

/// The values of `DiagnosticStatus.level`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DiagnosticLevel {
    Ok = 0,
    Warn = 1,
    Error = 2,
    Stale = 3,
}

/// The open anomalies of one collection point and topic, which share one status.
struct PointStatus {
    site: String,
    /// They are in the order in which they opened, and the last one describes the status.
    anomalies: Vec<OpenAnomaly>,
    level: DiagnosticLevel,
    /// When it is published again. It is due at once after an anomaly has opened.
    due: Instant,
}

struct OpenAnomaly {
    anomaly: Anomaly,
    incident: String,
}

/// What a search for sites depends on. While it stays the same, another search finds nothing new.
#[derive(PartialEq)]
struct SiteSearch {
    discovery_changes: u64,
    inputs: usize,
}

pub(super) struct Diagnostics {
    participant: Participant,
    ty: TypeHandle,
    codec: Codec,
    /// The writer for each site. One that the bus has refused is `None`, so that the warning is not
    /// repeated.
    writers: BTreeMap<String, Option<RawWriter>>,
    /// The statuses with open anomalies, by collection point and topic.
    open: HashMap<(String, String), PointStatus>,
    last_search: Option<SiteSearch>,
    is_stopping: bool,
    is_failing: bool,
}

impl Diagnostics {
    /// Returns `None` if the built-in types lack the message.
    pub fn new(participant: &Participant) -> Option<Self> {
        // A registry with the user's types may have another definition under this name.
        let ty = tidewire_types::registry().get(DIAGNOSTICS_TYPE)?;
        let mut diagnostics = Self {
            participant: participant.clone(),
            codec: Codec::new(&ty).ok()?,
            ty,
            writers: BTreeMap::new(),
            open: HashMap::new(),
            last_search: None,
            is_stopping: false,
            is_failing: false,
        };
        diagnostics.add_site(LOCAL_SITE);
        Some(diagnostics)
    }

    /// Creates a writer for each site that writes to one of the inputs. Its readers then have
    /// discovered it before the first anomaly.
    pub fn find_sites(&mut self, inputs: &[&str]) {
        let search = Some(SiteSearch {
            discovery_changes: self.participant.changes(),
            inputs: inputs.len(),
        });
        if search == self.last_search {
            return;
        }
        self.last_search = search;

        let mut topics = self.participant.topics();
        topics.retain(|topic| inputs.contains(&topic.name.as_str()));
        let writers = topics.iter().flat_map(|topic| &topic.writers);
        for writer in writers {
            if let Some(origin) = self.participant.origin_of(&writer.guid) {
                self.add_site(&origin.site);
            }
        }
    }

    fn add_site(&mut self, site: &str) {
        if self.writers.contains_key(site) {
            return;
        }

        let topic = if site == LOCAL_SITE { TOPIC.to_owned() } else { in_namespace(site, TOPIC) };
        let qos = self.writer_qos();
        let raw = RawTopic::new(&topic, DIAGNOSTICS_TYPE, false);
        let writer = self.participant.raw_writer_of(&raw, &self.ty, &qos);
        match &writer {
            Ok(_) => tracing::info!(topic, "publishing diagnostics"),
            Err(error) => tracing::warn!(topic, %error, "diagnostics are not published"),
        }
        self.writers.insert(site.to_owned(), writer.ok());
    }

    fn writer_qos(&self) -> Qos {
        // A reader with a full queue must not block detection.
        let reliability = Reliability::Reliable { max_blocking_time: tidewire_qos::Duration::ZERO };
        let history = History::KeepLast(HISTORY_DEPTH);
        let mut qos = Qos { reliability, history, ..Qos::reliable() };
        if self.participant.announces_data()
            && let Some(hash) = type_hash(&self.ty)
        {
            qos.set_ros_type_hash(&hash);
        }
        qos
    }

    /// The site of a collection point whose last sample came from `writer`.
    fn site_of(&self, point: &str, writer: Option<Guid>) -> String {
        if let Some(writer) = writer {
            if let Some(origin) = self.participant.origin_of(&writer) {
                return origin.site.clone();
            }
            if self.participant.is_there(&writer) {
                return LOCAL_SITE.to_owned();
            }
        }
        // The writer has left, or the samples came from the recording. A bridged point begins with
        // its site, as in `robot2/base`.
        match point.split('/').next() {
            Some(site) if self.writers.contains_key(site) => site.to_owned(),
            _ => LOCAL_SITE.to_owned(),
        }
    }

    /// Publishes the status of the anomaly's collection point and topic. `writer` wrote its
    /// samples.
    pub fn publish(&mut self, detection: &Detection, incident: &str, writer: Option<Guid>) {
        match detection.phase {
            Phase::Opened => self.open(&detection.anomaly, incident, writer),
            Phase::Closed => self.close(&detection.anomaly, incident),
        }
    }

    /// Raises the scores and levels of the statuses of an incident that has grown.
    pub fn follow(&mut self, incident: &Incident) {
        for status in self.open.values_mut() {
            for open in status.anomalies.iter_mut().filter(|open| open.incident == incident.id) {
                let anomaly = &mut open.anomaly;
                let fields = incident.fields.iter().filter(|field| field.topic == anomaly.topic);
                let ratio = fields.map(|field| field.score).fold(0.0, f64::max);
                anomaly.score = anomaly.score.max(ratio * anomaly.threshold);
                if ratio >= ERROR_RATIO && status.level == DiagnosticLevel::Warn {
                    status.level = DiagnosticLevel::Error;
                    status.due = Instant::now();
                }
            }
        }
    }

    /// Publishes OK for the topics of an incident from before a restart, unless they are anomalous.
    /// Their last status may be an ERROR or STALE.
    pub fn end_left_over(&mut self, incident: &Incident) {
        let site = self.site_of(&incident.point, None);
        for topic in BTreeSet::from_iter(incident.fields.iter().map(|field| &field.topic)) {
            let fields = incident.fields.iter().filter(|field| field.topic == *topic);
            let anomaly = Anomaly {
                point: incident.point.clone(),
                topic: topic.clone(),
                start_ns: incident.start_ns,
                end_ns: incident.end_ns,
                score: incident.score,
                threshold: 1.0,
                fields: fields.map(|field| field.name.clone()).collect(),
                model: String::new(),
            };
            if !self.open.contains_key(&status_key(&anomaly)) {
                self.write_or_warn(&site, status_json(&anomaly, DiagnosticLevel::Ok, &incident.id));
            }
        }
    }

    /// Repeats the statuses of open anomalies, as far as that is due.
    pub fn publish_due(&mut self) {
        let now = Instant::now();
        let mut due = Vec::new();
        for status in self.open.values_mut().filter(|status| status.due <= now) {
            status.due = now + REPEAT_INTERVAL;
            let Some(OpenAnomaly { anomaly, incident }) = status.anomalies.last() else { continue };
            due.push((status.site.clone(), status_json(anomaly, status.level, incident)));
        }
        for (site, status) in due {
            self.write_or_warn(&site, status);
        }
    }

    /// Adds an anomaly to its status. An ERROR stays until the last one closes.
    fn open(&mut self, anomaly: &Anomaly, incident: &str, writer: Option<Guid>) {
        let site = self.site_of(&anomaly.point, writer);
        let due = Instant::now();
        let first = PointStatus { site, anomalies: Vec::new(), level: DiagnosticLevel::Warn, due };
        let status = self.open.entry(status_key(anomaly)).or_insert(first);
        status.anomalies.push(OpenAnomaly { anomaly: anomaly.clone(), incident: incident.into() });
        status.due = due;
        if anomaly.score >= ERROR_RATIO * anomaly.threshold {
            status.level = DiagnosticLevel::Error;
        }
        self.publish_due();
    }

    /// Takes an anomaly out of its status. If it was the last, publishes the final level.
    fn close(&mut self, anomaly: &Anomaly, incident: &str) {
        let Entry::Occupied(mut status) = self.open.entry(status_key(anomaly)) else { return };
        let open = &mut status.get_mut().anomalies;
        // An anomaly may have been dated back since it opened, so the nearest start counts.
        let distance = |OpenAnomaly { anomaly: opened, .. }: &OpenAnomaly| {
            (opened.model != anomaly.model, opened.start_ns.abs_diff(anomaly.start_ns))
        };
        if let Some(index) = (0..open.len()).min_by_key(|index| distance(&open[*index])) {
            open.remove(index);
        }
        // Another model, or another instance, is still anomalous.
        if !open.is_empty() {
            return;
        }

        let site = status.remove().site;
        let level = if self.is_stopping { DiagnosticLevel::Stale } else { DiagnosticLevel::Ok };
        self.write_or_warn(&site, status_json(anomaly, level, incident));
    }

    /// A series of failures is reported once, since statuses are repeated.
    fn write_or_warn(&mut self, site: &str, status: Value) {
        let outcome = self.write(site, status);
        if let Err(error) = &outcome
            && !self.is_failing
        {
            tracing::warn!(site, %error, "diagnostic not published");
        }
        self.is_failing = outcome.is_err();
    }

    fn write(&mut self, site: &str, status: Value) -> Result<(), Box<dyn std::error::Error>> {
        self.add_site(site);
        let Some(Some(writer)) = self.writers.get(site) else { return Ok(()) };

        let now = now_ns();
        let stamp = json!({ "sec": now / NANOS_PER_SECOND, "nanosec": now % NANOS_PER_SECOND });
        let message = json!({ "header": { "stamp": stamp }, "status": [status] });
        let payload = self.codec.encode(&self.codec.value_from_json(&message)?, Encoding::XCDR1)?;
        Ok(writer.write(&payload, now, None)?)
    }

    /// The anomalies that close from now on have not ended: their status becomes STALE, not OK.
    pub fn begin_stop(&mut self) {
        self.is_stopping = true;
    }

    /// Gives the last messages time to arrive.
    pub fn flush(&self) {
        for writer in self.writers.values().flatten().filter(|writer| writer.written() > 0) {
            writer.wait_for_acknowledgments(FLUSH_TIMEOUT);
        }
    }
}

fn status_key(anomaly: &Anomaly) -> (String, String) {
    (anomaly.point.clone(), anomaly.topic.clone())
}

/// A `DiagnosticStatus` in its JSON form.
fn status_json(anomaly: &Anomaly, level: DiagnosticLevel, incident: &str) -> Value {
    let topic = ros_topic(&anomaly.topic).unwrap_or(&anomaly.topic);
    let fields = anomaly.fields.join(", ");
    let subject = format!("anomaly in {fields} of {topic}");
    let message = match level {
        DiagnosticLevel::Ok => format!("the {subject} is over"),
        DiagnosticLevel::Stale => format!("the detector has stopped during an {subject}"),
        DiagnosticLevel::Warn | DiagnosticLevel::Error => subject,
    };

    let mut values = vec![
        ("topic", topic.to_owned()),
        ("fields", fields),
        ("score", format!("{:.3}", anomaly.score)),
        ("threshold", format!("{:.3}", anomaly.threshold)),
        ("model", anomaly.model.clone()),
        ("incident", incident.to_owned()),
        ("start", seconds(anomaly.start_ns)),
    ];
    if level == DiagnosticLevel::Ok {
        values.push(("end", seconds(anomaly.end_ns)));
    }

    let values = values.iter().map(|(key, value)| json!({ "key": key, "value": value }));
    json!({
        "level": level as u8,
        // Aggregators keep one status for each name.
        "name": format!("tidewire: {topic} of {}", anomaly.point),
        "message": message,
        "hardware_id": anomaly.point,
        "values": values.collect::<Vec<_>>(),
    })
}

/// A time as ROS 2 logs it: seconds since the Unix epoch, with nine decimals.
fn seconds(time_ns: i64) -> String {
    let sign = if time_ns < 0 { "-" } else { "" };
    let whole = (time_ns / NANOS_PER_SECOND).abs();
    let fraction = (time_ns % NANOS_PER_SECOND).abs();
    format!("{sign}{whole}.{fraction:09}")
}
