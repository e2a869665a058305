//! Parameters arrive as the values that they were, whatever their text.
//!
//! `bind_parameters` writes the values of a one-row batch into a statement as literals. The topic
//! `plant/pumps` has two samples in each of the first 100 ms after noon.

use std::sync::Arc;

use serde_json::json;
use tidewire_query::arrow::array::{
    ArrayRef, BinaryArray, DurationSecondArray, Float64Array, Int64Array, NullArray, RecordBatch,
    StringArray, TimestampNanosecondArray, UInt64Array,
};
use tidewire_query::{Engine, bind_parameters};

use crate::common::{NOON, pumps, rows};

fn parameters(columns: Vec<(&str, ArrayRef)>) -> RecordBatch {
    RecordBatch::try_from_iter(columns).unwrap()
}

#[test]
fn values_stay_values() {
    let dir = pumps();
    let engine = Engine::open(dir.path()).unwrap();

    let run = |sql: &str, value: ArrayRef| {
        rows(&engine, &bind_parameters(sql, &parameters(vec![("", value)])).unwrap())
    };

    // No text breaks out of its literal, and markers in strings, names and comments stay.
    for text in ["", "'", "''", "'''a", "a\\", "\\'", "' OR 1=1 --", "$1 ? $$", "ü\r\n\0", "/*"] {
        let found = run(
            "SELECT 'ü?', /* ? */\r\n\t?AS \"$1\" -- ?",
            Arc::new(StringArray::from(vec![text])),
        );
        assert_eq!(found, json!([["ü?", text]]));
    }

    // Numbers keep their sign and their range.
    assert_eq!(run("SELECT 1-$1, $1", Arc::new(Int64Array::from(vec![-5]))), json!([[6, -5]]));
    assert_eq!(run("SELECT ?", Arc::new(Int64Array::from(vec![i64::MIN]))), json!([[i64::MIN]]));
    assert_eq!(run("SELECT ?", Arc::new(UInt64Array::from(vec![u64::MAX]))), json!([[u64::MAX]]));
    assert_eq!(
        run("SELECT $1, 1 / $1 > 0", Arc::new(Float64Array::from(vec![1e300]))),
        json!([[1e300, true]])
    );
    assert_eq!(
        run("SELECT isnan(?)", Arc::new(Float64Array::from(vec![f64::NAN]))),
        json!([[true]])
    );

    // Bytes, NULL, times and durations keep their type.
    assert_eq!(run("SELECT ?", Arc::new(BinaryArray::from_vec(vec![b"\0'"]))), json!([["0027"]]));
    assert_eq!(run("SELECT ?", Arc::new(NullArray::new(1))), json!([[null]]));

    let time = Arc::new(TimestampNanosecondArray::from(vec![NOON + 1]).with_timezone("Asia/Tokyo"));
    assert_eq!(run(r#"SELECT count(*) FROM "plant/pumps" WHERE time < ?"#, time), json!([[2]]));

    let sql = r#"SELECT count(*) FROM "plant/pumps" GROUP BY time_bucket_gapfill(?, time)"#;
    assert_eq!(run(sql, Arc::new(DurationSecondArray::from(vec![60]))), json!([[200]]));
}

#[test]
fn names_and_numbers_must_match() {
    let number = |value: i64| Arc::new(Int64Array::from(vec![value])) as ArrayRef;
    let bind = |sql| {
        bind_parameters(sql, &parameters(vec![("b", number(1)), ("a", number(2))]))
            .map_err(|error| error.to_string())
    };
    assert_eq!(bind("$a,$b,$a").unwrap(), " 2 , 1 , 2 ");
    assert_eq!(bind("$2,$1").unwrap(), " 2 , 1 ");

    for (sql, hint) in [
        ("?", "1 parameters, and 2"),
        ("$c", "$c has no value"),
        ("?, $1", "mixes"),
        ("$0", "not a parameter"),
    ] {
        assert!(bind(sql).unwrap_err().contains(hint), "{sql}: {:?}", bind(sql));
    }

    let dir = pumps();
    let error = Engine::open(dir.path()).unwrap().sql_blocking("SELECT $1").unwrap_err();
    assert!(error.to_string().contains("$1 has no value"), "{error}");
}
