//! `tidewire restore --server`: tables, databases and lost groups come back exactly.
//!
//! A test fills a running server or cluster, backs it up, loses data, restores into it, and
//! compares the results of [`STATEMENTS`].

use std::path::Path;

use tidewire_store::{Store, StoreOptions, TopicMeta};
use tidewire_tests::{CommandOutput, Groups, Node, cli, free_address, text, until, with_secret};

const HOUR: i64 = 3_600_000_000_000;
const START: i64 = 400_000 * HOUR;
const OPTIONS: [&str; 4] = ["--rollup", "1h", "--events", "trades"];

const DATABASE_TOTALS: &str = "SELECT count(*), sum(v) FROM plant.pump";

/// The rows of `old` get deleted, so that only its rollup can answer this.
const ROLLUP_TOTALS: &str = "SELECT sum(v), count(v) FROM old";

/// The results of these show rows, types, exact decimals, the order of events, and rollups whose
/// rows are gone.
const STATEMENTS: [&str; 5] = [
    "SELECT string_agg(point || v, ' ' ORDER BY time), arrow_typeof(max(v)) FROM m",
    DATABASE_TOTALS,
    "SELECT count(*) FROM px WHERE price = 1234567890123.45678",
    "SELECT count(*), last_value(size ORDER BY time) FROM trades WHERE point = 'p3'",
    ROLLUP_TOTALS,
];

/// Writes the tables that [`STATEMENTS`] read, each with 20 collection points.
fn write_fixture(node: &Node<'_>) {
    let web = node.web();
    let lines = |table: &str| -> String {
        (0..200)
            .map(|row| format!("{table},point=p{} v={row}i {}\n", row % 20, START + row))
            .collect()
    };
    web.write_lines(lines("m") + &lines("old"));

    node.influxql("CREATE DATABASE plant WITH DURATION 100000d NAME long");
    assert_eq!(web.call("POST /write?db=plant", &[], lines("pump")).0, 204);

    // The events all have one time.
    let trade = |row| format!("trades,point=p{} size={row}i {START}\n", row % 20);
    web.write_lines((0..100).map(trade).collect::<String>());

    // The price has more digits than a float holds.
    let price = |row| format!("{},p{row},1234567890123.45678\n", START + row);
    let csv = "time,point,price\n".to_owned() + &(0..20).map(price).collect::<String>();
    let path = "POST /ingest?measurement=px&exact=price&time-format=ns";
    assert_eq!(web.call(path, &["content-type: text/csv"], &csv).0, 204);

    // Naming the policy deletes the rows, and keeps their rollup.
    node.influxql("DELETE FROM \"autogen\".\"old\"");
    assert_eq!(web.sql(ROLLUP_TOTALS), "19900,200");
}

fn results(node: &Node<'_>) -> [String; 5] {
    STATEMENTS.map(|statement| node.web().sql(statement))
}

fn restore(repository: &Path, node: &Node<'_>, options: &[&str]) -> CommandOutput {
    let url = format!("http://{}", node.http);
    cli(&[&["restore", "--repository", text(repository), "--server", &url], options].concat())
}

fn start_standalone(dir: &Path) -> Node<'static> {
    Node::started(None, dir.to_owned(), &[&["--http", &free_address()][..], &OPTIONS].concat())
}

#[test]
fn dropped_tables_and_databases_come_back_beside_newer_rows() {
    let root = tempfile::tempdir().unwrap();
    let repository = root.path().join("backups");
    let node = start_standalone(&root.path().join("plant"));
    write_fixture(&node);
    let before = results(&node);
    cli(&["backup", "-d", text(&node.dir), "--repository", text(&repository)]).succeeds();

    for statement in ["DROP DATABASE plant", "DROP MEASUREMENT old", "DROP MEASUREMENT px"] {
        node.influxql(statement);
    }
    node.influxql("DELETE FROM m WHERE point = 'p1'");

    restore(&repository, &node, &["--table", "pumps"]).fails_with(1, &["`pumps`", "plant.pump"]);

    // One database comes back alone: `m` still lacks the ten rows of `p1`.
    let report = restore(&repository, &node, &["--database", "plant", "--json"]).succeeds().json();
    assert_eq!(report["tables"], serde_json::json!(["plant.pump"]));
    let [_, database_totals, ..] = &before;
    assert_eq!(node.web().sql(DATABASE_TOTALS), *database_totals);
    assert_eq!(node.web().sql("SELECT count(*) FROM m"), "190");

    // Everything comes back, and a second restore doubles nothing.
    for _ in 0..2 {
        restore(&repository, &node, &[]).succeeds();
        assert_eq!(results(&node), before);
    }

    // A row that is newer than the backup stays.
    node.web().write_lines(format!("m,point=p0 v=1i {}", START + HOUR));
    restore(&repository, &node, &["--table", "m"]).succeeds();
    assert_eq!(node.web().sql("SELECT count(*) FROM m"), "201");

    for garbage in ["", "\u{1}rows", "\u{0}{}", "\u{3}\u{7}"] {
        assert_eq!(node.web().call("POST /api/v1/restore", &[], garbage).0, 400, "{garbage:?}");
    }
}

#[test]
fn an_older_window_of_a_rollup_does_not_replace_a_newer_one() {
    let root = tempfile::tempdir().unwrap();
    let repository = root.path().join("backups");
    let node = start_standalone(&root.path().join("plant"));
    let write_and_expire = |time: i64| {
        node.web().write_lines(format!("old v=1i {time}"));
        node.influxql("DELETE FROM \"autogen\".\"old\"");
    };
    write_and_expire(START);
    cli(&["backup", "-d", text(&node.dir), "--repository", text(&repository)]).succeeds();
    write_and_expire(START + 1);
    assert_eq!(node.web().sql(ROLLUP_TOTALS), "2,2");

    restore(&repository, &node, &["--table", "tidewire.autogen.old"]).succeeds();
    restore(&repository, &node, &["--table", r#"tidewire."autogen"."old""#]).succeeds();

    assert_eq!(node.web().sql(ROLLUP_TOTALS), "2,2");
}

#[test]
fn the_rows_of_a_lost_group_come_back_in_the_others() {
    let mut groups = Groups::start(&[("a", 1), ("b", 1), ("c", 1)], &OPTIONS);
    let repository = groups.dir.path().join("backups");
    write_fixture(&groups.nodes[0]);
    let before = results(&groups.nodes[0]);
    let dir = groups.nodes[0].dir.clone();
    with_secret(&["backup", "-d", text(&dir), "--repository", text(&repository)]).succeeds();

    groups.nodes[1].kill();
    groups.command(0, &["remove", "--group", "b", "--lost"]).succeeds();
    assert_ne!(results(&groups.nodes[0]), before);

    restore(&repository, &groups.nodes[2], &["--group", "b"]).succeeds();
    assert_eq!(results(&groups.nodes[2]), before);

    restore(&repository, &groups.nodes[0], &[]).succeeds();
    assert_eq!(results(&groups.nodes[0]), before);
    let rolled_up = || groups.nodes[0].web().sql("SELECT sum(_rows) FROM tidewire.rollup_1h.m");
    until("the rollups are built again", || rolled_up() == "200");
}

/// Records 300 samples of 20 KB on the topic `scan`, 15 for each collection point.
fn record_scans(dir: &Path) {
    let store = Store::open(dir, StoreOptions::default()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("scan", "Scan")).unwrap();
    for sequence in 1..=300 {
        let info = tidewire_idl::SampleInfo {
            source_time: START + sequence as i64,
            reception_time: START,
            writer: Default::default(),
            sequence,
            key: Default::default(),
            state: Default::default(),
            point: format!("p{}", sequence % 20).into(),
        };
        // Together they need several requests.
        let payload = vec![1; 20_000].into();
        store.append(topic, &tidewire_idl::Sample { info, payload }).unwrap();
    }
    store.close().unwrap();
}

/// Restores the scans, deletes some, and asserts that a second restore adds only those.
fn check_restore_of_scans(repository: &Path, node: &Node<'_>) {
    restore(repository, node, &["--table", "scan"]).succeeds();
    node.influxql("DELETE FROM scan WHERE point = 'p1'");
    assert_eq!(node.web().sql("SELECT count(*) FROM scan"), "285");

    restore(repository, node, &[]).succeeds();
    assert_eq!(node.web().sql("SELECT count(*), sum(size) FROM scan"), "300,6000000");
}

#[test]
fn samples_are_restored_once() {
    let root = tempfile::tempdir().unwrap();
    let [dir, repository] = ["recording", "backups"].map(|name| root.path().join(name));
    record_scans(&dir);
    cli(&["backup", "-d", text(&dir), "--repository", text(&repository)]).succeeds();

    // The targets are a single server, a group of three replicas, and two groups.
    check_restore_of_scans(&repository, &start_standalone(&root.path().join("alone")));
    check_restore_of_scans(&repository, &Groups::start(&[("a", 3)], &[]).nodes[1]);
    check_restore_of_scans(&repository, &Groups::start(&[("a", 1), ("b", 1)], &[]).nodes[1]);
}
