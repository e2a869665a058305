//! A model-based test of the whole recorder (`docs/development/testing.md`).
//!
//! A seed makes a `script` of writes, deletions, expiry, restarts and faults. The `world` applies
//! each step to real recorders and to a `model`, and `check` compares them. This file has the
//! tests: `explore` tries several seeds, and `run` repeats a script that has once found a bug.
//!
//! `TIDEWIRE_ORACLE_SEED` is the first seed. With `TIDEWIRE_ORACLE_FOR`, such as `30m`, it
//! continues with further ones.

mod alerts;
mod check;
mod correction_cases;
mod corrections;
mod crash_point;
mod events;
mod faults;
mod groups;
mod model;
mod node;
mod runner;
mod script;
mod steps;
mod volumes;
mod world;
mod writes;

use node::Node;
use runner::{Tracing, explore, explore_with_alerts, run};
use script::{
    DAY, Fault, HOUR, Key, START, Step, generate, generate_faulty, generate_lost_groups,
    generate_mixed, generate_sharded, on_each_node_in_turn, with_corrections,
};
use world::{Shape, World};

const THREE_REPLICAS: Shape = Shape::Cluster(&[3]);
const TWO_GROUPS: Shape = Shape::Cluster(&[1, 1]);
const SCRIPT_STEPS: usize = 80;

#[test]
fn one_recorder_equals_the_model() {
    let seeds = 4;
    explore(Shape::Alone, seeds, |seed| generate(seed, SCRIPT_STEPS));
}

/// A deleted sample hid a new one from the rollup; samples expired from a window with late ones.
#[test]
fn one_recorder_equals_the_model_on_seeds_that_have_failed() {
    for seed in [1_798_348_537, 1_798_351_644] {
        assert_eq!(
            run(Shape::Alone, &generate(seed, SCRIPT_STEPS), Tracing::Off),
            Ok(()),
            "seed {seed}"
        );
    }
}

#[test]
fn three_recorders_equal_the_model() {
    let seeds = 2;
    explore(THREE_REPLICAS, seeds, |seed| generate(seed, SCRIPT_STEPS));
}

#[test]
fn groups_equal_the_model_while_they_are_added_and_drained() {
    let seeds = 2;
    explore(TWO_GROUPS, seeds, generate_sharded);
}

/// A group was removed before the others had learned that it stored a late sample, so they stored
/// it again.
#[test]
fn groups_equal_the_model_on_a_seed_that_has_failed() {
    let script = generate_sharded(1_798_708_458);
    assert_eq!(run(TWO_GROUPS, &script[..56], Tracing::Off), Ok(()));
}

#[test]
fn replicas_equal_the_model_and_each_other_after_faults() {
    let seeds = 1;
    explore(THREE_REPLICAS, seeds, generate_faulty);
}

#[test]
fn a_receiver_that_fails_has_the_right_last_word_from_one_recorder() {
    explore_with_alerts(Shape::Alone, |seed| {
        let mut script = generate(seed, SCRIPT_STEPS);
        // A backup does not have the state of alerts.
        script.retain(|entry| !matches!(entry.step, Step::Restore));
        script
    });
}

#[test]
fn a_receiver_that_fails_has_the_right_last_word_from_replicas_that_fail() {
    explore_with_alerts(THREE_REPLICAS, generate_faulty);
}

#[test]
fn a_receiver_that_fails_has_the_right_last_word_from_groups_that_come_and_go() {
    explore_with_alerts(TWO_GROUPS, generate_sharded);
}

/// A replica got a new rollup from its peers before the setting, and took all times before its
/// first row for expired.
#[test]
fn replicas_equal_the_model_on_a_seed_that_has_failed() {
    assert_eq!(run(THREE_REPLICAS, &generate_faulty(5019)[..24], Tracing::Off), Ok(()));
}

/// Such a replica also took the times before the first expired row for expired. Once that rollup
/// was no longer updated, it hid late rows of those times.
#[test]
fn a_rollup_from_peers_hides_no_late_rows_after_it_is_switched_off() {
    assert_eq!(run(THREE_REPLICAS, &generate_faulty(1_798_769_815)[..27], Tracing::Off), Ok(()));
}

/// A replica applies its peers' rollup of a new table and a deletion before it has looked at that
/// table itself. The deleted windows must not be taken for expired ones.
#[test]
fn a_deletion_reaches_a_rollup_that_only_the_peers_have_built() {
    let row = |time, x| (Key { table: 0, series: 0, time }, [Some(x), None]);
    // The deletion begins within a window.
    let deleted_time = START - 2 * DAY + HOUR / 2;
    let while_down = vec![
        Step::Write(vec![row(deleted_time, 5.0), row(START - HOUR, 7.0)]),
        Step::Roll,
        Step::Delete { table: 0, series: None, times: deleted_time..deleted_time + HOUR },
    ];
    for fine_rollup in [None, Some(0)] {
        let mut while_down = while_down.clone();
        while_down.insert(0, Step::FineRollup(fine_rollup));
        let steps = [
            Step::Keep(None),
            Step::Faulty(Fault::Down, while_down),
            Step::Write(vec![row(deleted_time + HOUR / 4, 9.0)]),
            Step::Flush,
            Step::Flush,
            Step::Roll,
        ];
        let script = on_each_node_in_turn(steps);

        assert_eq!(run(THREE_REPLICAS, &script, Tracing::Off), Ok(()), "{fine_rollup:?}");
    }
}

#[test]
fn groups_equal_the_model_after_one_is_lost_and_restored() {
    let seeds = 1;
    explore(TWO_GROUPS, seeds, generate_lost_groups);
}

#[test]
fn replicas_equal_the_model_where_volumes_tiers_snapshots_and_groups_meet() {
    let seeds = 1;
    explore(Shape::ShortLogs, seeds, generate_mixed);
}

/// The recorder without a copy runs no maintenance while the retention is short.
#[test]
fn a_rollup_stands_for_rows_that_have_expired_in_the_volumes_of_others() {
    let row = (Key { table: 0, series: 0, time: START - 20 * DAY }, [Some(5.0), None]);
    let mut world = World::new(THREE_REPLICAS);
    let mut apply = |step, node| {
        world.apply(&step, node).unwrap();
        world.settle();
        let is_local = |node: &Node| node.store.volumes().iter().any(|state| state.is_ready);
        world.nodes.iter().position(|node| !is_local(node))
    };
    apply(Step::Write(vec![row]), 0);
    apply(Step::Roll, 0);
    let reader = apply(Step::Divide { copies: 2 }, 0).unwrap();

    apply(Step::Keep(Some(7)), 0);
    apply(Step::Maintain, (reader + 1) % 3);
    apply(Step::Maintain, (reader + 2) % 3);
    apply(Step::Keep(None), 0);

    let reader = &world.nodes[reader];
    let query = format!("SELECT time FROM \"{}\"", script::TABLES[0]);
    assert!(
        check::sql(reader, &query).map_or(0, |result| result.rows.len()) == 0,
        "it has expired"
    );
    assert_eq!(world.events.check(reader, world.model.horizon), Ok(()));
}

/// The cluster's first rows are older than any shard map.
#[test]
fn a_cluster_that_gains_groups_equals_the_model() {
    let seeds = 1;
    explore(THREE_REPLICAS, seeds, |seed| generate_sharded(!seed));
}

/// The replica that was down had removed expired rows which the others still had, so its rollup
/// kept what they deleted.
#[test]
fn rows_that_the_log_has_expired_are_not_deleted_by_value() {
    let seed = 1_798_791_658;
    let script = with_corrections(generate_faulty(seed), seed);
    assert_eq!(run(THREE_REPLICAS, &script[..27], Tracing::Off), Ok(()));
}
