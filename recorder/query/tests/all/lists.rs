//! Sequences and arrays as lists, whole members, and the hidden columns of topics.
//!
//! A sequence is JSON text until a statement uses it as a list, and its indices start at 0. Most
//! tests read four ROS topics of a robot (see [`robot`]).

use serde_json::{Value as Json, json};
use tidewire_idl::{TypeHandle, TypeRegistry};
use tidewire_query::Engine;
use tidewire_query::arrow::datatypes::DataType;
use tidewire_store::Store;

use crate::common::{MS, NOON, error_message, open_store, parse_type, publish, rows, run_sql};

fn ros_type(name: &str) -> TypeHandle {
    tidewire_types::registry().get(name).unwrap()
}

fn header(i: i64) -> Json {
    json!({ "stamp": { "sec": NOON / 1_000_000_000 + i, "nanosec": 500 }, "frame_id": "base" })
}

/// Sample `i` has `i % 4` joints, in reverse order if `i` is odd. A joint's position is its number
/// plus `i`.
fn joints(i: i64) -> Json {
    let mut numbers: Vec<i64> = (0..i % 4).collect();
    numbers.sort_by_key(|n| if i % 2 == 1 { -n } else { *n });
    let names: Vec<_> = numbers.iter().map(|n| ["hip", "knee", "foot"][*n as usize]).collect();
    let positions = Vec::from_iter(numbers.iter().map(|n| (n + i) as f64));
    json!({ "header": header(i), "name": names, "position": positions })
}

/// The arm is at x = `i` and the hand at x = `-i`. Both are turned by 90° around z.
fn transforms(i: i64) -> Json {
    let half = std::f64::consts::FRAC_1_SQRT_2;
    let stamped = |child: &str, x: i64| {
        let transform = json!({ "translation": { "x": x }, "rotation": { "z": half, "w": half } });
        json!({ "header": header(i), "child_frame_id": child, "transform": transform })
    };
    json!({ "transforms": [stamped("arm", i), stamped("hand", -i)] })
}

fn imu(i: i64) -> Json {
    json!({ "header": header(i), "orientation_covariance": [i, 1, 2, 3, 4, 5, 6, 7, 8] })
}

fn odometry(i: i64) -> Json {
    let covariance = Vec::from_iter(i..i + 36);
    json!({ "pose": { "covariance": covariance, "pose": { "orientation": { "w": 1 } } } })
}

/// 300 samples of each topic, the last 50 in the journal.
fn robot() -> (tempfile::TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());

    for range in [0..250, 250..300] {
        store.seal().unwrap();
        let samples =
            |value: fn(i64) -> Json| range.clone().map(move |i| (NOON + i * MS, value(i)));
        publish(&store, "joints", &ros_type("sensor_msgs/msg/JointState"), samples(joints));
        publish(&store, "rt/tf", &ros_type("tf2_msgs/msg/TFMessage"), samples(transforms));
        publish(&store, "imu", &ros_type("sensor_msgs/msg/Imu"), samples(imu));
        publish(&store, "odom", &ros_type("nav_msgs/msg/Odometry"), samples(odometry));
    }
    store.sync().unwrap();
    (dir, store)
}

/// `AT3` in a statement selects sample 3, whose joints are foot, knee and hip at 5, 4 and 3.
fn expand_at3(sql: &str) -> String {
    sql.replace("AT3", &format!("time = to_timestamp_nanos({})", NOON + 3 * MS))
}

/// The `header.stamp` of sample 3.
const STAMP_3: &str = "2026-01-31T12:00:03.000000500Z";

/// A statement and its rows.
type Case = (&'static str, Json);

/// An index works in each clause, and through subqueries, windows, unions and joins.
fn index_cases() -> Vec<Case> {
    vec![
        (
            "SELECT position[0], position[2], position[3], position[-1], \
             position[NULL], name[1 + 1] FROM joints WHERE AT3",
            json!([[5.0, 3.0, null, 3.0, null, "hip"]]),
        ),
        (
            "SELECT count(position[0]), count(position[2]), max(j.position[1]) FROM joints j",
            json!([[225, 75, 300.0]]),
        ),
        (
            "SELECT count(*) FROM joints WHERE position[0] > 297 AND name LIKE '%knee%'",
            json!([[2]]),
        ),
        (
            "SELECT position[0] FROM joints ORDER BY position[0] DESC NULLS LAST LIMIT 1",
            json!([[301.0]]),
        ),
        (
            "SELECT name[0], count(*) \
             FROM joints GROUP BY name[0] HAVING name[0] > '' ORDER BY name[0]",
            json!([["foot", 75], ["hip", 150]]),
        ),
        ("SELECT position[0] FROM (SELECT position[0] FROM joints WHERE AT3)", json!([[5.0]])),
        (
            "WITH s AS (SELECT time, position AS p FROM joints) SELECT p[1] FROM s WHERE AT3",
            json!([[4.0]]),
        ),
        ("SELECT last(position)[0], last(position[0]) FROM joints", json!([[301.0, 301.0]])),
        (
            "SELECT max(d) \
             FROM (SELECT position[0] - lag(position[0]) OVER (ORDER BY time) AS d FROM joints)",
            json!([[3.0]]),
        ),
        (
            "SELECT p[0] FROM (SELECT position p FROM joints WHERE AT3 \
             UNION ALL SELECT position FROM joints WHERE AT3)",
            json!([[5.0], [5.0]]),
        ),
        (
            "SELECT max(a.position[0] - b.position[0]) \
             FROM joints a ASOF JOIN joints b MATCH_CONDITION (a.time > b.time)",
            json!([[3.0]]),
        ),
        (
            "SELECT count(*) FROM joints a JOIN odom o \
             ON a.time = o.time AND a.position[0] = o.pose.covariance[2]",
            json!([[75]]),
        ),
    ]
}

/// The functions of lists, and `unnest`, take sequences.
fn function_cases() -> Vec<Case> {
    vec![
        (
            "SELECT count(lookup(name, position, 'knee')), \
             max(lookup(name, position, 'hip')), count(lookup(name, effort, 'hip')) FROM joints",
            json!([[150, 299.0, 0]]),
        ),
        (
            "SELECT array_length(name), array_max(position), array_has(name, 'hip'), \
             'x' = ANY(name), array_sort(position)[0] FROM joints WHERE AT3",
            json!([[3, 5.0, true, false, 3.0]]),
        ),
        (
            "SELECT s[0], array_to_string(n, '-') \
             FROM (SELECT array_sort(position) AS s, name AS n FROM joints WHERE AT3)",
            json!([[3.0, "foot-knee-hip"]]),
        ),
        (
            "SELECT count(*), max(p) FROM (SELECT unnest(position) p FROM joints)",
            json!([[450, 301.0]]),
        ),
        (
            "SELECT unnest(name), unnest(position) FROM joints WHERE AT3",
            json!([["foot", 5.0], ["knee", 4.0], ["hip", 3.0]]),
        ),
        (
            "SELECT u.n, max(p) FROM joints j \
             CROSS JOIN unnest(j.name, position) AS u(n, p) GROUP BY u.n ORDER BY 1",
            json!([["foot", 301.0], ["hip", 299.0], ["knee", 300.0]]),
        ),
    ]
}

/// Elements have members, and structs and arrays can be named as a whole.
fn member_cases() -> Vec<Case> {
    vec![
        (
            r#"SELECT transforms[1].transform.translation.x, transforms[0].header.stamp,
               transforms[0].header.stamp.nanosec FROM "/tf" WHERE AT3"#,
            json!([[-3.0, STAMP_3, 500]]),
        ),
        (
            r#"SELECT t.child_frame_id, sum(t.transform.translation.x)
               FROM (SELECT unnest(transforms) AS t FROM "rt/tf") GROUP BY 1 ORDER BY 1"#,
            json!([["arm", 44850.0], ["hand", -44850.0]]),
        ),
        (
            r#"SELECT round(degrees(yaw(t.transform.rotation))), t.header.stamp
               FROM "/tf", unnest(transforms) AS t WHERE AT3 AND t.child_frame_id = 'arm'"#,
            json!([[90.0, STAMP_3]]),
        ),
        (
            "SELECT pose.covariance[35], odom.pose.covariance[0], roll(pose.pose.orientation) \
             FROM odom WHERE AT3",
            json!([[38.0, 3.0, 0.0]]),
        ),
        (
            "SELECT orientation_covariance[4 + 4], \
             array_max(orientation_covariance), angular_velocity FROM imu WHERE AT3",
            json!([[8.0, 8.0, { "x": 0.0, "y": 0.0, "z": 0.0 }]]),
        ),
        (
            "SELECT header.stamp, i.header.stamp.sec % 10 FROM imu i \
             WHERE header.stamp BETWEEN '2026-01-31T12:00:03Z' AND '2026-01-31T12:00:04Z'",
            json!([[STAMP_3, 3]]),
        ),
        (
            "SELECT max(header.stamp) FROM (SELECT header.stamp FROM imu WHERE AT3)",
            json!([[STAMP_3]]),
        ),
        (
            "SELECT position[array_length(position) - 1], (to_list(position) || [9.0])[0], \
             CAST(to_list(position) AS FLOAT[])[0], coalesce(to_list(position), [])[0] \
             FROM joints WHERE AT3",
            json!([[3.0, 5.0, 5.0, 5.0]]),
        ),
        (
            "SELECT count(b.orientation), count(b.orientation_covariance), \
             count(b.header.stamp) FROM joints a \
             LEFT JOIN imu b ON a.time = b.time AND b.orientation_covariance[0] < 7",
            json!([[7, 7, 7]]),
        ),
        (
            "SELECT orientation.x, s.header.stamp, orientation_covariance[0] \
             FROM (SELECT orientation, header, orientation_covariance FROM imu WHERE AT3) s",
            json!([[0.0, STAMP_3, 3.0]]),
        ),
        (
            r#"WITH c AS (SELECT t.child_frame_id, t.transform.translation.x
               FROM "/tf", unnest(transforms) t) SELECT max(transform.translation.x)
               FROM c WHERE child_frame_id = 'arm'"#,
            json!([[299.0]]),
        ),
        (
            r#"SELECT t.child_frame_id, count(*) FROM "/tf", unnest(transforms) t
               GROUP BY t.child_frame_id ORDER BY t.child_frame_id"#,
            json!([["arm", 300], ["hand", 300]]),
        ),
    ]
}

/// Functions of text still get text, SQL's own lists count from 1, and an alias hides a member.
fn unaffected_cases() -> Vec<Case> {
    vec![
        (
            "SELECT split_part(name, ',', 2), string_to_array(name, ',')[2], \
             make_array(7, 8)[1], array_length(make_array(name)) FROM joints WHERE AT3",
            json!([["\"knee\"", "\"knee\"", 7, 1]]),
        ),
        (
            "SELECT position[1] \
             FROM (SELECT string_to_array(position, ',') AS position FROM joints WHERE AT3)",
            json!([["[5.0"]]),
        ),
        (
            "SELECT orientation.x + 1 AS orientation \
             FROM imu GROUP BY orientation HAVING orientation > 0 ORDER BY orientation",
            json!([[1.0]]),
        ),
    ]
}

#[test]
fn sequences_are_lists_where_a_statement_needs_them() {
    let (dir, _store) = robot();
    let by_columns = Engine::open(dir.path()).unwrap();
    let by_samples = Engine::open(dir.path()).unwrap().by_samples();
    let cases = [index_cases(), function_cases(), member_cases(), unaffected_cases()].concat();
    let mut failures = Vec::new();

    // The second run reads from the cache.
    for engine in [&by_columns, &by_columns, &by_samples] {
        for (sql, expected) in &cases {
            match engine.sql_blocking(&expand_at3(sql)).map(|table| table.rows().collect::<Json>())
            {
                Ok(found) if found == *expected => {}
                other => failures.push(format!("{sql}\n{other:?}")),
            }
        }
        assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    }
}

#[test]
fn results_have_text_unless_they_ask_for_lists() {
    let (dir, _store) = robot();
    let engine = Engine::open(dir.path()).unwrap();

    assert_result_types(&engine);
    assert_scans_read_lists_without_text(&engine);
    assert_misuse_has_hints(&engine);
}

fn assert_result_types(engine: &Engine) {
    let run = |sql: &str| run_sql(engine, sql);
    let text = run("SELECT * FROM joints ORDER BY time");
    let lists = run("SELECT * FROM joints ORDER BY time SETTINGS lists = true");
    let position_type = |table: &tidewire_query::Table| {
        let index = table.columns().iter().position(|name| name == "position").unwrap();
        table.schema().field(index).data_type().clone()
    };

    assert_eq!(position_type(&text), DataType::Utf8);
    assert_eq!(text.columns(), lists.columns());

    let list_type = position_type(&lists);
    assert!(matches!(list_type, DataType::List(item) if *item.data_type() == DataType::Float64));
    assert_eq!(text.to_csv(), lists.to_csv());

    let both =
        run("SELECT position, position[0], max(name[0]), header.stamp FROM joints GROUP BY ALL");
    assert_eq!(both.columns(), ["position", "position[0]", "max(name[0])", "header.stamp"]);
    assert_eq!(position_type(&both), DataType::Utf8);
}

/// In a plan, `position[]` is the list and `position` is its text.
fn assert_scans_read_lists_without_text(engine: &Engine) {
    for sql in [
        "SELECT max(position[0]) FROM joints WHERE position[1] > 0",
        "SELECT p[0] FROM (SELECT position AS p FROM joints ORDER BY time LIMIT 5) s",
        "SELECT unnest(position) FROM joints",
        "SELECT lookup(name, position, 'hip') FROM joints JOIN imu USING (time)",
    ] {
        let plan = rows(engine, &format!("EXPLAIN {sql}")).to_string();
        let (_, physical) = plan.split_once("physical_plan").unwrap();
        let scan =
            physical.split("\"joints\\\" columns=").nth(1).unwrap().split("\\n").next().unwrap();

        assert!(scan.contains("position[]"), "{plan}");
        assert!(!scan.contains("position,") && !scan.contains("position]"), "{plan}");
    }
}

fn assert_misuse_has_hints(engine: &Engine) {
    for (sql, hint) in [
        ("SELECT position[1:2] FROM joints", "array_slice"),
        ("SELECT position[array_position(name, 'hip')] FROM joints", "lookup"),
        ("SELECT position[0.5] FROM joints", "integer"),
        (r#"SELECT transforms.child_frame_id FROM "rt/tf""#, "choose an element"),
        ("SELECT to_list(point) FROM joints", "sequence or array"),
        ("SELECT lookup(name, position) FROM joints", "a list of keys"),
        ("SELECT yaw(angular_velocity) FROM imu", "quaternion"),
        ("SELECT * FROM joints SETTINGS lists = 3", "true or false"),
    ] {
        let error = error_message(engine, sql);
        assert!(error.contains(hint), "{sql}\n{error}");
    }
}

const ELEMENTS_IDL: &str = "
    enum Mode { OFF, ON };
    bitmask Flags { A, B };
    union U switch (long) { case 1: long n; };
    @final struct Point { float x; sequence<short> more; string label; };
    @final struct Plain {
        @key long id; sequence<Point> points; sequence<sequence<unsigned long long> > grid;
        double wide[20]; Point two[2];
    };
    @final struct Other {
        sequence<Mode> modes; sequence<boolean> bits; sequence<Flags> flags; sequence<U> unions;
        sequence<sequence<octet> > blobs; long cube[3][2][3]; sequence<char> chars;
    };";

fn point(i: i64) -> Json {
    let x = if i % 5 == 0 { json!("-Infinity") } else { json!(0.1) };
    json!({ "x": x, "more": Vec::from_iter(0..i % 3), "label": format!("ü{}", i % 7) })
}

fn plain_sample(i: i64) -> Json {
    json!({
        "id": i % 3,
        "points": Vec::from_iter((0..i % 4).map(|n| point(i + n))),
        "grid": [[], [u64::MAX, i]],
        "wide": Vec::from_iter(i..i + 20),
        "two": [point(1), point(i)],
    })
}

fn other_sample(i: i64) -> Json {
    json!({
        "modes": ["ON"],
        "bits": [i % 2 == 0],
        "flags": ["A | B"],
        "unions": [{ "$discriminator": 1, "n": i }],
        "blobs": ["00ff"],
        "chars": ["a"],
    })
}

/// The topics `plain` and `other`, with 200 samples each.
fn all_kinds_of_elements() -> tempfile::TempDir {
    let mut types = TypeRegistry::new();
    types.add_str("t.idl", ELEMENTS_IDL).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    publish(
        &store,
        "plain",
        &types.get("Plain").unwrap(),
        (0..200).map(|i| (NOON + i, plain_sample(i))),
    );
    publish(
        &store,
        "other",
        &types.get("Other").unwrap(),
        (0..200).map(|i| (NOON + i, other_sample(i))),
    );
    store.close().unwrap();
    dir
}

#[test]
fn every_kind_of_element_is_the_same_from_columns_samples_and_text() {
    let dir = all_kinds_of_elements();
    let by_columns = Engine::open(dir.path()).unwrap();
    let by_samples = Engine::open(dir.path()).unwrap().by_samples();

    for table in ["plain", "other"] {
        let later_rows =
            format!("SELECT * FROM {table} WHERE time > to_timestamp_nanos({})", NOON + 2);
        let sql = format!("{later_rows} ORDER BY time SETTINGS lists = true");
        // A DISTINCT keeps the conversion out of the scan.
        let from_text =
            format!("SELECT DISTINCT * FROM ({later_rows}) ORDER BY time SETTINGS lists = true");
        let expected = rows(&by_samples, &sql);
        assert_eq!(expected.as_array().unwrap().len(), 197);
        assert_eq!(rows(&by_columns, &sql), expected);
        assert_eq!(rows(&by_columns, &from_text), expected);
    }

    let sql = "SELECT id, sum(points[1].more[0]), last(to_list(points)), \
               max(wide[3]), max(_reception_time) FROM plain GROUP BY id ORDER BY id";
    assert_eq!(rows(&by_columns, sql), rows(&by_samples, sql));

    let sql = "SELECT points[1].more[0], points[2].x < -1e300, points[0].label, \
               grid[1][0], wide[19], two[1].x FROM plain WHERE wide[0] = 3";
    assert_eq!(rows(&by_columns, sql), json!([[0, true, "ü3", u64::MAX, 22.0, 0.1]]));

    let sql = "SELECT modes[0], bits[0], flags[0], blobs[0], cube[2][1][2], chars[0] \
               FROM other ORDER BY time LIMIT 1";
    assert_eq!(rows(&by_columns, sql), json!([["ON", true, "A | B", "00ff", 0, "a"]]));

    // The blocks do have these lists as columns, so the engines took different ways.
    let reader = tidewire_store::StoreReader::open(dir.path()).unwrap();
    let mut chunks = reader.scan(&tidewire_store::Scan::topic("plain")).unwrap();
    assert!(chunks.all(|chunk| {
        chunk.unwrap().shared_leaves(&["points#", "points[].more[]", "two[].label"]).is_some()
    }));
}

#[test]
fn lists_of_an_earlier_type_are_read_by_name() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());

    for (time, idl, sample) in [
        (
            1,
            "struct P { long gone; long x; }; struct T { sequence<P> p; sequence<long> old; };",
            json!({ "p": [{ "x": 1 }], "old": [7] }),
        ),
        (
            2,
            "struct P { double x; double y; }; struct T { sequence<P> p; };",
            json!({ "p": [{ "x": 2, "y": 3 }] }),
        ),
    ] {
        publish(&store, "t", &parse_type(idl, "T"), [(time, sample)]);
    }
    store.close().unwrap();

    let found = rows(
        &Engine::open(dir.path()).unwrap(),
        "SELECT p[0].x, p[0].y, old[0] FROM t ORDER BY time",
    );
    assert_eq!(found, json!([[1.0, null, 7], [2.0, 3.0, null]]));
}

#[test]
fn reception_time_writer_and_sequence_number_are_hidden() {
    let (dir, _store) = robot();
    let engine = Engine::open(dir.path()).unwrap();

    let sql = "SELECT count(DISTINCT _writer), max(_sequence_number), \
               CAST(median(_reception_time - time) AS BIGINT) FROM joints";
    assert_eq!(rows(&engine, sql), json!([[1, 1, 1000]]));

    // A hidden column widens a result only if it is selected by name.
    let width = |sql: &str| run_sql(&engine, sql).columns().len();
    let joints = width("SELECT * FROM joints");
    let imu = width("SELECT * FROM imu");
    assert_eq!(
        width("SELECT * FROM joints WHERE _sequence_number = 1 ORDER BY _reception_time"),
        joints
    );
    assert_eq!(
        width("SELECT * FROM (SELECT * EXCLUDE (point), _writer FROM joints) WHERE _writer > ''"),
        joints
    );
    assert_eq!(
        width("SELECT * FROM joints a JOIN imu ON a.time = imu.time AND a._writer = imu._writer"),
        joints + imu
    );
    assert_eq!(width("SELECT a.*, b._writer FROM joints a JOIN imu b USING (time)"), joints + 1);
}

/// The unit quaternion (x, y, z, w) of a roll, a pitch and a yaw.
fn quaternion(angles: [f64; 3]) -> [f64; 4] {
    // These are the sine and the cosine of half of each angle.
    let [(sr, cr), (sp, cp), (sy, cy)] = angles.map(|angle: f64| (angle / 2.0).sin_cos());
    [
        sr * cp * cy - cr * sp * sy,
        cr * sp * cy + sr * cp * sy,
        cr * cp * sy - sr * sp * cy,
        cr * cp * cy + sr * sp * sy,
    ]
}

#[test]
fn angles_are_those_of_the_rotation() {
    let dir = tempfile::tempdir().unwrap();
    let _store = open_store(dir.path());
    let engine = Engine::open(dir.path()).unwrap();

    let up = std::f64::consts::FRAC_PI_2;
    for (angles, scale) in [
        ([0.3, -0.7, 2.9], 1.0),
        // The quaternion need not be normalised.
        ([-3.0, 1.2, -0.1], -2.5),
        // Straight up or down, the whole turn counts as roll.
        ([0.4, up, 0.0], 1.0),
        ([0.4, -up, 0.0], 1.0),
    ] {
        let parts = quaternion(angles);
        let q = parts.map(|part| format!("{:e}", part * scale)).join(", ");
        let found = rows(&engine, &format!("SELECT roll({q}), pitch({q}), yaw({q})"));
        assert!(
            (0..3).all(|index| (found[0][index].as_f64().unwrap() - angles[index]).abs() < 1e-7),
            "{angles:?}: {found}"
        );
    }

    assert_eq!(rows(&engine, "SELECT yaw(0, 0, 0, 0), yaw(NULL, 0, 0, 1)"), json!([[null, null]]));
}

#[test]
fn a_sequence_is_a_list_for_length_left_joins_and_totals() {
    let (dir, _store) = robot();
    let engine = Engine::open(dir.path()).unwrap();

    let lengths = "SELECT DISTINCT length(position) FROM joints ORDER BY 1";
    assert_eq!(rows(&engine, lengths), json!([[0], [1], [2], [3]]));
    let greatest = run_sql(&engine, "SELECT max(position) FROM joints");
    assert!(greatest.notes()[0].contains("max(array_max(position))"), "{:?}", greatest.notes());

    // A quarter of the samples has no joints.
    let joined = "SELECT count(*), count(p) FROM joints LEFT JOIN unnest(position) AS p ON true";
    assert_eq!(rows(&engine, joined), json!([[525, 450]]));

    let ahead = "SELECT t.child_frame_id, \
                 round(time_in_state(t.transform.translation.x > 0, INTERVAL '1 millisecond')) \
                 FROM \"rt/tf\", unnest(transforms) AS t GROUP BY 1 ORDER BY 1";
    assert_eq!(rows(&engine, ahead), json!([["arm", 298.0], ["hand", 0.0]]));
}
