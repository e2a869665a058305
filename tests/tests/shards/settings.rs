//! The shard key, the hash function and the period, from options, the environment and a launch
//! file.
//!
//! Each test gives the same settings to a first recorder in another way. A second group then joins
//! without them, and must have adopted them.

use std::path::Path;

use tidewire_store::StoreReader;
use tidewire_store::replication::shards::{HashFunction, KeyRule, SLOTS, Sharding};
use tidewire_tests::{
    Child, EPOCH, Groups, Node, SECRET, Server, cli, free_address, scratch, text, tidewire, until,
};

use super::HOUR;

/// Returns the settings that each test spells in its own way.
fn expected_sharding() -> Sharding {
    let rule = |tables: &str, tags: &[&str]| KeyRule {
        tables: tables.into(),
        tags: tags.iter().map(|tag| (*tag).to_owned()).collect(),
    };
    let keys = vec![rule("pump*", &["site"]), rule("cpu", &["host", "rack"])];
    Sharding { keys, hash: HashFunction::Crc32, period: HOUR / 4 }
}

/// Returns the sorted sites of the rows of `pumps` that the recording in `dir` itself stores.
fn stored_sites(dir: &Path) -> Vec<String> {
    let tables = StoreReader::open(dir).unwrap().tables();
    let all_time = i64::MIN..=i64::MAX;
    let view = tables.view(&tidewire_store::TableName::new("pumps"), &all_time).unwrap().unwrap();
    let series = view.all_series();
    let stored = view.series_in(&all_time);
    let site = series.tag("site").unwrap();
    let mut sites: Vec<String> =
        stored.iter().map(|id| series.value(*id, site).to_owned()).collect();
    sites.sort_unstable();
    sites
}

/// Adds a group to the recorder at an address, and checks that a row's group follows from CRC-32 of
/// its `site`.
fn check_joining_group(dir: &Path, address: &str) {
    let options = ["--http", "127.0.0.1:0", "--join", address, "--group", "b"];
    let mut second = Node::started(None, dir.join("b"), &options);
    let map = Groups::await_map(&second.dir, "it has slots", |map| {
        map.named("b").is_some_and(|group| map.owns_anything(group.id))
    });
    let assignment = map.owners.at(EPOCH);
    assert_eq!(assignment.sharding, expected_sharding());

    // The collection point would put them all into one group.
    let sites: Vec<String> = (10..42).map(|number| format!("s{number}")).collect();
    let line = |site| format!("pumps,site={site},point=p value=1 {EPOCH}\n");
    let lines: String = sites.iter().map(line).collect();
    until("it is acknowledged", || second.endpoint().write("k", &lines));
    assert_eq!(second.endpoint().status()["map"]["hash"], "crc32");
    second.server.take().unwrap().stop();

    let slot = |site: &str| (crc32fast::hash(site.as_bytes()) as usize % SLOTS) as u16;
    let belongs_to_b = |site: &&String| map.name(assignment.owners.of(slot(site))) == "b";
    let expected: Vec<String> = sites.iter().filter(belongs_to_b).cloned().collect();
    let stored = stored_sites(&second.dir);
    assert_eq!(stored, expected);
    assert!(stored.len() < sites.len(), "the first group has none");
}

/// Starts the first recorder as `tidewire serve`, and checks a group that joins it.
fn check_serve(options: &[&str], variables: &[(&str, &str)]) {
    let dir = scratch();
    let address = free_address();
    let mut serve = tidewire(&["serve", "--json", "--http", "127.0.0.1:0", "--cluster", &address]);
    serve.arg("-d").arg(dir.path().join("a")).args(options).envs(variables.iter().copied());
    let _first = Server::start(serve.env("TIDEWIRE_CLUSTER_SECRET", SECRET));
    check_joining_group(dir.path(), &address);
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
    let dir = scratch();
    let address = free_address();
    let file = dir.path().join("launch.yaml");
    let run = dir.path().join("run");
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
    check_joining_group(dir.path(), &address);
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
