//! Tests `json::read`, which reads a whole document of points: the rows that they become, and its
//! errors. Rows are compared as `table,tag=value time field=Kind(value)`.

use std::sync::Arc;

use tidewire_points::{Target, json};
use tidewire_table::{Batch, Registry, Run, Table};

/// The time of points that have none.
const NOW: i64 = 7;

/// Writes each row as text, with its tags and fields in the order in which they were created.
fn describe_rows(table: &Table, run: &Run) -> Vec<String> {
    let series = table.series.read();
    let schema = table.schema.read();
    let mut rows = Vec::new();
    for span in &run.spans {
        let tags: String = (series.tags().enumerate())
            .map(|(tag, name)| format!(",{name}={}", series.value(span.series, tag)))
            .filter(|tag| !tag.ends_with('='))
            .collect();
        for row in span.rows() {
            let mut text = format!("{}{tags} {}", table.name, run.times[row]);
            for (column, cells) in &run.columns {
                let name = &schema.columns()[*column as usize].name;
                if let Some(value) = cells.get(row) {
                    text += &format!(" {name}={value:?}");
                }
            }
            rows.push(text);
        }
    }
    rows
}

/// Returns the rows of a document, or its error message. The registry remembers the fields' kinds.
fn read(registry: &Arc<Registry>, text: &str) -> Result<Vec<String>, String> {
    let mut batch = Batch::new(registry.clone());
    let target = Target { now: NOW, ..Target::default() };
    let count =
        json::read(text.as_bytes(), &mut batch, &target).map_err(|error| error.to_string())?;
    assert_eq!(batch.len(), count);
    Ok(batch.into_runs().iter().flat_map(|(table, run)| describe_rows(table, run)).collect())
}

/// Reads a valid document into new tables, and returns its rows, one on each line.
fn rows_of(text: &str) -> String {
    read(&Arc::default(), text).unwrap_or_else(|error| panic!("{text}: {error}")).join("\n")
}

#[test]
fn a_point_becomes_a_row() {
    assert_eq!(
        rows_of(
            r#"{"timestamp": 1678886400, "measurement": "cpu_usage", "value": 0.75, "tags": {"host": "server1", "region": "us-east"}}"#
        ),
        "cpu_usage,host=server1,region=us-east 1678886400000000000 value=Float(0.75)"
    );

    // Nulls are left out, and a number can be a tag.
    assert_eq!(
        rows_of(
            r#"[{"measurement": "m", "fields": {"a": 1, "b": "x", "c": true, "d": null}, "value": 2, "tags": {"n": 5, "no": null}}]"#
        ),
        r#"m,n=5 7 value=Float(2.0) a=Float(1.0) b=Text("x") c=Boolean(true)"#
    );

    assert_eq!(
        rows_of(r#"{"measurement": "m", "fields": {"a": 1, "value": 2}}"#),
        "m 7 a=Float(1.0) value=Float(2.0)"
    );
    assert_eq!(rows_of("[]"), "");
}

#[test]
fn the_unit_of_a_timestamp_is_inferred() {
    for (time, ns) in [
        ("1678886400", 1_678_886_400_000_000_000),
        ("1678886400123", 1_678_886_400_123_000_000),
        ("1678886400123456", 1_678_886_400_123_456_000),
        ("1678886400123456789", 1_678_886_400_123_456_789),
        ("1678886400.25", 1_678_886_400_250_000_000),
        ("-5", -5_000_000_000i64),
        ("\"2023-03-15T13:20:00.5Z\"", 1_678_886_400_500_000_000),
        ("null", NOW),
    ] {
        let row = rows_of(&format!(r#"{{"measurement": "m", "value": 1, "timestamp": {time}}}"#));
        assert_eq!(row, format!("m {ns} value=Float(1.0)"), "{time}");
    }
}

#[test]
fn integers_are_coerced_to_their_field() {
    let registry = Arc::default();
    let point = |value: &str| format!(r#"{{"measurement": "m", "value": {value}}}"#);
    let rows = |value: &str| read(&registry, &point(value)).unwrap().remove(0);

    // No float can hold 2^53 + 1, so the field becomes one of integers.
    assert_eq!(rows("9007199254740993"), "m 7 value=Integer(9007199254740993)");
    assert_eq!(rows("5"), "m 7 value=Integer(5)", "the field has integers already");
    assert_eq!(rows("5.5"), "m 7 value=Float(5.5)");
    assert_eq!(rows_of(&point("18446744073709551615")), "m 7 value=Unsigned(18446744073709551615)");
}

#[test]
fn errors_name_the_member_and_what_is_expected() {
    for (text, expected) in [
        // The document is not JSON, or has no points.
        (
            "",
            "this is not JSON: EOF while parsing a value at line 1 column 0; send a point such as",
        ),
        ("{\"measurement\": \"m\", \"value\": 1", "EOF while parsing an object"),
        ("{\"measurement\": \"m\", \"value\": 1} x", "trailing characters"),
        ("5", "a point or an array of points"),
        ("[5]", "`[0]`: expected an object with a point, found 5"),
        // The measurement or the value is missing, or a member has the wrong type.
        (r#"{"value": 1}"#, "`measurement`: expected a name as a string, found nothing"),
        (
            r#"{"measurement": 5, "value": 1}"#,
            "`measurement`: expected a name as a string, found 5",
        ),
        (
            r#"{"measurement": "m"}"#,
            "`value`: expected a number, a string, true or false, or values in `fields`, found nothing",
        ),
        (r#"{"measurement": "m", "fields": {}}"#, "`value`: expected"),
        (
            r#"{"measurement": "m", "value": {}}"#,
            "`value`: expected a number, a string, true or false, found an object",
        ),
        (
            r#"[{"measurement": "m", "value": 1}, {"measurement": "m", "fields": {"a": []}}]"#,
            "`[1].fields.a`: expected a number, a string, true or false, found an array",
        ),
        (
            r#"{"measurement": "m", "fields": 1}"#,
            "`fields`: expected an object with a value for each field, found 1",
        ),
        (
            r#"{"measurement": "m", "value": 1, "tags": ["a"]}"#,
            "`tags`: expected an object with a string for each tag, found an array",
        ),
        // A name is empty or reserved.
        (
            r#"{"measurement": "m", "value": 1, "tags": {"": "a"}}"#,
            "`tags`: expected a name for each value, found \"\"",
        ),
        (
            r#"{"measurement": "m", "fields": {"": 1}}"#,
            "`fields`: expected a name for each value, found \"\"",
        ),
        (
            r#"{"measurement": "m", "value": 1, "tags": {"time": "noon"}}"#,
            "`tags.time`: expected another name, since the point's own time is called so (give it in `timestamp`), found \"time\"",
        ),
        (
            r#"[{"measurement": "m", "fields": {"time": 5}}]"#,
            "`[0].fields.time`: expected another name",
        ),
        // A member comes twice.
        (
            r#"{"measurement": "a", "measurement": "b", "value": 1}"#,
            "`measurement`: expected one value, found two",
        ),
        (
            r#"[{"measurement": "a", "value": 1, "tags": {"x": "1", "y": "2", "x": "3"}}]"#,
            "`[0].tags.x`: expected one value, found two",
        ),
        // A tag or a time is invalid, or a member is unknown.
        (
            r#"{"measurement": "m", "value": 1, "tags": {"a": {}}}"#,
            "`tags.a`: expected a string, found an object",
        ),
        (
            r#"{"measurement": "m", "value": 1, "timestamp": "noon"}"#,
            "`timestamp`: expected seconds, ms, µs or ns since 1970, or a string such as \"2026-05-01T12:00:00Z\", found \"noon\"",
        ),
        (
            r#"{"measurement": "m", "value": 1, "time": 5}"#,
            "`time`: expected the members `measurement`, `value`, `fields`, `tags` and `timestamp` alone",
        ),
    ] {
        let error = read(&Arc::default(), text).expect_err(text);
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn points_that_have_nothing_in_common_are_bounded() {
    // Each point has a field of its own.
    let points: Vec<_> = (0..20_000)
        .map(|i| format!(r#"{{"measurement": "m", "fields": {{"f{i}": 1}}}}"#))
        .collect();

    let error = read(&Arc::default(), &format!("[{}]", points.join(","))).unwrap_err();

    assert!(error.contains("send fewer at once"), "{error}");
}
