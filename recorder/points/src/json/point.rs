//! The slow path of JSON: validates one parsed point and adds it to a batch, or explains its error.
//!
//! An error names the path of the invalid member, such as `[2].tags.host`. Throughout this file,
//! `prefix` is the path of the point itself: `[2]`, or empty.

use serde_json::{Map, Value as Json};
use tidewire_table::{Batch, MAX_TAGS, SeriesRefusal, Table, Value};

use super::unique::UniqueJson;
use super::{JsonError, time};
use crate::Target;
use crate::number::Literal;
use crate::row::coerce;
use crate::row_builder::{NameError, check_column_name, is_valid_measurement};
use crate::timestamp::Clock;

/// An error does not quote a longer string.
const MAX_QUOTED_CHARS: usize = 40;

const MEMBERS: [&str; 5] = ["measurement", "value", "fields", "tags", "timestamp"];

/// Adds a point to a batch, and returns the row width of its table. The target's time is the
/// default timestamp.
pub fn add(
    batch: &mut Batch,
    target: &Target<'_>,
    prefix: &str,
    point: &UniqueJson,
) -> Result<usize, JsonError> {
    let point = check_members(prefix, point)?;
    let member = |name: &str| point.get(name).unwrap_or(&Json::Null);
    let measurement = match member("measurement") {
        Json::String(name) if is_valid_measurement(name) => name,
        other => return Err(invalid(prefix, "measurement", "a name as a string", other)),
    };
    let time = point_time(target, prefix, member("timestamp"))?;
    let tags = tag_pairs(prefix, member("tags"))?;

    let rows = batch.rows_if_room(&target.table(measurement));
    let pairs = tags.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    if let Err(refusal) = rows.table().admit(pairs.clone()) {
        let member = member_path(prefix, "tags");
        return Err(match refusal {
            SeriesRefusal::TooManyTags => JsonError::Member {
                member,
                expected: format!(
                    "at most {MAX_TAGS} different tags in all points of \"{measurement}\""
                ),
                found: "more".into(),
            },
            SeriesRefusal::TooManySeries => JsonError::Member {
                member,
                expected: "a known series".into(),
                found: format!("a new one, and {refusal}"),
            },
        });
    }

    // All values are validated before the first is set, so there is nothing to roll back.
    let values = field_values(rows.table(), prefix, point)?;
    if let Err(refusal) = rows.table().admit_fields(values.iter().map(|(name, _)| *name)) {
        return Err(JsonError::Member {
            member: member_path(prefix, "fields"),
            expected: "known fields".into(),
            found: format!("a new one, and {refusal}"),
        });
    }
    for (name, value) in values {
        let column = rows.column(name, value.kind());
        rows.set(column, value);
    }
    let series = rows.series(pairs);
    rows.end(series, time);
    Ok(rows.columns().len())
}

/// Returns the members of a point, if it is an object without duplicate or unknown ones.
fn check_members<'p>(
    prefix: &str,
    point: &'p UniqueJson,
) -> Result<&'p Map<String, Json>, JsonError> {
    if let Some(name) = &point.first_duplicate {
        return Err(JsonError::Member {
            member: member_path(prefix, name),
            expected: "one value".into(),
            found: "two".into(),
        });
    }
    let Json::Object(members) = &point.json else {
        return Err(invalid(prefix, "", "an object with a point", &point.json));
    };
    if let Some(unknown) = members.keys().find(|name| !MEMBERS.contains(&name.as_str())) {
        return Err(JsonError::Member {
            member: member_path(prefix, unknown),
            expected: "the members `measurement`, `value`, `fields`, `tags` and `timestamp` alone"
                .into(),
            found: "another one".into(),
        });
    }
    Ok(members)
}

/// Returns the time of a point in nanoseconds, if the retention policy keeps it.
fn point_time(target: &Target<'_>, prefix: &str, timestamp: &Json) -> Result<i64, JsonError> {
    let expected = |what| Err(invalid(prefix, "timestamp", what, timestamp));
    if timestamp.is_null() {
        return if target.now < target.since { expected("a time") } else { Ok(target.now) };
    }
    match parse_time(timestamp) {
        Some(time) if time >= target.since => Ok(time),
        Some(_) => expected("a time that its retention policy keeps"),
        None => expected(
            "seconds, ms, µs or ns since 1970, or a string such as \"2026-05-01T12:00:00Z\"",
        ),
    }
}

/// Collects the names and values of `value` and `fields`. A point needs at least one.
fn field_values<'p>(
    table: &Table,
    prefix: &str,
    point: &'p Map<String, Json>,
) -> Result<Vec<(&'p str, Value<'p>)>, JsonError> {
    let mut values = Vec::new();
    if let Some(json) = point.get("value")
        && let Some(value) = field_value(table, prefix, "value", "value", json)?
    {
        values.push(("value", value));
    }
    let has_value = !values.is_empty();
    match point.get("fields") {
        None | Some(Json::Null) => {}
        Some(Json::Object(fields)) => {
            for (name, json) in fields {
                check_name(prefix, "fields", name)?;
                if name == "value" && has_value {
                    let expected = "one `value`: it is beside `fields`, too";
                    return Err(invalid(prefix, "fields.value", expected, json));
                }
                let path = format!("fields.{name}");
                if let Some(value) = field_value(table, prefix, &path, name, json)? {
                    values.push((name.as_str(), value));
                }
            }
        }
        Some(other) => {
            return Err(invalid(prefix, "fields", "an object with a value for each field", other));
        }
    }

    if values.is_empty() {
        let expected = "a number, a string, true or false, or values in `fields`";
        return Err(invalid(prefix, "value", expected, &Json::Null));
    }
    Ok(values)
}

/// Parses the text of a `tags` member into names and values, for the fast path. Returns `None` if
/// it is invalid.
pub fn parse_tags(written: &[u8]) -> Option<Vec<(String, String)>> {
    let tags: UniqueJson = serde_json::from_slice(written).ok()?;
    if tags.first_duplicate.is_some() {
        return None;
    }
    tag_pairs("", &tags.json).ok()
}

/// Returns the names and values of the member `tags`. Numbers and booleans become text.
fn tag_pairs(prefix: &str, json: &Json) -> Result<Vec<(String, String)>, JsonError> {
    let tags = match json {
        Json::Null => return Ok(Vec::new()),
        Json::Object(tags) => tags,
        other => {
            return Err(invalid(prefix, "tags", "an object with a string for each tag", other));
        }
    };

    let mut pairs = Vec::new();
    for (name, value) in tags {
        check_name(prefix, "tags", name)?;
        let text = match value {
            Json::Null => String::new(),
            Json::String(text) => text.clone(),
            Json::Number(_) | Json::Bool(_) => value.to_string(),
            _ => return Err(invalid(prefix, &format!("tags.{name}"), "a string", value)),
        };
        pairs.push((name.clone(), text));
    }
    Ok(pairs)
}

/// Checks a name within `parent`, which is `tags` or `fields`.
fn check_name(prefix: &str, parent: &str, name: &str) -> Result<(), JsonError> {
    let found = || Json::String(name.to_owned());
    check_column_name(name).map_err(|error| match error {
        NameError::EmptyOrNul => invalid(prefix, parent, "a name for each value", &found()),
        NameError::Time => {
            let expected =
                "another name, since the point's own time is called so (give it in `timestamp`)";
            invalid(prefix, &format!("{parent}.{name}"), expected, &found())
        }
    })
}

/// A value coerced to its field's type, unless it is null.
fn field_value<'p>(
    table: &Table,
    prefix: &str,
    path: &str,
    name: &str,
    json: &'p Json,
) -> Result<Option<Value<'p>>, JsonError> {
    let value = match json {
        Json::Null => return Ok(None),
        Json::Bool(value) => Value::Boolean(*value),
        Json::String(text) => Value::Text(text),
        Json::Number(number) => {
            let number = Literal::from_json(number)
                .ok_or_else(|| invalid(prefix, path, "a number within 64 bits", json))?;
            coerce(number, || table.schema.read().kind(name))
        }
        other => return Err(invalid(prefix, path, "a number, a string, true or false", other)),
    };
    Ok(Some(value))
}

fn parse_time(json: &Json) -> Option<i64> {
    match json {
        Json::Number(number) => time::of_number(Literal::from_json(number)?),
        Json::String(text) => time::of_text(&mut Clock::default(), text),
        _ => None,
    }
}

fn member_path(prefix: &str, name: &str) -> String {
    match (prefix, name) {
        ("", name) => name.to_owned(),
        (prefix, "") => prefix.to_owned(),
        (prefix, name) => format!("{prefix}.{name}"),
    }
}

/// The error for a member whose value is not what was expected.
fn invalid(prefix: &str, name: &str, expected: &str, found: &Json) -> JsonError {
    let found = match found {
        Json::Null => "nothing".to_owned(),
        Json::Array(_) => "an array".to_owned(),
        Json::Object(_) => "an object".to_owned(),
        Json::String(text) if text.chars().count() > MAX_QUOTED_CHARS => {
            "a longer string".to_owned()
        }
        short => short.to_string(),
    };
    JsonError::Member { member: member_path(prefix, name), expected: expected.to_owned(), found }
}
