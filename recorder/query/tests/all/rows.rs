//! Tables of rows beside topics, in SQL and InfluxQL.
//!
//! A table has tags and fields as in InfluxDB, and belongs to a database and a retention policy.
//! Most tests use [`machines`], which has the table `cpu` and the topic `pumps`.

use std::path::Path;
use std::sync::Arc;

use serde_json::{Value as Json, json};
use tidewire_influxql::{Options, parse};
use tidewire_query::influxql::Influx;
use tidewire_query::{Engine, Table};
use tidewire_store::tables::Policy;
use tidewire_store::{Store, TableName, Value};

use crate::common::{
    MS, NOON, SECOND, error_message, open_store, record_pumps, register_pumps, run_sql,
};

/// Writes one row; the name of the table is `database.policy.name`.
fn write_row(
    store: &Store,
    table: &str,
    tags: &[(&str, &str)],
    ms_after_noon: i64,
    fields: &[(&str, Value<'_>)],
) {
    let names: Vec<&str> = table.splitn(3, '.').collect();
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::of(names[0], names[1], names[2]));

    for (field, value) in fields {
        let column = rows.column(field, value.kind());
        rows.set(column, *value);
    }

    let series = rows.series(tags.iter().copied());
    rows.end(series, NOON + ms_after_noon * MS);
    store.write(batch).unwrap();
}

const CPU: &str = "tidewire.autogen.cpu";

/// Three hosts with 200 rows each, 10 ms apart, in which `n` counts up from 0 and `idle` down from
/// 100. The later half is in the journal.
fn machines() -> (tempfile::TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());

    for step in 0..200 {
        for (host, site) in [("a", "oslo"), ("b", "oslo"), ("c", "")] {
            let idle = 100.0 - step as f64;
            let mut fields = vec![("idle", Value::Float(idle)), ("n", Value::Integer(step))];
            if step % 50 == 0 {
                fields.push(("note", Value::Text("round")));
                fields.push(("up", Value::Boolean(host != "c")));
            }
            write_row(&store, CPU, &[("host", host), ("site", site)], step * 10, &fields);
        }
        if step == 100 {
            store.seal().unwrap();
        }
    }

    let topic = register_pumps(&store, "pumps");
    record_pumps(&store, topic, &["pump1"], 0..10);
    store.sync().unwrap();
    (dir, store)
}

fn query(dir: &Path, sql: &str) -> Table {
    run_sql(&Engine::open(dir).unwrap(), sql)
}

#[test]
fn tags_and_fields_are_columns() {
    let (dir, _store) = machines();
    let table = query(dir.path(), "SELECT * FROM cpu WHERE n IN (0, 199) ORDER BY time, host");
    assert_eq!(
        table.to_csv(),
        "time,host,site,idle,n,note,up\n\
         2026-01-31T12:00:00.000000000Z,a,oslo,100,0,round,true\n\
         2026-01-31T12:00:00.000000000Z,b,oslo,100,0,round,true\n\
         2026-01-31T12:00:00.000000000Z,c,,100,0,round,false\n\
         2026-01-31T12:00:01.990000000Z,a,oslo,-99,199,,\n\
         2026-01-31T12:00:01.990000000Z,b,oslo,-99,199,,\n\
         2026-01-31T12:00:01.990000000Z,c,,-99,199,,\n"
    );

    let joined = query(
        dir.path(),
        "SELECT p.motorCurrent AS c, cpu.idle FROM pumps p JOIN cpu ON cpu.time = p.time
         WHERE host = 'a'",
    );
    assert_eq!(joined.to_json(), json!([{ "c": -50, "idle": 100.0 }]));
}

#[test]
fn conditions_select_exactly() {
    let (dir, _store) = machines();
    let engine = Engine::open(dir.path()).unwrap();

    for (condition, expected) in [
        ("true", 600),
        // Tags. Host `c` has no site.
        ("host = 'a'", 200),
        ("host = 'a' OR host = 'c'", 400),
        ("host LIKE '_' AND site IS NULL", 200),
        ("site <> 'oslo'", 0),
        ("coalesce(site, 'x') <> 'oslo'", 200),
        ("host = 'nobody'", 0),
        // Times.
        ("time >= '2026-01-31T12:00:01Z'", 300),
        ("time > '2026-01-31T12:00:01Z' AND host = 'b'", 99),
        ("time < '2026-01-31T12:00:00.095Z'", 30),
        // Fields. Only every 50th row has `up` and `note`.
        ("idle > 90", 30),
        ("idle > 90 AND host = 'a' AND time > '2026-01-31T12:00:00.015Z'", 8),
        ("n = 150 OR host = 'b'", 202),
        ("up", 8),
        ("note IS NOT NULL", 12),
        ("idle > 1000", 0),
    ] {
        // From the index, from times alone, and from values.
        for count in ["count(*)", "count(n)", "count(DISTINCT time || host)"] {
            let sql = format!("SELECT {count} AS n FROM cpu WHERE {condition}");
            let table = run_sql(&engine, &sql);
            assert_eq!(table.value(0, "n"), Some(json!(expected)), "{sql}");
        }
    }

    let table = engine.sql_blocking("SELECT host FROM cpu LIMIT 250").unwrap();
    assert_eq!(table.len(), 250);

    let plan = |sql: &str| engine.sql_blocking(&format!("EXPLAIN {sql}")).unwrap().to_csv();
    let found = plan("SELECT idle FROM cpu WHERE host = 'a' AND time > '2026-01-31T12:00:01Z'");
    assert!(found.contains("columns=[idle] series=1 of 3 time>="), "{found}");
    assert!(!found.contains("FilterExec"), "{found}");
}

#[test]
fn a_condition_on_a_tag_that_the_optimiser_reduces_to_null_selects_nothing() {
    let (dir, _store) = machines();
    let sql =
        "SELECT count(*) AS n FROM cpu a FULL JOIN cpu b ON a.time = b.time WHERE a.host IN (NULL)";
    assert_eq!(query(dir.path(), sql).to_csv(), "n\n0\n");
}

#[test]
fn rows_with_one_time_and_series_count_once() {
    let (dir, store) = machines();

    // Each round overwrites `idle` in 100 rows, and leaves their `n` as it is.
    for round in 0..3 {
        for step in 50..150 {
            let fields = [("idle", Value::Float(f64::from(round)))];
            write_row(&store, CPU, &[("host", "a"), ("site", "oslo")], step * 10, &fields);
        }
        store.sync().unwrap();

        let engine = Engine::open(dir.path()).unwrap();
        let count = engine.sql_blocking("SELECT count(*) AS n FROM cpu").unwrap();
        assert_eq!(count.value(0, "n"), Some(json!(600)));
        assert_eq!(engine.count("cpu").unwrap(), 600);
        let sum = "SELECT sum(idle) AS idle, sum(n) AS n \
                   FROM cpu WHERE host = 'a' AND n < 150 AND n >= 50";
        let sum = engine.sql_blocking(sum).unwrap();
        assert_eq!(sum.to_json(), json!([{ "idle": f64::from(round) * 100.0, "n": 9950 }]));
        if round == 1 {
            store.seal().unwrap();
        }
    }

    let last = query(dir.path(), "SELECT min(time) AS a, max(time) AS z FROM cpu");
    assert_eq!(
        last.to_csv(),
        "a,z\n2026-01-31T12:00:00.000000000Z,2026-01-31T12:00:01.990000000Z\n"
    );
}

#[test]
fn each_table_has_a_name_of_its_own() {
    let (dir, store) = machines();
    let week = Policy { duration: 7 * 86_400_000_000_000_000 };
    store.set_policy("telegraf", "week", week, false).unwrap();
    let field_v = |value: i64| [("v", Value::Integer(value))];
    write_row(&store, "telegraf.autogen.cpu", &[], 0, &field_v(1));
    write_row(&store, "telegraf.week.cpu", &[], 0, &field_v(2));
    write_row(&store, "tidewire.autogen.pumps", &[], 0, &field_v(3));

    // A tag and a field of one name.
    let fields = [("host", Value::Integer(5)), ("time", Value::Integer(6))];
    write_row(&store, "tidewire.autogen.Both", &[("host", "a")], 0, &fields);
    store.sync().unwrap();
    let engine = Engine::open(dir.path()).unwrap();

    for (from, value) in [
        ("telegraf.cpu", 1),
        ("\"telegraf.cpu\"", 1),
        ("telegraf.week.cpu", 2),
        ("tidewire.pumps", 3),
        ("(SELECT count(*) AS v FROM pumps)", 10),
        ("(SELECT host_1 AS v FROM both WHERE host_1 > 4 AND host = 'a')", 5),
        ("(SELECT time_1 AS v FROM \"Both\")", 6),
    ] {
        let table = run_sql(&engine, &format!("SELECT v FROM {from}"));
        assert_eq!(table.value(0, "v"), Some(json!(value)), "{from}");
    }

    assert_all_names_are_listed(&engine);
    assert_misspelt_names_get_suggestions(&engine);
}

fn assert_all_names_are_listed(engine: &Engine) {
    let names = ["pumps", "telegraf.cpu", "telegraf.week.cpu", "Both", "cpu", "tidewire.pumps"];
    let tables = engine.sql_blocking("SHOW TABLES").unwrap();
    let listed: Vec<Json> = tables.rows().map(|row| row[0].clone()).collect();
    assert_eq!(listed.len(), names.len());
    assert!(names.iter().all(|name| listed.contains(&json!(name))), "{tables}");

    let cpu = listed.iter().position(|name| name == "cpu").unwrap();
    assert_eq!(tables.value(cpu, "samples"), Some(json!(600)));
    assert_eq!(tables.value(cpu, "last"), Some(json!("2026-01-31T12:00:01.990000000Z")));
}

fn assert_misspelt_names_get_suggestions(engine: &Engine) {
    let error = error_message(engine, "SELECT * FROM telegraf.cpus");
    assert!(error.contains("did you mean \"telegraf.cpu\"?"), "{error}");

    let error = engine.count("cpi").unwrap_err().to_string();
    assert!(error.contains("did you mean \"cpu\"?"), "{error}");

    let error = error_message(engine, "SELECT idl FROM cpu");
    assert!(error.contains("did you mean \"idle\"?"), "{error}");
}

#[test]
fn a_row_beside_a_topic_hides_nothing_and_each_is_deleted_by_its_name() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), Default::default()).unwrap());
    let topic = register_pumps(&store, "pumps");
    record_pumps(&store, topic, &["pump1", "pump2", "pump3"], 0..1);
    write_row(&store, "tidewire.autogen.pumps", &[("host", "a")], 5, &[("v", Value::Float(1.0))]);
    store.sync().unwrap();
    let influx = Influx::new(store);
    let query = |text: &str| {
        let result = influx.run(&parse(text).unwrap()[0], None, &Options::default());
        result.map(|result| format!("{result:?}")).map_err(|error| error.to_string())
    };

    // The short name means the topic.
    let count = query("SELECT count(motorCurrent) FROM pumps").unwrap();
    assert!(count.contains("Integer(3)"), "{count}");

    for (text, remaining) in [
        ("DELETE FROM pumps WHERE point = 'pump2'", "Integer(2)"),
        ("DROP SERIES FROM pumps WHERE point !~ /1/", "Integer(1)"),
        ("DROP MEASUREMENT pumps", "series: []"),
    ] {
        query(text).unwrap();
        let count = query("SELECT count(motorCurrent) FROM pumps").unwrap();
        assert!(count.contains(remaining), "{text}: {count}");
    }

    // The table has survived, and goes by its long name.
    assert!(query("SHOW MEASUREMENTS").unwrap().contains("tidewire.pumps"));

    query("DELETE FROM \"tidewire.pumps\"").unwrap();
    assert!(!query("SHOW MEASUREMENTS").unwrap().contains("tidewire.pumps"));
}

#[test]
fn only_alter_changes_how_long_a_database_keeps_its_rows() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), Default::default()).unwrap());
    let influx = Influx::new(store.clone());

    // Each statement has a part of its error (empty if it succeeds), and the retention after it.
    for (text, error, seconds) in [
        ("CREATE DATABASE d WITH DURATION 1h", "", 3600),
        ("CREATE DATABASE d WITH DURATION 1h", "", 3600),
        ("CREATE DATABASE d", "", 3600),
        ("CREATE DATABASE d WITH DURATION 1m", "conflicts with an existing policy", 3600),
        (
            "CREATE DATABASE d WITH DURATION 1h NAME other",
            "conflicts with an existing policy",
            3600,
        ),
        ("ALTER RETENTION POLICY other ON d DURATION 1m", "not found", 3600),
        ("ALTER RETENTION POLICY autogen ON d DEFAULT REPLICATION 1", "", 3600),
        ("ALTER RETENTION POLICY autogen ON d DEFAULT DURATION 2h", "", 7200),
    ] {
        let result = influx.run(&parse(text).unwrap()[0], None, &Options::default());
        let message = result.err().map(|error| error.to_string()).unwrap_or_default();

        assert!(message.contains(error), "{text}: {message}");
        assert_eq!(message.is_empty(), error.is_empty(), "{text}: {message}");
        let retention = store.catalog().databases["d"].policies["autogen"].duration;
        assert_eq!(retention, seconds * SECOND);
    }
}

#[test]
fn influxql_reads_tables_and_topics() {
    let (dir, store) = machines();
    write_row(&store, "telegraf.autogen.disk", &[("host", "x")], 0, &[("free", Value::Float(1.5))]);
    write_row(&store, "tidewire.autogen.pumps", &[("host", "y")], 0, &[("v", Value::Unsigned(3))]);
    store.sync().unwrap();
    let engine = Engine::open(dir.path()).unwrap();

    let query = |text: &str| {
        engine.influxql(text).unwrap_or_else(|error| panic!("{text}\n{error}")).to_csv()
    };
    assert_eq!(query("SHOW MEASUREMENTS"), "name\ncpu\npumps\ntidewire.pumps\n");
    assert_eq!(query("SHOW MEASUREMENTS ON telegraf"), "name\ndisk\n");
    assert_eq!(query("SHOW DATABASES"), "name\ntelegraf\ntidewire\n");
    assert_eq!(
        query("SHOW TAG VALUES FROM cpu WITH KEY = host"),
        "key,value\nhost,a\nhost,b\nhost,c\n"
    );
    assert_eq!(
        query(
            "SELECT mean(idle), max(n), count(note) FROM cpu WHERE time >= '2026-01-31T12:00:00Z'
             GROUP BY time(1s), site"
        ),
        "site,time,mean,max,count\n\
         ,2026-01-31T12:00:00.000000000Z,50.5,99,2\n\
         ,2026-01-31T12:00:01.000000000Z,-49.5,199,2\n\
         oslo,2026-01-31T12:00:00.000000000Z,50.5,99,4\n\
         oslo,2026-01-31T12:00:01.000000000Z,-49.5,199,4\n"
    );
    assert_eq!(query("SELECT last(motorCurrent) FROM pumps").lines().count(), 2);

    for (text, value) in [
        ("SELECT free FROM telegraf..disk", "1.5"),
        ("SELECT v FROM \"tidewire.pumps\"", "3"),
        ("SELECT v FROM tidewire.autogen.\"tidewire.pumps\"", "3"),
    ] {
        assert_eq!(query(text).lines().last().unwrap().rsplit(',').next(), Some(value), "{text}");
    }

    assert_influxql_explains_what_it_misses(&engine);
}

fn assert_influxql_explains_what_it_misses(engine: &Engine) {
    let nothing = engine.influxql("SELECT idle FROM cpu WHERE time > now() - 1s").unwrap();
    assert_eq!(
        nothing.notes(),
        ["\"cpu\" has rows from 2026-01-31T12:00:00.000000000Z to 2026-01-31T12:00:01.990000000Z"]
    );

    for (text, message) in [
        (
            "SELECT idle FROM cpus",
            "no topic or table \"cpus\" in this recording (did you mean \"cpu\"?)",
        ),
        (
            "SELECT free FROM telegraf..cpu",
            "no topic or table \"cpu\" in this recording; it has \"disk\"",
        ),
        (
            "SELECT free FROM plant..cpu",
            "database not found: \"plant\"\n  hint: there are telegraf, tidewire",
        ),
        ("SELECT idel FROM cpu", "there is no field or tag `idel`; did you mean `idle`?"),
    ] {
        let error = engine.influxql(text).expect_err(text).to_string();
        assert!(error.starts_with(message), "{text}\n{error}");
    }
}
