//! SQL over HTTP: result formats, errors, limits, and clients that disconnect.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use crate::support::{HttpResponse, TestServer, curl, run_script};
use tidewire_server::ServerOptions;
use tidewire_store::StoreOptions;

fn get(db: &TestServer, sql: &str, more: &[&str]) -> HttpResponse {
    let query = format!("q={sql}");
    curl(&[&["-G", "--data-urlencode", &query], more, &[&db.url("/api/v1/sql")]].concat(), b"")
}

#[test]
fn results_have_the_requested_format() {
    let db = TestServer::open();
    let lines = "cpu,host=a v=1.5,n=2i,note=\"=1+1\" 1700000000000000001\ncpu,host=b v=2 1700000000000000002";
    assert_eq!(db.write(lines).status, 204);
    let sql = "SELECT * FROM cpu ORDER BY time";
    let json = get(&db, sql, &[]);
    assert_eq!(json.header("Content-Type"), Some("application/json"));
    assert_eq!(
        json.json()[0].to_string(),
        r#"{"time":"2023-11-14T22:13:20.000000001Z","host":"a","n":2,"note":"=1+1","v":1.5}"#
    );
    let csv = get(&db, sql, &["-H", "Accept: text/csv"]);
    assert_eq!(
        csv.body,
        "time,host,n,note,v\n2023-11-14T22:13:20.000000001Z,a,2,'=1+1,1.5\n2023-11-14T22:13:20.000000002Z,b,,,2\n",
        "a spreadsheet takes nothing for a formula"
    );
    let lines =
        get(&db, "SELECT host FROM cpu ORDER BY host", &["--data-urlencode", "format=jsonl"]);
    assert_eq!(lines.body, "{\"host\":\"a\"}\n{\"host\":\"b\"}\n");
    for body in [r#"{"query": "SELECT 1 AS one"}"#, "SELECT 1 AS one"] {
        let kind = if body.starts_with('{') { "application/json" } else { "text/plain" };
        let kind = format!("Content-Type: {kind}");
        let response =
            curl(&["-H", &kind, "--data-binary", "@-", &db.url("/api/v1/sql")], body.as_bytes());
        assert_eq!(response.body, "[\n{\"one\":1}\n]\n", "{body}");
    }
    let url = db.url("/api/v1/sql");
    assert_eq!(run_script("result_formats.py", &[&url]), "timestamp[ns, tz=UTC] string\n");
}

#[test]
fn errors_are_reported() {
    let db = TestServer::open();
    assert_eq!(db.write("cpu v=1").status, 204);
    for (sql, status, text) in [
        ("SELECT * FROM cup", 400, "did you mean \"cpu\"?"),
        ("SELEC 1", 400, "SQL syntax error at line 1"),
        ("DROP TABLE cpu", 405, "a recording is read-only"),
        ("", 400, "the query is missing"),
    ] {
        let response = get(&db, sql, &[]);
        assert_eq!(response.status, status, "{sql}");
        assert!(response.error().contains(text), "{response:?}");
    }
    let response = get(&db, "SELECT * FROM cpu", &["--data-urlencode", "db=plnt"]);
    assert_eq!((response.status, &*response.error()), (404, "database not found: \"plnt\""));
    let response = get(&db, "SELECT 1", &["--data-urlencode", "format=xml"]);
    assert!(response.error().contains("write json, jsonl, csv, arrow or parquet"), "{response:?}");
}

const ENDLESS: &str = "SELECT count(*) FROM generate_series(1, 300000) a, generate_series(1, 300000) b WHERE a.value > b.value";

#[test]
fn a_query_ends_at_its_deadline() {
    let options =
        ServerOptions { max_query_time: Duration::from_millis(300), ..ServerOptions::default() };
    let db = TestServer::with(StoreOptions::default(), options);
    let response = get(&db, ENDLESS, &[]);
    response.assert_error(408, "took too long");
}

#[test]
fn a_query_ends_when_its_client_disconnects() {
    let options = ServerOptions { max_queries: 1, ..ServerOptions::default() };
    let db = TestServer::with(StoreOptions::default(), options);
    let mut client = TcpStream::connect(db.server.address()).unwrap();
    let (head, query) =
        ("POST /api/v1/sql HTTP/1.1\r\nHost: x\r\nContent-Type: text/plain", ENDLESS);
    write!(client, "{head}\r\nContent-Length: {}\r\n\r\n{query}", query.len()).unwrap();
    std::thread::sleep(Duration::from_secs(1));
    drop(client);
    // There is one permit: this query waits until the other has ended. That may still be computing.
    assert_eq!(get(&db, "SELECT 1 AS one", &[]).body, "[\n{\"one\":1}\n]\n");
}

#[test]
fn large_results_are_streamed() {
    let db = TestServer::open();
    let url = db.url("/api/v1/sql?format=csv&q=SELECT+value+FROM+generate_series(1,3000000)");
    let curl = Command::new("curl").args(["-s", &url]).stdout(std::process::Stdio::piped()).spawn();
    let mut curl = curl.unwrap();
    let mut text = String::new();
    curl.stdout.take().unwrap().read_to_string(&mut text).unwrap();
    assert!(curl.wait().unwrap().success());
    assert_eq!(text.lines().count(), 3_000_001);
    assert!(text.ends_with("\n3000000\n"));
}

#[test]
fn a_running_query_is_listed_and_can_be_cancelled() {
    let db = TestServer::open();
    let running = || db.get("/api/v1/queries").json()["queries"].take();
    std::thread::scope(|scope| {
        let client = scope.spawn(|| db.post("/api/v1/sql", ENDLESS));
        tidewire_skip::until("the query is listed", || running()[0]["query"] == ENDLESS);
        let id = running()[0]["id"].take();
        db.delete("/api/v1/queries?id=first").assert_error(400, "not an integer");
        db.delete(&format!("/api/v1/queries?id={id}0")).assert_error(404, "not running");

        assert_eq!(db.delete(&format!("/api/v1/queries?id={id}")).status, 204);
        client.join().unwrap().assert_error(409, "cancelled");
    });
    assert_eq!(running(), serde_json::json!([]));
}
