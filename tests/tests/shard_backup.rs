//! Backups of a sharded cluster, and its tiers.
//!
//! [`Groups`] starts named replica groups of given sizes, and lists their recorders in that order.
//! The data is [`old_rows`]: three days of 20 collection points, which the groups divide among
//! them.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};
use tidewire_tests::{
    CommandOutput, Groups, Node, StopOnDrop, cli, free_address, text, until, with_secret,
};

use crate::cluster_tiers::{await_result, await_tiered, objects, old_rows};

/// Waits until each of the recorders returns the totals of all old rows.
#[track_caller]
fn await_all_rows(nodes: &[Node<'_>]) {
    let deleted_points = 0;
    for node in nodes {
        await_result(node, deleted_points);
    }
}

fn backup(dir: &Path, repository: &Path, options: &[&str]) -> CommandOutput {
    with_secret(
        &[&["backup", "-d", text(dir), "--to", text(repository), "--json"], options].concat(),
    )
}

/// Restores a backup of the groups `a` and `b`, and starts both.
fn restore_and_start(repository: &Path, id: &Value, dir: &Path) -> [Node<'static>; 2] {
    let id = id.as_str().unwrap();
    cli(&["restore", "--from", text(repository), "--id", id, "-d", text(dir)]).succeeds();
    let address = free_address();
    let first = ["--http", &free_address(), "--cluster", &address];
    let second = ["--http", &free_address(), "--cluster", &free_address(), "--join", &address];
    [Node::started(None, dir.join("a"), &first), Node::started(None, dir.join("b"), &second)]
}

#[test]
fn a_backup_has_all_groups_or_names_the_missing_one() {
    let mut groups = Groups::start(&[("a", 1), ("b", 3)], &[]);
    let [repository, restored, single_group] =
        ["backups", "restored", "one"].map(|name| groups.dir.path().join(name));
    groups.nodes[0].web().write_lines(old_rows());
    let dir = groups.nodes[0].dir.clone();

    // A quorum of `b` is enough.
    Groups::await_map(&dir, "the map has all recorders", |map| map.groups[1].nodes.len() == 3);
    groups.nodes[1].kill();
    groups.leader("b");
    let complete = backup(&dir, &repository, &[]).succeeds().json();
    assert_eq!(complete["groups"], json!(["a", "b"]));
    cli(&["backup", "-d", text(&dir), "--to", text(&repository)]).fails_with(1, &["SECRET"]);

    // Without `b` the backup fails, and adds nothing to the repository.
    groups.nodes[2..].iter_mut().for_each(Node::kill);
    backup(&dir, &repository, &[]).fails_with(1, &["group b is unavailable"]);
    let listed =
        cli(&["restore", "--from", text(&repository), "--list", "--json"]).succeeds().json();
    assert_eq!(listed["backups"].as_array().unwrap().len(), 1);

    // A single group can be restored or backed up, with a warning.
    let restore_group = |name| {
        cli(&["restore", "--from", text(&repository), "--group", name, "-d", text(&single_group)])
    };
    restore_group("c").fails_with(1, &["no group `c`", "a, b"]);
    restore_group("b").succeeds().stderr_contains(&["only the share of group b"]);
    let share = backup(&dir, &repository, &["--own-group"]).succeeds().json();
    assert!(share["warning"].as_str().unwrap().contains("only the share of group a"), "{share}");
    groups.nodes[0].kill();

    let nodes = restore_and_start(&repository, &complete["id"], &restored);
    await_all_rows(&nodes);
    // Rows that are written again reach the same groups.
    nodes[1].web().write_lines(old_rows());
    await_all_rows(&nodes);
}

#[test]
fn tiered_rows_are_backed_up_once_while_their_group_is_drained() {
    let mut groups = Groups::start(&[("a", 1), ("b", 1)], &[]);
    let [archive, repository] = ["archive", "backups"].map(|name| groups.dir.path().join(name));
    groups.nodes[0].web().write_lines(old_rows());
    for node in &mut groups.nodes {
        node.server.take().unwrap().stop();
        node.options.extend(["--tier".into(), format!("{}=1s", text(&archive))]);
        node.start();
    }
    groups.nodes.iter().for_each(|node| await_tiered(node, &archive));
    await_all_rows(&groups.nodes);

    let dir = &groups.nodes[0].dir;
    let mut backups = vec![backup(dir, &repository, &[]).succeeds().json()];
    let is_drained = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop_backups = StopOnDrop(&is_drained);
        groups.command(0, &["drain", "--group", "b"]).succeeds();
        scope.spawn(|| {
            // One may fail because the move has deleted an object, but none may be wrong.
            while !is_drained.load(Ordering::Relaxed) {
                let output = backup(dir, &repository, &[]);
                if output.code == Some(0) {
                    backups.push(output.json());
                }
            }
        });
        Groups::await_map(dir, "the group is drained", |map| {
            map.named("b").is_some_and(|group| !map.owns_anything(group.id))
        });
    });
    await_all_rows(&groups.nodes);
    until("its tier is empty", || objects(&groups.nodes[1], &archive).is_empty());

    // The first and the last backup each have every row once.
    groups.nodes.clear();
    for index in [0, backups.len() - 1] {
        let restored = tidewire_tests::scratch();
        let nodes = restore_and_start(&repository, &backups[index]["id"], restored.path());
        await_all_rows(&nodes[..1]);
    }
}
