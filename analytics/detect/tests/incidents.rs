//! Anomalies become incidents, and verdicts change what is reported.
//!
//! An incident groups the anomalies of one point that are close in time. A verdict is an
//! operator's judgement of it. The fixture is a tank whose flow and level are steady but for the
//! faults that a test injects. The detector runs without a trained model.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use crate::common::*;
use tidewire_detect::incident::{Incident, Incidents, Notice, Review, Verdict};
use tidewire_detect::{DetectOptions, RowScan, StateDir, StateError, scan_incidents, scan_rows};
use tidewire_store::{Store, StoreOptions};
use tidewire_types::sensor::{Current, Temperature};

const MINUTE: i64 = 60_000 * MS;

/// The rows of one scan. They are a minute apart, so they cover about a day.
const ROWS_PER_DAY: i64 = 1500;

// The indexes of the tank's fields.
const FLOW: usize = 0;
const LEVEL: usize = 1;

/// An offset that is added to a field in some rows of a day.
struct Fault {
    field: usize,
    rows: Range<i64>,
    offset: f64,
}

/// The event that operators mark as normal in these tests.
const FLUSH: Fault = Fault { field: FLOW, rows: 600..605, offset: 2.0 };

/// Returns a day of one field. The noise is the same every day.
fn values(field: usize, faults: &[Fault]) -> Vec<f64> {
    let mut noise = Noise::new(field as u64 + 7);
    let value = |row: i64| {
        let active =
            faults.iter().filter(|fault| fault.field == field && fault.rows.contains(&row));
        20.0 + 0.1 * noise.draw() + active.map(|fault| fault.offset).sum::<f64>()
    };
    (0..ROWS_PER_DAY).map(value).collect()
}

/// Scans one day of the tank. `incidents` carries the history and verdicts from day to day.
fn scan_tank(day: i64, faults: &[Fault], incidents: &mut Incidents) -> RowScan {
    let points = ["tank".to_owned()];
    let point_index = 0;
    let fields = ["flow".to_owned(), "level".to_owned()];
    let rows: Vec<[f64; 2]> =
        values(FLOW, faults).into_iter().zip(values(LEVEL, faults)).map(Into::into).collect();
    let rows = rows
        .iter()
        .zip(day * ROWS_PER_DAY..)
        .map(|(row, minute)| (point_index, START + minute * MINUTE, &row[..]));
    scan_rows(&points, &fields, rows, &DetectOptions::default(), incidents)
}

/// Returns the incident that began within two rows of this row of its day.
fn incident_at(incidents: &[Incident], row: i64) -> &Incident {
    let found = incidents.iter().find(|incident| {
        let first_row = (incident.start_ns - START) / MINUTE % ROWS_PER_DAY;
        (first_row - row).abs() < 3
    });
    found.unwrap_or_else(|| panic!("none at row {row}: {incidents:#?}"))
}

#[test]
fn findings_close_in_time_are_one_incident_with_ranked_fields() {
    let faults = [
        // The flow deviates first, and the level deviates most.
        Fault { field: FLOW, rows: 600..602, offset: 2.0 },
        Fault { field: LEVEL, rows: 604..616, offset: 8.0 },
        // These are incidents of their own.
        Fault { field: FLOW, rows: 900..905, offset: -5.0 },
        Fault { field: LEVEL, rows: 1200..1212, offset: -20.0 },
    ];

    let found = scan_tank(0, &faults, &mut Incidents::default());

    let both = incident_at(&found.incidents, 600);
    let names: Vec<&str> = both.fields.iter().map(|field| field.name.as_str()).collect();
    assert_eq!(names, ["level", "flow"]);
    assert_eq!(both.first().unwrap().name, "flow");
    assert!((both.fields.iter().map(|field| field.share).sum::<f64>() - 1.0).abs() < 1e-9);
    assert!(!both.ongoing);
    assert!(both.similar.is_none());
    assert!(both.end_ns >= START + 604 * MINUTE);
    assert!(
        found.findings.iter().filter(|finding| finding.incident == both.id).count() >= 2,
        "{found:#?}"
    );

    assert_eq!(incident_at(&found.incidents, 1200).similar.as_ref().unwrap().id, both.id);
    assert_eq!(scan_tank(0, &faults, &mut Incidents::default()), found, "the ids are stable");
}

/// Scans a day with one fault and returns its incident. Checks that the findings are withheld
/// exactly if the incident counts as normal.
fn scan_fault(day: i64, fault: Fault, incidents: &mut Incidents) -> Incident {
    let first_row = fault.rows.start;
    let found = scan_tank(day, &[fault], incidents);
    let incident = incident_at(&found.incidents, first_row);
    let is_reported = found.findings.iter().any(|finding| finding.incident == incident.id);
    assert_eq!(is_reported, incident.verdict != Verdict::Normal);
    incident.clone()
}

#[test]
fn an_incident_like_a_normal_one_is_withheld_and_a_stronger_or_other_one_is_not() {
    let mut incidents = Incidents::default();
    let flush = incident_at(&scan_tank(0, &[FLUSH], &mut incidents).incidents, 600).clone();
    incidents.review(Review::new(&flush, Verdict::Normal, "weekly flush"));

    let alike = scan_fault(1, Fault { field: FLOW, rows: 800..806, offset: 2.1 }, &mut incidents);
    assert_eq!(alike.verdict, Verdict::Normal);
    assert_eq!(alike.similar.unwrap().id, flush.id);

    let unlike = [
        ("stronger", Fault { field: FLOW, rows: 800..805, offset: 6.0 }),
        ("the other way", Fault { field: FLOW, rows: 800..805, offset: -2.0 }),
        ("another field", Fault { field: LEVEL, rows: 800..805, offset: 2.0 }),
    ];
    for (day, (difference, fault)) in (2..).zip(unlike) {
        let incident = scan_fault(day, fault, &mut incidents);
        assert_eq!(incident.verdict, Verdict::Unreviewed, "{difference}");
    }
    assert_eq!(incidents.withheld(), 1);

    // A later verdict replaces the first. Its empty note leaves the old note in place.
    incidents.review(Review::new(incidents.find(&flush.id).unwrap(), Verdict::Acknowledged, ""));
    let again = scan_tank(5, &[Fault { rows: 800..805, ..FLUSH }], &mut incidents);
    assert_eq!(incident_at(&again.incidents, 800).verdict, Verdict::Unreviewed);
    assert_eq!(incidents.find(&flush.id).unwrap().note, "weekly flush");
}

/// Records two pumps. In each, the current jumps at row 600 and the temperature soon after.
fn record_overloaded_pumps(dir: &Path) {
    const AMPERES: usize = 0;
    const CELSIUS: usize = 1;
    let faults = [
        Fault { field: AMPERES, rows: 600..605, offset: 5.0 },
        Fault { field: CELSIUS, rows: 607..612, offset: 5.0 },
    ];

    let store = Store::open(dir, StoreOptions::default()).unwrap();
    let current = register_topic::<Current>(&store, "current");
    let heat = register_topic::<Temperature>(&store, "heat");
    for point in ["pump1", "pump2"] {
        let rows = values(AMPERES, &faults).into_iter().zip(values(CELSIUS, &faults));
        for ((amperes, celsius), row) in rows.zip(0..) {
            let time = START + row * MINUTE;
            let sequence = row as u64 + 1;
            let value = Current { point: point.into(), amperes: amperes as _ };
            store.append(current, &sample(&value, point, time, sequence)).unwrap();
            let value = Temperature { point: point.into(), celsius };
            store.append(heat, &sample(&value, point, time, sequence)).unwrap();
        }
    }
    store.close().unwrap();
}

#[test]
fn an_incident_spans_the_topics_of_one_collection_point() {
    let dir = tempfile::tempdir().unwrap();
    record_overloaded_pumps(dir.path());
    let options = DetectOptions { topics: vec!["*".into()], ..DetectOptions::default() };
    let types = tidewire_types::registry();

    let mut incidents = Incidents::default();
    let mut ids = Vec::new();
    let collect = |notice| {
        if let Notice::Anomaly { incident, .. } = notice {
            ids.push(incident);
        }
    };
    scan_incidents(
        dir.path(),
        &types,
        &options,
        ALL_TIME,
        &Arc::default(),
        &mut incidents,
        collect,
    )
    .unwrap();

    for point in ["pump1", "pump2"] {
        let of_point: Vec<Incident> =
            incidents.history().filter(|incident| incident.point == point).cloned().collect();
        let incident = incident_at(&of_point, 600);
        assert_eq!(incident.fields.len(), 2);
        assert_eq!(incident.first().unwrap().topic, "current");
        assert!(!incident.ongoing);
        // An anomaly opens and closes on each of the two topics.
        assert!(ids.iter().filter(|id| **id == incident.id).count() >= 4);
    }
}

#[test]
fn verdicts_survive_damage_to_the_rest_of_the_state() {
    let dir = tempfile::tempdir().unwrap();
    assert!(matches!(StateDir::open(dir.path()), Err(StateError::Missing { .. })));
    let state = StateDir::lock(dir.path()).unwrap();
    assert!(matches!(StateDir::lock(dir.path()), Err(StateError::InUse { .. })));

    let found = scan_tank(0, &[FLUSH], &mut Incidents::default());
    let flush = incident_at(&found.incidents, 600);

    // Both files are truncated before the operator adds a verdict.
    std::fs::write(dir.path().join("incidents.json"), "[{").unwrap();
    std::fs::write(dir.path().join("reviews.jsonl"), "{\"id\":\"cut sho").unwrap();
    let operator = StateDir::open(dir.path()).unwrap();
    operator.add_review(&Review::new(flush, Verdict::Normal, "flush")).unwrap();

    let mut incidents = state.incidents().unwrap();
    assert_eq!(
        incidents.all().map(|incident| incident.note.as_str()).collect::<Vec<_>>(),
        ["flush"]
    );
    let next = scan_tank(1, &[Fault { rows: 700..705, ..FLUSH }], &mut incidents);
    assert_eq!(incident_at(&next.incidents, 700).verdict, Verdict::Normal);
}

#[test]
fn what_goes_on_of_an_incident_that_is_marked_as_normal_is_learned() {
    const NEW_PUMP: Fault = Fault { field: FLOW, rows: 600..ROWS_PER_DAY, offset: 5.0 };
    const LEAK: Fault = Fault { field: LEVEL, rows: 1200..1300, offset: -5.0 };
    let unmarked = scan_tank(0, &[NEW_PUMP], &mut Incidents::default());
    let mut seen = incident_at(&unmarked.incidents, 600).clone();
    assert_eq!(seen.end_ns, START + (ROWS_PER_DAY - 1) * MINUTE, "it lasts to the end");

    // The operator has marked it while it was going on.
    seen.end_ns = START + 800 * MINUTE;
    let review = Review::new(&seen, Verdict::Normal, "a larger pump");
    let found = scan_tank(0, &[NEW_PUMP, LEAK], &mut Incidents::new(Vec::new(), vec![review]));

    assert!(incident_at(&found.incidents, 600).end_ns < START + 900 * MINUTE, "{found:#?}");
    let leak = incident_at(&found.incidents, 1200);
    assert_eq!((&*leak.fields[0].name, leak.verdict), ("level", Verdict::Unreviewed));
}
