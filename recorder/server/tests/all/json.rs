//! Tests `/ingest` and `/query` with JSON bodies, the manual's `curl` commands, and the refusal of
//! unknown paths and of requests from other web sites.

use std::process::Command;

use crate::support::{TestServer, curl, run};

// These are shell commands as a user types them. The test puts in its server's port.
const INGEST: &str = concat!(
    r#"curl -X POST -H "Content-Type: application/json" "#,
    r#"-d '{"timestamp": 1678886400, "measurement": "cpu_usage", "value": 0.75, "#,
    r#""tags": {"host": "server1", "region": "us-east"}}' "#,
    "http://localhost:8080/ingest",
);
const QUERY: &str = concat!(
    r#"curl -X POST -H "Content-Type: application/json" "#,
    r#"-d '{"query": "SELECT mean(value) FROM cpu_usage "#,
    r#"WHERE host = '"'"'server1'"'"' AND time > now() - 1h"}' "#,
    "http://localhost:8080/query",
);

#[test]
fn the_two_calls_work_as_typed() {
    let db = TestServer::open();
    let port = db.server.address().port();
    let shell = |call: &str| {
        let call = call.replace(":8080", &format!(":{port}"));
        run(Command::new("sh").args(["-c", &call]), b"")
    };

    assert_eq!(shell(INGEST), "");
    assert_eq!(shell(QUERY), "{\"results\":[{\"statement_id\":0}]}\n", "the point is of 2023");

    // A point without a timestamp gets the current time.
    assert_eq!(shell(&INGEST.replace("\"timestamp\": 1678886400, ", "")), "");
    let response = shell(QUERY);
    assert!(response.ends_with(",0.75]]}]}]}\n"), "{response}");

    assert_eq!(
        db.influxql("SELECT * FROM cpu_usage WHERE time < '2024-01-01'"),
        concat!(
            r#"{"statement_id":0,"series":[{"name":"cpu_usage","#,
            r#""columns":["time","host","region","value"],"#,
            r#""values":[[1678886400000000000,"server1","us-east",0.75]]}]}"#
        )
    );
}

#[test]
fn a_field_may_change_its_type() {
    let db = TestServer::open();

    for value in ["1", "2.5", "\"high\"", "true"] {
        let point = format!(r#"{{"measurement": "level", "value": {value}}}"#);
        assert_eq!(db.post("/ingest", point).status, 204, "{value}");
    }

    assert_eq!(
        db.values("SHOW FIELD KEYS FROM level"),
        r#"[["value","float"],["value_boolean","boolean"],["value_string","string"]]"#
    );
}

#[test]
fn an_invalid_point_does_not_affect_the_others() {
    let db = TestServer::open();
    let points = r#"[{"measurement": "m", "value": 1}, {"measurement": "m", "value": [2]}]"#;

    let response = db.post("/ingest", points);

    assert_eq!(response.status, 400);
    assert_eq!(
        response.error(),
        "line 1, column 66, point 1, `value`: \
         expected a number, a string, true or false, found an array"
    );
    let report = response.json();
    assert_eq!((&report["stored"], &report["refused"]), (&1.into(), &1.into()));
    assert_eq!(report["mistakes"][0]["member"], "value");
    assert_eq!(response.header("Content-Type"), Some("application/json"));
    assert_eq!(db.values("SELECT count(value) FROM m"), "[[0,1]]");

    assert_invalid_queries_are_explained(&db);
}

fn assert_invalid_queries_are_explained(db: &TestServer) {
    let run_query = |query: &str| db.post_as("/query", "application/json; charset=utf-8", query);

    let response = run_query(r#"{"q": "SELECT 1"}"#);
    assert_eq!(response.status, 400);
    assert!(
        response.error().starts_with("unknown field `q`, expected `query` or `database`"),
        "{response:?}"
    );

    let response = run_query(r#"{"query": "SHOW MEASUREMENTS", "database": "plant"}"#);
    assert!(response.body.contains("database not found"), "{response:?}");

    let response = run_query(r#"{"query": "SELECT mean(value) FORM m"}"#);
    response.assert_error(400, "line 1, column 20: expected `FROM`");
}

#[test]
fn web_pages_of_other_sites_change_nothing() {
    let db = TestServer::open();
    let url = db.url("/query");

    let post_from_site = |site: &str| {
        let site = format!("Sec-Fetch-Site: {site}");
        curl(&["-H", &site, "--data-urlencode", "q=CREATE DATABASE theirs", &url], b"").status
    };
    assert_eq!(post_from_site("cross-site"), 403);
    assert_eq!(db.values("SHOW DATABASES"), r#"[["tidewire"]]"#);
    assert_eq!(post_from_site("same-origin"), 200);

    let post_from_origin = |origin: &str| {
        let origin = format!("Origin: {origin}");
        curl(&["-H", &origin, "--data-urlencode", "q=CREATE DATABASE more", &url], b"").status
    };
    assert_eq!((post_from_origin("http://evil.example"), post_from_origin("null")), (403, 403));
    assert_eq!(post_from_origin(&format!("http://{}", db.server.address())), 200);
}

/// This follows the manual's examples, and shows that their points have arrived.
const FINAL_EXAMPLE: &str =
    "```sh\ncurl -G http://localhost:8080/query --data-urlencode 'q=SHOW FIELD KEYS'\n```";

fn manual_page(name: &str) -> String {
    let docs = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/");
    std::fs::read_to_string(docs.to_owned() + name).unwrap()
}

/// Runs the commands of two pages, one example after the other.
#[test]
fn the_commands_of_the_documents_work() {
    let page = [
        manual_page("reference/http.md"),
        manual_page("reference/points.md"),
        FINAL_EXAMPLE.to_owned(),
    ]
    .concat();
    let db = TestServer::open();
    let address = db.server.address().to_string();
    let examples = page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());

    let mut responses = String::new();
    // protoc may not be installed.
    let is_runnable = |example: &&str| example.contains("curl") && !example.contains("protoc --");
    for example in examples.filter(is_runnable) {
        let script = example
            .replace("localhost:8080", &address)
            .replace("curl ", "curl --silent --show-error --fail-with-body ");
        responses += &run(Command::new("sh").args(["-ec", &script]), b"");
    }

    for expected in ["0.75", "\"site\": \"bergen\"", "2.25", "[\"turns\",\"integer\"]"] {
        assert!(responses.contains(expected), "{expected}: {responses}");
    }
    assert!(!responses.contains("error"), "{responses}");
}

#[test]
fn an_unknown_path_lists_the_routes() {
    let db = TestServer::open();

    let response = db.get("/api/v3/write");
    assert_eq!(response.status, 404);
    for expected in ["there is no path /api/v3/write", "/ingest", "/write", "/query", "/ping"] {
        assert!(response.error().contains(expected), "{response:?}");
    }

    let response = curl(&["-X", "DELETE", &db.url("/write")], b"");
    assert_eq!((response.status, response.header("Allow")), (405, Some("POST")));
    assert!(response.error().starts_with("DELETE /write is not allowed"), "{response:?}");
}
