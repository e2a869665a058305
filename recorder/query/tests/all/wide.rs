//! The columns of a wide table are planned in bundles, which must not change any result.
//!
//! Planning is slow with hundreds of columns, so those that a statement only passes on travel as
//! one, a bundle. The tests compare results with those of [`without_bundles`], and look for bundles
//! in the plans.

use serde_json::json;
use tidewire_query::Engine;
use tidewire_store::{Kind, TableName, Value};

use crate::common::{MS, NOON, error_message, open_store, parse_type, publish, run_sql};

/// This is wide enough for bundles.
const FIELD_COUNT: usize = 260;
/// A part of the name that a bundle has in a plan.
const BUNDLE_MARK: &str = " columns #";

/// The table `scans` and the event table `alarms`, which have the same values. Three alarms share
/// each time. The narrow table `lines` has one of their fields too.
fn wide_tables() -> (tempfile::TempDir, Engine) {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let mut batch = store.batch();

    for table in ["scans", "alarms"] {
        let rows = batch.rows(&TableName::new(table));
        for row in 0..6 {
            for field in 0..FIELD_COUNT {
                let column = rows.column(&format!("v{field:03}"), Kind::Float);
                rows.set(column, Value::Float((row * field % 7) as f64));
            }
            let series = rows.series([("line", ["east", "west"][row % 2])]);
            let step = if table == "alarms" { row / 3 } else { row };
            rows.end(series, NOON + step as i64 * MS);
        }
    }

    let rows = batch.rows(&TableName::new("lines"));
    for (line, limit) in [("east", 3.0), ("north", 1.0)] {
        let column = rows.column("v005", Kind::Float);
        rows.set(column, Value::Float(limit));
        let series = rows.series([("line", line)]);
        rows.end(series, NOON + 2 * MS);
    }

    batch.number_events(&|table| table.name == "alarms", &|_| 1);
    store.write(batch).unwrap();
    store.sync().unwrap();
    let engine = Engine::open(dir.path()).unwrap();
    (dir, engine)
}

fn csv(engine: &Engine, sql: &str) -> String {
    run_sql(engine, sql).to_csv()
}

/// The table `scans`, whose rows have the same value in all fields, each a millisecond after the
/// last.
fn uniform_table(field_count: usize, values: &[f64]) -> (tempfile::TempDir, Engine) {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("scans"));

    for (row, value) in values.iter().enumerate() {
        for field in 0..field_count {
            let column = rows.column(&format!("v{field:04}"), Kind::Float);
            rows.set(column, Value::Float(*value));
        }
        let series = rows.series([("line", "east")]);
        rows.end(series, NOON + row as i64 * MS);
    }
    store.write(batch).unwrap();
    store.close().unwrap();
    let engine = Engine::open(dir.path()).unwrap();
    (dir, engine)
}

/// A statement that could list the columns of its tables gets no bundles.
fn without_bundles(sql: &str) -> String {
    format!("WITH unused AS (SELECT 1 FROM information_schema.tables) {sql}")
}

fn has_bundles(engine: &Engine, sql: &str) -> bool {
    csv(engine, &format!("EXPLAIN {sql}")).contains(BUNDLE_MARK)
}

fn assert_same_without_bundles(engine: &Engine, sql: &str) {
    let found = csv(engine, sql);
    assert!(found.lines().count() > 1, "{sql}");
    assert_eq!(found, csv(engine, &without_bundles(sql)), "{sql}");
}

#[test]
fn a_wildcard_equals_the_list_of_all_columns() {
    let (_dir, engine) = wide_tables();

    let fields: Vec<String> = (1..FIELD_COUNT).map(|field| format!("v{field:03}")).collect();
    let columns = format!("time, line, v000 + 0.0 AS v000, {}", fields.join(", "));
    for (source, row_count) in [
        ("scans WHERE v001 = 3 LIMIT 5", 1),
        ("scans ORDER BY time DESC LIMIT 2 OFFSET 1", 2),
        ("scans AS s WHERE line = 'west' ORDER BY s.v003 DESC, time", 3),
        ("scans ORDER BY 2, 1", 6),
        ("scans WHERE v001 IN (SELECT max(v001) FROM alarms) OR v002 = 0 ORDER BY time", 2),
        ("scans WHERE v001 = (SELECT max(v001) FROM alarms)", 1),
        ("scans s WHERE EXISTS (SELECT * FROM alarms a WHERE a.v001 > s.v001) ORDER BY time", 5),
        ("(SELECT * FROM scans ORDER BY time LIMIT 4) ORDER BY v002", 4),
        ("alarms ORDER BY time DESC", 6),
        ("alarms a WHERE v001 > 0 ORDER BY line, time DESC LIMIT 3", 3),
        ("alarms WHERE v001 < (SELECT v001 FROM alarms ORDER BY time DESC LIMIT 1) ORDER BY 1", 5),
        ("alarms WHERE _arrival > 2 ORDER BY time", 4),
    ] {
        let listed = format!("SELECT {columns} FROM {source}");
        let found = csv(&engine, &format!("SELECT * FROM {source}"));
        assert_eq!(found, csv(&engine, &without_bundles(&listed)), "{source}");
        assert_eq!(found.lines().count(), 1 + row_count, "{source}");
    }
}

#[test]
fn bundles_pass_through_all_operators() {
    let (_dir, engine) = wide_tables();

    assert!(!has_bundles(&engine, &without_bundles("SELECT * FROM scans")));

    let listed = Vec::from_iter((0..FIELD_COUNT).map(|field| format!("v{field:03}"))).join(", ");
    let backwards: Vec<String> =
        (0..FIELD_COUNT).rev().map(|field| format!("v{field:03}")).collect();

    for sql in [
        // Modified wildcards, subqueries and windows.
        "SELECT * EXCLUDE (v100, line) FROM scans ORDER BY v200 DESC, time LIMIT 3",
        "SELECT v007, * REPLACE (-v010 AS v010), V003 * 2 FROM scans ORDER BY time",
        "SELECT * EXCLUDE (v001) FROM scans ORDER BY 7 DESC, 1",
        "SELECT * \
         FROM (SELECT *, v001 + v002 AS total FROM alarms) WHERE total > 3 ORDER BY time DESC",
        "SELECT * FROM scans \
         QUALIFY row_number() OVER (PARTITION BY line ORDER BY time DESC) = 1 ORDER BY line",
        // Joins.
        "SELECT * FROM scans s FULL JOIN lines l USING (line) ORDER BY line, s.time",
        "SELECT * \
         FROM (SELECT * FROM scans s JOIN alarms a ON s.v001 = a.v002) AS pairs ORDER BY 1",
        "SELECT * FROM lines l ASOF JOIN scans s \
         MATCH_CONDITION (l.time >= s.time) ON l.line = s.line ORDER BY l.line",
        // Set operations, DISTINCT and `unnest`.
        "SELECT * FROM scans UNION ALL SELECT * FROM alarms ORDER BY time, v001",
        "SELECT * FROM scans UNION SELECT * FROM alarms ORDER BY time, v001",
        "SELECT * FROM scans EXCEPT SELECT * FROM alarms ORDER BY time",
        "SELECT DISTINCT s.* FROM lines l LEFT JOIN scans s ON s.line = l.line ORDER BY s.time",
        "SELECT *, unnest([1, 2]) AS copy FROM scans ORDER BY time, copy",
        // Columns that are listed one by one.
        &format!("SELECT * FROM (SELECT time, {listed} FROM scans) ORDER BY time"),
        &format!("SELECT {} FROM scans WHERE v100 > 0 ORDER BY 3, time", backwards.join(", ")),
        &format!(
            "SELECT l.line, s.{} FROM scans s, lines l ORDER BY 1, s.time",
            backwards.join(", s.")
        ),
    ] {
        assert!(has_bundles(&engine, sql), "{sql}");
        assert_same_without_bundles(&engine, sql);
    }

    // Without bundles, planning this would take most of a minute.
    let sql = format!(
        "SELECT {listed} FROM scans EXCEPT ALL SELECT {listed} FROM alarms WHERE v001 <> 2"
    );
    assert!(has_bundles(&engine, &sql));

    let only_row = format!("SELECT {listed} FROM scans WHERE v001 = 2");
    assert_eq!(csv(&engine, &sql), csv(&engine, &without_bundles(&only_row)));
}

#[test]
fn a_statement_that_depends_on_unnamed_columns_keeps_its_meaning() {
    let (_dir, engine) = wide_tables();

    for sql in [
        "SELECT * \
         FROM scans NATURAL LEFT JOIN (SELECT * EXCLUDE (time) FROM lines) l ORDER BY time",
        "SELECT * FROM (SELECT * FROM scans s JOIN lines l ON s.line = l.line) AS pairs ORDER BY 1",
        "SELECT * FROM scans UNION ALL BY NAME SELECT * FROM lines ORDER BY time, line, v001",
        "SELECT * EXCLUDE (v001) FROM scans \
         UNION ALL SELECT * EXCLUDE (v200) FROM alarms ORDER BY 1, 4, 5",
    ] {
        assert_same_without_bundles(&engine, sql);
    }

    // The three other lines are the header, the time and the tag.
    assert_eq!(csv(&engine, "DESCRIBE SELECT * FROM scans").lines().count(), 3 + FIELD_COUNT);
}

#[test]
fn columns_with_aliases_are_bundled() {
    let (_dir, engine) = wide_tables();

    let aliased_fields = |table: &str, prefix: &str| {
        let items =
            (0..FIELD_COUNT).map(|field| format!("{table}.v{field:03} AS \"{prefix}v{field:03}\""));
        Vec::from_iter(items).join(", ")
    };

    for sql in [
        format!(
            "SELECT time, {} FROM scans s ORDER BY \"S_v003\", time",
            aliased_fields("s", "S_")
        ),
        format!(
            "SELECT {}, v009 + 1 AS more FROM scans s WHERE v004 > 0 ORDER BY 2, time",
            aliased_fields("s", "")
        ),
        format!(
            "SELECT {}, {} \
             FROM scans s LEFT JOIN scans t ON s.time < t.time ORDER BY s.time, t.time",
            aliased_fields("s", "s_"),
            aliased_fields("t", "t_")
        ),
    ] {
        assert!(has_bundles(&engine, &sql), "{sql}");
        assert_same_without_bundles(&engine, &sql);
    }
}

#[test]
fn thousands_of_columns_outside_of_bundles_get_a_note() {
    let (_dir, engine) = uniform_table(2100, &[1.0]);

    let notes = |sql: &str| engine.sql_blocking(sql).unwrap().notes().join("\n");
    assert_eq!(notes("SELECT * FROM scans"), "");
    assert!(
        notes(&without_bundles("SELECT * FROM scans"))
            .contains("2102 columns were planned one by one")
    );
}

#[test]
fn the_zeros_in_a_bundle_are_equal() {
    let (_dir, engine) = uniform_table(FIELD_COUNT, &[0.0, -0.0, 1.0]);

    let sql = "SELECT DISTINCT * EXCLUDE (time) FROM scans";
    assert!(has_bundles(&engine, sql));
    assert_eq!(engine.sql_blocking(sql).unwrap().len(), 2);
}

#[test]
fn the_last_row_of_thousands_of_columns_is_found_in_bundles() {
    let (_dir, engine) = uniform_table(2100, &[1.0, 3.0, 2.0]);

    let sql = "SELECT DISTINCT ON (line) * FROM scans ORDER BY line, time DESC";
    assert!(has_bundles(&engine, sql));
    assert_eq!(csv(&engine, sql), csv(&engine, "SELECT * FROM scans WHERE v0000 = 2"));
}

#[test]
fn the_members_of_wide_topics_keep_their_types_and_units() {
    let members: String =
        (0..FIELD_COUNT).map(|field| format!(r#"@unit("V") float m{field};"#)).collect();
    let cells =
        parse_type(&format!("struct Cells {{ {members} sequence<long> codes; }};"), "Cells");
    let mut sample = json!({"codes": [4, 5]});

    for field in 0..FIELD_COUNT {
        sample[format!("m{field}")] = json!(field);
    }

    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    for topic in ["left/cells", "right/cells"] {
        publish(&store, topic, &cells, [(NOON, sample.clone())]);
    }
    store.close().unwrap();

    let engine = Engine::open(dir.path()).unwrap();

    for sql in [
        r#"SELECT *, codes[1] FROM "left/cells" WHERE m100 > 1"#,
        r#"SELECT * FROM "*/cells" ORDER BY topic"#,
    ] {
        assert!(has_bundles(&engine, sql), "{sql}");
        assert_same_without_bundles(&engine, sql);
        let reference = engine.sql_blocking(&without_bundles(sql)).unwrap();
        assert_eq!(engine.sql_blocking(sql).unwrap().schema(), reference.schema(), "{sql}");
    }
}

#[test]
fn an_error_does_not_mention_a_bundle() {
    let (_dir, engine) = wide_tables();

    for sql in [
        "SELECT * FROM scans ORDER BY lime",
        "SELECT (SELECT * EXCLUDE (time, line) FROM scans LIMIT 1)",
        "SELECT * FROM scans AS s(a, b, c)",
        "SELECT * FROM scans UNION ALL SELECT * FROM lines",
    ] {
        let error = error_message(&engine, sql);
        assert_eq!(error, engine.sql_blocking(&without_bundles(sql)).unwrap_err().to_string());
        assert!(!error.contains(BUNDLE_MARK), "{error}");
    }
}
