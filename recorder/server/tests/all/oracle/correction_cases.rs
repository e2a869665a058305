//! Fixed scripts for corrections in situations that are too rare to leave to chance. After each
//! step, the recorders are compared with the model.

use tidewire_store::replication::shards::HashFunction;

use super::check;
use super::runner::{Tracing, run};
use super::script::{
    ALL_TIMES, Correction, DAY, Fault, HOUR, Key, QUARTER_HOUR, START, Step, on_each_node_in_turn,
};
use super::world::{Shape, World};

/// Rows of four hosts in both tables. Each host has an hour of its own, before `end`.
fn rows_before(end: i64) -> Step {
    let mut rows = Vec::new();
    for quarter in 0..3 {
        for host in 0..4 {
            for table in 0..2 {
                let time = end - (host + 1) * HOUR + quarter * QUARTER_HOUR;
                let x = (quarter * 60 + host * 2 + table) as f64;
                let key = Key { table: table as usize, series: host as u8, time };
                rows.push((key, [Some(x), Some(x + 9.0)]));
            }
        }
    }
    Step::Write(rows)
}

fn one_correction_of_each_kind() -> Vec<Step> {
    let corrections = [
        Correction::SwapTables,
        Correction::DeleteAbove { table: 0, limit: 100.0, times: ALL_TIMES },
        Correction::SwapFields(0),
        Correction::SetHost { table: 0, from: 1, to: 0, times: ALL_TIMES },
        Correction::DropField { table: 0, field: 1 },
    ];
    corrections.map(Step::Correct).into()
}

fn assert_equals_model(shape: Shape, steps: Vec<Step>) {
    let script = on_each_node_in_turn(steps);
    assert_eq!(run(shape, &script, Tracing::Off), Ok(()));
}

#[test]
fn corrections_reach_tiers_and_backups() {
    let mut steps = vec![Step::Keep(None), rows_before(START - 9 * DAY), Step::Roll, Step::Flush];
    for correction in one_correction_of_each_kind() {
        steps.extend([Step::ToTier, correction, Step::Roll]);
    }
    steps.extend([Step::ToTier, Step::Restore]);

    assert_equals_model(Shape::Alone, steps);
}

#[test]
fn corrections_reach_rollups_whose_rows_have_expired() {
    let mut steps =
        vec![Step::Keep(Some(7)), rows_before(START - 20 * DAY), Step::Roll, Step::Maintain];
    steps.extend(one_correction_of_each_kind());
    steps.extend([Step::Roll, Step::Restart { is_kill: true }, Step::Roll]);

    assert_equals_model(Shape::Alone, steps);
}

#[test]
fn a_replica_applies_each_correction_once() {
    let mut steps = vec![Step::Keep(None), rows_before(START), Step::Roll];
    for (day, fault) in (1..).zip([Fault::Crash(12), Fault::Crash(70), Fault::Down]) {
        let mut during = one_correction_of_each_kind();
        during.push(rows_before(START - day * DAY));
        steps.extend([Step::Faulty(fault, during), Step::Restart { is_kill: true }]);
    }

    assert_equals_model(Shape::Cluster(&[3]), steps);
}

#[test]
fn corrected_rows_survive_a_drain() {
    let mut steps = vec![
        Step::Keep(None),
        Step::Reshard { hash: HashFunction::Crc32, by_host: true },
        Step::Pass(DAY),
    ];
    steps.extend([rows_before(START + DAY), Step::Roll]);
    steps.extend(one_correction_of_each_kind());
    steps.extend([Step::Drain, Step::RemoveGroup, Step::Roll]);

    assert_equals_model(Shape::Cluster(&[1, 1]), steps);
}

/// Runs a statement on the only recorder, and restarts that as if it had crashed after this many
/// file operations.
fn crash_during(world: &mut World, statement: &str, operations: usize) {
    let crash_point = world.nodes[0].crash_point.clone();
    crash_point.arm(Some(operations));
    world.nodes[0].influxql(statement).unwrap();
    crash_point.arm(None);

    let stopped = world.nodes.remove(0).kill();
    crash_point.rewind();
    world.nodes.push(world.start_again(stopped));
}

#[test]
fn a_crash_leaves_all_of_a_correction_or_nothing() {
    let mut world = World::new(Shape::Alone);
    for step in
        [Step::Keep(None), rows_before(START), Step::Roll, Step::Flush, rows_before(START - DAY)]
    {
        world.apply(&step, 0).unwrap();
    }
    // The rewind expects this folder.
    std::fs::create_dir(world.nodes[0].dir.join("cluster")).unwrap();

    // The crash comes later and later, until the correction survives it.
    for operations in (0..).step_by(3) {
        crash_during(&mut world, "ALTER TABLE m RENAME COLUMN x TO z", operations);

        // Renaming it back works only if it has survived. Either way, the rows are then as before.
        let was_applied = world.nodes[0].influxql("ALTER TABLE m RENAME COLUMN z TO x").is_ok();
        check::rows(&world.nodes[0], &mut world.model).unwrap();
        if was_applied {
            assert!(operations > 3, "no crash came before the commit");
            return;
        }
        assert!(operations < 300, "the correction never lasts");
    }
}
