//! The slow path: validates one point and adds it, or explains its error.

use serde_json::{Map, Number, Value as Json};
use tidewire_table::{Batch, MAX_TAGS, Table, Value};

use super::unique::UniqueJson;
use super::{JsonError, time};
use crate::Target;
use crate::number::Literal;
use crate::row_builder::{NameError, check, coerce};
use crate::timestamp::Clock;

const MEMBERS: [&str; 5] = ["measurement", "value", "fields", "tags", "timestamp"];

/// Adds a point to a batch, and returns the row width of its table. The target's time is the default timestamp.
pub fn add(
    batch: &mut Batch,
    target: &Target<'_>,
    prefix: &str,
    point: &UniqueJson,
) -> Result<usize, JsonError> {
    if let Some(name) = &point.twice {
        return Err(JsonError::Member {
            member: member(prefix, name),
            expected: "one value".into(),
            found: "two".into(),
        });
    }
    let Json::Object(point) = &point.json else {
        return Err(invalid(prefix, "", "an object with a point", &point.json));
    };
    if let Some(other) = point.keys().find(|name| !MEMBERS.contains(&name.as_str())) {
        return Err(JsonError::Member {
            member: member(prefix, other),
            expected: "the members `measurement`, `value`, `fields`, `tags` and `timestamp` alone"
                .into(),
            found: "another one".into(),
        });
    }
    let none = Json::Null;
    let of = |name: &str| point.get(name).unwrap_or(&none);
    let measurement = match of("measurement") {
        Json::String(name) if !name.is_empty() && !name.contains('\0') => name,
        other => return Err(invalid(prefix, "measurement", "a name as a string", other)),
    };
    let time = match of("timestamp") {
        Json::Null if target.now < target.since => {
            return Err(invalid(prefix, "timestamp", "a time", &Json::Null));
        }
        Json::Null => target.now,
        given => {
            let time = time(given).ok_or_else(|| {
                let expected = "seconds, ms, µs or ns since 1970, or a string such as \
                                \"2026-05-01T12:00:00Z\"";
                invalid(prefix, "timestamp", expected, given)
            })?;
            if time < target.since {
                let expected = "a time that its retention policy keeps";
                return Err(invalid(prefix, "timestamp", expected, given));
            }
            time
        }
    };
    let tags = tags(prefix, of("tags"))?;
    let rows = batch.rows(&target.table(measurement));
    if !rows.table().takes(tags.iter().map(|(name, _)| name.as_str())) {
        return Err(JsonError::Member {
            member: member(prefix, "tags"),
            expected: format!(
                "at most {MAX_TAGS} different tags in all points of \"{measurement}\""
            ),
            found: "more".into(),
        });
    }
    for (name, value) in values(rows.table(), prefix, point)? {
        let column = rows.column(name, value.kind());
        rows.set(column, value);
    }
    let series = rows.series(tags.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    rows.end(series, time);
    Ok(rows.columns().len())
}

/// The values of a point, at least one.
fn values<'p>(
    table: &Table,
    prefix: &str,
    point: &'p Map<String, Json>,
) -> Result<Vec<(&'p str, Value<'p>)>, JsonError> {
    let mut values = Vec::new();
    if let Some(json) = point.get("value") {
        values.extend(value(table, prefix, "value", "value", json)?.map(|value| ("value", value)));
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
                let value = value(table, prefix, &format!("fields.{name}"), name, json)?;
                values.extend(value.map(|value| (name.as_str(), value)));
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

/// Parses written tags, if they are valid.
pub fn tags_of(written: &[u8]) -> Option<Vec<(String, String)>> {
    let read: UniqueJson = serde_json::from_slice(written).ok()?;
    tags("", &read.json).ok().filter(|_| read.twice.is_none())
}

fn tags(prefix: &str, json: &Json) -> Result<Vec<(String, String)>, JsonError> {
    let tags = match json {
        Json::Null => return Ok(Vec::new()),
        Json::Object(tags) => tags,
        other => {
            return Err(invalid(prefix, "tags", "an object with a string for each tag", other));
        }
    };
    let tag = |(name, value): (&String, &Json)| {
        check_name(prefix, "tags", name)?;
        let text = match value {
            Json::Null => String::new(),
            Json::String(text) => text.clone(),
            Json::Number(_) | Json::Bool(_) => value.to_string(),
            _ => return Err(invalid(prefix, &format!("tags.{name}"), "a string", value)),
        };
        Ok((name.clone(), text))
    };
    tags.iter().map(tag).collect()
}

/// Whether a tag or field may have this name.
fn check_name(prefix: &str, of: &str, name: &str) -> Result<(), JsonError> {
    let found = || Json::String(name.to_owned());
    check(name).map_err(|why| match why {
        NameError::Empty => invalid(prefix, of, "a name for each value", &found()),
        NameError::Time => {
            let expected =
                "another name, since the point's own time is called so (give it in `timestamp`)";
            invalid(prefix, &format!("{of}.{name}"), expected, &found())
        }
    })
}

/// A value coerced to its field's type, unless it is null.
fn value<'p>(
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
            let number = literal(number)
                .ok_or_else(|| invalid(prefix, path, "a number within 64 bits", json))?;
            coerce(number, || table.schema.read().kind(name))
        }
        other => return Err(invalid(prefix, path, "a number, a string, true or false", other)),
    };
    Ok(Some(value))
}

fn literal(number: &Number) -> Option<Literal> {
    Some(match (number.as_u64(), number.as_i64()) {
        (Some(number), _) => Literal::Whole(number),
        (None, Some(number)) => Literal::Negative(number),
        _ => Literal::Float(number.as_f64().filter(|value| value.is_finite())?),
    })
}

fn time(json: &Json) -> Option<i64> {
    match json {
        Json::Number(number) => time::of_number(literal(number)?),
        Json::String(text) => time::of_text(&mut Clock::default(), text),
        _ => None,
    }
}

fn member(prefix: &str, name: &str) -> String {
    match (prefix, name) {
        ("", name) => name.to_owned(),
        (prefix, "") => prefix.to_owned(),
        (prefix, name) => format!("{prefix}.{name}"),
    }
}

fn invalid(prefix: &str, name: &str, expected: &str, found: &Json) -> JsonError {
    let found = match found {
        Json::Null => "nothing".to_owned(),
        Json::Array(_) => "an array".to_owned(),
        Json::Object(_) => "an object".to_owned(),
        Json::String(text) if text.chars().count() > 40 => "a longer string".to_owned(),
        short => short.to_string(),
    };
    JsonError::Member { member: member(prefix, name), expected: expected.to_owned(), found }
}
