//! A stored -0.0 equals 0, and a NaN of either sign is the greatest number, wherever the rows come
//! from.

use std::path::Path;
use std::sync::Arc;

use serde_json::json;
use tidewire_idl::TypeRegistry;
use tidewire_query::Engine;
use tidewire_store::{Kind, Store, TableName, TopicMeta, Value};

use crate::common::{MS, NOON, open_store, rows, sample};
use crate::distributed::Cluster;

/// The levels of the tanks, in order of time. The NaN with a sign is the one that x86 computes for
/// 0 / 0.
const LEVELS: [f64; 6] = [0.0, -0.0, 0.0, -2.0, -f64::NAN, f64::NAN];

/// The table `levels` has the numbers of [`LEVELS`], and the topic `tanks` has its NaNs too.
fn record_levels(dir: &Path) -> Store {
    let store = open_store(dir);
    let mut types = TypeRegistry::new();
    types.add_str("tank.idl", "@final struct Tank { double level; long n; };").unwrap();
    let descriptor = Some((*types.get("Tank").unwrap()).clone());
    let meta = TopicMeta { descriptor, ..TopicMeta::raw("tanks", "Tank") };
    let topic = store.register_topic(&meta).unwrap();

    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("levels"));
    let series = rows.series([("point", "tank")]);
    let level_column = rows.column("level", Kind::Float);
    let n_column = rows.column("n", Kind::Integer);

    for (n, level) in (0_i32..).zip(LEVELS) {
        let time = NOON + i64::from(n) * MS;
        let little_endian_cdr = [0, 1, 0, 0];
        let payload = [&little_endian_cdr[..], &level.to_le_bytes(), &n.to_le_bytes()].concat();
        store.append(topic, &sample("tank", time, payload)).unwrap();
        if !level.is_nan() {
            rows.set(level_column, Value::Float(level));
            rows.set(n_column, Value::Integer(n.into()));
            rows.end(series, time);
        }
    }
    store.write(batch).unwrap();
    store.sync().unwrap();
    store
}

#[track_caller]
fn assert_float_order(engine: &Engine) {
    // `@` stands for the table, and then for the topic.
    let zeros = [
        ("SELECT count(*) FROM @ WHERE level = 0", json!([[3]])),
        ("SELECT count(*) FROM @ WHERE level < 0", json!([[1]])),
        ("SELECT count(*) FROM @ WHERE level IN (0, 1, 2, 3)", json!([[3]])),
        ("SELECT count(DISTINCT level) FROM @ WHERE n < 4", json!([[2]])),
        ("SELECT count(*) FROM @ WHERE n < 4 GROUP BY level ORDER BY 1", json!([[1], [3]])),
        ("SELECT n FROM @ ORDER BY level, n LIMIT 3", json!([[3], [0], [1]])),
        (
            "SELECT b.n FROM @ a ASOF JOIN @ b ON a.level = b.level AND a.time > b.time \
             WHERE a.n < 4 ORDER BY a.n",
            json!([[0], [1]]),
        ),
    ];

    for (sql, expected) in zeros {
        for table in ["levels", "tanks"] {
            let sql = sql.replace('@', table);
            assert_eq!(rows(engine, &sql), expected, "{sql}");
        }
    }

    let nans = [
        ("SELECT count(*) FROM tanks WHERE level > 1000", json!([[2]])),
        ("SELECT count(DISTINCT level) FROM tanks", json!([[3]])),
        ("SELECT n FROM tanks ORDER BY level DESC, n LIMIT 2", json!([[4], [5]])),
        ("SELECT n FROM tanks ORDER BY level LIMIT 1", json!([[3]])),
    ];

    for (sql, expected) in nans {
        assert_eq!(rows(engine, sql), expected, "{sql}");
    }
}

#[test]
fn it_holds_in_tables_and_topics_before_and_after_sealing() {
    let dir = tempfile::tempdir().unwrap();
    let store = record_levels(dir.path());
    assert_float_order(&Engine::open(dir.path()).unwrap());

    store.seal().unwrap();
    assert_float_order(&Engine::open(dir.path()).unwrap());
}

#[test]
fn it_holds_when_other_recorders_compute() {
    let dir = tempfile::tempdir().unwrap();
    let store = record_levels(dir.path());
    store.seal().unwrap();
    let cluster = Arc::new(Cluster::default());
    let engines: Vec<Engine> = (0..3).map(|_| cluster.join(dir.path())).collect();
    let explained = "EXPLAIN SELECT count(*) FROM levels WHERE n < 4 GROUP BY level";
    let plan = rows(&engines[0], explained).to_string();
    assert!(plan.contains("Recorders: "), "{plan}");
    assert_float_order(&engines[0]);
    assert_eq!(cluster.failures(), 0);
}
