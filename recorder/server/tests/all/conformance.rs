//! All cases recorded from InfluxDB 1.6, sent over HTTP, including those that need a server.

use std::collections::HashSet;
use std::io::Write;
use std::path::Path;

use crate::recorded::cases::written_out;
use crate::recorded::compare::{difference, tidy};
use crate::support::{HttpResponse, TestServer, curl};
use flate2::{Compression, write::GzEncoder};
use serde_json::Value as Json;

fn folder() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../influxql/tests/conformance"))
}

fn text(json: &Json) -> &str {
    json.as_str().unwrap_or_default()
}

/// Sends a request as a case describes it.
fn send(db: &TestServer, step: &Json, database: &str) -> HttpResponse {
    let fill = |text: &str| written_out(&text.replace("{db}", database));
    let (mut url, mut form) = (form_urlencoded::Serializer::new(String::new()), None);
    let packed = step["gzip"] == true;
    let posted = step["method"] == "POST";
    if step["params"].get("db").is_none() {
        url.append_pair("db", database);
    }
    for (name, value) in step["params"].as_object().into_iter().flatten() {
        let value = fill(text(value));
        if name == "q" && posted {
            form = Some(
                form_urlencoded::Serializer::new(String::new()).append_pair("q", &value).finish(),
            );
        } else if !value.is_empty() {
            url.append_pair(name, &value);
        }
    }
    let path = step["path"].as_str().unwrap_or("/query");
    let url = db.url(&format!("{path}?{}", url.finish()));
    let mut arguments = Vec::new();
    if packed {
        arguments.push("--compressed");
    }
    let mut body = Vec::new();
    if let Some(lines) = step["body"].as_str() {
        body = fill(lines).into_bytes();
        if packed {
            arguments.extend(["--header", "Content-Encoding: gzip"]);
            let mut packer = GzEncoder::new(Vec::new(), Compression::default());
            packer.write_all(&body).unwrap();
            body = packer.finish().unwrap();
        }
    } else if let Some(form) = form {
        body = form.into_bytes();
    }
    if posted {
        arguments.extend(["--data-binary", "@-"]);
    }
    arguments.push(&url);
    curl(&arguments, &body)
}

/// The documents of a response: one, or a list if they are chunked.
fn documents(response: &HttpResponse, step: &Json) -> Json {
    let mut lines = response.body.lines().map(|line| serde_json::from_str(line).unwrap());
    match step["params"].get("chunked") {
        Some(_) => lines.collect(),
        None => lines.next_back().unwrap_or(Json::Null),
    }
}

/// A phrase of the error that clients look for, and that is missing.
fn lacks(expected: &Json, got: &Json) -> Option<String> {
    let mut phrases = text(&expected["error"]).split("; ");
    let missing = |phrase: &&str| !text(&got["error"]).contains(phrase);
    phrases.find(missing).map(|phrase| format!("`{phrase}` is missing in {got}"))
}

fn check(file: &str) {
    let db = TestServer::open();
    let (mut made, mut passed, mut wrong) = (HashSet::new(), 0, Vec::new());
    for line in std::fs::read_to_string(folder().join(file)).unwrap().lines() {
        let case: Json = serde_json::from_str(line).unwrap();
        let (name, setup) = (text(&case["name"]), text(&case["setup"]));
        // InfluxDB refuses a DELETE by a field's value. `corrections.rs` tests that it works here.
        if case["group"] == "delete" && name == "by-field" {
            continue;
        }
        let before = case["before"].as_array();
        let database = if before.is_some() { format!("own_{name}") } else { format!("of_{setup}") };
        if made.insert(database.clone()) {
            let create = format!("q=CREATE DATABASE \"{database}\"");
            assert_eq!(curl(&["--data-urlencode", &create, &db.url("/query")], b"").status, 200);
            if !setup.is_empty() {
                let lines = std::fs::read(folder().join(format!("data/{setup}.lp"))).unwrap();
                let response = db.post(&format!("/write?db={database}"), lines);
                assert_eq!(response.status, 204, "{response:?}");
            }
        }
        for step in before.into_iter().flatten().chain([&case]) {
            let response = send(&db, step, &database);
            let (mut expected, mut got) = (step["answer"].clone(), documents(&response, step));
            // InfluxDB does not report these.
            if let Some(got) = got.as_object_mut() {
                let _ = ["stored", "refused", "mistakes"].map(|ours| got.remove(ours));
            }
            let query = text(&step["params"]["q"]);
            for one in [&mut expected, &mut got] {
                let tidy = |one: &mut Json| tidy(one, query, step["untimed"] == true);
                match one.as_array_mut() {
                    Some(all) => all.iter_mut().for_each(tidy),
                    None => tidy(one),
                }
            }
            let status =
                (response.status != step["status"]).then(|| format!("status {}", response.status));
            let found = status
                .or_else(|| difference(&expected, &got, ""))
                .or_else(|| lacks(&expected, &got));
            match found {
                Some(found) => {
                    wrong.push(format!("{name}: {found}\n  {step}\n  {}", response.body))
                }
                None => passed += 1,
            }
        }
    }
    assert!(wrong.is_empty(), "{passed} passed, {} not:\n{}", wrong.len(), wrong.join("\n"));
}

#[test]
fn responses_match_influxdb() {
    check("cases.jsonl");
}

#[test]
fn responses_to_generated_queries_match_influxdb() {
    check("more.jsonl");
}
