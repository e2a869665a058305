//! `SELECT *` of a wide table is planned in its own way, and must equal the statement that names each column.

use tidewire_query::Engine;
use tidewire_store::{Kind, TableName, Value};

use crate::common::{MS, NOON, open};

const FIELD_COUNT: usize = 260;

/// The table `scans` and the event table `alarms`, which have the same values. Three alarms share each time.
fn wide_tables() -> (tempfile::TempDir, Engine) {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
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
    batch.number_events(&|table| table.name == "alarms", &|_| 1);
    store.write(batch).unwrap();
    store.sync().unwrap();
    let engine = Engine::open(dir.path()).unwrap();
    (dir, engine)
}

fn csv(engine: &Engine, sql: &str) -> String {
    engine.sql_blocking(sql).unwrap_or_else(|error| panic!("{sql}\n{error}")).to_csv()
}

#[test]
fn a_wildcard_equals_the_list_of_all_columns() {
    let (_dir, engine) = wide_tables();
    // The arithmetic keeps the reference from being a projection that changes nothing.
    let fields: Vec<String> = (1..FIELD_COUNT).map(|field| format!("v{field:03}")).collect();
    let columns = format!("time, line, v000 + 0.0 AS v000, {}", fields.join(", "));
    for (rest, row_count) in [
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
        let found = csv(&engine, &format!("SELECT * FROM {rest}"));
        assert_eq!(found, csv(&engine, &format!("SELECT {columns} FROM {rest}")), "{rest}");
        assert_eq!(found.lines().count(), 1 + row_count, "{rest}");
    }
}

#[test]
fn an_error_does_not_mention_the_stand_in() {
    let (_dir, engine) = wide_tables();
    let error = engine.sql_blocking("SELECT * FROM scans ORDER BY lime").unwrap_err().to_string();
    assert!(error.contains("lime") && !error.contains('\0'), "{error}");
}
