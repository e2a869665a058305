//! Tests what differs for a client in a sharded cluster. `tests/tests/shards` has the protocols and
//! the faults.
//!
//! The cluster has the groups `a` and `b`, with one recorder each, in this process. The tag `point`
//! decides which group stores a row.

use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::{Cluster, ClusterOptions, Extensions};
use tidewire_query::ShardWorker;
use tidewire_query::rollup::{BackgroundBuilder, Spec};
use tidewire_rules::{RuleEngine, Rules};
use tidewire_server::tokens::{Scope, Tokens};
use tidewire_server::{Server, ServerOptions};
use tidewire_store::tables::{Retention, Rule};
use tidewire_store::{Store, StoreOptions};

use crate::support::{TestServer, run_script};

/// The only recorder of a group.
struct Node {
    db: TestServer,
    _worker: Option<ShardWorker>,
    cluster: Cluster,
}

fn until(what: &str, mut done: impl FnMut() -> bool) {
    let limit = Duration::from_secs(60);
    let pause = Duration::from_millis(20);
    tidewire_skip::poll(limit, pause, what, || done().then_some(()));
}

impl Node {
    /// Starts a group, which joins the cluster of `first` or founds one.
    fn start(group: &str, first: Option<&Self>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());

        let mut options = ClusterOptions::new("127.0.0.1:0".parse().unwrap());
        options.join.extend(first.map(|first| first.cluster.address().to_string()));
        let mut extensions = Extensions::default();
        extensions.group = Some(group.to_owned());
        let cluster = Cluster::start_with(&store, options, extensions).unwrap();
        let _worker = ShardWorker::start(&store);

        let options =
            ServerOptions { http: "127.0.0.1:0".parse().unwrap(), ..ServerOptions::default() };
        let server = Server::start(store.clone(), options).unwrap();
        Self { db: TestServer { dir, store, server }, _worker, cluster }
    }

    /// Adds group `b` to this one, which has no rows.
    fn add_group(&self) -> Self {
        let other = Self::start("b", Some(self));
        for node in [self, &other] {
            until("both groups have slots", || {
                let cluster = node.db.get("/api/v1/cluster").json();
                cluster["groups"][1]["share"] == 0.5 && cluster["map"]["moving"] == false
            });
        }
        other
    }

    fn seal_and_maintain(&self) {
        self.db.store.seal().unwrap();
        self.db.store.maintain().unwrap();
    }

    /// Keeps the rows of `tank` for a day, and their daily rollup for ever.
    fn start_daily_rollup(&self) -> BackgroundBuilder {
        let day = Duration::from_secs(86_400);
        let mut keep = Retention::default();
        keep.rules.push(Rule { tables: "tank".into(), age: day });
        let specs = vec![Spec { tables: "tank".into(), every: day, keep: None }];
        let builder = BackgroundBuilder::start_keeping(self.db.store.clone(), specs, keep).unwrap();
        self.seal_and_maintain();
        builder
    }

    /// Finds a value of the tag `point` whose rows go to `group`.
    fn point_of(&self, group: &str) -> String {
        let map = self.db.store.shards().unwrap().map().unwrap().unwrap();
        let is_in_group = |point: &String| map.name(map.owners.at(0).of_point(point)) == group;
        (0..).map(|number| format!("p{number}")).find(is_in_group).unwrap()
    }
}

#[test]
fn a_group_is_drained_and_removed_over_http() {
    let a = Node::start("a", None);
    let remove = |query: &str| a.db.delete(&format!("/api/v1/cluster/groups?{query}"));
    a.db.post("/api/v1/cluster?drain_group=b", "").assert_error(409, "only one group");

    // While the second group has data, it prevents playback and cannot be removed.
    let _b = a.add_group();
    assert_eq!(a.db.write(format!("load,point={} v=1 5", a.point_of("b"))).status, 204);
    let playback = || a.db.get("/api/v1/foxglove?mode=playback");
    playback().assert_error(501, "group b");
    remove("group=b").assert_error(400, "?name=b");
    assert_eq!(remove("name=b").status, 409);

    assert_eq!(a.db.post("/api/v1/cluster?drain_group=b", "").status, 204);
    until("it is drained", || {
        a.db.get("/api/v1/cluster").json()["groups"][1]["state"] == "drained"
    });
    assert_eq!(remove("name=b").status, 204);
    assert_eq!(a.db.values("SELECT v FROM load"), "[[5,1]]");
    playback().assert_error(426, "WebSocket");
}

#[test]
fn a_database_whose_only_table_is_in_another_group_is_known() {
    let a = Node::start("a", None);
    let _b = a.add_group();
    let line = format!("tank,point={} v=1 5", a.point_of("b"));
    assert_eq!(a.db.post("/api/v2/write?bucket=plant", &line).status, 204);
    assert_eq!(a.db.post("/write?db=plant", &line).status, 204);

    let scope = Scope { read: vec!["*tank".into()], ..Scope::default() };
    let token = Tokens::of(a.db.dir.path()).add("tanks", scope).unwrap();
    let path = format!("/api/v1/sql?db=plant&format=csv&p={token}");
    until("the token is known", || a.db.post(&path, "SELECT 1").status != 401);
    assert_eq!(a.db.post(&path, "SELECT count(*) AS n FROM tank").body, "n\n1\n");
}

#[test]
fn a_field_keeps_the_type_that_it_has_in_another_group() {
    let a = Node::start("a", None);
    let b = a.add_group();
    let point = a.point_of("b");
    assert_eq!(b.db.write(format!("tank,point={point} v=1.5 1")).status, 204);

    a.db.write(format!("tank,point={point} v=2i 2")).assert_error(400, "field type conflict");
    assert_eq!(a.db.write(format!("tank,point={point} v=2.5 3")).status, 204);

    assert_eq!(a.db.values("SELECT v FROM tank"), "[[1,1.5],[3,2.5]]");
}

/// Writes a row for each of 20 points and each hour. Its value is the hour.
fn write_hours(node: &Node, hours: std::ops::Range<u64>) {
    const HOUR: u64 = 3_600_000_000_000;
    let mut lines = String::new();
    for hour in hours {
        for point in 0..20 {
            lines += &format!("tank,point=p{point} v={hour} {}\n", hour * HOUR);
        }
    }
    assert_eq!(node.db.write(lines).status, 204);
}

#[test]
fn a_later_rollup_has_whole_windows_across_a_change_of_owners() {
    let a = Node::start("a", None);
    write_hours(&a, 0..5);
    let b = a.add_group();
    write_hours(&a, 5..12);

    let _builders = [&b, &a].map(Node::start_daily_rollup);
    let csv = |sql: &str| a.db.post("/api/v1/sql?format=csv", sql).body;
    until("the rows have expired", || {
        a.seal_and_maintain();
        b.seal_and_maintain();
        csv("SELECT time FROM tank") == "time\n"
    });

    // Each of the 20 points has one window, with all 12 hours from 0 to 11.
    let windows = "SELECT count(*) AS n, min(count_v) AS c, max(first_v) AS f, min(last_v) AS l \
                   FROM tidewire.rollup_1d.tank";
    assert_eq!(csv(windows), "n,c,f,l\n20,12,0,11\n");
}

#[test]
fn a_rate_rule_compares_with_the_stored_value_of_the_same_series() {
    let a = Node::start("a", None);
    let _b = a.add_group();
    let local = a.point_of("a");
    let remote = a.point_of("b");
    let write = |second: u64, rows: [(&str, u64); 2]| {
        let line = |(point, value)| format!("tank,point={point} v={value} {second}000000000\n");
        assert_eq!(a.db.write(rows.map(line).concat()).status, 204);
    };
    write(1, [(&local, 100), (&remote, 0)]);
    let rules = "rules: [{table: tank, field: v, rate: {max: 5}}]";
    let rules = Rules::parse("rules.yaml", rules, ".".as_ref()).unwrap();
    a.db.store.set_write_hook(Arc::new(RuleEngine::new(&rules)));

    // The series get other IDs in each of these batches.
    a.db.store.staging().forget(|_| true);
    write(2, [(&remote, 1), (&local, 2)]);
    a.db.store.staging().forget(|_| true);
    write(3, [(&local, 101), (&remote, 99)]);

    // The jumps from 100 to 2 and from 1 to 99 are too fast.
    let stored = |point: &str| a.db.values(&format!("SELECT v FROM tank WHERE point = '{point}'"));
    assert_eq!(stored(&local), "[[1000000000,100],[3000000000,101]]");
    assert_eq!(stored(&remote), "[[1000000000,0],[2000000000,1]]");
}

#[test]
fn subscribers_and_large_partial_results_name_a_missing_group() {
    let a = Node::start("a", None);
    drop(a.add_group());
    let point = a.point_of("a");
    let text = "x".repeat(100);
    let line = |time| format!("log,point={point} text=\"{text}\" {time}\n");
    assert_eq!(a.db.write((0..20_000).map(line).collect::<String>()).status, 204);

    let large = a.db.post("/api/v1/sql?format=csv&partial=true", "SELECT * FROM log");
    assert_eq!(large.body.lines().count(), 20_001);
    assert!(large.header("tidewire-notes").unwrap().contains("group b"), "{}", large.head);

    let server = a.db.server.address().to_string();
    assert_eq!(run_script("missing_group.py", &[&server]), "['b']\n");
}
