//! Backups of a sharded cluster, and its tiers.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};
use tidewire_tests::{
    CommandOutput, Groups, Node, StopOnDrop, cli, free_address, text, until, with_secret,
};

use crate::cluster_tiers::{await_result, await_tiered, objects, old_rows};

fn backup(dir: &Path, to: &Path, more: &[&str]) -> CommandOutput {
    with_secret(&[&["backup", "-d", text(dir), "--to", text(to), "--json"], more].concat())
}

/// Restores a backup of the groups `a` and `b`, and starts both.
fn restore(from: &Path, id: &Value, dir: &Path) -> [Node<'static>; 2] {
    let id = id.as_str().unwrap();
    cli(&["restore", "--from", text(from), "--id", id, "-d", text(dir)]).succeeds();
    let address = free_address();
    let first = ["--http", &free_address(), "--cluster", &address];
    let second = ["--http", &free_address(), "--cluster", &free_address(), "--join", &address];
    [Node::started(None, dir.join("a"), &first), Node::started(None, dir.join("b"), &second)]
}

#[test]
fn a_backup_has_all_groups_or_names_the_missing_one() {
    let mut groups = Groups::start(&[("a", 1), ("b", 3)], &[]);
    let [to, restored, one] = ["backups", "restored", "one"].map(|it| groups.dir.path().join(it));
    groups.nodes[0].web().write_lines(old_rows());
    let dir = groups.nodes[0].dir.clone();

    // A quorum of `b` is enough.
    Groups::await_map(&dir, "the map has all recorders", |map| map.groups[1].nodes.len() == 3);
    groups.nodes[1].kill();
    groups.leader("b");
    let made = backup(&dir, &to, &[]).succeeds().json();
    assert_eq!(made["groups"], json!(["a", "b"]));
    cli(&["backup", "-d", text(&dir), "--to", text(&to)]).fails_with(1, &["SECRET"]);

    groups.nodes[2..].iter_mut().for_each(Node::kill);
    backup(&dir, &to, &[]).fails_with(1, &["group b is unavailable"]);
    let listed = cli(&["restore", "--from", text(&to), "--list", "--json"]).succeeds().json();
    assert_eq!(listed["backups"].as_array().unwrap().len(), 1);
    let only = |name| cli(&["restore", "--from", text(&to), "--group", name, "-d", text(&one)]);
    only("c").fails_with(1, &["no group `c`", "a, b"]);
    only("b").succeeds().stderr_contains(&["only the share of group b"]);
    let share = backup(&dir, &to, &["--own-group"]).succeeds().json();
    assert!(share["warning"].as_str().unwrap().contains("only the share of group a"), "{share}");
    groups.nodes[0].kill();

    let nodes = restore(&to, &made["id"], &restored);
    nodes.iter().for_each(|node| await_result(node, 0));
    // Rows that are written again reach the same groups.
    nodes[1].web().write_lines(old_rows());
    nodes.iter().for_each(|node| await_result(node, 0));
}

#[test]
fn tiered_rows_are_backed_up_once_while_their_group_is_drained() {
    let mut groups = Groups::start(&[("a", 1), ("b", 1)], &[]);
    let [archive, to] = ["archive", "backups"].map(|it| groups.dir.path().join(it));
    groups.nodes[0].web().write_lines(old_rows());
    for node in &mut groups.nodes {
        node.server.take().unwrap().stop();
        node.options.extend(["--tier".into(), format!("{}=1s", text(&archive))]);
        node.start();
    }
    groups.nodes.iter().for_each(|node| await_tiered(node, &archive));
    groups.nodes.iter().for_each(|node| await_result(node, 0));

    let dir = &groups.nodes[0].dir;
    let mut made = vec![backup(dir, &to, &[]).succeeds().json()];
    let is_drained = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _end = StopOnDrop(&is_drained);
        groups.command(0, &["drain", "--group", "b"]).succeeds();
        scope.spawn(|| {
            // One may fail because the move has deleted an object, but none may be wrong.
            while !is_drained.load(Ordering::Relaxed) {
                let output = backup(dir, &to, &[]);
                made.extend((output.code == Some(0)).then(|| output.json()));
            }
        });
        Groups::await_map(dir, "the group is drained", |map| {
            map.named("b").is_some_and(|group| !map.owns_anything(group.id))
        });
    });
    groups.nodes.iter().for_each(|node| await_result(node, 0));
    until("its tier is empty", || objects(&groups.nodes[1], &archive).is_empty());

    groups.nodes.clear();
    for at in [0, made.len() - 1] {
        let restored = tidewire_tests::scratch();
        await_result(&restore(&to, &made[at]["id"], restored.path())[0], 0);
    }
}
