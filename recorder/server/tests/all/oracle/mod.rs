//! A model-based test of the whole recorder (`docs/guides/testing.md`).
//!
//! `TIDEWIRE_ORACLE_SEED` is the first seed. With `TIDEWIRE_ORACLE_FOR`, such as `30m`, it continues with further ones.

mod check;
mod model;
mod node;
mod script;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use rand::SeedableRng;
use rand::rngs::StdRng;
use serde_json::{Map, json};
use tidewire_backup::Repository;
use tidewire_files::rows;
use tidewire_idl::{Guid, Sample, SampleInfo};
use tidewire_store::TopicMeta;
use tidewire_store::replication::{Captured, Samples};

use model::Model;
use node::{Node, until};
use script::{DAY, Fields, HOUR, Key, START, Step, TABLES, TOPIC, generate};

struct World {
    nodes: Vec<Node>,
    dirs: Vec<PathBuf>,
    root: tempfile::TempDir,
    clock: Arc<AtomicI64>,
    model: Model,
    keep: Option<i64>,
    policy: i64,
    fine: Option<u64>,
    sequence: u64,
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

impl World {
    fn new(size: usize) -> Self {
        tidewire_tiers::install();
        let (root, clock) = (tempfile::tempdir().unwrap(), Arc::new(AtomicI64::new(START)));
        let dirs: Vec<_> = (0..size).map(|at| root.path().join(at.to_string())).collect();
        let (mut nodes, any): (Vec<Node>, SocketAddr) =
            (Vec::new(), "127.0.0.1:0".parse().unwrap());
        for dir in &dirs {
            let member =
                nodes.first().and_then(|node| node.cluster.as_ref()).map(|it| it.address());
            nodes.push(Node::start(dir, &clock, (size > 1).then_some((any, member))));
        }
        let voters = |node: &Node| {
            node.store
                .replicator()
                .map_or(1, |it| it.members().iter().filter(|it| it.votes).count())
        };
        until("all nodes vote", || nodes.iter().all(|node| voters(node) == size));
        let (model, keep, policy, fine, sequence) = Default::default();
        let mut world = Self { nodes, dirs, root, clock, model, keep, policy, fine, sequence };
        world.configure();
        world
    }

    fn configure(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.configure(self.keep, self.fine));
    }

    /// Returns once all nodes have applied what was acknowledged.
    fn settle(&self) {
        let all: Vec<_> = self.nodes.iter().filter_map(|node| node.store.replicator()).collect();
        let last = all.iter().map(|it| it.reached()).max().unwrap_or(0);
        until("all nodes have caught up", || all.iter().all(|it| it.reached() >= last));
    }

    /// The second turn clears the marks of what the first one had to delete.
    fn roll(&mut self, first: usize) -> Result<(), String> {
        for at in (0..2 * self.nodes.len()).map(|at| (first + at) % self.dirs.len()) {
            self.settle();
            self.nodes[at].maker.run_once().map_err(text)?;
        }
        Ok(())
    }

    fn restart(&mut self, at: usize, is_kill: bool) {
        let node = self.nodes.remove(at);
        let cluster = node.cluster.as_ref().map(|it| (it.address(), None));
        node.stop(is_kill);
        self.nodes.insert(at, Node::start(&self.dirs[at], &self.clock, cluster));
        self.nodes[at].configure(self.keep, self.fine);
        let has_leader =
            |node: &Node| node.store.replicator().is_none_or(|it| it.trouble().is_none());
        until("all nodes have a leader", || self.nodes.iter().all(has_leader));
    }

    fn write(&mut self, at: usize, key: Key, fields: Fields) -> Result<(), String> {
        let (node, (table, series, time)) = (&self.nodes[at], key);
        self.model.write(key, fields);
        if table != TOPIC {
            let number = |it: f64| if it.fract() == 0.0 { json!(it as i64) } else { json!(it) };
            let field =
                |(name, value): (&str, Option<f64>)| Some((name.to_owned(), number(value?)));
            let fields: Map<_, _> = ["x", "y"].into_iter().zip(fields).filter_map(field).collect();
            let tags = json!({"host": series.to_string()});
            let point = json!({"measurement": TABLES[table], "tags": tags, "fields": fields, "timestamp": time});
            return node
                .post("/ingest?precision=ns", "application/json", &point.to_string())
                .map(drop);
        }
        self.sequence += 1;
        let (key, state, point) =
            (Default::default(), Default::default(), series.to_string().into());
        let info = SampleInfo {
            source_time: time,
            reception_time: time,
            writer: Guid([1; 16]),
            sequence: self.sequence,
            key,
            state,
            point,
        };
        let sample =
            Sample { info, payload: vec![0; fields[0].unwrap_or_default() as usize].into() };
        let topic = node.store.register_topic(&TopicMeta::raw(TABLES[TOPIC], "T")).map_err(text)?;
        let Some(others) = node.store.replicator() else {
            return node
                .store
                .append(topic, &sample)
                .and_then(|seq| node.store.wait(seq))
                .map_err(text);
        };
        let mut samples = Samples::default();
        samples.add(&node.store, topic, &sample).map_err(text)?;
        others.captured(Captured::Samples(samples.into_bytes())).map(drop).map_err(text)
    }

    fn import(&mut self, rows: &[(Key, Fields)]) -> Result<(), String> {
        let (path, mut lines) = (self.root.path().join("history.lp"), String::new());
        for &(key @ (table, series, time), fields) in rows {
            self.model.write(key, fields);
            let field = |(name, value): (&str, Option<f64>)| Some(format!("{name}={}", value?));
            let fields: Vec<_> = ["x", "y"].into_iter().zip(fields).filter_map(field).collect();
            let name = TABLES[table].replace(' ', "\\ ").replace(',', "\\,");
            lines += &format!("{name},host={series} {} {time}\n", fields.join(","));
        }
        if lines.is_empty() {
            return Ok(());
        }
        std::fs::write(&path, lines).map_err(text)?;
        let options = rows::Options { replace: true, ..Default::default() };
        let store = &self.nodes[0].store;
        rows::import(&path, store, &options, None, &mut |_| {}).map_err(text)?;
        store.sync().map(drop).map_err(text)
    }

    fn apply(&mut self, step: &Step, at: usize) -> Result<(), String> {
        let (now, is_alone) = (self.clock.load(Ordering::Relaxed), self.nodes.len() == 1);
        // Changes of windows with expired rows count once they are rolled up.
        let mut changed = i64::MAX;
        match step.clone() {
            Step::Import(mut rows) if is_alone && rows[0].0.0 != TOPIC => {
                // An import gives rows of one series and time different times.
                rows.sort_by_key(|(key, _)| *key);
                rows.dedup_by_key(|(key, _)| *key);
                rows.retain(|(key, fields)| self.model.takes(key, fields));
                changed = rows.iter().map(|(key, _)| key.2).min().unwrap_or(changed);
                self.import(&rows)?;
            }
            Step::Write(rows) | Step::Import(rows) => {
                for (key, fields) in rows {
                    if self.model.takes(&key, &fields) {
                        self.write(at, key, fields)?;
                        changed = changed.min(key.2);
                    }
                }
            }
            Step::Delete { table, series, mut times } => {
                if times.start < self.model.horizon {
                    times = times.start.div_euclid(HOUR) * HOUR
                        ..(times.end.div_euclid(HOUR) + 1) * HOUR;
                }
                let only = series
                    .map_or(String::new(), |it| format!(" AND {} = '{it}'", check::names(table).0));
                let (name, start, end) = (TABLES[table], times.start, times.end);
                self.nodes[at].influxql(&format!(
                    "DELETE FROM \"{name}\" WHERE time >= {start} AND time < {end}{only}"
                ))?;
                self.model.delete(table, series, &times);
            }
            Step::Drop(table) => {
                self.nodes[at].influxql(&format!("DROP MEASUREMENT \"{}\"", TABLES[table]))?;
                self.model.delete(table, None, &(i64::MIN..i64::MAX));
            }
            Step::Keep(days) => {
                self.keep = days;
                self.configure();
            }
            Step::Alter(days) => {
                self.policy = days;
                self.nodes[at].influxql(&format!(
                    "ALTER RETENTION POLICY autogen ON tidewire DURATION {days}d"
                ))?;
            }
            Step::FineRollup(fine) => {
                (self.fine, changed) = (fine, i64::MIN);
                self.configure();
            }
            Step::Roll => self.roll(at)?,
            Step::Flush => self.nodes[at].store.seal().map_err(text)?,
            Step::Maintain => {
                let store = &self.nodes[at].store;
                store.seal().and_then(|()| store.maintain()).map_err(text)?;
                tidewire_tiers::expire(store).map_err(text)?;
            }
            Step::Pass(by) => self.clock.store(now + by, Ordering::Relaxed),
            Step::Restart { is_kill } => self.restart(at, is_kill),
            Step::ToTier if is_alone => {
                let (store, folder) = (
                    &self.nodes[0].store,
                    self.root
                        .path()
                        .join(format!("tier{}", self.dirs[0].file_name().unwrap().display())),
                );
                let place = tidewire_tiers::ObjectStorage::open(&folder.display().to_string())
                    .map_err(text)?;
                // Files are cut at the end of a volume by compaction, which is not in the background here.
                std::thread::scope(|scope| {
                    let sending = scope.spawn(|| {
                        tidewire_tiers::offload(
                            store,
                            &place,
                            now - 2 * DAY,
                            &|| false,
                            &mut |_| {},
                        )
                    });
                    until("the rows are in the tier", || {
                        store.compact_once().is_err() || sending.is_finished()
                    });
                    sending.join().unwrap().map_err(text)
                })?;
            }
            Step::FromTier if is_alone => {
                drop(tidewire_tiers::recall(&self.nodes[0].store, &mut |_| {}).map_err(text)?)
            }
            Step::Restore if is_alone => {
                let repository =
                    Repository::open(&self.root.path().join("backups").display().to_string())
                        .map_err(text)?;
                let lender = tidewire_tiers::remote_volumes(&self.dirs[0]);
                let made = repository
                    .back_up(&self.dirs[0], lender.as_deref(), &mut |_| {})
                    .map_err(text)?;
                self.dirs[0].as_mut_os_string().push("r");
                repository.restore(&made.backup, &self.dirs[0], &mut |_| {}).map_err(text)?;
                self.restart(0, false);
            }
            Step::ToTier | Step::FromTier | Step::Restore => {}
        }
        let days = self.keep.into_iter().chain((self.policy > 0).then_some(self.policy)).min();
        let cutoff = days.map_or(0, |days| self.clock.load(Ordering::Relaxed) - days * DAY);
        self.model.horizon = self.model.horizon.max(cutoff);
        if changed < self.model.horizon { self.roll(at) } else { Ok(()) }
    }
}

/// The number of the step after which a result is wrong, and what is wrong. With `keeps` the recordings stay then.
fn run(size: usize, script: &[(Step, u64)], keeps: bool) -> Result<(), (usize, String)> {
    let mut world = World::new(size);
    for (number, (step, choice)) in script.iter().enumerate() {
        let (at, mut random) = (*choice as usize % size, StdRng::seed_from_u64(*choice));
        let checked = world.apply(step, at).and_then(|()| {
            world.settle();
            check::rows(&world.nodes[at], &mut world.model)?;
            (1..3).try_for_each(|next| {
                check::groups(&world.nodes[(at + next) % size], &world.model, &mut random)
            })
        });
        if checked.is_err() && keeps {
            world.root.disable_cleanup(true);
            println!("after step {number} the recordings are in {}", world.root.path().display());
        }
        checked.map_err(|what| (number, what))?;
    }
    Ok(())
}

/// Runs the scripts of some seeds. One that fails is shrunk for a while, and printed.
fn explore(size: usize, seeds: u64) {
    let variable = |name| std::env::var(name).ok().filter(|text| !text.is_empty());
    let first = variable("TIDEWIRE_ORACLE_SEED").map_or(1, |text| text.parse().unwrap());
    let length = variable("TIDEWIRE_ORACLE_FOR").map(|text| {
        let (number, unit) = text.split_at(text.trim_end_matches(char::is_alphabetic).len());
        let units = [("", 1), ("s", 1), ("m", 60), ("h", 3600)];
        let (_, unit) = units.into_iter().find(|it| it.0 == unit).expect("30s, 30m or 1h");
        Duration::from_secs(number.parse::<u64>().unwrap() * unit)
    });
    let began = Instant::now();
    for seed in
        (first..).take_while(|seed| length.map_or(*seed < first + seeds, |it| began.elapsed() < it))
    {
        let mut script = generate(seed, 80);
        println!("seed {seed}");
        let Err((last, mut what)) = run(size, &script, true) else { continue };
        script.truncate(last + 1);
        let began = Instant::now();
        for at in (0..last).rev().take_while(|_| began.elapsed() < Duration::from_secs(20)) {
            let shorter = [&script[..at], &script[at + 1..]].concat();
            if let Err((_, now)) = run(size, &shorter, false) {
                (script, what) = (shorter, now);
            }
        }
        let steps: Vec<String> = script
            .iter()
            .map(|(step, choice)| format!("node {}: {step:?}", *choice as usize % size))
            .collect();
        panic!("seed {seed}: {what}\n{}", steps.join("\n"));
    }
}

#[test]
fn one_recorder_equals_the_model() {
    explore(1, 4);
}

/// A deleted sample hid a new one from the rollup; samples expired from a window with late ones.
#[test]
fn one_recorder_equals_the_model_on_seeds_that_have_failed() {
    for seed in [1_798_348_537, 1_798_351_644] {
        assert_eq!(run(1, &generate(seed, 80), false), Ok(()), "seed {seed}");
    }
}

#[test]
fn three_recorders_equal_the_model() {
    explore(3, 2);
}
