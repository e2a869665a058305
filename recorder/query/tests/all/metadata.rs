//! Every name that `information_schema` lists can be queried, in the forms that tools write.
//!
//! A full name is `recording.topics.TABLE`: the catalog, the schema and the table. The schema also
//! answers to InfluxDB's name `iox`. The fixtures have names that collide with these, or need
//! quotes.

use serde_json::{Value as Json, json};
use tempfile::TempDir;
use tidewire_query::{Engine, ReadScope};
use tidewire_store::{DATABASE, POLICY, TableName, Value};
use tidewire_text::quote_identifier;

use crate::common::{NOON, error_message, open_store, record_pumps, register_pumps, rows};

/// Writes tables, given by database and name. Each has one row, whose fields have the table's
/// position in `tables`. There is also the topic `plant/pumps` with one sample.
fn recording(tables: &[(&str, &str)], fields: &[&str]) -> (TempDir, Engine) {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());

    for (position, &(database, name)) in (0..).zip(tables) {
        store.create_database(database).unwrap();
        let mut batch = store.batch();
        let table = batch.rows(&TableName::of(database, POLICY, name));
        for field in fields {
            let value = Value::Integer(position);
            let column = table.column(field, value.kind());
            table.set(column, value);
        }
        let series = table.series([("site", "oslo")]);
        table.end(series, NOON);
        store.write(batch).unwrap();
    }

    record_pumps(&store, register_pumps(&store, "plant/pumps"), &["pump1"], 3..4);
    store.close().unwrap();
    let engine = Engine::open(dir.path()).unwrap();
    (dir, engine)
}

fn text_rows(engine: &Engine, sql: &str) -> Vec<Vec<String>> {
    serde_json::from_value(rows(engine, sql)).unwrap()
}

fn quoted(parts: &[String]) -> String {
    Vec::from_iter(parts.iter().map(|part| quote_identifier(part))).join(".")
}

/// Reads each listed table with its schema, and with its catalog too. That must give the rows of
/// its plain name.
fn assert_listed_names_mean_their_tables(engine: &Engine) {
    let listing = "SELECT table_catalog, table_schema, table_name FROM information_schema.tables \
                   WHERE table_type = 'BASE TABLE'";

    for name in text_rows(engine, listing) {
        let plain = quoted(&name[2..]);
        let expected = rows(engine, &format!("SELECT * FROM {plain}"));
        // Each row of this starts with the catalog, the schema, the table and the column.
        let columns = text_rows(engine, &format!("SHOW COLUMNS FROM {}", quoted(&name)));
        let result = engine.sql_blocking(&format!("SELECT * FROM {plain}")).unwrap();
        assert_eq!(result.columns(), Vec::from_iter(columns.iter().map(|column| &*column[3])));

        let in_schema = quoted(&name[1..]);
        assert_eq!(rows(engine, &format!("SELECT {in_schema}.* FROM {in_schema}")), expected);

        let columns = Vec::from_iter(columns.iter().map(|column| quoted(&column[..4])));
        let sql = format!("SELECT {} FROM {}", columns.join(", "), quoted(&name));
        assert_eq!(rows(engine, &sql), expected, "{sql}");
    }
}

#[test]
fn listed_tables_and_columns_can_be_queried() {
    let names =
        ["cpu", "CPU", "it's \"a\\b\"", "a*b", "topics", "recording", "information_schema.tables"];
    let mut tables = names.map(|name| (DATABASE, name)).to_vec();
    tables.extend([(DATABASE, "plant/pumps"), ("telegraf", "mem"), ("topics", "disk")]);
    let (_dir, engine) = recording(&tables, &["v", "V", "cpu.v", "a \"b\"", "select"]);

    assert_eq!(
        rows(&engine, "SELECT schema_name FROM information_schema.schemata"),
        json!([["topics"]])
    );
    assert_listed_names_mean_their_tables(&engine);
}

#[test]
fn a_database_keeps_its_name_and_the_schema_gives_way() {
    let tables =
        [(DATABASE, "cpu"), ("topics", "cpu"), ("iox", "cpu"), ("recording", "topics_.cpu")];
    let (_dir, engine) = recording(&tables, &["v"]);

    for (position, name) in
        ["cpu", "topics.cpu", "iox.cpu", "recording.topics_.cpu"].iter().enumerate()
    {
        assert_eq!(rows(&engine, &format!("SELECT {name}.v FROM {name}")), json!([[position]]));
    }

    let listed =
        "SELECT DISTINCT table_schema FROM information_schema.tables WHERE table_schema = 'topics'";
    assert_eq!(rows(&engine, listed), json!([["topics__"]]));
    assert_listed_names_mean_their_tables(&engine);
}

#[test]
fn qualified_names_need_no_quotes() {
    let (_dir, engine) =
        recording(&[(DATABASE, "Cpu"), ("telegraf", "mem")], &["v", "topics.Cpu.v"]);
    let pumps = r#"recording.topics."plant/pumps""#;

    for (sql, expected) in [
        ("SELECT RECORDING.TOPICS.CPU.V, cpu.v + 1 FROM iox.cpu".to_owned(), json!([[0, 1]])),
        ("SELECT telegraf.mem.v FROM topics.telegraf.mem".to_owned(), json!([[1]])),
        ("SELECT count(*) FROM (SELECT telegraf.mem.* FROM telegraf.mem)".to_owned(), json!([[1]])),
        (
            format!("SELECT {pumps}.accel.x, {pumps}.position[1], {pumps}.codes[1] FROM {pumps}"),
            json!([[1.5, 6.0, 4]]),
        ),
        (format!("SELECT p.accel.x FROM {pumps} p"), json!([[1.5]])),
        (format!("SELECT code FROM {pumps}, unnest({pumps}.codes) AS code"), json!([[3], [4]])),
        (r#"SELECT topic FROM topics."plant/*""#.to_owned(), json!([["plant/pumps"]])),
        ("SELECT topics.abs(-1), recording.topics.first(v) FROM cpu".to_owned(), json!([[1, 0]])),
        ("WITH \"Cpu\" AS (SELECT 7 AS v) SELECT v FROM topics.cpu".to_owned(), json!([[0]])),
    ] {
        assert_eq!(rows(&engine, &sql), expected, "{sql}");
    }

    let member = engine.sql_blocking("SELECT topics.Cpu.v FROM cpu").unwrap();
    assert_eq!(
        member.schema().field(0).name(),
        "topics.Cpu.v",
        "a column of that name comes first"
    );

    let error = error_message(&engine, "SELECT * FROM topics.cup");
    assert!(error.starts_with(r#"no topic or table "topics.cup""#), "{error}");
}

#[test]
fn the_views_of_the_information_schema_can_be_queried_by_their_full_names() {
    let (_dir, engine) = recording(&[], &[]);

    let listing = "SELECT table_catalog, table_schema, table_name FROM information_schema.tables \
                   WHERE table_type = 'VIEW'";
    let views = text_rows(&engine, listing);
    assert_eq!(views.len(), 7);

    for view in views {
        assert_eq!(rows(&engine, &format!("SELECT * FROM {} LIMIT 0", quoted(&view))), json!([]));
    }
}

#[test]
fn both_names_of_the_schema_select_it_however_it_is_listed() {
    let (_dir, engine) = recording(&[], &[]);

    let influxdb = ReadScope::all().with_influxdb_schema();
    for (scope, listed) in [(ReadScope::all(), "topics"), (influxdb, "iox")] {
        for condition in
            ["table_schema = 'iox'", "'topics' = table_schema", "table_schema IN ('topics')"]
        {
            let sql =
                format!("SELECT table_schema FROM information_schema.tables WHERE {condition}");
            let found: Json = engine.sql_for(&sql, &scope).unwrap().rows().collect();
            assert_eq!(found, json!([[listed]]), "{sql}");
        }
    }
}
