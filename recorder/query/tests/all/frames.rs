//! An aggregate over a frame equals the aggregate of that frame's rows.
//!
//! A frame is the set of rows that a window function sees for one row. The statements generate
//! their own input, so the recording is empty.

use serde_json::{Value as Json, json};
use tidewire_query::{Engine, Format};

use crate::common::{empty_recording, error_message, rows};

/// Defines the table `t`, whose 60 rows have these columns:
///
/// - `id` counts the rows, and `p` is one of two partitions.
/// - `k` is the sort key, with ties, gaps and NULLs.
/// - `x` and `y` are scattered values with NULLs. `x` also has NaN, infinity and a huge number,
///   which must leave no trace once they are out of a frame.
/// - `n` numbers the rows of a partition, and `g` its groups of equal keys.
const ROWS: &str = "
    WITH r AS (
        SELECT value AS id,
               value % 2 AS p,
               nullif(value / 5 + value / 20 * 9, 2) AS k,
               CASE value WHEN 4 THEN 'NaN'::double
                          WHEN 21 THEN 'inf'::double
                          WHEN 30 THEN 1e17
                          ELSE nullif(value * 7 % 11, 3) END AS x,
               nullif(value * 5 % 7, 1) AS y
        FROM generate_series(0, 59)),
    t AS (
        SELECT *,
               row_number() OVER (PARTITION BY p ORDER BY k, id)::int AS n,
               dense_rank() OVER (PARTITION BY p ORDER BY k)::int AS g
        FROM r)";

const AGGREGATES: [&str; 18] = [
    "count(b.x)",
    "sum(b.x)",
    "sum(b.y) FILTER (WHERE b.x > 4)",
    "avg(b.x)",
    "min(b.x)",
    "max('v' || b.y)",
    "max_by(b.id, b.y * 100 + b.id)",
    "stddev(b.x)",
    "corr(b.x, b.y)",
    "regr_slope(b.y, b.id)",
    "median(b.y)",
    "percentile_cont(b.x, 0.25)",
    "percentile_disc(b.y, 0.9)",
    "count(DISTINCT b.y)",
    "sum(DISTINCT b.y)",
    "bool_or(b.y > 4)",
    "bit_or(b.id) FILTER (WHERE b.y > 2)",
    "count_if(b.y = 2)",
];

/// Selects all [`AGGREGATES`] as text, in which NaN and infinity differ from NULL.
fn aggregate_columns(over: &str) -> String {
    let calls = AGGREGATES.iter().enumerate();
    let calls = calls.map(|(column, call)| format!("CAST({call} {over} AS VARCHAR) AS c{column}"));
    calls.collect::<Vec<_>>().join(", ")
}

/// Whether two text cells are equal, or are numbers that differ only by rounding.
fn is_close(one: &Json, other: &Json) -> bool {
    if one == other {
        return true;
    }

    let number = |cell: &Json| cell.as_str()?.parse::<f64>().ok();
    match (number(one), number(other)) {
        (Some(a), Some(b)) => (a - b).abs() <= 1e-9 * a.abs().max(1.0),
        _ => false,
    }
}

#[test]
fn each_frame_equals_a_join_of_its_rows() {
    let dir = empty_recording();
    let engine = Engine::open(dir.path()).unwrap();

    // Each frame comes with the join condition under which row `b` is in the frame of row `a`.
    let among_nulls = "OR a.k IS NULL AND b.k IS NULL";
    let frames = [
        ("k, id ROWS 2 PRECEDING", "b.n BETWEEN a.n - 2 AND a.n".to_owned()),
        ("k, id ROWS BETWEEN UNBOUNDED PRECEDING AND 2 PRECEDING", "b.n <= a.n - 2".to_owned()),
        ("k, id ROWS BETWEEN 1 FOLLOWING AND UNBOUNDED FOLLOWING", "b.n > a.n".to_owned()),
        ("k GROUPS BETWEEN 2 PRECEDING AND 1 FOLLOWING", "b.g - a.g BETWEEN -2 AND 1".to_owned()),
        (
            "k RANGE BETWEEN 3 PRECEDING AND 1 PRECEDING",
            format!("a.k - b.k BETWEEN 1 AND 3 {among_nulls}"),
        ),
        (
            "k DESC RANGE BETWEEN 1 FOLLOWING AND 2 FOLLOWING",
            format!("a.k - b.k BETWEEN 1 AND 2 {among_nulls}"),
        ),
    ];

    for (frame, condition) in frames {
        let sliding = format!(
            "{ROWS} SELECT {} \
             FROM t AS b WINDOW w AS (PARTITION BY p ORDER BY {frame}) ORDER BY id",
            aggregate_columns("OVER w")
        );
        let joined = format!(
            "{ROWS} SELECT {} FROM t AS a \
             LEFT JOIN t AS b ON a.p = b.p AND ({condition}) GROUP BY a.id ORDER BY a.id",
            aggregate_columns("")
        );

        let sliding = rows(&engine, &sliding);
        let joined = rows(&engine, &joined);

        assert_eq!(sliding.as_array().unwrap().len(), 60);
        for row in 0..60 {
            for (column, call) in AGGREGATES.iter().enumerate() {
                let found = &sliding[row][column];
                let expected = &joined[row][column];
                assert!(
                    is_close(found, expected),
                    "{call} by {frame}, row {row}: {found}, not {expected}"
                );
            }
        }
    }
}

#[test]
fn frames_reach_across_batches() {
    let dir = empty_recording();
    let engine = Engine::open(dir.path()).unwrap();

    // The partitions are 0 to 16,999 and 17,000 to 17,999.
    let first = "value / 17000 * 17000";
    let last = "least(value / 17000 * 17000 + 16999, 17999)";

    // Each frame has its first and last value, before the partition cuts them.
    for (frame, from, to) in [
        ("ROWS BETWEEN 9000 PRECEDING AND 3 FOLLOWING", "value - 9000", "value + 3"),
        ("RANGE BETWEEN 8200 FOLLOWING AND UNBOUNDED FOLLOWING", "value + 8200", "99999"),
        ("GROUPS BETWEEN UNBOUNDED PRECEDING AND 8200 PRECEDING", "0", "value - 8200"),
    ] {
        let frames = format!(
            "SELECT greatest({from}, {first}) AS lower_end,
                    least({to}, {last}) AS upper_end,
                    count(*) OVER w AS n,
                    sum(value) OVER w AS total,
                    min(value) OVER w AS low,
                    first_value(value) OVER w AS head,
                    last_value(value) OVER w AS tail,
                    median(value) OVER w AS middle
             FROM generate_series(0, 17999)
             WINDOW w AS (PARTITION BY value / 17000 ORDER BY value {frame})"
        );
        // A frame is empty or holds consecutive integers, so its ends determine all results.
        let is_correct = "
            CASE WHEN lower_end > upper_end
            THEN n = 0 AND coalesce(total, low, head, tail) IS NULL
            ELSE n = upper_end - lower_end + 1
                 AND total = (lower_end + upper_end) * n / 2
                 AND low = lower_end
                 AND head = lower_end
                 AND tail = upper_end
                 AND middle = (lower_end + upper_end) / 2.0 END";
        let sql = format!("SELECT count(*), count_if({is_correct}) FROM ({frames})");

        assert_eq!(rows(&engine, &sql), json!([[18000, 18000]]), "{frame}");
    }
}

/// The results of a call for the rows `i` = 1 to 5, with the given columns.
fn results_for_five_rows(engine: &Engine, call: &str, columns: &str) -> Json {
    let table = format!("(SELECT i, {columns} FROM generate_series(1, 5) AS s(i))");
    let found = rows(engine, &format!("SELECT {call} FROM {table} ORDER BY i"));
    found.as_array().unwrap().iter().map(|row| row[0].clone()).collect()
}

#[test]
fn known_results() {
    let dir = empty_recording();
    let engine = Engine::open(dir.path()).unwrap();

    let spike = "[999999999.0, 1, 2, 3, 3][i] AS x";
    let gaps = "[NULL, 2, NULL, 4, 5][i] AS x";

    // Clocks in Berlin go forward on 29 March 2026, so that these noons are 23 hours apart.
    let noons = "to_timestamp(1774609200 + (i - 1) * 86400 - least(i / 3, 1) * 3600) AS t";
    let days = "to_date('2026-01-01') + [0, 27, 31, 32, 59][i]::int AS d";
    let cases = [
        // A huge value costs the frames without it no precision.
        (
            "var(x) OVER (ORDER BY i ROWS BETWEEN 1 FOLLOWING AND 2 FOLLOWING)",
            spike,
            json!([0.5, 0.5, 0.0, null, null]),
        ),
        (
            "corr(x, i) OVER (ORDER BY i ROWS 1 PRECEDING)",
            spike,
            json!([null, -1.0, 1.0, 1.0, null]),
        ),
        // NULLs, filters and defaults, and several calls in one expression.
        ("last(i) FILTER (WHERE x < 5) OVER (ORDER BY i)", gaps, json!([null, 2, 2, 4, 4])),
        ("lag(x, 1, -i) OVER (ORDER BY i)", gaps, json!([-1, null, 2, null, 4])),
        ("lead(x, 1, -i) IGNORE NULLS OVER (ORDER BY i)", gaps, json!([2, 4, 4, 5, -5])),
        ("sum(i * (1 + 1)) OVER () + sum(i * 2) OVER ()", gaps, json!([60, 60, 60, 60, 60])),
        (
            "variance(x) OVER (ORDER BY i ROWS 1 PRECEDING)",
            gaps,
            json!([null, null, null, null, 0.5]),
        ),
        ("last(x) OVER (ORDER BY i)", gaps, json!([null, 2, 2, 4, 5])),
        ("nth_value(x, 2) IGNORE NULLS OVER (ORDER BY i)", gaps, json!([null, null, null, 4, 4])),
        ("first_value(x) OVER (ORDER BY i DESC ROWS 1 PRECEDING)", gaps, json!([2, null, 4, 5, 5])),
        ("lag(i) OVER w + sum(x) OVER w + lead(i) OVER w", gaps, json!([null, 6, 8, 14, null])),
        (
            "string_agg(x::text, '') OVER (ORDER BY i ROWS 2 PRECEDING)",
            gaps,
            json!([null, "2", "2", "24", "45"]),
        ),
        // The offset of a RANGE may be a fraction, a month or a day.
        ("count(*) OVER (ORDER BY i / 2.0 RANGE 0.5 PRECEDING)", gaps, json!([1, 2, 2, 2, 2])),
        (
            "count(*) OVER (ORDER BY d RANGE INTERVAL '1 month' PRECEDING)",
            days,
            json!([1, 2, 3, 3, 3]),
        ),
        (
            "count(*) OVER (ORDER BY t RANGE BETWEEN INTERVAL '36 hours' PRECEDING \
             AND INTERVAL '1 day' PRECEDING)",
            noons,
            json!([0, 1, 0, 1, 1]),
        ),
    ];

    for (call, columns, expected) in cases {
        let call = call.replace("OVER w", "OVER (ORDER BY i)");
        assert_eq!(results_for_five_rows(&engine, &call, columns), expected, "{call}");
    }
}

#[test]
fn a_derivative_of_groups_goes_from_row_to_row() {
    let dir = empty_recording();
    let engine = Engine::open(dir.path()).unwrap();

    let of_groups = |frame: &str| {
        let groups = "SELECT to_timestamp(value) AS t, max(value * value) AS x \
                      FROM generate_series(1, 3) GROUP BY 1";
        rows(
            &engine,
            &format!("SELECT derivative(x) OVER (ORDER BY t {frame}) FROM ({groups}) ORDER BY t"),
        )
    };
    assert_eq!(of_groups(""), json!([[null], [3.0], [5.0]]));
    assert_eq!(of_groups("ROWS UNBOUNDED PRECEDING"), json!([[null], [3.0], [4.0]]));
}

#[test]
fn refusals_name_a_remedy() {
    let dir = empty_recording();
    let engine = Engine::open(dir.path()).unwrap();

    for (call, remedy) in [
        ("ewma(i, 0.5) OVER (ORDER BY t ROWS 1 PRECEDING)", "ewma takes no frame"),
        ("sum(i) OVER (ORDER BY i::text RANGE 1 PRECEDING)", "ROWS or GROUPS"),
        ("sum(i) FILTER (WHERE i) OVER (ORDER BY i)", "needs a condition"),
        ("lag(i, i) OVER (ORDER BY i)", "constant offset"),
        ("nth_value(i, i) OVER (ORDER BY i)", "constant position"),
        (
            "sum(i) OVER (ORDER BY t RANGE BETWEEN '1 hour' PRECEDING AND '1 day' PRECEDING)",
            "earlier bound",
        ),
    ] {
        let sql = format!("SELECT {call} FROM (SELECT 1 AS i, to_timestamp(1) AS t)");
        let error = error_message(&engine, &sql);
        assert!(error.contains(remedy), "{call}: {error}");
    }
}

#[test]
fn results_are_not_taken_to_be_sorted() {
    let dir = empty_recording();
    let engine = Engine::open(dir.path()).unwrap();

    let sorted = |call: &str, order: &str| {
        rows(&engine, &format!("SELECT {call} AS r FROM generate_series(1, 4) ORDER BY r {order}"))
    };
    let count = "count(*) OVER (PARTITION BY value / 3 ORDER BY value ROWS 2 PRECEDING)";
    assert_eq!(sorted(count, ""), json!([[1], [1], [2], [2]]));

    let min = "min(value) OVER (ORDER BY value ROWS 1 PRECEDING)";
    assert_eq!(sorted(min, "DESC NULLS LAST"), json!([[3], [2], [1], [1]]));
}

#[test]
fn memory_follows_the_frame_and_not_the_partition() {
    let dir = empty_recording();
    let engine = Engine::open_within(dir.path(), 8 << 20).unwrap();

    // The partition has 40 MB of rows, and the engine may use 8 MiB.
    let run = |frame: &str| {
        let sql = format!(
            "SELECT max(length(text) + n) FROM (SELECT text, count(text) OVER (ROWS {frame}) AS n \
             FROM (SELECT repeat('x', 400) || value AS text FROM generate_series(1, 100000)))"
        );
        engine.write_blocking(&sql, Format::Csv, &mut Vec::new())
    };
    run("UNBOUNDED PRECEDING").unwrap();
    let error = run("BETWEEN CURRENT ROW AND 99999 FOLLOWING").unwrap_err().to_string();
    assert!(error.contains("--memory"), "{error}");
}
