//! Anomalies become incidents, and verdicts change what is reported.

use std::sync::Arc;

use crate::common::*;
use tidewire_detect::incident::{Incident, Incidents, Notice, Review, Verdict};
use tidewire_detect::{DetectOptions, RowScan, StateDir, StateError, scan_incidents, scan_rows};
use tidewire_store::{Store, StoreOptions};
use tidewire_types::sensor::{Current, Temperature};

const MINUTE: i64 = 60_000 * MS;

/// A field, its first faulty row, the number of such rows, and their offset.
type Fault = (usize, usize, usize, f64);

fn values(field: usize, faults: &[Fault]) -> Vec<f64> {
    let mut noise = Noise::new(field as u64 + 7);
    let value = |row: usize| {
        let hits = |it: &&Fault| it.0 == field && (it.1..it.1 + it.2).contains(&row);
        20.0 + 0.1 * noise.draw() + faults.iter().filter(hits).map(|it| it.3).sum::<f64>()
    };
    (0..1500).map(value).collect()
}

/// Scans a file of the fields `flow` and `level` that begins on this day.
fn scan(day: i64, faults: &[Fault], incidents: &mut Incidents) -> RowScan {
    let rows: Vec<[f64; 2]> =
        values(0, faults).into_iter().zip(values(1, faults)).map(Into::into).collect();
    let rows = rows.iter().zip(day * 1500..).map(|(row, at)| (0, START + at * MINUTE, &row[..]));
    let (points, fields) = (["tank".to_owned()], ["flow".to_owned(), "level".to_owned()]);
    scan_rows(&points, &fields, rows, &DetectOptions::default(), incidents)
}

/// The incident that began at this row.
fn at(incidents: &[Incident], row: i64) -> &Incident {
    let found = incidents.iter().find(|it| ((it.start_ns - START) / MINUTE % 1500 - row).abs() < 3);
    found.unwrap_or_else(|| panic!("none at row {row}: {incidents:#?}"))
}

#[test]
fn findings_close_in_time_are_one_incident_with_ranked_fields() {
    let faults = [(0, 600, 2, 2.0), (1, 604, 12, 8.0), (0, 900, 5, -5.0), (1, 1200, 12, -20.0)];
    let found = scan(0, &faults, &mut Incidents::default());
    let both = at(&found.incidents, 600);
    let names: Vec<&str> = both.fields.iter().map(|it| it.name.as_str()).collect();
    assert_eq!((names, both.first().unwrap().name.as_str()), (vec!["level", "flow"], "flow"));
    assert!((both.fields.iter().map(|it| it.share).sum::<f64>() - 1.0).abs() < 1e-9);
    assert!(!both.ongoing && both.similar.is_none() && both.end_ns >= START + 604 * MINUTE);
    assert!(found.findings.iter().filter(|it| it.incident == both.id).count() >= 2, "{found:#?}");
    assert_eq!(at(&found.incidents, 1200).similar.as_ref().unwrap().id, both.id);
    assert_eq!(scan(0, &faults, &mut Incidents::default()), found, "the ids are stable");
}

#[test]
fn an_incident_like_a_normal_one_is_withheld_and_a_stronger_or_other_one_is_not() {
    let mut incidents = Incidents::default();
    let flush = at(&scan(0, &[(0, 600, 5, 2.0)], &mut incidents).incidents, 600).clone();
    incidents.review(Review::new(&flush, Verdict::Normal, "weekly flush"));
    let mut verdict = |day, fault: Fault| {
        let found = scan(day, &[fault], &mut incidents);
        let incident = at(&found.incidents, 800);
        let is_reported = found.findings.iter().any(|it| it.incident == incident.id);
        assert_eq!(is_reported, incident.verdict != Verdict::Normal);
        (incident.verdict, incident.similar.clone().map(|it| it.id))
    };
    assert_eq!(verdict(1, (0, 800, 6, 2.1)), (Verdict::Normal, Some(flush.id.clone())));
    assert_eq!(verdict(2, (0, 800, 5, 6.0)).0, Verdict::Unreviewed, "stronger");
    assert_eq!(verdict(3, (0, 800, 5, -2.0)).0, Verdict::Unreviewed, "the other way");
    assert_eq!(verdict(4, (1, 800, 5, 2.0)).0, Verdict::Unreviewed, "another field");
    assert_eq!(incidents.withheld(), 1);

    incidents.review(Review::new(incidents.find(&flush.id).unwrap(), Verdict::Acknowledged, ""));
    let again = scan(5, &[(0, 800, 5, 2.0)], &mut incidents);
    assert_eq!(at(&again.incidents, 800).verdict, Verdict::Unreviewed);
    assert_eq!(incidents.find(&flush.id).unwrap().note, "weekly flush");
}

#[test]
fn an_incident_spans_the_topics_of_one_collection_point() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let (current, heat) =
        (topic::<Current>(&store, "current"), topic::<Temperature>(&store, "heat"));
    let faults = [(0, 600, 5, 5.0), (1, 607, 5, 5.0)];
    for point in ["pump1", "pump2"] {
        let rows = values(0, &faults).into_iter().zip(values(1, &faults));
        for ((amperes, celsius), at) in rows.zip(0..) {
            let (time, sequence) = (START + at * MINUTE, at as u64 + 1);
            let value = Current { point: point.into(), amperes: amperes as _ };
            store.append(current, &sample(&value, point, time, sequence)).unwrap();
            let value = Temperature { point: point.into(), celsius };
            store.append(heat, &sample(&value, point, time, sequence)).unwrap();
        }
    }
    store.close().unwrap();
    let options = DetectOptions { topics: vec!["*".into()], ..DetectOptions::default() };
    let (types, mut incidents, mut ids) =
        (tidewire_types::registry(), Incidents::default(), Vec::new());
    let collect = |notice| {
        if let Notice::Anomaly { incident, .. } = notice {
            ids.push(incident);
        }
    };
    scan_incidents(
        dir.path(),
        &types,
        &options,
        (None, None),
        &Arc::default(),
        &mut incidents,
        collect,
    )
    .unwrap();
    for point in ["pump1", "pump2"] {
        let own: Vec<Incident> =
            incidents.history().filter(|it| it.point == point).cloned().collect();
        let incident = at(&own, 600);
        assert_eq!(
            (incident.fields.len(), incident.first().unwrap().topic.as_str()),
            (2, "current")
        );
        assert!(!incident.ongoing && ids.iter().filter(|id| **id == incident.id).count() >= 4);
    }
}

#[test]
fn verdicts_survive_damage_to_the_rest_of_the_state() {
    let dir = tempfile::tempdir().unwrap();
    assert!(matches!(StateDir::open(dir.path()), Err(StateError::Missing { .. })));
    let state = StateDir::lock(dir.path()).unwrap();
    assert!(matches!(StateDir::lock(dir.path()), Err(StateError::InUse { .. })));
    let found = scan(0, &[(0, 600, 5, 2.0)], &mut Incidents::default());
    let flush = at(&found.incidents, 600);

    std::fs::write(dir.path().join("incidents.json"), "[{").unwrap();
    std::fs::write(dir.path().join("reviews.jsonl"), "{\"id\":\"cut sho").unwrap();
    let operator = StateDir::open(dir.path()).unwrap();
    operator.add_review(&Review::new(flush, Verdict::Normal, "flush")).unwrap();
    let mut incidents = state.incidents().unwrap();
    assert_eq!(incidents.all().map(|it| it.note.as_str()).collect::<Vec<_>>(), ["flush"]);
    let next = scan(1, &[(0, 700, 5, 2.0)], &mut incidents);
    assert_eq!(at(&next.incidents, 700).verdict, Verdict::Normal);
}
