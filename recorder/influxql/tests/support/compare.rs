//! Compares JSON responses as far as InfluxQL specifies them.

use std::collections::BTreeSet;

use serde_json::Value as Json;

/// Floats may differ by this much, since the order of a summation is not specified.
const RELATIVE_TOLERANCE: f64 = 1e-9;
const ABSOLUTE_TOLERANCE: f64 = 1e-12;

/// Sorts what InfluxQL leaves unordered: rows of one instant, and the series of a descending query.
/// With `untimed`, the times of the rows are erased, so that they are not compared.
pub fn tidy(response: &mut Json, query: &str, untimed: bool) {
    let query = query.to_ascii_lowercase();
    let is_descending = query.contains("order by time desc") || query.contains("order by desc");
    for result in response["results"].as_array_mut().into_iter().flatten() {
        let Some(all_series) = result.get_mut("series").and_then(Json::as_array_mut) else {
            continue;
        };
        for series in all_series.iter_mut().filter(|series| series["columns"][0] == "time") {
            let Some(rows) = series["values"].as_array_mut() else { continue };
            for rows in rows.chunk_by_mut(|a, b| a[0] == b[0]) {
                rows.sort_by_cached_key(Json::to_string);
            }
            if untimed {
                rows.iter_mut().for_each(|row| row[0] = Json::Null);
            }
        }
        if is_descending {
            all_series.sort_by_cached_key(|series| {
                (series["name"].to_string(), series["tags"].to_string())
            });
        }
    }
}

/// Describes the first difference, if there is one. `path` locates the two values in the response.
/// The wording of errors is not compared.
pub fn difference(expected: &Json, got: &Json, path: &str) -> Option<String> {
    match (expected, got) {
        (Json::Object(expected), Json::Object(got)) => {
            let keys: BTreeSet<&String> = expected.keys().chain(got.keys()).collect();
            keys.into_iter().find_map(|key| match (expected.get(key), got.get(key)) {
                (Some(_), Some(_)) if key == "error" => None,
                (expected, got) => member_difference(expected, got, &format!("{path}.{key}")),
            })
        }
        (Json::Array(expected), Json::Array(got)) => {
            let len = expected.len().max(got.len());
            (0..len).find_map(|i| {
                member_difference(expected.get(i), got.get(i), &format!("{path}[{i}]"))
            })
        }
        _ if scalars_match(expected, got) => None,
        _ => Some(mismatch(Some(expected), Some(got), path)),
    }
}

/// Compares a member or an element that one side may lack.
fn member_difference(expected: Option<&Json>, got: Option<&Json>, path: &str) -> Option<String> {
    match (expected, got) {
        (Some(expected), Some(got)) => difference(expected, got, path),
        _ => Some(mismatch(expected, got, path)),
    }
}

fn scalars_match(expected: &Json, got: &Json) -> bool {
    match (expected, got) {
        (Json::Number(a), Json::Number(b)) if a.is_f64() || b.is_f64() => {
            let a = a.as_f64().unwrap();
            let b = b.as_f64().unwrap();
            let distance = (a - b).abs();
            distance <= RELATIVE_TOLERANCE * a.abs().max(b.abs()) || distance <= ABSOLUTE_TOLERANCE
        }
        _ => expected == got,
    }
}

fn mismatch(expected: Option<&Json>, got: Option<&Json>, path: &str) -> String {
    format!("{path}: expected {}, got {}", abbreviated(expected), abbreviated(got))
}

fn abbreviated(json: Option<&Json>) -> String {
    json.map_or("nothing".into(), |json| json.to_string().chars().take(300).collect())
}
