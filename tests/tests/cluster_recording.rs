//! Recorders of a cluster record each sample of the bus exactly once: while they are killed or
//! paused, and while replica groups that divide the collection points come and go.
//!
//! A writer counts upwards from 0, so a [`Tally`] of a topic shows both losses and duplicates.
//!
//! `TIDEWIRE_CLUSTER_SECONDS=600` makes the run longer, and `TIDEWIRE_CLUSTER_SEED` repeats a fault
//! schedule.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant, UNIX_EPOCH};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, Writer};
use tidewire_qos::Qos;
use tidewire_store::StoreReader;
use tidewire_tests::{
    Child, Groups, HOSTS, Impairment, Namespace, SECRET, StopOnDrop, TIMEOUT, TwoHosts, binary,
    cli, env_number, free_address, participant, retry_write, text, tidewire, until, with_secret,
};
use tidewire_types::line::{Cell, Row, Scalar};
use tidewire_types::sensor::Temperature;

/// A recorder that was just killed or stopped blocks its writers until the cluster declares it
/// dead.
const WRITE_TIMEOUT: Duration = Duration::from_secs(TIMEOUT.as_secs() / 4);

/// The topic `lines` gets one row for this many samples of `numbers`.
const SAMPLES_PER_ROW: u64 = 10;

/// A topic, and its field that counts upwards.
#[derive(Clone, Copy)]
struct Counter {
    topic: &'static str,
    field: &'static str,
}

const NUMBERS: Counter = Counter { topic: "numbers", field: "celsius" };
const LINES: Counter = Counter { topic: "lines", field: "value" };

/// What a query finds of a [`Counter`].
#[derive(Clone, Copy, Debug, PartialEq)]
struct Tally {
    samples: u64,
    distinct: u64,
    highest: u64,
}

impl Tally {
    /// Each number below `count` is there once.
    fn complete(count: u64) -> Self {
        Self { samples: count, distinct: count, highest: count - 1 }
    }

    fn has_duplicates(self) -> bool {
        self.samples != self.distinct
    }
}

/// A recorder, and where it runs.
struct Recorder<'a> {
    host: Option<&'a Namespace>,
    dir: PathBuf,
    options: Vec<String>,
    child: Option<Child>,
}

impl Recorder<'_> {
    fn start(&mut self) {
        let mut command = match self.host {
            Some(host) => host.command(binary()),
            None => tidewire(&[]),
        };
        command.args(["record", "--json", "-o", text(&self.dir)]).args(&self.options);
        self.child = Some(Child::spawn(command.env("TIDEWIRE_CLUSTER_SECRET", SECRET)));
    }

    fn signal(&self, signal: i32) {
        self.child.as_ref().unwrap().signal(signal);
    }

    fn kill(&mut self) {
        // A child is killed when it is dropped.
        self.child = None;
    }

    fn stop(&mut self) {
        self.child.take().unwrap().stop(libc::SIGTERM);
    }

    /// Queries through this recorder's folder. Returns `None` while that fails or finds nothing.
    fn tally(&self, Counter { topic, field }: Counter) -> Option<Tally> {
        let sql = format!(
            "SELECT count(*) AS n, count(DISTINCT {field}) AS d, max({field}) AS m FROM {topic}"
        );
        let output = with_secret(&["query", "--json", "-d", text(&self.dir), &sql]);
        let rows: Value = serde_json::from_str(&output.out).ok()?;
        let number = |name: &str| rows[0][name].as_f64().map(|number| number as u64);
        Some(Tally { samples: number("n")?, distinct: number("d")?, highest: number("m")? })
    }

    fn is_recording(&self) -> bool {
        self.tally(NUMBERS).is_some_and(|tally| tally.samples > 0)
    }

    /// Counts the samples of `numbers` on its own disk, without those of other groups.
    fn stored_samples(&self) -> u64 {
        let topics = StoreReader::open(&self.dir).map(|reader| reader.topics()).unwrap_or_default();
        topics
            .iter()
            .filter(|topic| topic.meta.name == NUMBERS.topic)
            .map(|topic| topic.samples)
            .sum()
    }

    fn await_more_samples(&self) {
        let before = self.stored_samples();
        until("it records", || self.stored_samples() > before + 100);
    }

    /// Whether it has each number below `count`. A duplicate fails the test at once.
    fn is_complete(&self, counter: Counter, count: u64) -> bool {
        let found = self.tally(counter);
        let progress = format!("{}: {found:?} of {count}", counter.topic);
        println!("{progress}");
        assert!(!found.is_some_and(Tally::has_duplicates), "duplicates: {progress}");
        found == Some(Tally::complete(count))
    }
}

/// Prepares three replicas: the first on the writer's host, the left one, and two on the right.
/// Without `hosts` they all run on this host.
fn three_replicas<'a>(hosts: Option<&'a TwoHosts>, dir: &Path, domain: u16) -> Vec<Recorder<'a>> {
    let address = |index: usize| match hosts {
        Some(_) => format!("{}:{}", HOSTS[usize::from(index > 0)], 9001 + index),
        None => free_address(),
    };
    let addresses = [0, 1, 2].map(address);

    let mut recorders = Vec::new();
    for (index, address) in addresses.iter().enumerate() {
        let mut options = vec!["--domain".into(), domain.to_string()];
        options.extend(["--cluster".into(), address.clone()]);
        // A recorder that was down for long needs a snapshot.
        options.extend(["--keep-log".into(), "1MB".into()]);
        if index > 0 {
            options.extend(["--join".into(), addresses[0].clone()]);
        }
        let host = hosts.map(|hosts| if index > 0 { &hosts.right } else { &hosts.left });
        recorders.push(Recorder { host, dir: dir.join(format!("n{index}")), options, child: None });
    }
    recorders
}

/// The writers of both counters.
struct Writers {
    numbers: Writer<Temperature>,
    lines: Writer<Row>,
    _bus: Participant,
}

impl Writers {
    /// Returns once each has a reader.
    fn connect(domain: u16) -> Self {
        let bus = participant(domain, "writer");
        let numbers = bus.writer::<Temperature>("numbers", &Qos::reliable()).unwrap();
        let lines = bus.writer::<Row>("lines", &Qos::reliable()).unwrap();
        numbers.wait_for_readers(1, TIMEOUT).unwrap();
        lines.wait_for_readers(1, TIMEOUT).unwrap();
        Self { numbers, lines, _bus: bus }
    }

    /// Starts a recorder, and waits until each writer has matched its reader.
    fn start_and_match(&self, recorder: &mut Recorder) {
        let known =
            [self.numbers.matched_subscriptions(), self.lines.matched_subscriptions()].concat();
        recorder.start();
        let has_new = |readers: Vec<_>| readers.iter().any(|reader| !known.contains(reader));
        until("it reads numbers", || has_new(self.numbers.matched_subscriptions()));
        until("it reads lines", || has_new(self.lines.matched_subscriptions()));
    }
}

/// Runs `work` on `host`, or here without one.
fn run_on<T: Send>(host: Option<&Namespace>, work: impl FnOnce() -> T + Send) -> T {
    match host {
        Some(host) => host.enter(work),
        None => work(),
    }
}

/// Returns how many numbers it has written.
fn write_numbers_and_lines(writers: &Writers, stop: &AtomicBool) -> u64 {
    let Writers { numbers, lines, .. } = writers;
    let mut count = 0_u64;
    while !stop.load(Ordering::Relaxed) {
        for _ in 0..SAMPLES_PER_ROW {
            let point = format!("p{}", count % 3);
            let sample = Temperature { point, celsius: count as f64 };
            retry_write(WRITE_TIMEOUT, || numbers.write(&sample));
            count += 1;
        }

        let value = Scalar::Number((count / SAMPLES_PER_ROW - 1) as f64);
        let fields = vec![Cell { name: "value".into(), value }];
        let row = Row { point: "gw".into(), tags: String::new(), fields };
        retry_write(WRITE_TIMEOUT, || lines.write(&row));
        sleep(Duration::from_millis(5));
    }
    count
}

/// Pauses or kills one random recorder at a time, for `duration`.
fn inject_faults(
    recorders: &mut [Recorder],
    writers: &Writers,
    random: &mut StdRng,
    duration: Duration,
) {
    let started = Instant::now();
    while started.elapsed() < duration {
        let outage = Duration::from_millis(random.random_range(100..4000));
        let victim = random.random_range(0..3);
        let time = started.elapsed().as_secs_f64();
        if random.random_bool(0.3) {
            println!("{time:5.1} s: recorder {victim} is paused");
            recorders[victim].signal(libc::SIGSTOP);
            sleep(outage);
            recorders[victim].signal(libc::SIGCONT);
        } else {
            println!("{time:5.1} s: recorder {victim} is killed");
            recorders[victim].kill();
            sleep(outage);
            writers.start_and_match(&mut recorders[victim]);
        }
        // All three record for a while between two faults.
        sleep(Duration::from_secs(3));
    }
}

#[test]
fn each_sample_is_recorded_exactly_once_across_failovers() {
    let seed = env_number("TIDEWIRE_CLUSTER_SEED").unwrap_or_else(rand::random);
    let duration = Duration::from_secs(env_number("TIDEWIRE_CLUSTER_SECONDS").unwrap_or(15));
    println!("TIDEWIRE_CLUSTER_SEED={seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let impairment = Impairment { loss: 0.5, delay: 1.0, ..Impairment::default() };
    let hosts = TwoHosts::joined(impairment);
    let dir = tempfile::tempdir().unwrap();
    let domain = free_domain();
    let mut recorders = three_replicas(hosts.as_ref(), dir.path(), domain);
    // The others join while the writer is running.
    recorders[0].start();

    let stop = AtomicBool::new(false);
    let host = hosts.as_ref().map(|hosts| &hosts.left);
    let writers = run_on(host, || Writers::connect(domain));
    let write = || write_numbers_and_lines(&writers, &stop);
    let sample_count = std::thread::scope(|scope| {
        let stop_writer = StopOnDrop(&stop);
        let writer = scope.spawn(|| run_on(host, write));
        until("the first one records", || recorders[0].is_recording());
        for recorder in &mut recorders[1..] {
            writers.start_and_match(recorder);
        }
        until("the others do", || recorders.iter().all(Recorder::is_recording));

        inject_faults(&mut recorders, &writers, &mut random, duration);

        drop(stop_writer);
        writer.join().unwrap()
    });

    // A recorder that was down may still be catching up, so the writers stay until all is stored.
    let written = [(NUMBERS, sample_count), (LINES, sample_count / SAMPLES_PER_ROW)];
    for (counter, count) in written {
        until("the last sample is stored", || {
            recorders[0].tally(counter).is_some_and(|tally| tally.highest == count - 1)
        });
    }
    drop(writers);

    // The last one gets a new disk.
    recorders[2].kill();
    fs::remove_dir_all(&recorders[2].dir).unwrap();
    recorders[2].start();

    for recorder in &recorders {
        for (counter, count) in written {
            until("every sample is there", || {
                let is_complete = recorder.is_complete(counter, count);
                if !is_complete {
                    sleep(Duration::from_millis(300));
                }
                is_complete
            });
        }
    }
    for mut recorder in recorders {
        recorder.stop();
        cli(&["verify", text(&recorder.dir)]).succeeds();
    }
}

/// Starts the only recorder of a replica group.
fn start_group(name: &str, dir: &Path, domain: u16, options: &[&str]) -> Recorder<'static> {
    let domain = domain.to_string();
    let options = [&["--domain", &domain, "--group", name], options].concat();
    let options = options.into_iter().map(str::to_owned).collect();
    let mut recorder = Recorder { host: None, dir: dir.join(name), options, child: None };
    recorder.start();
    recorder
}

/// Counts upwards on 32 collection points, which the groups divide. Returns the number of samples.
fn write_to_many_points(numbers: &Writer<Temperature>, stop: &AtomicBool) -> u64 {
    let mut count = 0_u64;
    let mut longest = Duration::ZERO;
    while !stop.load(Ordering::Relaxed) {
        let started = Instant::now();
        let sample = Temperature { point: format!("p{}", count % 32), celsius: count as f64 };
        retry_write(WRITE_TIMEOUT, || numbers.write(&sample));
        count += 1;
        longest = longest.max(started.elapsed());
        sleep(Duration::from_millis(2));
    }
    println!("the longest write took {longest:?}");
    count
}

/// Takes group `b`, the second of `recorders`, out of the cluster while the others keep recording.
fn drain_and_remove_group_b(recorders: &mut Vec<Recorder>, http: &str) {
    let url = format!("http://{http}");
    cli(&["cluster", "drain", "--group", "b", "--wait", "--server", &url]).succeeds();
    cli(&["cluster", "remove", "--group", "b", "--server", &url]).succeeds();
    Groups::await_map(&recorders[0].dir, "it is removed", |map| map.named("b").is_none());
    let mut removed = recorders.remove(1).child.unwrap();
    recorders.iter().for_each(Recorder::await_more_samples);

    removed.signal(libc::SIGTERM);
    println!("the removed recorder ends with {}", removed.wait(TIMEOUT));
    recorders.iter().for_each(Recorder::await_more_samples);
}

#[test]
fn groups_store_each_sample_once_while_they_are_added_restarted_and_drained() {
    let dir = tempfile::tempdir().unwrap();
    let domain = free_domain();
    let seed_address = free_address();
    let http = free_address();
    let options = ["--cluster", &seed_address, "--shard-period", "1s"];
    let mut recorders = vec![start_group("a", dir.path(), domain, &options)];
    let stop = AtomicBool::new(false);
    let bus = participant(domain, "writer");
    let numbers = bus.writer::<Temperature>("numbers", &Qos::reliable()).unwrap();
    numbers.wait_for_readers(1, TIMEOUT).unwrap();

    let count = std::thread::scope(|scope| {
        let stop_writer = StopOnDrop(&stop);
        let writer = scope.spawn(|| write_to_many_points(&numbers, &stop));
        recorders[0].await_more_samples();

        for (name, more) in [("b", &[][..]), ("c", &["--http", &http])] {
            let options = [&["--join", &seed_address], more].concat();
            recorders.push(start_group(name, dir.path(), domain, &options));
            recorders.iter().for_each(Recorder::await_more_samples);
        }
        Groups::await_map(&recorders[0].dir, "all take samples from the bus", |map| {
            let now = UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64;
            map.captors.at(now).owners.counts().len() == 3
        });

        // The others keep the samples that a group misses, and the writer does not wait for it.
        recorders[2].kill();
        for _ in 0..5 {
            recorders[0].await_more_samples();
        }
        recorders[2].start();
        recorders[2].await_more_samples();

        drain_and_remove_group_b(&mut recorders, &http);

        drop(stop_writer);
        writer.join().unwrap()
    });

    for recorder in &recorders {
        until("every sample is there", || recorder.is_complete(NUMBERS, count));
    }
    recorders.iter_mut().for_each(Recorder::stop);
    // A query would hide a sample that a group has without owning it.
    assert_eq!(recorders.iter().map(Recorder::stored_samples).sum::<u64>(), count);
}
