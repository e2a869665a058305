//! Detection without a model in rows that are in memory, such as those of a CSV file.

use std::collections::{BTreeMap, HashMap};

use tidewire_novelty::Finding;

use super::series::{Context, Series};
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
    /// Without those that are like an incident marked as normal.
    pub findings: Vec<RowFinding>,
    /// By start time.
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
    let context = |at: usize| Context {
        topic: "",
        point: &points[at],
        group: "",
        fields,
        extractor: None,
        model: None,
        alarms: options.false_alarms,
        cool_down,
    };
    let new = |at| Series::new(&context(at), i64::MIN).keep_findings();
    let mut all: Vec<Series> = (0..points.len()).map(new).collect();
    // The incident of each reported anomaly, by collection point and start.
    let (mut reported, mut latest) = (HashMap::new(), BTreeMap::new());
    let mut out = Vec::new();
    let mut report = |series: &Series, out: &mut Vec<Detection>, time: i64| {
        for detection in out.drain(..) {
            let (anomaly, noticed) = (detection.anomaly.clone(), detection.noticed);
            let fallback = Evidence::of(&anomaly);
            let evidence = series.evidence(&anomaly).unwrap_or(&fallback);
            incidents.advance(|_| noticed);
            incidents.add(detection, series.near(&anomaly).cloned(), evidence, cool_down);
        }
        incidents.advance(|_| time);
        for notice in incidents.notices() {
            match notice {
                Notice::Anomaly {
                    detection: Detection { phase, anomaly, .. }, incident, ..
                } => {
                    if phase == Phase::Closed {
                        reported.insert((anomaly.point, anomaly.start_ns), incident);
                    }
                }
                Notice::Incident(incident) => drop(latest.insert(incident.id.clone(), incident)),
            }
        }
    };
    for (point, time, values) in rows {
        all[point].push(&context(point), (time, values), time, &mut out);
        if !out.is_empty() {
            report(&all[point], &mut out, time);
        }
    }
    for (point, series) in all.iter_mut().enumerate() {
        series.finish(&context(point), series.last(), &mut out);
        report(series, &mut out, i64::MAX);
    }

    let mut scan = RowScan { findings: Vec::new(), incidents: latest.into_values().collect() };
    scan.incidents.sort_by_key(|incident| incident.start_ns);
    for (point, series) in all.iter_mut().enumerate() {
        scan.findings.extend(series.take_findings().into_iter().filter_map(|(start, finding)| {
            let incident = reported.get(&(points[point].clone(), start))?.clone();
            Some(RowFinding { point, finding, incident })
        }));
    }
    scan
}
