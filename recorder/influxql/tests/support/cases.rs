//! Replays requests that were recorded from InfluxDB 1.6, and compares the responses.
//!
//! Each line of `conformance/*.jsonl` is a case: a request with its `status` and `answer`. `setup`
//! names its data set in `conformance/data`, the requests in `before` come first, and a `note` says
//! what is easy to get wrong. The group `generated` holds random queries.
//!
//! What concerns only the HTTP server is left out: the status and errors of `/write`, compression,
//! chunked responses, form bodies and `/ping`.

use std::collections::HashMap;
use std::path::Path;

use serde_json::Value as Json;

use super::Database;
use super::compare::{difference, tidy};

/// Cases that concern only the server.
const SERVER_ONLY_CASES: [&str; 3] = ["chunks", "ping", "write-to-unknown-database"];

/// Runs the cases of a file, and panics with all that differ. `skipped` names those that differ on
/// purpose.
pub fn check<D: Database>(file: &str, skipped: &[&str], mut new_database: impl FnMut() -> D) {
    let folder = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../influxql/tests/conformance"));
    let mut shared_by_setup: HashMap<String, D> = HashMap::new();
    let mut passed = 0;
    let mut failures = Vec::new();

    for line in std::fs::read_to_string(folder.join(file)).unwrap().lines() {
        let case: Json = serde_json::from_str(line).unwrap();
        let name = text(&case["name"]);
        if SERVER_ONLY_CASES.contains(&name) || skipped.contains(&name) {
            continue;
        }

        let setup = text(&case["setup"]);
        let before: Vec<&Json> = case["before"].as_array().into_iter().flatten().collect();
        // Earlier requests may change the data, so a case that has some gets a database of its own.
        let mut unshared;
        let database = if before.is_empty() {
            shared_by_setup
                .entry(setup.to_owned())
                .or_insert_with(|| with_data_set(new_database(), folder, setup))
        } else {
            unshared = with_data_set(new_database(), folder, setup);
            &mut unshared
        };

        for step in before.into_iter().chain([&case]) {
            let Some((status, response)) = request(database, step) else { continue };
            match difference_from_recording(step, status, &response) {
                Some(difference) => failures.push(format!(
                    "{}/{name}: {difference}\n  {}\n  {}",
                    text(&case["group"]),
                    text(&step["params"]["q"]),
                    text(&case["note"]),
                )),
                None => passed += 1,
            }
        }
    }

    assert!(
        failures.is_empty(),
        "{passed} passed, {} not:\n{}",
        failures.len(),
        failures.join("\n")
    );
}

fn with_data_set<D: Database>(mut database: D, folder: &Path, setup: &str) -> D {
    if !setup.is_empty() {
        let path = folder.join("data").join(format!("{setup}.lp"));
        database.write("autogen", &std::fs::read_to_string(path).unwrap(), "n");
    }
    database
}

fn difference_from_recording(step: &Json, status: u64, response: &Json) -> Option<String> {
    if status != step["status"] {
        return Some(format!("status {status}"));
    }
    let mut expected = step["answer"].clone();
    tidy(&mut expected, text(&step["params"]["q"]), step["untimed"] == true);
    difference(&expected, response, "")
}

/// Reads a string member. A missing one is empty.
fn text(json: &Json) -> &str {
    json.as_str().unwrap_or_default()
}

/// Executes a request: returns the status and the result of a query, nothing for a write.
fn request(database: &mut impl Database, step: &Json) -> Option<(u64, Json)> {
    let parameters = &step["params"];
    if step["path"] == "/write" {
        let policy = parameters["rp"].as_str().unwrap_or("autogen");
        database.write(policy, &written_out(text(&step["body"])), text(&parameters["precision"]));
        return None;
    }

    let query = written_out(text(&parameters["q"]).replace("{db}", database.name()).as_str());
    let (status, mut response) =
        database.request(&query, text(&parameters["params"]), text(&parameters["epoch"]));
    tidy(&mut response, &query, step["untimed"] == true);
    Some((status, response))
}

/// Expands the shorthand for long texts: `{x*3}` becomes `xxx`. Other braces stay.
pub fn written_out(text: &str) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some(start) = rest.find('{') {
        let (before, after) = rest.split_at(start);
        out.push_str(before);
        let repeated = after.split_once('}').and_then(|(inside, behind)| {
            let (what, count) = inside[1..].split_once('*')?;
            Some((what.repeat(count.parse().ok()?), behind))
        });
        match repeated {
            Some((text, behind)) => {
                out.push_str(&text);
                rest = behind;
            }
            None => {
                out.push('{');
                rest = &after[1..];
            }
        }
    }
    out + rest
}
