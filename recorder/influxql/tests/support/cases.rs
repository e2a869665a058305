//! Responses recorded from InfluxDB 1.6.
//!
//! Each line of `conformance/*.jsonl` is a request to a server with its response: `setup` is the data set in
//! `conformance/data` that it runs on, requests in `before` come first, and a `note` says what is easy to get wrong.
//! The group `generated` holds random queries. What concerns the server alone is left out: the status of `/write` and
//! its errors, compression, chunked responses, form bodies and `/ping`.

use std::collections::HashMap;
use std::path::Path;

use serde_json::Value as Json;

use super::Database;
use super::compare::{difference, tidy};

/// Cases that concern only the server.
const SERVER: [&str; 3] = ["chunks", "ping", "write-to-unknown-database"];

/// Runs the queries of a file, each on its data, and compares the results. The cases `others` differ on purpose.
pub fn check<D: Database>(file: &str, others: &[&str], mut new: impl FnMut() -> D) {
    let folder = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../influxql/tests/conformance"));
    let mut filled: HashMap<String, D> = HashMap::new();
    let (mut passed, mut wrong) = (0, Vec::new());
    for line in std::fs::read_to_string(folder.join(file)).unwrap().lines() {
        let case: Json = serde_json::from_str(line).unwrap();
        let name = text(&case["name"]);
        if SERVER.contains(&name) || others.contains(&name) {
            continue;
        }
        let setup = text(&case["setup"]);
        let fill = || {
            let mut database = new();
            if !setup.is_empty() {
                let path = folder.join("data").join(format!("{setup}.lp"));
                database.write("autogen", &std::fs::read_to_string(path).unwrap(), "n");
            }
            database
        };
        let before: Vec<&Json> = case["before"].as_array().into_iter().flatten().collect();
        let mut own;
        let database = match before.is_empty() {
            true => filled.entry(setup.to_owned()).or_insert_with(fill),
            false => {
                own = { fill }();
                &mut own
            }
        };
        for step in before.into_iter().chain([&case]) {
            let Some((status, response)) = request(database, step) else { continue };
            let mut expected = step["answer"].clone();
            tidy(&mut expected, text(&step["params"]["q"]), step["untimed"] == true);
            let status = (status != step["status"]).then(|| format!("status {status}"));
            match status.or_else(|| difference(&expected, &response, "")) {
                Some(difference) => wrong.push(format!(
                    "{}/{name}: {difference}\n  {}\n  {}",
                    text(&case["group"]),
                    text(&step["params"]["q"]),
                    text(&case["note"]),
                )),
                None => passed += 1,
            }
        }
    }
    assert!(wrong.is_empty(), "{passed} passed, {} not:\n{}", wrong.len(), wrong.join("\n"));
}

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

/// A text with `{x*3}` written out.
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
