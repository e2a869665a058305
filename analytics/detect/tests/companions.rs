//! Tests of a model that reads two topics of a machine: its `current`, and the speed that is
//! `commanded` of it.
//!
//! The current follows the command with a lag. A dragging brake adds a current that any higher speed
//! would explain, so only both topics together show it.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::common::*;
use tidewire_detect::{
    DetectOptions, DetectStats, Detection, Engine, Phase, TrainError, TrainOptions,
    learn_relations_with, scan,
};
use tidewire_idl::Sample;
use tidewire_store::{Store, StoreOptions};
use tidewire_types::sensor::{Current, Temperature};

const ROWS: usize = 3000;
const DRAGGING_ROWS: std::ops::Range<usize> = 2000..2200;
const ROW_NS: i64 = 100 * MS;

/// The samples of the current and of the command. A command is sent only when it changes.
fn machine(point: &str, commander: &str, seed: u64, drag: f64) -> [Vec<Sample>; 2] {
    let mut noise = Noise::new(seed);
    let (mut commanded, mut speed) = (0.0, 0.0);
    let mut topics = [Vec::new(), Vec::new()];
    for row in 0..ROWS {
        let time = START + row as i64 * ROW_NS;
        if row % 37 == 0 {
            commanded = 10.0 + 3.0 * noise.draw();
            let command = Temperature { point: commander.into(), celsius: commanded };
            topics[1].push(sample(&command, commander, time, row as u64 / 37 + 1));
        }
        speed += (commanded - speed) / 8.0;
        let extra = if DRAGGING_ROWS.contains(&row) { drag } else { 0.0 };
        let amperes = speed + extra + 0.05 * noise.draw();
        let current = Current { point: point.into(), amperes };
        topics[0].push(sample(&current, point, time, row as u64 + 1));
    }
    topics
}

fn record_machines(dir: &Path, machines: &[[Vec<Sample>; 2]]) {
    let store = Store::open(dir, StoreOptions::default()).unwrap();
    let ids = [
        register_topic::<Current>(&store, "current"),
        register_topic::<Temperature>(&store, "commanded"),
    ];
    for (id, samples) in machines.iter().flat_map(|topics| ids.into_iter().zip(topics)) {
        samples.iter().for_each(|sample| _ = store.append(id, sample).unwrap());
    }
    store.close().unwrap();
}

fn learn(
    dir: &Path,
    machines: &[[Vec<Sample>; 2]],
    companions: &[&str],
) -> Result<PathBuf, Box<TrainError>> {
    let history = tempfile::tempdir().unwrap();
    record_machines(history.path(), machines);
    let options = TrainOptions { topic: "current".into(), ..TrainOptions::default() };
    let companions: Vec<String> = companions.iter().map(|topic| topic.to_string()).collect();
    let types = tidewire_types::registry();
    let learned = learn_relations_with(history.path(), &types, &options, &companions, &mut |_| {})?;
    let file = dir.join("drive.twm");
    learned.trained.model.save(&file).unwrap();
    Ok(file)
}

/// The point and the rows of each strong anomaly.
fn strong(detections: &[Detection]) -> Vec<(&str, i64, i64)> {
    let closed = detections.iter().filter(|detection| detection.phase == Phase::Closed);
    let strong = closed.map(|detection| &detection.anomaly).filter(|anomaly| anomaly.score >= 2.0);
    let row = |time: i64| (time - START) / ROW_NS;
    strong.map(|anomaly| (&*anomaly.point, row(anomaly.start_ns), row(anomaly.end_ns))).collect()
}

fn search(file: PathBuf, machines: &[[Vec<Sample>; 2]]) -> Vec<Detection> {
    let run = tempfile::tempdir().unwrap();
    record_machines(run.path(), machines);
    let mut found = Vec::new();
    let (types, stats) = (tidewire_types::registry(), Arc::new(DetectStats::default()));
    scan(run.path(), &types, &detect_options(file), ALL_TIME, &stats, |detection| {
        found.push(detection)
    })
    .unwrap();
    found
}

#[test]
fn a_fault_shows_against_the_command_of_its_own_machine() {
    let dir = tempfile::tempdir().unwrap();
    let healthy = [machine("a", "a", 1, 0.0), machine("b", "b", 2, 0.0)];
    let later = [machine("a", "a", 3, 0.0), machine("b", "b", 4, 1.5)];

    let alone = search(learn(dir.path(), &healthy, &[]).unwrap(), &later);
    assert_eq!(strong(&alone), []);

    let together = search(learn(dir.path(), &healthy, &["commanded"]).unwrap(), &later);
    assert!(matches!(strong(&together)[..], [("b", 2000, 2199..=2202)]), "{together:?}");
}

#[test]
fn rows_wait_for_commands_that_arrive_after_them() {
    let dir = tempfile::tempdir().unwrap();
    // Another node writes the commands, as in ROS 2.
    let file = learn(dir.path(), &[machine("base", "planner", 1, 0.0)], &["commanded"]).unwrap();
    let [currents, commands] = machine("base", "joystick", 2, 1.5);
    let types = tidewire_types::registry();
    let options = DetectOptions { models: vec![file.into()], ..DetectOptions::default() };
    let find_type = |_: &str, name: &str| types.get(name);
    let mut engine = Engine::new(&options, &find_type, Arc::default()).unwrap();

    let mut found = Vec::new();
    let mut commands = commands.iter().peekable();
    for current in &currents {
        let now = current.info.source_time;
        engine.push(0, current, now, &mut found);
        while let Some(command) = commands.next_if(|command| command.info.source_time < now) {
            engine.push(1, command, now, &mut found);
        }
        engine.tick(now, &|_| true, &mut found).unwrap();
    }
    engine.finish(i64::MAX, &mut found).unwrap();

    assert!(matches!(strong(&found)[..], [("base", 2000, 2199..=2202)]), "{found:?}");
}

#[test]
fn topics_whose_machines_cannot_be_matched_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let fleet = [machine("a", "left", 1, 0.0), machine("b", "right", 2, 0.0)];

    let unmatched = learn(dir.path(), &fleet, &["commanded"]).unwrap_err();
    assert!(matches!(*unmatched, TrainError::UnmatchedMachines { .. }), "{unmatched}");
    let twice = learn(dir.path(), &fleet, &["current"]).unwrap_err();
    assert!(matches!(*twice, TrainError::TopicTwice { .. }), "{twice}");
}
