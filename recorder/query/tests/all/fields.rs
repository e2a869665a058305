//! The timestamp fields and list fields of a table.
//!
//! A table stores them as integers and as JSON text, and SQL gives them their types back. The
//! fixture `books` has the timestamp `sent` and the list `bids`.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tidewire_query::Engine;
use tidewire_query::arrow::datatypes::DataType;
use tidewire_query::rollup::{Builder, Spec};
use tidewire_store::{Kind, Store, TableName, Value};
use tidewire_table::Column;

use crate::common::{MS, NOON, open_store, rows};

fn write_row(store: &Store, second: i64, cells: &[(&Column, Value<'_>)]) {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("books"));

    for (column, value) in cells {
        let index = rows.column(&column.name, column.kind);
        rows.set(index, *value);
    }

    rows.end(rows.series([]), NOON + second * 1000 * MS);
    store.write(batch).unwrap();
}

/// Three rows. A client has overwritten the levels of the second one, and the third one has a wider
/// type.
fn books() -> (tempfile::TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let sent = Column::of_timestamps("sent");
    let narrow = Column::of_lists("bids", r#"[{"price":"integer"}]"#);
    let wide = Column::of_lists("bids", r#"[{"price":"float","Größe (m)":["timestamp"]}]"#);
    let plain = Column { name: "bids".into(), kind: Kind::Text };

    let levels = Value::Text(r#"[{"price":9}, {"price":8}]"#);
    write_row(&store, 0, &[(&sent, Value::Integer(NOON - 7)), (&narrow, levels)]);
    write_row(&store, 1, &[(&narrow, levels)]);
    store.seal().unwrap();

    write_row(&store, 1, &[(&plain, Value::Text(r#"[{"price":5,"price":6,"other":[1]}]"#))]);
    let levels = Value::Text(r#"[{"price":0.5,"Größe (m)":["1970-01-01T00:00:01Z"]}]"#);
    write_row(&store, 2, &[(&sent, Value::Integer(NOON + 1)), (&wide, levels)]);
    store.sync().unwrap();
    (dir, store)
}

#[test]
fn they_have_their_types_also_beside_a_rollup() {
    let (dir, store) = books();
    let spec = Spec { tables: "books".into(), every: Duration::from_secs(60), keep: None };
    let store = Arc::new(store);
    assert!(Builder::new(store.clone(), vec![spec]).run_once().unwrap() > 0);

    let engine = Engine::open(dir.path()).unwrap();

    for (sql, expected) in [
        (
            "SELECT CAST(time - sent AS BIGINT), bids[1].price, bids[2].price, bids[0] \
             FROM books ORDER BY time",
            json!([[7, 9.0, 8.0, null], [null, 5.0, null, null], [1_999_999_999, 0.5, null, null]]),
        ),
        (
            "SELECT CAST(max(sent) - min(sent) AS BIGINT), count(sent), count(bids) FROM books",
            json!([[8, 2, 3]]),
        ),
        // Functions take the field as a list or as text, whichever they need.
        ("SELECT sum(bid.price) FROM books, unnest(bids) AS bid", json!([[22.5]])),
        (
            "SELECT bids LIKE '%other%', array_length(bids), array_length(bids[2:2]) \
             FROM books ORDER BY time LIMIT 2",
            json!([[false, 2, 1], [true, 1, 0]]),
        ),
        (
            r#"SELECT bids[-1]['Größe (m)'][1]
               FROM books WHERE sent > time - INTERVAL '2 seconds' ORDER BY sent DESC LIMIT 1"#,
            json!([["1970-01-01T00:00:01.000000000Z"]]),
        ),
        ("SELECT bids FROM books ORDER BY time LIMIT 1", json!([[[{"price": 9}, {"price": 8}]]])),
        ("SELECT (first(bids))[1].price FROM books", json!([[9.0]])),
        (
            "SELECT min(bids) FROM books",
            json!([[r#"[{"price":0.5,"Größe (m)":["1970-01-01T00:00:01Z"]}]"#]]),
        ),
    ] {
        assert_eq!(rows(&engine, sql), expected, "{sql}");
    }

    let with_lists =
        engine.sql_blocking("SELECT * FROM books ORDER BY time SETTINGS lists = true").unwrap();
    assert!(matches!(with_lists.schema().field(1).data_type(), DataType::List(_)));
}
