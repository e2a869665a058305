//! Three recorders of a cluster on two hosts record the same topics, while one after the other is killed or paused. Each sample
//! is recorded exactly once, also where replica groups divide the collection points.
//!
//! `TIDEWIRE_CLUSTER_SECONDS=600` makes the run longer, and `TIDEWIRE_CLUSTER_SEED` repeats a fault schedule.

use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant, UNIX_EPOCH};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_qos::Qos;
use tidewire_store::StoreReader;
use tidewire_tests::{
    Child, Groups, HOSTS, Impairment, Namespace, SECRET, StopOnDrop, TIMEOUT, TwoHosts, binary,
    cli, env_number, free_address, participant, retry_write, text, tidewire, until, with_secret,
};
use tidewire_types::line::{Cell, Row, Scalar};
use tidewire_types::sensor::Temperature;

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

    /// How many samples of a topic it has, how many different ones, and the highest.
    fn has(&self, topic: &str, field: &str) -> Option<[u64; 3]> {
        let sql = format!(
            "SELECT count(*) AS n, count(DISTINCT {field}) AS d, max({field}) AS m FROM {topic}"
        );
        let output = with_secret(&["query", "--json", "-d", text(&self.dir), &sql]);
        let rows: Value = serde_json::from_str(&output.out).ok()?;
        let number = |name: &str| rows[0][name].as_f64().map(|number| number as u64);
        Some([number("n")?, number("d")?, number("m")?])
    }
}

/// A recorder that was just killed or stopped blocks its writers until the cluster declares it dead.
const WRITE_TIMEOUT: Duration = Duration::from_secs(TIMEOUT.as_secs() / 4);

#[test]
fn each_sample_is_recorded_exactly_once_across_failovers() {
    let seed = env_number("TIDEWIRE_CLUSTER_SEED").unwrap_or_else(rand::random);
    let last = Duration::from_secs(env_number("TIDEWIRE_CLUSTER_SECONDS").unwrap_or(15));
    println!("TIDEWIRE_CLUSTER_SEED={seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let impairment = Impairment { loss: 0.5, delay: 1.0, ..Impairment::default() };
    let (hosts, dir, domain) =
        (TwoHosts::joined(impairment), tempfile::tempdir().unwrap(), free_domain());
    // One beside the writer, and two elsewhere.
    let address = |at: usize| match &hosts {
        Some(_) => format!("{}:{}", HOSTS[usize::from(at > 0)], 9001 + at),
        None => free_address(),
    };
    let addresses = [0, 1, 2].map(address);
    let mut recorders: Vec<Recorder> = (0..3)
        .map(|at| {
            let mut options = vec!["--domain".into(), domain.to_string()];
            options.extend(["--cluster".into(), addresses[at].clone()]);
            // A recorder that was down for long needs a snapshot.
            options.extend(["--keep-log".into(), "1MB".into()]);
            if at > 0 {
                options.extend(["--join".into(), addresses[0].clone()]);
            }
            let host = hosts.as_ref().map(|hosts| if at > 0 { &hosts.right } else { &hosts.left });
            Recorder { host, dir: dir.path().join(format!("n{at}")), options, child: None }
        })
        .collect();
    // The others join while the writer is running.
    recorders[0].start();

    let stop = AtomicBool::new(false);
    let write = || {
        let bus = participant(domain, "writer");
        let numbers = bus.writer::<Temperature>("numbers", &Qos::reliable()).unwrap();
        let lines = bus.writer::<Row>("lines", &Qos::reliable()).unwrap();
        numbers.wait_for_readers(1, TIMEOUT).unwrap();
        lines.wait_for_readers(1, TIMEOUT).unwrap();
        let mut count = 0_u64;
        while !stop.load(Ordering::Relaxed) {
            for _ in 0..10 {
                let point = format!("p{}", count % 3);
                let sample = Temperature { point, celsius: count as f64 };
                retry_write(WRITE_TIMEOUT, || numbers.write(&sample));
                count += 1;
            }
            let value = Scalar::Number((count / 10 - 1) as f64);
            let fields = vec![Cell { name: "value".into(), value }];
            let row = Row { point: "gw".into(), tags: String::new(), fields };
            retry_write(WRITE_TIMEOUT, || lines.write(&row));
            sleep(Duration::from_millis(5));
        }
        (count, (numbers, lines, bus))
    };
    let (count, writers) = std::thread::scope(|scope| {
        let end = StopOnDrop(&stop);
        let host = hosts.as_ref().map(|hosts| &hosts.left);
        let writer = scope.spawn(move || match host {
            Some(host) => host.enter(write),
            None => write(),
        });
        let records =
            |it: &Recorder| it.has("numbers", "celsius").is_some_and(|[count, ..]| count > 0);
        until("the first one records", || records(&recorders[0]));
        recorders[1..].iter_mut().for_each(Recorder::start);
        until("the others do", || recorders.iter().all(records));
        let started = Instant::now();
        while started.elapsed() < last {
            let length = Duration::from_millis(random.random_range(100..4000));
            let at = random.random_range(0..3);
            let time = started.elapsed().as_secs_f64();
            if random.random_bool(0.3) {
                println!("{time:5.1} s: recorder {at} is paused");
                recorders[at].signal(libc::SIGSTOP);
                sleep(length);
                recorders[at].signal(libc::SIGCONT);
            } else {
                println!("{time:5.1} s: recorder {at} is killed");
                recorders[at].child = None;
                sleep(length);
                recorders[at].start();
            }
            // It must match the writer again before another recorder fails.
            sleep(Duration::from_secs(3));
        }
        drop(end);
        writer.join().unwrap()
    });
    // A recorder that was down may still be catching up, so the writers stay until all is stored.
    let topics = [("numbers", "celsius", count), ("lines", "value", count / 10)];
    for (topic, field, count) in topics {
        until("the last sample is stored", || {
            recorders[0].has(topic, field).is_some_and(|[.., highest]| highest == count - 1)
        });
    }
    drop(writers);
    // The last one gets a new disk.
    recorders[2].child = None;
    fs::remove_dir_all(&recorders[2].dir).unwrap();
    recorders[2].start();
    for recorder in &recorders {
        for (topic, field, count) in topics {
            let mut last = None;
            until("every sample is there", || {
                last = recorder.has(topic, field);
                assert!(
                    last.is_none_or(|[n, d, _]| n == d),
                    "duplicates: {topic} {last:?} of {count}"
                );
                last == Some([count, count, count - 1]) || {
                    println!("{topic}: {last:?} of {count}");
                    sleep(Duration::from_millis(300));
                    false
                }
            });
        }
    }
    for mut recorder in recorders {
        recorder.child.take().unwrap().stop(libc::SIGTERM);
        cli(&["verify", text(&recorder.dir)]).succeeds();
    }
}

#[test]
fn groups_store_each_sample_once_while_they_are_added_restarted_and_drained() {
    let (dir, domain) = (tempfile::tempdir().unwrap(), free_domain());
    let (first, http, domain_text) = (free_address(), free_address(), domain.to_string());
    let recorder = |name: &str, options: &[&str]| {
        let options = [&["--domain", &domain_text, "--group", &name[..1]], options].concat();
        let options = options.into_iter().map(str::to_owned).collect();
        let mut recorder =
            Recorder { host: None, dir: dir.path().join(name), options, child: None };
        recorder.start();
        recorder
    };
    let stored = |recorder: &Recorder| -> u64 {
        let topics = StoreReader::open(&recorder.dir).map(|it| it.topics()).unwrap_or_default();
        topics.iter().filter(|it| it.meta.name == "numbers").map(|it| it.samples).sum()
    };
    let await_samples = |recorder: &Recorder| {
        let before = stored(recorder);
        until("it records", || stored(recorder) > before + 100);
    };
    let mut recorders = vec![recorder("a", &["--cluster", &first, "--shard-period", "1s"])];

    let stop = AtomicBool::new(false);
    let bus = participant(domain, "writer");
    let numbers = bus.writer::<Temperature>("numbers", &Qos::reliable()).unwrap();
    numbers.wait_for_readers(1, TIMEOUT).unwrap();
    let count = std::thread::scope(|scope| {
        let end = StopOnDrop(&stop);
        let writer = scope.spawn(|| {
            let (mut count, mut longest) = (0_u64, Duration::ZERO);
            while !stop.load(Ordering::Relaxed) {
                let started = Instant::now();
                let sample =
                    Temperature { point: format!("p{}", count % 32), celsius: count as f64 };
                retry_write(WRITE_TIMEOUT, || numbers.write(&sample));
                (count, longest) = (count + 1, longest.max(started.elapsed()));
                sleep(Duration::from_millis(2));
            }
            println!("the longest write took {longest:?}");
            count
        });
        await_samples(&recorders[0]);
        for (name, more) in [("b", &[][..]), ("c", &["--http", &http])] {
            recorders.push(recorder(name, &[&["--join", &first], more].concat()));
            recorders.iter().for_each(await_samples);
        }
        Groups::await_map(&recorders[0].dir, "all take samples from the bus", |map| {
            let now = UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64;
            map.captors.at(now).owners.counts().len() == 3
        });
        // The others keep the samples that a group misses, and the writer does not wait for it.
        recorders[2].child = None;
        (0..5).for_each(|_| await_samples(&recorders[0]));
        recorders[2].start();
        await_samples(&recorders[2]);
        let url = format!("http://{http}");
        cli(&["cluster", "drain", "--group", "b", "--wait", "--server", &url]).succeeds();
        cli(&["cluster", "remove", "--group", "b", "--server", &url]).succeeds();
        Groups::await_map(&recorders[0].dir, "it is removed", |map| map.named("b").is_none());
        let mut removed = recorders.remove(1).child.unwrap();
        recorders.iter().for_each(await_samples);
        removed.signal(libc::SIGTERM);
        println!("the removed recorder ends with {}", removed.wait(TIMEOUT));
        recorders.iter().for_each(await_samples);
        drop(end);
        writer.join().unwrap()
    });
    for recorder in &recorders {
        until("every sample is there", || {
            let found = recorder.has("numbers", "celsius");
            println!("{found:?} of {count}");
            assert!(found.is_none_or(|[all, distinct, _]| all == distinct), "duplicates");
            found == Some([count, count, count - 1])
        });
    }
    recorders.iter_mut().for_each(|it| it.child.take().unwrap().stop(libc::SIGTERM));
    // A query would hide a sample that a group has without owning it.
    assert_eq!(recorders.iter().map(stored).sum::<u64>(), count);
}
