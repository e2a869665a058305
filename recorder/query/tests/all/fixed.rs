//! IDL's `fixed` as exact decimals.
//!
//! The topic `trades` has prices with more digits than a double, so that any detour through floats
//! shows. Decimals are strings in the JSON of a result.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value as Json, json};
use tidewire_idl::TypeHandle;
use tidewire_query::Engine;
use tidewire_query::rollup::{Builder, Spec};
use tidewire_store::Store;

use crate::common::{MS, NOON, open_store, parse_type, publish, rows};

const TRADE: &str = "typedef fixed<31,12> Price; struct T { @key fixed<3,1> lot; \
                     Price price; fixed<4,2> pair[2]; sequence<Price> fills; long n; };";

fn parse_struct_t(idl: &str) -> TypeHandle {
    parse_type(idl, "T")
}

/// The prices differ only in digits that a double would lose.
fn price(i: i64) -> String {
    format!("-1234567890123456789.{i:012}")
}

/// 300 trades, one a second, the last 50 in the journal.
fn trades() -> (tempfile::TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let trade = |i: i64| {
        let lot = ["0.5", "-1.0"][i as usize % 2];
        let fills = [price(i), "1".to_owned()];
        let value =
            json!({ "lot": lot, "price": price(i), "pair": [0.1, -0.07], "fills": fills, "n": i });
        (NOON + i * 1000 * MS, value)
    };

    for range in [0..250, 250..300] {
        store.seal().unwrap();
        publish(&store, "trades", &parse_struct_t(TRADE), range.map(trade));
    }
    store.sync().unwrap();
    (dir, store)
}

#[test]
fn values_sums_and_filters_are_exact() {
    let (dir, store) = trades();
    let spec = Spec { tables: "trades".into(), every: Duration::from_secs(60), keep: None };
    let store = Arc::new(store);
    assert!(Builder::new(store.clone(), vec![spec]).run_once().unwrap() > 0);

    let cases = [
        (
            "SELECT arrow_typeof(price), lot, price, pair[1], fills[0] FROM trades WHERE n = 7",
            json!([["Decimal128(31, 12)", "-1.0", price(7), "-0.07", price(7)]]),
        ),
        (
            "SELECT sum(price), min(price), max(price), count(price), sum(pair[0]) FROM trades",
            json!([["-370370367037037036700.000000044850", price(299), price(0), 300, "30.00"]]),
        ),
        ("SELECT n FROM trades WHERE price = -1234567890123456789.000000000042", json!([[42]])),
        ("SELECT count(*) FROM trades WHERE price < -1234567890123456789", json!([[299]])),
        (
            "SELECT lot, count(*), last(price) FROM trades GROUP BY lot ORDER BY lot",
            json!([["-1.0", 150, price(299)], ["0.5", 150, price(298)]]),
        ),
        (
            "SELECT sum(pair[1]) FROM trades GROUP BY date_bin(INTERVAL '1 minute', time) LIMIT 1",
            json!([["-4.20"]]),
        ),
    ];

    for engine in
        [Engine::open(dir.path()).unwrap(), Engine::open(dir.path()).unwrap().by_samples()]
    {
        for (sql, expected) in &cases {
            assert_eq!(rows(&engine, sql), *expected, "{sql}");
        }
        let influxql = r#"SELECT max("pair[1]"), count(price) FROM trades WHERE lot = '-1.0'"#;
        let row: Vec<Json> = engine.influxql(influxql).unwrap().rows().next().unwrap();
        assert_eq!(row[row.len() - 2..], [json!(-0.07), json!(150)]);
    }
}

#[test]
fn optional_members_and_unions_are_exact() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let idl = "union U switch (long) { case 1: fixed<31,12> a; }; \
               @mutable struct T { @optional fixed<31,12> x; U u; };";
    let samples = [(NOON, json!({ "x": price(1), "u": { "a": price(2) } })), (NOON + 1, json!({}))];
    publish(&store, "t", &parse_struct_t(idl), samples);
    store.seal().unwrap();
    let found = rows(&Engine::open(dir.path()).unwrap(), "SELECT x, u FROM t ORDER BY time");
    let first = json!([price(1), { "$discriminator": 1, "a": price(2) }]);
    assert_eq!(found, json!([first, [null, { "$discriminator": 0 }]]));
}

#[test]
fn a_type_that_changes_rounds_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let versions = [
        ("double", json!(0.125)),
        ("fixed<31,31>", json!("1e-31")),
        ("long", json!(-7)),
        ("fixed<6,4>", json!("0.0001")),
        ("fixed<12,2>", json!("1234567890.12")),
    ];

    for (version, (member, x)) in (0..).zip(versions) {
        let ty = parse_struct_t(&format!("struct T {{ {member} x; sequence<{member}> list; }};"));
        publish(&store, "t", &ty, [(NOON + version, json!({ "x": x, "list": [x] }))]);
        store.seal().unwrap();
    }

    let engine = Engine::open(dir.path()).unwrap();

    // A value that does not fit the decimal column `x` goes into a column for its kind.
    let tiny = format!("0.{:031}", 1);
    assert_eq!(
        rows(&engine, "SELECT x, x_decimal, x_number, list[0] FROM t ORDER BY time"),
        json!([
            [null, null, 0.125, "0.1250"],
            [null, tiny, null, null],
            ["-7.0000", null, null, "-7.0000"],
            ["0.0001", null, null, "0.0001"],
            ["1234567890.1200", null, null, "1234567890.1200"],
        ])
    );

    let sql = "SELECT sum(x), count(x), count(x_number), count(*) FILTER (WHERE x = -7) FROM t";
    assert_eq!(rows(&engine, sql), json!([["1234567883.1201", 3, 1, 1]]));
}
