//! Tests of the model of relations on a wheeled robot, with ten rows a second.

use std::ops::Range;

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_models::FitOptions;
use tidewire_models::relations::{Pose, Relations, Subject, TimedRow};
use tidewire_novelty::{Finding, Kind, TICK_NS};

use crate::relations::{ALARMS_PER_DAY, fleet_of_one};

const HEALTHY: Range<i64> = 0..0;

/// Simulates the commanded speed, the speed, the place, and the sine of the heading. The robot stands
/// for 4 s of every 20, and is 30 % too slow in the `slipping` rows.
fn drive(rows: Range<i64>, slipping: Range<i64>) -> Vec<TimedRow> {
    let mut random = StdRng::seed_from_u64(rows.start as u64);
    let (mut commanded, mut place, mut heading) = (0.0, 0.0, 0.0f64);
    let rows = rows.map(|row| {
        if row % 20 == 0 {
            commanded = if row % 200 < 160 { random.random_range(0.4..1.0) } else { 0.0 };
        }
        let grip = if slipping.contains(&row) { 0.7 } else { 1.0 };
        let speed: f64 = grip * commanded + random.random_range(-0.01..0.01);
        heading += speed * random.random_range(0.0..0.002);
        place += 0.1 * speed * heading.cos();
        (row * TICK_NS, vec![commanded, speed, place, heading.sin()])
    });
    rows.collect()
}

fn trained() -> Relations {
    let mut subject = Subject::default();
    subject.set_pose(Pose { place: vec![2], orientation: vec![3] });
    let fleet = fleet_of_one("base", drive(0..2000, HEALTHY));
    let options = FitOptions { epochs: 5, ..FitOptions::default() };
    Relations::fit_subject(subject, &fleet, None, &options, &mut |_| {}).unwrap()
}

fn states(model: &Relations, rows: &[TimedRow]) -> Vec<Finding> {
    let mut found = model.scan("base", rows, ALARMS_PER_DAY).unwrap();
    found.retain(|finding| finding.kind == Kind::State);
    found
}

#[test]
fn a_longer_route_than_in_training_is_no_fault() {
    let model = trained();
    assert!(model.explained(1).is_some());
    assert_eq!([model.explained(2), model.explained(3)], [None, None]);
    assert_eq!(states(&model, &drive(10_000..18_000, HEALTHY)), []);
}

#[test]
fn a_slip_is_one_finding_although_it_does_not_show_at_the_stops() {
    let found = states(&trained(), &drive(10_000..13_000, 11_000..11_950));
    let covers_slip = |finding: &Finding| {
        finding.start <= 11_010 * TICK_NS && (11_940..12_000).contains(&(finding.end / TICK_NS))
    };
    assert!(found.iter().any(covers_slip), "{found:?}");
}
