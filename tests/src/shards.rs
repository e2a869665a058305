//! A sharded cluster on this host, each recorder a process of its own.
//!
//! The recorders of a group replicate each other. The shard map divides slots, and with them the
//! collection points, among the groups.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use tidewire_store::replication::shards::{ShardMap, Share};

use crate::{CommandOutput, Node, TIMEOUT, cli, free_address, poll, scratch, until, wait_for};

/// The recorders of several replica groups, in the order of their start.
pub struct Groups {
    pub nodes: Vec<Node<'static>>,
    pub dir: TempDir,
}

impl Groups {
    /// Starts groups with these names and sizes. The first recorder also gets `options`.
    pub fn start(groups: &[(&str, usize)], options: &[&str]) -> Self {
        let mut cluster = Self { nodes: Vec::new(), dir: scratch() };
        for (name, size) in groups {
            cluster.add(name, *size, options);
        }
        cluster
    }

    /// Starts a group, and waits until its recorders vote and it has slots. `first_options` apply
    /// only to the recorder that begins the cluster.
    pub fn add(&mut self, name: &str, size: usize, first_options: &[&str]) {
        let first = self.nodes.len();
        for index in 0..size {
            let http = free_address();
            let address = free_address();
            let mut options = vec!["--http", &http, "--cluster", &address, "--group", name];
            let members = self.nodes.iter().map(|node| node.option("--cluster"));
            let members = members.collect::<Vec<_>>().join(",");
            if members.is_empty() {
                options.extend(first_options);
            } else {
                options.extend(["--join", &members]);
            }
            let dir = self.dir.path().join(format!("{name}{index}"));
            self.nodes.push(Node::started(None, dir, &options));
        }

        for node in &self.nodes[first..] {
            until("all recorders of the group vote", || {
                let members = node.endpoint().status()["recorders"].take();
                let is_voter =
                    |member: &&Value| member["votes"] == true && member["answers"] == true;
                members
                    .as_array()
                    .is_some_and(|members| members.iter().filter(is_voter).count() == size)
            });
        }

        let is_first_group = first == 0;
        if is_first_group {
            return;
        }
        for node in self.nodes.iter().filter(|node| node.server.is_some()) {
            Self::await_map(&node.dir, "the group has slots", |map| {
                map.named(name).is_some_and(|group| map.owns_anything(group.id))
            });
        }
    }

    /// The shard map in a recorder's folder, once it meets a condition. A move may be short, so
    /// this polls quickly.
    #[track_caller]
    pub fn await_map(dir: &Path, what: &str, done: impl Fn(&ShardMap) -> bool) -> ShardMap {
        poll(3 * TIMEOUT, Duration::from_millis(2), what, || {
            Share::read(dir).unwrap().map(|share| share.map).filter(&done)
        })
    }

    /// Those of the collection points `p0` to `p63` that a group owns at a time.
    pub fn points_of(&self, group: &str, time: i64) -> Vec<String> {
        let map = Self::await_map(&self.nodes[0].dir, "there is a map", |_| true);
        let owned = |point: &String| map.name(map.owners.at(time).of_point(point)) == group;
        let points: Vec<String> = (0..64).map(|index| format!("p{index}")).filter(owned).collect();
        assert!(!points.is_empty(), "group {group} has no point at {time}: {map:?}");
        points
    }

    /// The index of a group's leader.
    pub fn leader(&self, group: &str) -> usize {
        let leads = |node: &Node<'_>| {
            let members = node.endpoint().status()["recorders"].take();
            members
                .as_array()
                .into_iter()
                .flatten()
                .any(|member| member["here"] == true && member["leads"] == true)
        };
        wait_for("the group has a leader", || {
            let runs = |node: &Node<'_>| node.server.is_some() && node.option("--group") == group;
            self.nodes.iter().position(|node| runs(node) && leads(node))
        })
    }

    /// Runs `tidewire cluster` against a recorder.
    pub fn command(&self, index: usize, args: &[&str]) -> CommandOutput {
        let url = format!("http://{}", self.nodes[index].http);
        cli(&[&["cluster"], args, &["--server", &url]].concat())
    }
}
