//! Compares results as far as InfluxQL specifies them.

use serde_json::Value as Json;

/// Puts into an order what InfluxQL leaves open: rows of one instant, and series if time runs
/// backwards.
pub fn tidy(response: &mut Json, query: &str, untimed: bool) {
    let query = query.to_ascii_lowercase();
    let backwards = query.contains("order by time desc") || query.contains("order by desc");
    for result in response["results"].as_array_mut().into_iter().flatten() {
        let Some(all) = result.get_mut("series").and_then(Json::as_array_mut) else { continue };
        for series in all.iter_mut().filter(|series| series["columns"][0] == "time") {
            let Some(rows) = series["values"].as_array_mut() else { continue };
            for rows in rows.chunk_by_mut(|a, b| a[0] == b[0]) {
                rows.sort_by_cached_key(Json::to_string);
            }
            if untimed {
                rows.iter_mut().for_each(|row| row[0] = Json::Null);
            }
        }
        if backwards {
            all.sort_by_cached_key(|series| {
                (series["name"].to_string(), series["tags"].to_string())
            });
        }
    }
}

/// The first difference, if there is one. Of errors only that there is one counts.
pub fn difference(expected: &Json, got: &Json, at: &str) -> Option<String> {
    let same = match (expected, got) {
        (Json::Object(a), Json::Object(b)) => {
            let mut keys: Vec<&String> = a.keys().chain(b.keys()).collect();
            keys.sort();
            keys.dedup();
            return keys.into_iter().find_map(|key| match (a.get(key), b.get(key)) {
                (Some(_), Some(_)) if key == "error" => None,
                (Some(a), Some(b)) => difference(a, b, &format!("{at}.{key}")),
                (a, b) => Some(format!("{at}.{key}: expected {}, got {}", short(a), short(b))),
            });
        }
        (Json::Array(a), Json::Array(b)) => {
            return (0..a.len().max(b.len())).find_map(|i| match (a.get(i), b.get(i)) {
                (Some(a), Some(b)) => difference(a, b, &format!("{at}[{i}]")),
                (a, b) => Some(format!("{at}[{i}]: expected {}, got {}", short(a), short(b))),
            });
        }
        (Json::Number(a), Json::Number(b)) if a.is_f64() || b.is_f64() => {
            let (a, b) = (a.as_f64().unwrap(), b.as_f64().unwrap());
            (a - b).abs() <= 1e-9 * a.abs().max(b.abs()) || (a - b).abs() <= 1e-12
        }
        (a, b) => a == b,
    };
    (!same).then(|| format!("{at}: expected {}, got {}", short(Some(expected)), short(Some(got))))
}

fn short(json: Option<&Json>) -> String {
    json.map_or("nothing".into(), |json| json.to_string().chars().take(300).collect())
}
