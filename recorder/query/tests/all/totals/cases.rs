//! Totals that can be checked by hand.
//!
//! A total is a time-weighted aggregate such as `increase` or `integral`. Most tests write a few
//! readings to the table `plant`, with times in seconds after noon. `roll_up` builds rollups with
//! windows of so many seconds, and `expire` deletes the rows before a second. An expected result
//! has commas between its cells and spaces between its rows.

use std::sync::Arc;

use serde_json::json;
use tidewire_query::{Engine, ReadScope};
use tidewire_store::{Store, TableName, Value};

use super::{expire, roll_up, sql_time};
use crate::common::{NOON, SECOND, open_store, pumps, rows, run_sql};

struct Plant {
    store: Arc<Store>,
    engine: Engine,
    _dir: tempfile::TempDir,
}

impl Plant {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = Arc::new(open_store(dir.path()));
        Self { store, engine: Engine::open(dir.path()).unwrap(), _dir: dir }
    }

    /// Writes one field of the series `id`, each value at its second.
    fn write<'v>(
        &self,
        id: &str,
        field: &str,
        readings: impl IntoIterator<Item = (i64, Value<'v>)>,
    ) {
        self.write_series(&[("id", id)], field, readings);
    }

    fn write_series<'v>(
        &self,
        tags: &[(&str, &str)],
        field: &str,
        readings: impl IntoIterator<Item = (i64, Value<'v>)>,
    ) {
        let mut batch = self.store.batch();
        let rows = batch.rows(&TableName::new("plant"));
        for (second, value) in readings {
            let column = rows.column(field, value.kind());
            rows.set(column, value);
            rows.end(rows.series(tags.iter().copied()), NOON + second * SECOND);
        }
        self.store.write(batch).unwrap();
        self.store.sync().unwrap();
    }

    /// Writes a reading of `kwh` each minute.
    fn write_meter(&self, id: &str, readings: &[f64]) {
        self.write(id, "kwh", (0..).step_by(60).zip(readings.iter().copied().map(Value::Float)));
    }

    /// Two meters that count 1 and 2 kWh a minute for three hours. The first one's machine makes
    /// cans, lids and cans again.
    fn two_meters() -> Self {
        let plant = Self::new();
        plant.write("a", "kwh", [(0, Value::Float(700.0)), (10_800, Value::Float(880.0))]);
        let readings = (0..=180).map(|minute| 90_000.0 + 2.0 * f64::from(minute));
        plant.write_meter("b", &Vec::from_iter(readings));
        let products = [(0, "can"), (1800, "lid"), (3000, "can")];
        plant.write("a", "product", products.map(|(second, name)| (second, Value::Text(name))));
        plant
    }

    /// One series in which two meters take turns. The field `unit` tells them apart.
    fn gateway() -> Self {
        let plant = Self::new();
        plant.write_meter("gateway", &[100.0, 7000.0, 101.0, 7002.0, 102.0, 7004.0]);
        plant.write("gateway", "unit", (0..6).map(|row| (row * 60, Value::Integer(row % 2))));
        plant
    }

    /// The rows as CSV in one line.
    fn result(&self, sql: &str) -> String {
        let result = run_sql(&self.engine, sql);
        Vec::from_iter(result.to_csv().lines().skip(1)).join(" ")
    }

    fn assert_results(&self, cases: &[(&str, &str)]) {
        for (sql, expected) in cases {
            assert_eq!(self.result(sql), *expected, "{sql}");
        }
    }

    fn notes(&self, sql: &str) -> String {
        self.engine.sql_blocking(sql).unwrap().notes().join("\n")
    }
}

/// Statements whose column `n` must each add up to the increase of the meter `id`.
fn ways_to_compute_the_increase(id: &str, minutes: i64) -> [String; 5] {
    let from = format!("FROM plant WHERE id = '{id}'");
    let of_minutes = (0..minutes).map(|minute| {
        format!(
            "SELECT increase(kwh) AS n {from} AND time >= {} AND time < {}",
            sql_time(minute * 60),
            sql_time(minute * 60 + 60)
        )
    });
    [
        format!("SELECT increase(kwh) AS n {from}"),
        format!("SELECT rate(kwh, time) * 60 * {minutes} AS n {from}"),
        format!("SELECT rate(kwh) OVER (ORDER BY time) * 60 AS n {from}"),
        format!("SELECT increase(kwh) OVER (ORDER BY time) AS n {from} ORDER BY time DESC LIMIT 1"),
        Vec::from_iter(of_minutes).join(" UNION ALL "),
    ]
}

#[test]
fn a_fall_is_a_reset_unless_it_is_jitter_a_dropout_or_a_rollover() {
    let plant = Plant::new();

    for (id, readings, expected) in [
        ("reset", &[800.0, 810.0, 4.0, 14.0][..], "24"),
        ("jitter", &[800.0, 810.0, 809.9, 809.9, 812.0], "12"),
        ("dropout", &[800.0, 810.0, 0.0, 830.0], "30"),
        ("two dropouts", &[800.0, 0.0, 810.0, 0.0, 830.0], "30"),
        ("16 bits", &[65_500.0, 65_530.0, 24.0, 54.0], "90"),
        ("signed", &[32_750.0, 32_760.0, -32_766.0], "20"),
        ("5 digits", &[99_980.0, 99_995.0, 10.0], "30"),
        ("reset near the top", &[64_000.0, 64_010.0, 0.0, 10.0], "20"),
        ("starts", &[0.0, 1.0, 0.0, 1.0, 0.0, 1.0], "3"),
    ] {
        plant.write_meter(id, readings);
        let minutes = readings.len() as i64 - 1;
        for sql in ways_to_compute_the_increase(id, minutes) {
            plant.assert_results(&[(&format!("SELECT round(sum(n), 6) FROM ({sql})"), expected)]);
        }
    }

    // An unusual rollover has to be given.
    plant.write_meter("dial", &[3000.0, 3500.0, 400.0]);
    plant.assert_results(&[(
        "SELECT increase(kwh, rollover => 3600) FROM plant WHERE id = 'dial'",
        "1000",
    )]);

    // Several zeros in a row get a note, and a condition can leave them out.
    plant.write_meter("outage", &[800.0, 0.0, 0.0, 0.0, 840.0]);
    let outage = "SELECT increase(kwh) FROM plant WHERE id = 'outage'";
    assert!(plant.notes(outage).contains("back at its old reading"));
    plant.assert_results(&[(&format!("{outage} AND kwh > 0 AND time >= {}", sql_time(180)), "10")]);
}

#[test]
fn groups_add_up_to_the_whole_with_rows_and_with_rollups() {
    let plant = Plant::two_meters();

    let shifts = format!(
        "(VALUES ('early', {}, {}), ('late', {1}, {})) s(name, begins, ends)",
        sql_time(0),
        sql_time(600),
        sql_time(20_000)
    );
    let cases = [
        ("SELECT increase(kwh), count(kwh) FROM plant", "540,183"),
        ("SELECT increase(kwh) IS NULL FROM plant WHERE time > NULL", "true"),
        // The product holds until its next reading. Meter `b` has none.
        ("SELECT product, increase(kwh) FROM plant GROUP BY 1 ORDER BY 1", "can,160 lid,20 ,360"),
        ("SELECT increase(kwh) FILTER (WHERE product = 'lid'), increase(kwh) FROM plant", "20,540"),
        ("SELECT increase(k) FROM (SELECT time, kwh AS k FROM plant WHERE product = 'can')", "160"),
        (
            "SELECT id, grouping(id), increase(kwh) FROM plant GROUP BY ROLLUP (id) ORDER BY 1",
            "a,0,180 b,0,360 ,1,540",
        ),
        // Buckets and conditions on the time split what lies between two readings.
        (
            "SELECT increase(kwh), count(kwh) \
             FROM plant WHERE id = 'a' GROUP BY date_trunc('hour', time) ORDER BY 1, 2",
            "0,1 60,0 60,0 60,1",
        ),
        (
            "SELECT increase(kwh) \
             FROM plant WHERE date_part('hour', time AT TIME ZONE 'Europe/Oslo') = 14",
            "180",
        ),
        (
            "SELECT product, time_in_state(true, INTERVAL '1 minute') FROM plant WHERE id = 'a' \
             AND (time AT TIME ZONE 'Europe/Oslo')::date = '2026-01-31' GROUP BY 1 ORDER BY 1",
            "can,640 lid,20",
        ),
        // So do shifts from another table, however they are joined.
        (
            &format!(
                "SELECT name, round(increase(kwh), 6) FROM plant JOIN {shifts} \
                 ON time >= begins AND time < ends GROUP BY 1 ORDER BY 1"
            ),
            "early,30 late,510",
        ),
        (
            &format!(
                "SELECT name, round(increase(kwh), 6) \
                 FROM plant ASOF JOIN {shifts} ON time >= begins GROUP BY 1 ORDER BY 1"
            ),
            "early,30 late,510",
        ),
        (
            &format!(
                "SELECT name, (SELECT round(increase(kwh), 6) \
                 FROM plant WHERE time >= begins AND time < ends) FROM {shifts} ORDER BY 1"
            ),
            "early,30 late,510",
        ),
        // Other tables can choose the series.
        (
            "SELECT hall, increase(kwh) FROM (VALUES ('a', 1), ('a', 2), ('b', 2)) h(id, hall) \
             JOIN plant USING (id) GROUP BY 1 ORDER BY 1",
            "1,180 2,540",
        ),
        ("SELECT increase(kwh) FROM plant WHERE id IN (SELECT 'a')", "180"),
        // A range without a reading has the value before it.
        (
            &format!(
                "SELECT last_before(product), time_in_state(product = 'can') \
                 FROM plant WHERE time >= {} AND time < {}",
                sql_time(9000),
                sql_time(9100)
            ),
            "can,100",
        ),
    ];
    plant.assert_results(&cases);

    roll_up(&plant.store, 3600);
    expire(&plant.store, 7200);
    plant.assert_results(&cases);
}

#[test]
fn series_stay_apart_in_subqueries() {
    Plant::two_meters().assert_results(&[
        ("SELECT increase(kwh) FROM (SELECT * FROM plant UNION SELECT * FROM plant)", "540"),
        (
            "SELECT n, increase(kwh) \
             FROM (VALUES ('a'), ('z')) v(n) LEFT JOIN plant ON id = n GROUP BY 1 ORDER BY 1",
            "a,180 z,",
        ),
        (
            "SELECT increase(q.kwh, q.time) FROM plant p JOIN plant q ON p.time = q.time \
             AND p.id = q.id GROUP BY date_trunc('hour', p.time) ORDER BY 1",
            "0 180 180 180",
        ),
        ("SELECT round(rate(kwh, time, INTERVAL '1 minute'), 6) FROM plant p", "3"),
        (
            "SELECT id, increase(kwh), count(kwh) FROM plant GROUP BY CUBE (id) ORDER BY 1",
            "a,180,2 b,360,181 ,540,183",
        ),
        (
            "SELECT increase(kwh) FROM (SELECT time, kwh FROM plant WHERE id = 'a' \
             UNION ALL SELECT time, kwh FROM plant WHERE id = 'b')",
            "540",
        ),
        (
            "SELECT increase(k, t) FROM \
             (SELECT id, date_trunc('hour', time) AS t, min(kwh) AS k FROM plant GROUP BY 1, 2)",
            "540",
        ),
        (
            "SELECT increase(kwh * factor) \
             FROM plant JOIN (VALUES ('a', 10), ('b', 1)) f(id, factor) USING (id)",
            "2160",
        ),
        (
            "SELECT increase(kwh) FROM (SELECT *, session(time, INTERVAL '1 day') \
             OVER (ORDER BY time) AS s FROM plant) GROUP BY s",
            "540",
        ),
        (
            "SELECT increase(kwh) FROM plant p \
             WHERE EXISTS (SELECT 1 FROM plant q WHERE q.id = p.id AND q.product = 'lid')",
            "180",
        ),
    ]);
}

#[test]
fn a_topic_has_a_series_for_each_instance() {
    let dir = pumps();
    let engine = Engine::open(dir.path()).unwrap();

    for total in [
        "increase(total)",
        "integral(accel.x)",
        "time_in_state(state = 'RUNNING')",
        "integral(codes[1])",
    ] {
        let of_each = format!(
            "SELECT {total} OVER (PARTITION BY point ORDER BY time) AS n, point, time \
             FROM \"plant/pumps\""
        );
        let sum_of_instances = format!(
            "SELECT round(sum(n), 4) FROM (SELECT last(n) AS n FROM ({of_each}) GROUP BY point)"
        );
        let expected = rows(&engine, &sum_of_instances);
        assert_ne!(expected, json!([[null]]));
        for table in ["plant/pumps", "plant/pump*"] {
            let sql =
                format!("SELECT round({total}, 4) FROM \"{table}\" WHERE time > '2020-01-01'");
            assert_eq!(rows(&engine, &sql), expected, "{sql}");
        }
    }
}

#[test]
fn a_topic_keeps_its_totals_in_rollups() {
    let dir = pumps();
    let store = Arc::new(open_store(dir.path()));
    let engine = Engine::open(dir.path()).unwrap();

    let sql = "SELECT point, round(increase(total), 4), round(integral(accel.x), 4), \
               round(time_in_state(state = 'RUNNING'), 4) \
               FROM \"plant/pumps\" GROUP BY 1 ORDER BY 1";
    let from_rows = rows(&engine, sql);
    roll_up(&store, 60);
    expire(&store, 3600);
    assert!(rows(&engine, &format!("EXPLAIN {sql}")).to_string().contains("rollup_1m"));
    assert_eq!(rows(&engine, sql), from_rows);
}

/// A trace is a rollup's record of how a field changed within a window. A long text leaves none.
#[test]
fn a_window_without_a_trace_is_an_estimate_but_its_last_value_holds() {
    let plant = Plant::new();

    let long_text = "jam ".repeat(50);
    plant.write("a", "mode", [(5, Value::Text(&long_text)), (20, Value::Text("set up"))]);
    roll_up(&plant.store, 60);
    expire(&plant.store, 60);
    let since = |start| {
        format!(
            "SELECT time_in_state(mode = 'set up') FROM plant WHERE time >= {} AND time < {}",
            sql_time(start),
            sql_time(100)
        )
    };
    plant.assert_results(&[(&since(60), "40")]);
    assert_eq!(plant.notes(&since(60)), "");
    assert!(plant.notes(&since(0)).contains("estimates"));
}

#[test]
fn a_streamed_result_has_each_note_once() {
    let plant = Plant::gateway();

    let sql = "SELECT increase(kwh) FROM plant GROUP BY unit";

    let notes = tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut running = plant.engine.start(sql, &ReadScope::all()).await.unwrap();
        while running.next().await.unwrap().is_some() {}
        running.notes().join("\n")
    });
    assert_eq!(notes.matches("interleaved sources").count(), 1, "{notes}");
}

#[test]
fn a_field_can_name_the_series() {
    let plant = Plant::gateway();

    assert!(plant.notes("SELECT integral(kwh) FROM plant GROUP BY unit").contains("series => ("));
    assert!(
        plant
            .notes("SELECT increase(kwh) FROM plant GROUP BY unit")
            .contains("interleaved sources")
    );
    plant.assert_results(&[
        ("SELECT increase(kwh) FROM plant GROUP BY unit ORDER BY 1", "2 4"),
        ("SELECT increase(kwh) FROM plant WHERE unit = 1", "4"),
    ]);
    plant.assert_results(&[(
        "SELECT increase(kwh, series => (id, unit)) FROM plant GROUP BY unit ORDER BY 1",
        "2 4",
    )]);
}

#[test]
fn a_bad_status_ends_with_the_next_good_value() {
    let plant = Plant::new();

    // The reading at second 20 is bad, so `kw` is unknown for 30 of the 90 seconds.
    plant.write("a", "kw", [0, 50, 90].map(|second| (second, Value::Float(2.0))));
    plant.write("a", "kw_bad", [(20, Value::Float(7.0))]);
    plant.write("a", "kw_quality", [(20, Value::Text("24"))]);
    let cases = [
        (
            "SELECT integral(kw), integral(coalesce(kw, kw_bad), 'step'), \
             time_in_state(kw_quality = '24') FROM plant",
            "120,330,30",
        ),
        ("SELECT integral(kw) FROM plant WHERE kw_quality IS NULL", "120"),
    ];
    plant.assert_results(&cases);

    roll_up(&plant.store, 60);
    expire(&plant.store, 60);
    plant.assert_results(&cases);
}

#[test]
fn late_rows_fill_a_hole_of_an_expired_window_once() {
    let plant = Plant::new();

    let readings = |numbers: std::ops::Range<i64>, kw| {
        numbers.map(move |i| (i * 30 + i * i % 7, Value::Float(kw)))
    };
    plant.write("a", "kw", readings(0..42, 1.0).chain(readings(70..113, 1.0)));
    let mut builder = roll_up(&plant.store, 3600);

    // The second round sends the same late rows again.
    for _ in 0..2 {
        expire(&plant.store, 3600);
        plant.write("a", "kw", readings(42..70, 3.0));
        builder.run_once().unwrap();
        expire(&plant.store, 3600);
        plant.assert_results(&[("SELECT sum(kw), integral(kw, 'step') FROM plant", "169,5040")]);
    }
}

#[test]
fn a_long_window_is_thinned_without_changing_its_totals() {
    let plant = Plant::new();

    // The counter has single dropouts to 0, and starts again every 5,000 seconds.
    let shown = |second: i64| if second % 1023 == 3 { 0 } else { 1000 + second % 5000 * 3 };
    plant.write("a", "n", (0..20_000).map(|second| (second, Value::Integer(shown(second)))));
    plant.write(
        "a",
        "mode",
        (0..20_000).step_by(3).map(|second| (second, Value::Integer(second % 7))),
    );
    let sql = "SELECT round(increase(n), 3), round(integral(n), 3), \
               round(time_weighted_avg(n), 6), time_in_state(mode < 2) FROM plant";
    let from_rows = plant.result(sql);
    roll_up(&plant.store, 43_200);
    expire(&plant.store, 43_200);
    plant.assert_results(&[
        (sql, &from_rows),
        ("SELECT length(trace_n) < 2000 FROM \"tidewire.rollup_12h.plant\"", "true"),
    ]);
    assert!(!plant.notes(sql).contains("estimates"));
    assert!(plant.notes("SELECT time_in_state(n > 5000) FROM plant").contains("estimates"));
}

#[test]
fn each_guess_about_a_counter_has_a_note_with_its_time() {
    let plant = Plant::new();
    for (id, readings, growth, guess) in [
        ("spike", &[800.0, 810.0, 9e6, 830.0, 840.0][..], "40", "far off its course"),
        ("exchange", &[90_000.0, 90_010.0, 40_000.0, 40_010.0], "20", "exchanged"),
        ("set back", &[90_000.0, 90_010.0, 85_000.0, 85_010.0], "20", "exchanged"),
        ("flat", &[5000.0, 5000.0, 4000.0, 4000.0], "4000", "since a reset"),
        ("decline", &[900.0, 900.0, 895.0, 890.0, 885.0, 880.0], "-5", "step by step"),
        ("half", &[100.5, 101.5, 60.5, 61.5], "62.5", "since a reset"),
        ("higher meter", &[80_000.0, 80_010.0, 130_000.0, 130_010.0], "50010", "far faster"),
        ("leap", &[800.0, 810.0, 50_810.0, 50_820.0], "50020", "far faster"),
        ("rollover", &[65_500.0, 65_530.0, 24.0, 54.0], "90", "overflow"),
    ] {
        plant.write_meter(id, readings);
        let sql = format!("SELECT increase(kwh) FROM plant WHERE id = '{id}'");
        plant.assert_results(&[(&sql, growth)]);
        let notes = plant.notes(&sql);
        assert!(notes.contains(guess) && notes.contains("at 2026-01-31T12:0"), "{id}: {notes}");
    }

    plant.write_meter("reset", &[800.0, 810.0, 4.0, 14.0]);
    assert_eq!(plant.notes("SELECT increase(kwh) FROM plant WHERE id = 'reset'"), "");
}

/// A press that runs for 20 minutes, in which the value of a tag changes once.
fn press_with_changing(tag: &str, second_begins_at: i64) -> Plant {
    let plant = Plant::new();
    for (value, start) in [("1", 0), ("2", second_begins_at)] {
        let readings = (0..10).map(|minute| (start + minute * 60, Value::Boolean(true)));
        plant.write_series(&[("id", "press"), (tag, value)], "running", readings);
    }
    plant
}

fn minutes_of_running(condition: &str) -> String {
    format!(
        "SELECT time_in_state(running, INTERVAL '1 minute') FROM plant \
         WHERE time >= {} AND time < {} AND {condition}",
        sql_time(0),
        sql_time(1200)
    )
}

#[test]
fn a_series_ends_where_its_successor_begins() {
    let plant = press_with_changing("firmware", 600);
    plant.assert_results(&[
        (&minutes_of_running("true"), "20"),
        (&minutes_of_running("firmware = '1'"), "10"),
    ]);
    assert_eq!(plant.notes(&minutes_of_running("true")), "");
}

#[test]
fn versions_that_report_side_by_side_are_two_machines() {
    let plant = press_with_changing("firmware", 0);
    plant.assert_results(&[(&minutes_of_running("true"), "40")]);
    assert!(plant.notes(&minutes_of_running("true")).contains("side by side"));
}

#[test]
fn series_that_take_turns_have_a_note_that_names_the_declaration() {
    let notes = press_with_changing("recipe", 600).notes(&minutes_of_running("true"));
    assert!(notes.contains(r#"ALTER TABLE "plant" SET MACHINE ("id")"#), "{notes}");
    assert_eq!(press_with_changing("recipe", 0).notes(&minutes_of_running("true")), "");
}

#[test]
fn two_tags_that_change_together_have_that_note_too() {
    let plant = Plant::new();
    for (address, start) in [("1", 0), ("2", 600)] {
        let readings = (0..10).map(|minute| (start + minute * 60, Value::Boolean(true)));
        plant.write_series(
            &[("host", address), ("id", "press"), ("ip", address)],
            "running",
            readings,
        );
    }
    let notes = plant.notes(&minutes_of_running("true"));
    assert!(notes.contains(r#"SET MACHINE ("id")"#), "{notes}");
}

#[test]
fn expired_rows_are_noticed_wherever_a_result_depends_on_them() {
    let plant = Plant::two_meters();
    roll_up(&plant.store, 600);
    expire(&plant.store, 3600);

    for sql in [
        "SELECT sum(kwh) FROM plant JOIN (VALUES ('b')) AS chosen(id) USING (id)",
        "SELECT sum(kwh) FROM plant WHERE id IN (SELECT 'b' FROM generate_series(1, 2))",
        "SELECT sum(kwh) FROM (SELECT kwh FROM plant UNION ALL SELECT 1.0)",
        "SELECT sum(a.kwh) FROM plant a ASOF JOIN plant b ON a.time >= b.time",
        "SELECT 1 WHERE EXISTS (SELECT 1 FROM plant WHERE kwh < 800)",
        "SELECT sum(kwh) OVER (ORDER BY time) FROM plant",
        "SELECT sum(step) FROM (SELECT kwh - lag(kwh) OVER (ORDER BY time) AS step FROM plant)",
    ] {
        assert!(plant.notes(sql).contains("cannot answer this query"), "{sql}");
    }
    let recent = format!("time >= {}", sql_time(3600));
    for sql in [
        "SELECT sum(kwh) FROM plant".to_owned(),
        format!(
            "SELECT sum(a.kwh) FROM plant a ASOF JOIN plant b ON a.time >= b.time WHERE a.{recent}"
        ),
        "SELECT avg(kwh) FROM (SELECT kwh FROM plant ORDER BY time DESC LIMIT 3)".to_owned(),
        format!(
            "SELECT sum(kwh) FROM plant JOIN (VALUES ('b')) AS chosen(id) USING (id) WHERE {recent}"
        ),
    ] {
        assert_eq!(plant.notes(&sql), "", "{sql}");
    }
}

#[test]
fn wrong_options_are_refused() {
    let plant = Plant::two_meters();

    for (call, hint) in [
        ("increase(kwh, gap => 5)", "has no option gap"),
        ("increase(kwh, max_gap => 5)", "positive interval"),
        ("increase(kwh, max_gap => kwh)", "the same for all rows"),
        ("increase(kwh, rollover => 0)", "shows 0 again"),
        ("increase(kwh, series => 'id')", "takes columns"),
        ("integral(kwh, rollover => 10)", "takes no rollover"),
        ("integral(kwh, INTERVAL '1 hour', INTERVAL '1 day')", "one unit"),
        ("increase(kwh, max_gap => INTERVAL '1 hour') OVER (ORDER BY time)", "no OVER"),
    ] {
        let error = plant.engine.sql_blocking(&format!("SELECT {call} FROM plant")).unwrap_err();
        assert!(error.to_string().contains(hint), "{call}\n{error}");
    }
}
