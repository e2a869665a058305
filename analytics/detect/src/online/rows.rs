//! Detection without a model in rows that are in memory, such as those of a CSV file.
//!
//! Each collection point is one series. As for a topic, the detector's *findings* are merged into
//! anomalies, and those into incidents. Unlike for a topic, the single findings are returned too.

use std::collections::{BTreeMap, HashMap};

use tidewire_novelty::Finding;

use super::anomalies::SeriesAnomalies;
use super::context::SeriesContext;
use super::series::SeriesDetector;
use crate::DetectOptions;
use crate::event::{Detection, Phase};
use crate::incident::{Evidence, Incident, Incidents, Notice};

/// A finding in the rows of one collection point.
#[derive(Clone, Debug, PartialEq)]
pub struct RowFinding {
    /// The index of the collection point.
    pub point: usize,
    pub finding: Finding,
    /// The id of its incident.
    pub incident: String,
}

/// The result of [`scan_rows`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RowScan {
    /// The findings, without those that are like an incident marked as normal.
    pub findings: Vec<RowFinding>,
    /// The incidents, in the order of their starts.
    pub incidents: Vec<Incident>,
}

/// Scans rows, each with the index of its collection point in `points`, its time and a value for
/// each of `fields`. The rows of a collection point must be in order of time.
pub fn scan_rows<'a>(
    points: &[String],
    fields: &[String],
    rows: impl IntoIterator<Item = (usize, i64, &'a [f64])>,
    options: &DetectOptions,
    incidents: &mut Incidents,
) -> RowScan {
    let cool_down = options.events.cool_down_ns();
    let context = |point: usize| SeriesContext {
        topic: "",
        point: &points[point],
        group: "",
        fields,
        extractor: None,
        model: None,
        false_alarms: options.false_alarms,
        cool_down,
    };
    let mut detectors: Vec<_> = (0..points.len())
        .map(|point| SeriesDetector::new(&context(point), i64::MIN).keep_findings())
        .collect();
    let mut collector = IncidentCollector {
        tracker: incidents,
        cool_down,
        incident_ids: HashMap::new(),
        latest: BTreeMap::new(),
    };

    let mut detections = Vec::new();
    for (point, time, values) in rows {
        let detector = &mut detectors[point];
        // A row's own time stands in for the time of its arrival.
        detector.push(&context(point), time, values, time, &mut detections);
        if !detections.is_empty() {
            collector.add(&mut detections, detector.anomalies());
            collector.advance(time);
        }
        if detector.anomalies().open().is_some() {
            for (anomaly, seen) in collector.tracker.accepted() {
                if anomaly.point == points[point] {
                    detector.accept(anomaly, seen);
                }
            }
        }
    }
    for (point, detector) in detectors.iter_mut().enumerate() {
        detector.finish(&context(point), detector.last_time(), &mut detections);
        collector.add(&mut detections, detector.anomalies());
        collector.advance(i64::MAX);
    }
    collector.into_scan(points, &mut detectors)
}

/// Passes detections to the tracker of incidents, and keeps what that reports.
struct IncidentCollector<'a> {
    tracker: &'a mut Incidents,
    cool_down: i64,
    /// The incident of each reported anomaly, by the anomaly's collection point and start.
    incident_ids: HashMap<(String, i64), String>,
    /// The last report of each incident, by id.
    latest: BTreeMap<String, Incident>,
}

impl IncidentCollector<'_> {
    /// Drains the detections of one series into their incidents.
    fn add(&mut self, detections: &mut Vec<Detection>, details: &SeriesAnomalies) {
        for detection in detections.drain(..) {
            let anomaly = &detection.anomaly;
            let near = details.near(anomaly).cloned();
            let fallback = Evidence::of(anomaly);
            let evidence = details.evidence(anomaly).unwrap_or(&fallback);
            self.tracker.advance(|_, _| detection.noticed);
            self.tracker.add(detection, near, evidence, self.cool_down);
        }
    }

    /// Ends the incidents that are over at `time`, and takes the tracker's reports.
    fn advance(&mut self, time: i64) {
        self.tracker.advance(|_, _| time);
        for notice in self.tracker.take_notices() {
            match notice {
                Notice::Anomaly { detection, incident, .. } => {
                    let Detection { phase, anomaly, .. } = detection;
                    if phase == Phase::Closed {
                        self.incident_ids.insert((anomaly.point, anomaly.start_ns), incident);
                    }
                }
                Notice::Incident(incident) => {
                    self.latest.insert(incident.id.clone(), incident);
                }
            }
        }
    }

    fn into_scan(self, points: &[String], detectors: &mut [SeriesDetector]) -> RowScan {
        let mut findings = Vec::new();
        for (point, detector) in detectors.iter_mut().enumerate() {
            for (anomaly_start, finding) in detector.take_findings() {
                // An anomaly that is like a normal incident was never reported.
                if let Some(id) = self.incident_ids.get(&(points[point].clone(), anomaly_start)) {
                    findings.push(RowFinding { point, finding, incident: id.clone() });
                }
            }
        }

        let mut incidents: Vec<Incident> = self.latest.into_values().collect();
        incidents.sort_by_key(|incident| incident.start_ns);
        RowScan { findings, incidents }
    }
}
