//! Sends all cases recorded from InfluxDB 1.6 over HTTP, and compares the responses.
//!
//! A case is a line of JSON that describes a request, and InfluxDB's `status` and `answer`. Its
//! `setup` names a file of initial data, and `before` lists requests that precede it. A step is any
//! one of these requests. The cases and the comparison are shared with the InfluxQL crate.

use std::collections::HashSet;
use std::io::Write;
use std::path::Path;

use flate2::{Compression, write::GzEncoder};
use serde_json::Value as Json;

use crate::recorded::cases::written_out;
use crate::recorded::compare::{difference, tidy};
use crate::support::{HttpResponse, TestServer, curl};

fn cases_folder() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../influxql/tests/conformance"))
}

fn text_of(json: &Json) -> &str {
    json.as_str().unwrap_or_default()
}

/// Expands the placeholders in a text of a case.
fn expand(text: &str, database: &str) -> String {
    written_out(&text.replace("{db}", database))
}

fn query_string(step: &Json, database: &str) -> String {
    let mut url = form_urlencoded::Serializer::new(String::new());
    if step["params"].get("db").is_none() {
        url.append_pair("db", database);
    }
    for (name, value) in step["params"].as_object().into_iter().flatten() {
        let value = expand(text_of(value), database);
        let is_in_form = name == "q" && step["method"] == "POST";
        if !is_in_form && !value.is_empty() {
            url.append_pair(name, &value);
        }
    }
    url.finish()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// Sends the request that a step describes.
fn send(db: &TestServer, step: &Json, database: &str) -> HttpResponse {
    let is_gzip = step["gzip"] == true;
    let is_post = step["method"] == "POST";
    let path = step["path"].as_str().unwrap_or("/query");
    let url = db.url(&format!("{path}?{}", query_string(step, database)));
    let mut arguments = Vec::new();
    if is_gzip {
        arguments.push("--compressed");
    }

    let mut body = Vec::new();
    if let Some(lines) = step["body"].as_str() {
        body = expand(lines, database).into_bytes();
        if is_gzip {
            arguments.extend(["--header", "Content-Encoding: gzip"]);
            body = gzip(&body);
        }
    } else if is_post && let Some(query) = step["params"].get("q") {
        let mut form = form_urlencoded::Serializer::new(String::new());
        body = form.append_pair("q", &expand(text_of(query), database)).finish().into_bytes();
    }

    if is_post {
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

/// Clients look for certain phrases in an error. Describes the first one that is missing.
fn missing_phrase(expected: &Json, got: &Json) -> Option<String> {
    let mut phrases = text_of(&expected["error"]).split("; ");
    let missing = |phrase: &&str| !text_of(&got["error"]).contains(phrase);
    phrases.find(missing).map(|phrase| format!("`{phrase}` is missing in {got}"))
}

fn create_database(db: &TestServer, database: &str, setup: &str) {
    let create = format!("q=CREATE DATABASE \"{database}\"");
    assert_eq!(curl(&["--data-urlencode", &create, &db.url("/query")], b"").status, 200);
    if !setup.is_empty() {
        let lines = std::fs::read(cases_folder().join(format!("data/{setup}.lp"))).unwrap();
        let response = db.post(&format!("/write?db={database}"), lines);
        assert_eq!(response.status, 204, "{response:?}");
    }
}

/// Brings a document, or each in a list, into the form in which it is compared.
fn tidy_all(documents: &mut Json, step: &Json) {
    let query = text_of(&step["params"]["q"]);
    let tidy_one = |document: &mut Json| tidy(document, query, step["untimed"] == true);
    match documents.as_array_mut() {
        Some(chunks) => chunks.iter_mut().for_each(tidy_one),
        None => tidy_one(documents),
    }
}

/// Describes how a response differs from the recorded one, if it does.
fn deviation(response: &HttpResponse, step: &Json) -> Option<String> {
    let mut expected = step["answer"].clone();
    let mut got = documents(response, step);
    // InfluxDB does not report these.
    if let Some(got) = got.as_object_mut() {
        for member in ["stored", "refused", "mistakes"] {
            got.remove(member);
        }
    }
    tidy_all(&mut expected, step);
    tidy_all(&mut got, step);

    if response.status != step["status"] {
        return Some(format!("status {}", response.status));
    }
    difference(&expected, &got, "").or_else(|| missing_phrase(&expected, &got))
}

fn assert_cases_pass(file: &str) {
    let db = TestServer::open();
    let mut databases = HashSet::new();
    let mut passed = 0;
    let mut failures = Vec::new();

    for line in std::fs::read_to_string(cases_folder().join(file)).unwrap().lines() {
        let case: Json = serde_json::from_str(line).unwrap();
        let name = text_of(&case["name"]);
        let setup = text_of(&case["setup"]);
        // InfluxDB refuses a DELETE by a field's value. `corrections.rs` tests that it works here.
        if case["group"] == "delete" && name == "by-field" {
            continue;
        }

        // Cases share the database of their setup, unless earlier steps may change it.
        let before = case["before"].as_array();
        let database = if before.is_some() { format!("own_{name}") } else { format!("of_{setup}") };
        if databases.insert(database.clone()) {
            create_database(&db, &database, setup);
        }

        for step in before.into_iter().flatten().chain([&case]) {
            let response = send(&db, step, &database);
            match deviation(&response, step) {
                Some(found) => {
                    failures.push(format!("{name}: {found}\n  {step}\n  {}", response.body))
                }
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

#[test]
fn responses_match_influxdb() {
    assert_cases_pass("cases.jsonl");
}

#[test]
fn responses_to_generated_queries_match_influxdb() {
    assert_cases_pass("more.jsonl");
}
