//! Tests `/api/v1/sql`: result formats, errors, deadlines, and how a running query is ended.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use tidewire_server::ServerOptions;
use tidewire_store::StoreOptions;

use crate::support::{HttpResponse, TestServer, curl, run_script};

fn get_sql(db: &TestServer, sql: &str, curl_options: &[&str]) -> HttpResponse {
    let query = format!("q={sql}");
    curl(
        &[&["-G", "--data-urlencode", &query], curl_options, &[&db.url("/api/v1/sql")]].concat(),
        b"",
    )
}

#[test]
fn results_have_the_requested_format() {
    let db = TestServer::open();
    let lines = "cpu,host=a v=1.5,n=2i,note=\"=1+1\" 1700000000000000001\n\
                 cpu,host=b v=2 1700000000000000002";
    assert_eq!(db.write(lines).status, 204);
    let sql = "SELECT * FROM cpu ORDER BY time";

    let json = get_sql(&db, sql, &[]);
    assert_eq!(json.header("Content-Type"), Some("application/json"));
    assert_eq!(
        json.json()[0].to_string(),
        r#"{"time":"2023-11-14T22:13:20.000000001Z","host":"a","n":2,"note":"=1+1","v":1.5}"#
    );

    let csv = get_sql(&db, sql, &["-H", "Accept: text/csv"]);
    assert_eq!(
        csv.body,
        "time,host,n,note,v\n\
         2023-11-14T22:13:20.000000001Z,a,2,'=1+1,1.5\n\
         2023-11-14T22:13:20.000000002Z,b,,,2\n",
        "a spreadsheet takes nothing for a formula"
    );

    let lines =
        get_sql(&db, "SELECT host FROM cpu ORDER BY host", &["--data-urlencode", "format=jsonl"]);
    assert_eq!(lines.body, "{\"host\":\"a\"}\n{\"host\":\"b\"}\n");

    for (content_type, body) in
        [("application/json", r#"{"query": "SELECT 1 AS one"}"#), ("text/plain", "SELECT 1 AS one")]
    {
        let response = db.post_as("/api/v1/sql", content_type, body);
        assert_eq!(response.body, "[\n{\"one\":1}\n]\n", "{body}");
    }

    // A Python script reads the binary formats.
    let url = db.url("/api/v1/sql");
    assert_eq!(run_script("result_formats.py", &[&url]), "timestamp[ns, tz=UTC] string\n");
}

#[test]
fn errors_are_reported() {
    let db = TestServer::open();
    assert_eq!(db.write("cpu v=1").status, 204);

    for (sql, status, message) in [
        ("SELECT * FROM cup", 400, "did you mean \"cpu\"?"),
        ("SELEC 1", 400, "SQL syntax error at line 1"),
        ("DROP TABLE cpu", 405, "a recording is read-only"),
        ("", 400, "the query is missing"),
    ] {
        let response = get_sql(&db, sql, &[]);
        assert_eq!(response.status, status, "{sql}");
        assert!(response.error().contains(message), "{response:?}");
    }

    let response = get_sql(&db, "SELECT * FROM cpu", &["--data-urlencode", "db=plnt"]);
    assert_eq!((response.status, &*response.error()), (404, "database not found: \"plnt\""));

    let response = get_sql(&db, "SELECT 1", &["--data-urlencode", "format=xml"]);
    assert!(response.error().contains("write json, jsonl, csv, arrow or parquet"), "{response:?}");
}

/// This compares 90 billion pairs, so it outlasts every test.
const ENDLESS: &str = "SELECT count(*) \
                       FROM generate_series(1, 300000) a, generate_series(1, 300000) b \
                       WHERE a.value > b.value";

#[test]
fn a_query_ends_at_its_deadline() {
    let options =
        ServerOptions { max_query_time: Duration::from_millis(300), ..ServerOptions::default() };
    let db = TestServer::with(StoreOptions::default(), options);

    let response = get_sql(&db, ENDLESS, &[]);

    response.assert_error(408, "took too long");
}

#[test]
fn a_query_ends_when_its_client_disconnects() {
    let options = ServerOptions { max_queries: 1, ..ServerOptions::default() };
    let db = TestServer::with(StoreOptions::default(), options);
    let mut client = TcpStream::connect(db.server.address()).unwrap();
    let head = "POST /api/v1/sql HTTP/1.1\r\nHost: x\r\nContent-Type: text/plain";
    write!(client, "{head}\r\nContent-Length: {}\r\n\r\n{ENDLESS}", ENDLESS.len()).unwrap();
    std::thread::sleep(Duration::from_secs(1));

    drop(client);

    // There is one permit: this query waits until the other has ended. That may still be computing.
    assert_eq!(get_sql(&db, "SELECT 1 AS one", &[]).body, "[\n{\"one\":1}\n]\n");
}

#[test]
fn large_results_are_streamed() {
    let db = TestServer::open();
    let url = db.url("/api/v1/sql?format=csv&q=SELECT+value+FROM+generate_series(1,3000000)");

    let curl = Command::new("curl").args(["-s", &url]).stdout(std::process::Stdio::piped()).spawn();
    let mut curl = curl.unwrap();
    let mut csv = String::new();
    curl.stdout.take().unwrap().read_to_string(&mut csv).unwrap();

    assert!(curl.wait().unwrap().success());
    assert_eq!(csv.lines().count(), 3_000_001);
    assert!(csv.ends_with("\n3000000\n"));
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
