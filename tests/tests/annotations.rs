//! What the dashboard stores besides panels: annotations, short links, axes and comparisons.
//!
//! Each test uses the HTTP API of an empty server.

use serde_json::{Value, json};
use tidewire_tests::{Server, cli, text, until};

/// Sends a request that must succeed. A null `body` stands for none.
fn call_json(server: &Server, request: &str, headers: &[&str], body: &Value) -> Value {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    let (status, response) = server.call(request, headers, body);
    assert_eq!(status, 200, "{request}: {response}");
    serde_json::from_str(&response).unwrap()
}

fn annotation_texts(server: &Server, query: &str, headers: &[&str]) -> Value {
    let response =
        call_json(server, &format!("GET /api/v1/annotations?{query}"), headers, &Value::Null);
    response["annotations"]
        .as_array()
        .unwrap()
        .iter()
        .map(|annotation| annotation["text"].clone())
        .collect()
}

#[test]
fn a_limited_token_reaches_only_the_annotations_of_its_tables() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve(dir.path());
    let own = json!({"text": "own", "from": 1, "to": 5, "table": "cpu"});
    let other = json!({"text": "other", "from": 6, "table": "secret"});
    let general = json!({"text": "general"});
    let [own_path, other_path, general_path] = [&own, &other, &general].map(|body| {
        let added = call_json(&server, "POST /api/v1/annotations", &[], body);
        format!("/api/v1/annotations?id={}", added["id"].as_str().unwrap())
    });
    assert_eq!(annotation_texts(&server, "from=5&to=6", &[]), json!(["other", "own"]));

    let add =
        ["token", "add", "t", "-d", text(dir.path()), "--json", "--read", "cpu", "--write", "cpu"];
    let added = cli(&add).succeeds().json();
    let token = format!("authorization: Bearer {}", added["token"].as_str().unwrap());
    until("the token is known", || server.call("GET /api/v1/links", &[&token], "").0 == 403);

    assert_eq!(annotation_texts(&server, "", &[&token]), json!(["own"]));

    // The token can neither move its annotation out of `cpu`, nor find the others.
    for (path, body) in [(other_path, other), (general_path, general)] {
        assert_eq!(server.call(&format!("PUT {own_path}"), &[&token], body.to_string()).0, 403);
        assert_eq!(server.call(&format!("PUT {path}"), &[&token], own.to_string()).0, 404);
        assert_eq!(server.call(&format!("DELETE {path}"), &[&token], "").0, 404);
    }

    assert_eq!(server.call(&format!("DELETE {own_path}"), &[&token], "").0, 204);
    assert_eq!(annotation_texts(&server, "", &[]), json!(["general", "other"]));
}

#[test]
fn a_view_has_one_short_link_until_that_is_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve(dir.path());
    let target = json!({"fragment": "#/look?table=cpu"});

    let link = call_json(&server, "POST /api/v1/links", &[], &target);
    assert_eq!(call_json(&server, "POST /api/v1/links", &[], &target), link);
    assert_eq!(
        call_json(&server, "GET /api/v1/links", &[], &Value::Null),
        json!({"links": [link]})
    );

    let path = format!("/api/v1/links?id={}", link["id"].as_str().unwrap());
    assert_eq!(server.call(&format!("DELETE {path}"), &[], "").0, 204);
    assert_eq!(server.call(&format!("GET {path}"), &[], "").0, 404);
}

#[test]
fn wrong_input_is_refused_with_its_reason() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve(dir.path());
    let board_with_axes = |kind: &str, axes: Value| {
        let chart = json!({"type": kind, "sql": "SELECT 1", "axes": axes});
        json!({"charts": [chart]})
    };

    for (route, body, reason) in [
        // An annotation needs a short text and a valid time range.
        ("annotations", json!({"text": " "}), "is empty"),
        ("annotations", json!({"text": "a", "time": 1}), "unknown field"),
        ("annotations", json!({"text": "a", "from": 2, "to": 1}), "comes before"),
        ("annotations", json!({"text": "a", "from": i64::MAX}), "microseconds"),
        ("annotations", json!({"text": "a".repeat(9000)}), "shorten it"),
        // A link needs a short address within the dashboard.
        ("links", json!({"fragment": "/elsewhere"}), "a page of the dashboard"),
        ("links", json!({"fragment": "#/".repeat(20_000)}), "as a board"),
        // A board needs a valid comparison, and axes that its chart can have.
        ("boards", json!({"compare": "0s", "charts": []}), "write `previous`"),
        ("boards", board_with_axes("line", json!({"left": {"min": 1, "max": 1}})), "not above"),
        (
            "boards",
            board_with_axes("line", json!({"left": {"min": 0, "scale": "log"}})),
            "only positive",
        ),
        ("boards", board_with_axes("line", json!({"bottom": {"min": 0}})), "no key `bottom`"),
        ("boards", board_with_axes("stat", json!({"left": {"min": 0}})), "no axes"),
    ] {
        let (status, response) =
            server.call(&format!("POST /api/v1/{route}"), &[], body.to_string());
        assert!((400..500).contains(&status) && response.contains(reason), "{reason}: {response}");
    }
}
