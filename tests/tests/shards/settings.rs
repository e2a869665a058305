//! The shard key, the hash function and the period, from options, the environment and a launch file.

use std::path::Path;

use tidewire_store::StoreReader;
use tidewire_store::replication::shards::{HashFunction, KeyRule, SLOTS, Sharding};
use tidewire_tests::{
    Child, EPOCH, Groups, Node, SECRET, Server, cli, free_address, scratch, text, tidewire, until,
};

use super::HOUR;

/// Adds a group to the recorder at an address, and checks that a row's group follows from CRC-32 of its `site`.
fn check(dir: &Path, address: &str) {
    let options = ["--http", "127.0.0.1:0", "--join", address, "--group", "b"];
    let mut second = Node::started(None, dir.join("b"), &options);
    let rule = |tables: &str, tags: &[&str]| KeyRule {
        tables: tables.into(),
        tags: tags.iter().map(|tag| (*tag).to_owned()).collect(),
    };
    let keys = vec![rule("pump*", &["site"]), rule("cpu", &["host", "rack"])];
    let expected = Sharding { keys, hash: HashFunction::Crc32, period: HOUR / 4 };
    let map = Groups::await_map(&second.dir, "it has slots", |map| {
        map.named("b").is_some_and(|group| map.owns_anything(group.id))
    });
    let assignment = map.owners.at(EPOCH);
    assert_eq!(assignment.sharding, expected);

    // The collection point would put them all into one group.
    let sites: Vec<String> = (10..42).map(|at| format!("s{at}")).collect();
    let line = |site| format!("pumps,site={site},point=p value=1 {EPOCH}\n");
    let lines: String = sites.iter().map(line).collect();
    until("it is acknowledged", || second.endpoint().write("k", &lines));
    assert_eq!(second.endpoint().status()["map"]["hash"], "crc32");
    second.server.take().unwrap().stop();
    let slot = |site: &str| (crc32fast::hash(site.as_bytes()) as usize % SLOTS) as u16;
    let of_b = |site: &&String| map.name(assignment.owners.of(slot(site))) == "b";
    let expected: Vec<&String> = sites.iter().filter(of_b).collect();
    let (tables, all_time) =
        (StoreReader::open(&second.dir).unwrap().tables(), i64::MIN..=i64::MAX);
    let view = tables.view(&tidewire_store::TableName::new("pumps"), &all_time).unwrap().unwrap();
    let (series, stored) = (view.all_series(), view.series_in(&all_time));
    let site = series.tag("site").unwrap();
    let mut stored: Vec<&str> = stored.iter().map(|it| series.value(*it, site)).collect();
    stored.sort_unstable();
    assert_eq!(stored, expected);
    assert!(stored.len() < sites.len(), "the first group has none");
}

fn check_serve(options: &[&str], variables: &[(&str, &str)]) {
    let (dir, address) = (scratch(), free_address());
    let mut serve = tidewire(&["serve", "--json", "--http", "127.0.0.1:0", "--cluster", &address]);
    serve.arg("-d").arg(dir.path().join("a")).args(options).envs(variables.iter().copied());
    let _first = Server::start(serve.env("TIDEWIRE_CLUSTER_SECRET", SECRET));
    check(dir.path(), &address);
}

#[test]
fn from_options() {
    let options =
        "--shard-key pump*=site --shard-key cpu=host,rack --shard-hash crc32 --shard-period 15min";
    check_serve(&options.split(' ').collect::<Vec<_>>(), &[]);
}

#[test]
fn from_the_environment() {
    let variables = [
        ("TIDEWIRE_SHARD_KEY", "pump*=site;cpu=host,rack"),
        ("TIDEWIRE_SHARD_HASH", "crc32"),
        ("TIDEWIRE_SHARD_PERIOD", "15min"),
    ];
    check_serve(&[], &variables);
}

#[test]
fn from_a_launch_file() {
    let (dir, address) = (scratch(), free_address());
    let (file, run) = (dir.path().join("launch.yaml"), dir.path().join("run"));
    let launch = format!(
        "version: 1
nodes:
  n1:
    kind: serve
    params:
      http: 127.0.0.1:0
      cluster: {address}
      group: first
      shard_key: ['pump*=site', 'cpu=host,rack']
      shard_hash: crc32
      shard_period: 15min
"
    );
    std::fs::write(&file, launch).unwrap();
    let mut up = tidewire(&["up", text(&file), "-o", text(&run)]);
    let mut up = Child::spawn(up.env("TIDEWIRE_CLUSTER_SECRET", SECRET));
    check(dir.path(), &address);
    up.stop(libc::SIGINT);
}

#[test]
fn invalid_values_are_refused_before_anything_is_written() {
    let dir = scratch();
    let run = dir.path().join("run");
    let serve = |option: &str, value: &str| {
        cli(&["serve", "-d", text(&run), "--cluster", "127.0.0.1:0", option, value])
    };
    serve("--shard-hash", "md5").fails_with(2, &["md5", "xxh64"]);
    serve("--shard-key", "pump=").fails_with(2, &["pump="]);
    serve("--shard-period", "0s").fails_with(2, &["--shard-period"]);
    serve("--group", "West Wing").fails_with(2, &["West Wing"]);
    assert!(!run.exists());
}
