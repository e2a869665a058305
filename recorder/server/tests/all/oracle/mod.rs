//! A model-based test of the whole recorder (`docs/guides/testing.md`).
//!
//! `TIDEWIRE_ORACLE_SEED` is the first seed. With `TIDEWIRE_ORACLE_FOR`, such as `30m`, it continues with further ones.

mod check;
mod correction_cases;
mod corrections;
mod crash_point;
mod events;
mod faults;
mod groups;
mod model;
mod node;
mod script;

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use rand::SeedableRng;
use rand::rngs::StdRng;
use serde_json::{Map, Value as Json, json};
use tidewire_backup::Repository;
use tidewire_files::rows;
use tidewire_idl::{Guid, Sample, SampleInfo};

use events::{EVENTS, Events};
use model::Model;
use node::{Environment, Node, until};
use script::{
    DAY, Fault, Fields, HOUR, Key, START, Step, TABLES, TOPIC, generate, generate_faulty,
    generate_lost_groups, generate_sharded, with_corrections,
};

struct World {
    /// Those of a group are adjacent.
    nodes: Vec<Node>,
    root: tempfile::TempDir,
    environment: Environment,
    model: Model,
    events: Events,
    keep: Option<i64>,
    policy: i64,
    fine: Option<u64>,
    sequence: u64,
    started_groups: usize,
    draining: Option<String>,
    /// A replica is running with a damaged file.
    has_damage: bool,
}

/// How a run begins.
#[derive(Clone, Copy)]
enum Shape {
    Alone,
    /// The number of recorders in each replica group.
    Cluster(&'static [usize]),
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

impl World {
    fn new(shape: Shape) -> Self {
        tidewire_tiers::install();
        let mut world = Self {
            nodes: Vec::new(),
            root: tempfile::tempdir().unwrap(),
            environment: Environment { clock: AtomicI64::new(START), sharding: Arc::default() },
            model: Model::default(),
            events: Events::default(),
            keep: None,
            policy: 0,
            fine: None,
            sequence: 0,
            started_groups: 0,
            draining: None,
            has_damage: false,
        };
        match shape {
            Shape::Alone => world.add_group(1, false),
            Shape::Cluster(sizes) => sizes.iter().for_each(|size| world.add_group(*size, true)),
        }
        world
    }

    fn configure(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.configure(self.keep, self.fine));
    }

    /// Returns once all nodes have applied what was acknowledged.
    fn settle(&self) {
        for group in self.groups() {
            let all: Vec<_> = group.iter().filter_map(|node| node.store.replicator()).collect();
            let last = all.iter().map(|it| it.reached()).max().unwrap_or(0);
            until("all nodes have caught up", || all.iter().all(|it| it.reached() >= last));
        }
    }

    /// The second turn clears the marks of what the first one had to delete.
    fn roll(&mut self, first: usize) -> Result<(), String> {
        let count = self.nodes.len();
        for at in (0..2 * count).map(|at| (first + at) % count) {
            self.settle();
            self.nodes[at].maker.run_once().map_err(text)?;
        }
        Ok(())
    }

    fn restart(&mut self, at: usize, is_kill: bool) {
        let stopped = self.nodes.remove(at).stop(is_kill);
        let mut node = self.start_again(stopped);
        node.configure(self.keep, self.fine);
        self.nodes.insert(at, node);
        self.await_leaders();
    }

    fn now(&self) -> i64 {
        self.environment.clock.load(Ordering::Relaxed)
    }

    fn set_time(&self, time: i64) {
        self.environment.clock.store(time, Ordering::Relaxed);
        self.nodes.iter().for_each(|node| node.clock.store(time, Ordering::Relaxed));
    }

    fn await_leaders(&self) {
        let has_leader =
            |node: &Node| node.store.replicator().is_none_or(|it| it.trouble().is_none());
        until("all nodes have a leader", || self.nodes.iter().all(has_leader));
    }

    /// Rows of tables go in one request if there are groups to divide it among.
    fn write(&mut self, at: usize, rows: &[(Key, Fields)]) -> Result<(), String> {
        if rows.first().is_some_and(|(key, _)| key.0 == TOPIC) {
            return rows.iter().try_for_each(|(key, fields)| self.capture(at, *key, *fields));
        }
        let point = |&((table, series, time), fields): &(Key, Fields)| {
            let number = |it: f64| if it.fract() == 0.0 { json!(it as i64) } else { json!(it) };
            let field =
                |(name, value): (&str, Option<f64>)| Some((name.to_owned(), number(value?)));
            let fields: Map<_, _> = ["x", "y"].into_iter().zip(fields).filter_map(field).collect();
            let tags = json!({"host": series.to_string()});
            json!({"measurement": TABLES[table], "tags": tags, "fields": fields, "timestamp": time})
        };
        rows.chunks(if self.started_groups > 1 { usize::MAX } else { 1 }).try_for_each(|rows| {
            let points = Json::from_iter(rows.iter().map(point)).to_string();
            self.nodes[at].post("/ingest?precision=ns", "application/json", &points).map(drop)
        })
    }

    fn capture(&mut self, at: usize, (_, series, time): Key, fields: Fields) -> Result<(), String> {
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
        // Each group receives it from the bus.
        self.groups().try_for_each(|group| group[at % group.len()].capture(&sample)).map_err(text)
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

    /// Returns the earliest time that has changed. A file is imported twice.
    fn write_events(
        &mut self,
        at: usize,
        rows: &[(Key, Fields)],
        is_file: bool,
    ) -> Result<i64, String> {
        let keys = rows.iter().map(|(key, _)| *key).filter(|key| key.0 != TOPIC);
        let Some(csv) = self.events.add(keys.clone(), self.model.horizon) else {
            return Ok(i64::MAX);
        };
        if is_file {
            let path = self.root.path().join(format!("{EVENTS}.csv"));
            std::fs::write(&path, csv).map_err(text)?;
            let mut settings = rows::Settings::default();
            settings.exact = vec!["p".into()];
            settings.options.tags = vec!["host".into()];
            settings.options.reading.time_format = "ns".into();
            let store = &self.nodes[0].store;
            let (messages, access) = (&Default::default(), &Default::default());
            let space = &tidewire_files::TempSpace::new(self.root.path().into());
            let job = tidewire_files::Job { store, rows: &settings, messages, access, space };
            for _ in 0..2 {
                let report = tidewire_files::import_all(&path, &job, None, &mut |_, _| {});
                report
                    .require_data(&path, |count, what| format!("{count} {what}"))
                    .map_err(text)?;
            }
            store.sync().map_err(text)?;
        } else {
            let path = format!(
                "/ingest?measurement={EVENTS}&tags=host&time-format=ns&exact=p&events=true"
            );
            self.nodes[at].post(&path, "text/csv", &csv)?;
        }
        Ok(keys.map(|key| key.2).min().unwrap_or(i64::MAX))
    }

    fn apply(&mut self, step: &Step, at: usize) -> Result<(), String> {
        let now = self.now();
        let is_alone = self.nodes[0].cluster.is_none();
        // Changes of windows with expired rows count once they are rolled up.
        let mut changed = i64::MAX;
        let of_events = match step {
            Step::Write(rows) => self.write_events(at, rows, false)?,
            Step::Import(rows) => self.write_events(at, rows, is_alone)?,
            _ => i64::MAX,
        };
        match step.clone() {
            Step::Import(mut rows) if is_alone && rows[0].0.0 != TOPIC => {
                // The model checks each row against the rows before the file.
                rows.sort_by_key(|(key, _)| *key);
                rows.dedup_by_key(|(key, _)| *key);
                rows.retain(|(key, fields)| self.model.takes(key, fields));
                changed = rows.iter().map(|(key, _)| key.2).min().unwrap_or(changed);
                self.import(&rows)?;
            }
            Step::Write(rows) | Step::Import(rows) => {
                let mut taken = Vec::new();
                for (key, fields) in rows {
                    if self.model.takes(&key, &fields) {
                        self.model.write(key, fields);
                        taken.push((key, fields));
                        changed = changed.min(key.2);
                    }
                }
                self.write(at, &taken)?;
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
                if table == 0 {
                    self.nodes[at].influxql(&format!(
                        "DELETE FROM {EVENTS} WHERE time >= {start} AND time < {end}{only}"
                    ))?;
                    self.events.delete(series, &times);
                }
            }
            Step::Drop(table) => {
                self.nodes[at].influxql(&format!("DROP MEASUREMENT \"{}\"", TABLES[table]))?;
                self.model.delete(table, None, &(i64::MIN..i64::MAX));
                if table == 0 {
                    self.nodes[at].influxql(&format!("DROP MEASUREMENT {EVENTS}"))?;
                    self.events.delete(None, &(i64::MIN..i64::MAX));
                }
            }
            Step::Correct(correction) => self.correct(&correction, at)?,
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
                self.nodes.iter().for_each(Node::order_expiry);
                self.settle();
                let store = &self.nodes[at].store;
                store.seal().and_then(|()| store.maintain()).map_err(text)?;
                tidewire_tiers::expire(store).map_err(text)?;
            }
            Step::Pass(by) => self.set_time(now + by),
            Step::Restart { is_kill } => self.restart(at, is_kill),
            Step::ToTier if is_alone => {
                let (store, folder) = (
                    &self.nodes[0].store,
                    self.root
                        .path()
                        .join(format!("tier{}", self.nodes[0].dir.file_name().unwrap().display())),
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
                let lender = tidewire_tiers::remote_volumes(&self.nodes[0].dir);
                let made = repository
                    .back_up(&self.nodes[0].dir, lender.as_deref(), &mut |_| {})
                    .map_err(text)?;
                self.nodes[0].dir.as_mut_os_string().push("r");
                repository.restore(&made.backup, &self.nodes[0].dir, &mut |_| {}).map_err(text)?;
                self.restart(0, false);
            }
            Step::ToTier | Step::FromTier | Step::Restore => {}
            Step::AddGroup(size) => self.add_group(size, true),
            Step::Drain => self.drain(at)?,
            Step::CancelDrain => self.cancel_drain(at)?,
            Step::RemoveGroup => self.remove_group()?,
            Step::Reshard(hash, by_host) => self.reshard(hash, by_host),
            Step::LoseGroup => self.lose_group(at)?,
            Step::Faulty(fault, steps) => self.with_fault(fault, &steps, at)?,
        }
        let days = self.keep.into_iter().chain((self.policy > 0).then_some(self.policy)).min();
        let cutoff = days.map_or(0, |days| self.now() - days * DAY);
        self.model.horizon = self.model.horizon.max(cutoff);
        if changed.min(of_events) < self.model.horizon { self.roll(at) } else { Ok(()) }
    }
}

/// The number of the step after which a result is wrong, and what is wrong. With `keeps` the recordings stay then.
fn run(shape: Shape, script: &[(Step, u64)], keeps: bool) -> Result<(), (usize, String)> {
    let mut world = World::new(shape);
    for (number, (step, choice)) in script.iter().enumerate() {
        let (at, mut random) =
            (*choice as usize % world.nodes.len(), StdRng::seed_from_u64(*choice));
        if keeps {
            println!("{number}: node {at} of group {}: {step:?}", world.nodes[at].group);
        }
        let checked = world.apply(step, at).and_then(|()| {
            world.settle();
            let size = world.nodes.len();
            check::rows(&world.nodes[at % size], &mut world.model)?;
            world.events.check(&world.nodes[(at + 1) % size], world.model.horizon)?;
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
fn explore(shape: Shape, seeds: u64, generate: fn(u64) -> Vec<(Step, u64)>) {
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
        let mut script = with_corrections(generate(seed), seed);
        println!("seed {seed}");
        let Err((last, mut what)) = run(shape, &script, true) else { continue };
        script.truncate(last + 1);
        let began = Instant::now();
        for at in (0..last).rev().take_while(|_| began.elapsed() < Duration::from_secs(20)) {
            let shorter = [&script[..at], &script[at + 1..]].concat();
            if let Err((_, now)) = run(shape, &shorter, false) {
                (script, what) = (shorter, now);
            }
        }
        let steps: Vec<String> = script
            .iter()
            .map(|(step, choice)| format!("{step:?} on node {choice} modulo their number"))
            .collect();
        panic!("seed {seed}: {what}\n{}", steps.join("\n"));
    }
}

#[test]
fn one_recorder_equals_the_model() {
    explore(Shape::Alone, 4, |seed| generate(seed, 80));
}

/// A deleted sample hid a new one from the rollup; samples expired from a window with late ones.
#[test]
fn one_recorder_equals_the_model_on_seeds_that_have_failed() {
    for seed in [1_798_348_537, 1_798_351_644] {
        assert_eq!(run(Shape::Alone, &generate(seed, 80), false), Ok(()), "seed {seed}");
    }
}

#[test]
fn three_recorders_equal_the_model() {
    explore(Shape::Cluster(&[3]), 2, |seed| generate(seed, 80));
}

#[test]
fn groups_equal_the_model_while_they_are_added_and_drained() {
    explore(Shape::Cluster(&[1, 1]), 2, generate_sharded);
}

/// A group was removed before the others had learned that it stored a late sample, so they stored it again.
#[test]
fn groups_equal_the_model_on_a_seed_that_has_failed() {
    let script = generate_sharded(1_798_708_458);
    assert_eq!(run(Shape::Cluster(&[1, 1]), &script[..56], false), Ok(()));
}

#[test]
fn replicas_equal_the_model_and_each_other_after_faults() {
    explore(Shape::Cluster(&[3]), 1, generate_faulty);
}

/// A replica got a new rollup from its peers before the setting, and took all times before its first row for expired.
#[test]
fn replicas_equal_the_model_on_a_seed_that_has_failed() {
    assert_eq!(run(Shape::Cluster(&[3]), &generate_faulty(5019)[..24], false), Ok(()));
}

/// Such a replica also took the times before the first expired row for expired. Once that rollup was no longer updated, it hid
/// late rows of those times.
#[test]
fn a_rollup_from_peers_hides_no_late_rows_after_it_is_switched_off() {
    assert_eq!(run(Shape::Cluster(&[3]), &generate_faulty(1_798_769_815)[..27], false), Ok(()));
}

/// A replica applies its peers' rollup of a new table and a deletion before it has looked at that table itself. The deleted
/// windows must not be taken for expired ones.
#[test]
fn a_deletion_reaches_a_rollup_that_only_the_peers_have_built() {
    let row = |time, x| ((0, 0, time), [Some(x), None]);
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
        // Each recorder is asked in turn.
        let script: Vec<_> = steps.into_iter().zip(0..).collect();
        assert_eq!(run(Shape::Cluster(&[3]), &script, false), Ok(()), "{fine_rollup:?}");
    }
}

#[test]
fn groups_equal_the_model_after_one_is_lost_and_restored() {
    explore(Shape::Cluster(&[1, 1]), 1, generate_lost_groups);
}

/// Its first rows are older than any shard map.
#[test]
fn a_cluster_that_gains_groups_equals_the_model() {
    explore(Shape::Cluster(&[3]), 1, |seed| generate_sharded(!seed));
}

/// The replica that was down had removed expired rows which the others still had, so its rollup kept what they deleted.
#[test]
fn rows_that_the_log_has_expired_are_not_deleted_by_value() {
    let seed = 1_798_791_658;
    let script = with_corrections(generate_faulty(seed), seed);
    assert_eq!(run(Shape::Cluster(&[3]), &script[..27], false), Ok(()));
}
