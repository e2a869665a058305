//! Recorders that keep the same rows: four processes on four hosts, while cables are cut, disks fill up, clocks jump, and
//! one after the other is killed or stopped. Two of them keep what is old.
//!
//! `TIDEWIRE_CLUSTER_SECONDS=600` makes it last longer, and `TIDEWIRE_CLUSTER_SEED` makes the same plan again.
//! `TIDEWIRE_CLUSTER_FROM` names the `tidewire` of another release: recorders begin with it, and go on with this one after they
//! were killed.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::Value;
use tidewire_tests::{
    CLOCK, CommandOutput, End, Impairment, Mesh, Node, Place, SECRET, SmallDisk, TIMEOUT, Web,
    cluster, free_port, say, text, tidewire, until,
};

/// Programs that write at the same time.
const WRITERS: usize = 4;

/// Writes numbered rows to all recorders in turn until told to stop, each until it is safe. The server gives them their
/// times: a row that counted twice would be there twice. Returns how many there are.
fn writer(
    name: &str,
    places: &[Place],
    stop: &AtomicBool,
    pauses: &Mutex<(Instant, Duration)>,
) -> u64 {
    let (mut row, mut at) = (0, 0);
    while !stop.load(Ordering::Relaxed) {
        let (key, line) = (format!("{name}-{row}"), format!("load,writer={name} value={row}i"));
        let begun = Instant::now();
        loop {
            assert!(begun.elapsed() < TIMEOUT, "nobody takes {line}");
            at = (at + 1) % places.len();
            if places[at].is_up.load(Ordering::Relaxed) && places[at].write(&key, &line) {
                break;
            }
            sleep(Duration::from_millis(20));
        }
        let mut pauses = pauses.lock().unwrap();
        *pauses = (Instant::now(), pauses.1.max(pauses.0.elapsed()));
        row += 1;
    }
    row
}

/// Rows from before the others.
const OLD: u64 = 150_000;

/// Writes them, and waits until only two recorders have them.
fn write_old(nodes: &[Node<'_>]) {
    let mut random = StdRng::seed_from_u64(1);
    let mut line = |row| format!("old value={}i {}\n", random.random::<u32>(), 1_600_000_000 + row);
    let lines: String = (0..OLD).map(&mut line).collect();
    let place = nodes[0].place();
    let post = |path: &str, params: &[(&str, &str)], body: &str| {
        let answer = place.there(|| Web::client(&place.http).post(path, params, body.as_bytes()));
        assert!(matches!(answer, Ok((204, _))), "{path} {answer:?}");
    };
    post("/api/v1/cluster", &[("copies", "2"), ("after", "1")], "");
    post("/write", &[("db", "tidewire"), ("precision", "s")], &lines);
    let status = || -> Value {
        let status = place.there(|| Web::client(&place.http).get("/api/v1/cluster", &[("", "")]));
        serde_json::from_slice(&status.unwrap().1).unwrap()
    };
    // Files are written ten seconds after the last row.
    until("a volume begins", || !status()["volumes"].as_array().unwrap().is_empty());
    until("two keep what is old", || {
        status()["recorders"].as_array().unwrap().iter().all(|it| it["moving"] == 0)
    });
}

/// Asks one recorder again and again: what it has shown once, it always shows.
fn reader(place: &Place, stop: &AtomicBool) {
    let mut last = 0;
    while !stop.load(Ordering::Relaxed) {
        if place.is_up.load(Ordering::Relaxed)
            && let Ok(answer) = place.ask("SELECT count(value) FROM load")
            && let Some(count) = answer[0]["values"][0][1].as_u64()
        {
            assert!(count >= last, "{} had {last} rows, now {count}", place.http);
            last = count;
        }
        if place.is_up.load(Ordering::Relaxed)
            && let Ok(answer) = place.ask("SELECT count(value) FROM old")
            && let Some(count) = answer[0]["values"][0][1].as_u64()
        {
            assert_eq!(count, OLD, "{} lacks old rows, or has some twice", place.http);
        }
        sleep(Duration::from_millis(100));
    }
}

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().and_then(|text| text.parse().ok())
}

#[test]
fn nothing_is_lost_doubled_or_invented_whatever_happens() {
    let seed = number("TIDEWIRE_CLUSTER_SEED").unwrap_or_else(rand::random);
    let last = Duration::from_secs(number("TIDEWIRE_CLUSTER_SECONDS").unwrap_or(20));
    println!("TIDEWIRE_CLUSTER_SEED={seed}");
    let mut random = StdRng::seed_from_u64(seed);
    let (dirs, disk) = ([(); 3].map(|()| tempfile::tempdir().unwrap()), SmallDisk::mount(256));
    let small = disk.as_ref().map_or(dirs[0].path().join("small"), |disk| disk.path().to_owned());
    let weather = Impairment { loss: 0.5, delay: 1.0, ..Impairment::default() };
    let mesh = Mesh::of(4, weather);
    let places: &[&Path] = &[dirs[0].path(), dirs[1].path(), &small, dirs[2].path()];
    let mut nodes = cluster(mesh.as_ref(), places, &["--keep-log", "1MB"]);
    let clock = dirs[1].path().join("clock");
    fs::write(&clock, "+0").unwrap();
    if Path::new(CLOCK).exists() {
        nodes[1].kill();
        nodes[1].clock = Some(clock.clone());
        nodes[1].start();
    }
    let places: Vec<Place> = nodes
        .iter()
        .map(|node| Place { host: node.host, http: node.http.clone(), is_up: true.into() })
        .collect();
    until("the cluster takes rows", || places[2].write("first", "first value=1"));
    until("all have joined", || {
        nodes.iter().all(|node| !node.ask("SELECT * FROM first").is_null())
    });
    if std::env::var_os("TIDEWIRE_CLUSTER_FROM").is_none() {
        write_old(&nodes);
    }
    let (stop, pauses) = (AtomicBool::new(false), Mutex::new((Instant::now(), Duration::ZERO)));
    let written: Vec<u64> = std::thread::scope(|scope| {
        let (places, stop, pauses) = (&places, &stop, &pauses);
        let end = End(stop);
        let writers: Vec<_> = (0..WRITERS)
            .map(|at| scope.spawn(move || writer(&format!("w{at}"), places, stop, pauses)))
            .collect();
        let readers: Vec<_> =
            places.iter().map(|place| scope.spawn(|| reader(place, stop))).collect();
        let begun = Instant::now();
        while begun.elapsed() < last {
            let mut some = |from, to| Duration::from_millis(random.random_range(from..to));
            let (pause, length) = (some(500, 1500), some(200, 4000));
            sleep(pause);
            let at = random.random_range(0..4);
            let tell =
                |what: &str| println!("{:5.1} s: host {at} {what}", begun.elapsed().as_secs_f64());
            match (random.random_range(0..10), &mesh, &disk) {
                (0..2, ..) => {
                    tell("is stopped");
                    nodes[at].signal(libc::SIGSTOP);
                    sleep(length);
                    nodes[at].signal(libc::SIGCONT);
                }
                (2..5, Some(mesh), _) => {
                    // To the others, from them, or both.
                    let ways = random.random_range(1..4);
                    tell(["", "is not heard", "hears nothing", "is alone"][ways]);
                    let cut = |is_cut| {
                        for other in (0..4).filter(|other| *other != at) {
                            let pairs = [(1, at, other), (2, other, at)];
                            pairs.iter().filter(|(way, ..)| ways & way > 0).for_each(
                                |(_, from, to)| {
                                    mesh.cut(*from, *to, is_cut);
                                },
                            );
                        }
                    };
                    cut(true);
                    sleep(length);
                    cut(false);
                }
                (5, _, Some(disk)) => {
                    println!("{:5.1} s: the disk of host 2 is full", begun.elapsed().as_secs_f64());
                    let ballast = disk.fill();
                    sleep(length);
                    fs::remove_file(ballast).unwrap();
                }
                (6, ..) => {
                    let seconds = random.random_range(-5000..5000);
                    println!(
                        "{:5.1} s: the clock of host 1 is {seconds} s off",
                        begun.elapsed().as_secs_f64()
                    );
                    fs::write(&clock, format!("{seconds:+}")).unwrap();
                }
                _ => {
                    tell("is killed");
                    places[at].is_up.store(false, Ordering::Relaxed);
                    nodes[at].kill();
                    sleep(length);
                    nodes[at].start();
                    places[at].is_up.store(true, Ordering::Relaxed);
                }
            }
        }
        drop(end);
        readers.into_iter().for_each(|reader| reader.join().unwrap());
        writers.into_iter().map(|writer| writer.join().unwrap()).collect()
    });
    println!("{written:?} rows, longest pause {:?}", pauses.lock().unwrap().1);
    let expected: BTreeMap<String, Vec<u64>> =
        (0..WRITERS).map(|at| (format!("w{at}"), (0..written[at]).collect())).collect();
    for node in &nodes {
        until("every recorder has all rows", || {
            let rows = node.rows();
            // More than was written never goes away again.
            let all: usize = rows.values().map(Vec::len).sum();
            assert!(all as u64 <= written.iter().sum::<u64>(), "doubled: {rows:?}");
            rows == expected
        });
        if std::env::var_os("TIDEWIRE_CLUSTER_FROM").is_none() {
            let old = node.ask("SELECT count(value) FROM old");
            assert_eq!(old[0]["values"][0][1], OLD);
        }
    }
    for mut node in nodes {
        node.signal(libc::SIGTERM);
        assert!(node.web.take().unwrap().server.wait(TIMEOUT).success());
        say(&["verify", text(&node.dir)]).succeeds();
    }
}

#[test]
fn a_recorder_that_missed_much_gets_all_files_and_changes_reach_everyone() {
    let dir = tempfile::tempdir().unwrap();
    let dirs = ["n0", "n1", "n2"].map(|name| dir.path().join(name));
    let mut nodes = cluster(None, &dirs, &["--keep-log", "1KB"]);
    let http: Vec<String> = nodes.iter().map(|node| node.http.clone()).collect();
    let write = |http: &str, key: &str, line: &str| {
        Place { host: None, http: http.into(), is_up: true.into() }.write(key, line)
    };
    until("the cluster takes rows", || write(&http[2], "first", "old value=1"));
    until("all have joined", || nodes.iter().all(|node| !node.ask("SELECT * FROM old").is_null()));
    let server = format!("http://{}", http[0]);
    let status = || say(&["cluster", "status", "--json", "--server", &server]);
    let is_known =
        |status: &CommandOutput| status.json()["recorders"].as_array().unwrap().len() == 3;
    until("all count", || {
        let status = status();
        is_known(&status) && !status.out.contains(r#""votes":false"#)
    });
    status().succeeds();
    nodes[2].kill();
    assert!(is_known(&status().fails(1)), "one does not answer");
    for row in 0..100 {
        let line = format!("load,writer=w value={row}i");
        let key = format!("k{row}");
        // The one that was killed may have led.
        until("two of three are enough", || write(&http[row % 2], &key, &line));
        until("it is known elsewhere, too", || write(&http[(row + 1) % 2], &key, &line));
    }
    nodes[0].ask("DROP MEASUREMENT old");
    nodes[1].ask("CREATE DATABASE plant");
    // Beyond what the third one has: by then there were a few entries.
    let purged = || {
        let text = std::fs::read(dirs[0].join("recording/cluster/purged.json")).unwrap_or_default();
        serde_json::from_slice::<Value>(&text).ok().and_then(|id| id["index"].as_u64())
    };
    until("the log that it needs is gone", || {
        write(&http[0], &format!("{:?}", Instant::now()), "other value=1");
        purged() >= Some(100)
    });
    nodes[2].start();
    let all: Vec<u64> = (0..100).collect();
    for node in &nodes {
        until("every recorder has all rows", || {
            node.rows().get("w").is_some_and(|rows| *rows == all)
        });
        let tables = node.ask("SHOW MEASUREMENTS").to_string();
        assert!(tables.contains("load") && !tables.contains("old"), "{tables}");
        assert!(node.ask("SHOW DATABASES").to_string().contains("plant"));
    }
    let (status, body) = Web::client(&http[2])
        .get("/api/v1/sql", &[("q", "SELECT count(*) AS n FROM load"), ("format", "csv")])
        .unwrap();
    let body = String::from_utf8_lossy(&body).into_owned();
    assert_eq!((status, body.split_whitespace().last()), (200, Some("100")), "{body}");
}

#[test]
fn questions_about_many_rows_are_answered_by_all_and_outlive_each() {
    let dir = tempfile::tempdir().unwrap();
    let dirs = ["n0", "n1", "n2"].map(|name| dir.path().join(name));
    let mut nodes = cluster(None, &dirs, &[]);
    until("the cluster takes rows", || nodes[2].place().write("first", "other value=1"));
    let (parts, rows) = (12, 100_000);
    for part in 0..parts {
        let line = |row: u64| format!("load,host=h{} value={row}i {row}\n", row % 3);
        let lines: String = (part * rows..(part + 1) * rows).map(line).collect();
        assert!(Web::write(&mut Web::client(&nodes[0].http), &lines));
    }
    let ask = |http: &str, sql: &str| {
        let answer = Web::client(http).get("/api/v1/sql", &[("q", sql), ("format", "csv")]);
        answer.map(|(status, body)| (status, String::from_utf8_lossy(&body).into_owned()))
    };
    let sql = "SELECT host, count(*) AS n, sum(value) AS s FROM load GROUP BY host ORDER BY host";
    let (all, mut expected) = (parts * rows, "host,n,s\n".to_owned());
    for host in 0..3 {
        let sum: u64 = (host..all).step_by(3).sum();
        expected += &format!("h{host},{},{sum}\n", all / 3);
    }
    let places: Vec<String> = nodes.iter().map(|node| node.options[3].clone()).collect();
    for node in &nodes {
        until("it has all rows", || ask(&node.http, sql).unwrap() == (200, expected.clone()));
        until("all take part", || {
            let (_, plan) = ask(&node.http, &format!("EXPLAIN {sql}")).unwrap();
            plan.contains("Recorders: ") && places.iter().all(|place| plan.contains(place))
        });
    }
    let asked = nodes[0].http.clone();
    let right = || assert_eq!(ask(&asked, sql).unwrap(), (200, expected.clone()));
    nodes[1].signal(libc::SIGSTOP);
    right();
    nodes[1].signal(libc::SIGCONT);
    std::thread::scope(|scope| {
        let asking = scope.spawn(|| (0..20).for_each(|_| right()));
        sleep(Duration::from_millis(300));
        nodes[2].kill();
        asking.join().unwrap();
    });
}

#[test]
fn recorders_join_and_leave_with_the_commands_of_the_manual() {
    let dir = tempfile::tempdir().unwrap();
    let place = format!("127.0.0.1:{}", free_port());
    let start = |name: &str, options: &[&str]| {
        let mut node = Node {
            host: None,
            dir: dir.path().join(name),
            options: options.iter().map(|text| text.to_string()).collect(),
            clock: None,
            http: String::new(),
            web: None,
        };
        node.start();
        node
    };
    let first = start("n1", &["--http", "127.0.0.1:0", "--cluster", &place]);
    let mut others = ["n2", "n3"].map(|name| start(name, &["--join", &place]));
    let server = format!("http://{}", first.http);
    let those = |is: &str, value: bool| -> Vec<String> {
        let status = say(&["cluster", "status", "--json", "--server", &server]).json();
        let all = status["recorders"].as_array().unwrap().iter().filter(|it| it[is] == value);
        all.map(|it| it["address"].as_str().unwrap().to_owned()).collect()
    };
    until("three count", || those("votes", true).len() == 3);
    for node in &others {
        // Killed now, it could be let into another cluster otherwise.
        let known = fs::read(node.dir.join("cluster/node.json")).unwrap();
        let known: Value = serde_json::from_slice(&known).unwrap();
        assert!(known["cluster"].is_string(), "it counts, and knows where: {known}");
    }
    until("the last one takes rows", || others[1].place().write("k", "cpu value=1"));

    let add = say(&["cluster", "add", "my n4", "--server", &server]).succeeds().out;
    assert!(add.starts_with("tidewire serve -d 'my n4' --join ") && add.contains(&place), "{add}");

    // It is found again where it was.
    let before = those("votes", true);
    others[0].kill();
    others[0].start();
    until("it is back", || say(&["cluster", "status", "--server", &server]).code == Some(0));
    assert_eq!(those("answers", true), before);

    let remove = |address: &str| say(&["cluster", "remove", address, "--server", &server]);
    remove("127.0.0.1:1").fails(1).stderr_contains(&["no recorder at 127.0.0.1:1", &place]);
    remove(&place).fails(1).stderr_contains(&["stop it first"]);
    let table = say(&["cluster", "status", "--server", &server]).succeeds().out;
    assert!(table.contains("leads") && table.contains("follows"), "{table}");
    others[1].kill();
    until("two agree", || remove(&those("answers", false)[0]).code == Some(0));
    assert_eq!((those("votes", true).len(), those("answers", false).len()), (2, 0));
    others[1].start();
    until("it belongs to them again", || those("votes", true).len() == 3);

    let refused = |options: &[&str]| {
        let mut command = tidewire(&["serve", "-d"]);
        CommandOutput::of(command.args(options).env("TIDEWIRE_CLUSTER_SECRET", SECRET))
    };
    // One that is wrong about a single other one goes on with the rest; one that is alone is told.
    let elsewhere = format!("127.0.0.1:{}", free_port());
    let mut stranger = start("elsewhere", &["--http", "127.0.0.1:0", "--cluster", &elsewhere]);
    others[0].kill();
    let join = others[0].options.iter().position(|option| *option == place).unwrap();
    others[0].options[join] = format!("{elsewhere},{place}");
    others[0].start();
    until("it takes rows", || others[0].place().write("k2", "cpu value=2"));
    stranger.kill();
    refused(&[text(&stranger.dir), "--cluster", &elsewhere, "--join", &place])
        .fails(1)
        .stderr_contains(&["belongs to another cluster", "empty folder"]);
    assert!(others[0].place().write("k3", "cpu value=3"), "it runs on");

    // A copy would vote as the one that it was copied from.
    let copy = dir.path().join("copy");
    assert!(
        Command::new("cp")
            .args(["-r", text(&others[0].dir), text(&copy)])
            .status()
            .unwrap()
            .success()
    );
    refused(&[text(&copy), "--join", &place])
        .fails(1)
        .stderr_contains(&["copy of that of the recorder at", "empty folder"]);
    // One that has lost its disk does not find itself.
    let lost = format!("127.0.0.1:{}", free_port());
    refused(&[text(&dir.path().join("lost")), "--cluster", &lost, "--join", &lost])
        .fails(1)
        .stderr_contains(&["is this recorder itself"]);

    // Alone it would take rows that the others never get.
    others[1].kill();
    let alone = say(&["serve", "-d", text(&others[1].dir), "--http", "127.0.0.1:0"]);
    alone.fails(1).stderr_contains(&["belongs to a cluster", "--join"]);
}

#[test]
fn a_recording_with_rows_does_not_lose_them_by_joining() {
    let dir = tempfile::tempdir().unwrap();
    let alone = Web::serve(dir.path());
    assert!(Web::write(&mut Web::client(&alone.http), "cpu value=1"));
    drop(alone);
    let place = format!("127.0.0.1:{}", free_port());
    let options = ["--http", "127.0.0.1:0", "--cluster", &place, "--join", "127.0.0.1:1"];
    let refused = say(&[&["serve", "-d", text(dir.path())], &options[..]].concat());
    refused.fails(1).stderr_contains(&["would lose what it has", "new folder"]);
}
