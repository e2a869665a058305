//! Every route and every kind of statement against every token scope: a forbidden request changes
//! nothing.
//!
//! One server has the table `cpu`, to which the narrow tokens are limited, and data that they must
//! not see: the table `secret` with the host `hidden`, and the database `vault` with the table
//! `gold`. A route that is in `/openapi.json` and not in [`requests`] fails the test.

use std::collections::BTreeSet;

use serde_json::Value;
use tidewire_tests::{Server, cli, text, until};

/// The permission that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Needs {
    Nothing,
    Read,
    /// Writes to the table `secret`, or into a new database.
    Write,
    Admin,
}

/// Options of `token add`, and what they allow of [`Needs`].
const SCOPES: [(&[&str], &[Needs]); 6] = [
    (&["--read", "*"], &[Needs::Read]),
    (&["--write", "*"], &[Needs::Write]),
    (&["--read", "*", "--write", "*"], &[Needs::Read, Needs::Write]),
    (&["--read", "cpu"], &[]),
    (&["--write", "cpu"], &[]),
    (&["--read", "cpu", "--write", "cpu"], &[]),
];

const JSON: &str = "content-type: application/json";
const PROTOBUF: &str = "content-type: application/x-protobuf";
/// This header has no effect. It goes with requests that need no content type.
const PLAIN: &str = "accept: */*";
const LINE: &str = "secret,added=tag added_field=1 5";

/// Every kind of statement of InfluxQL.
const STATEMENTS: [(Needs, &str); 19] = [
    (Needs::Read, "SELECT * FROM /.*/"),
    (Needs::Read, "SHOW DATABASES"),
    (Needs::Read, "SHOW MEASUREMENTS"),
    (Needs::Read, "SHOW SERIES"),
    (Needs::Read, "SHOW TAG KEYS"),
    (Needs::Read, "SHOW TAG VALUES WITH KEY = host"),
    (Needs::Read, "SHOW FIELD KEYS"),
    (Needs::Read, "SHOW RETENTION POLICIES"),
    (Needs::Write, "CREATE DATABASE other"),
    (Needs::Admin, "CREATE DATABASE brief WITH DURATION 1h"),
    (Needs::Admin, "ALTER RETENTION POLICY autogen ON tidewire DURATION 1h"),
    (Needs::Admin, "CREATE RETENTION POLICY autogen ON tidewire DURATION 1h REPLICATION 1 DEFAULT"),
    (Needs::Admin, "ALTER RETENTION POLICY autogen ON tidewire DURATION 1h"),
    (Needs::Admin, "DROP RETENTION POLICY autogen ON vault"),
    (Needs::Admin, "DROP DATABASE vault"),
    (Needs::Admin, "DROP MEASUREMENT secret"),
    (Needs::Admin, "DROP SERIES FROM secret"),
    (Needs::Admin, "DELETE FROM secret"),
    (Needs::Admin, "SHOW MEASUREMENTS; DELETE FROM secret"),
];

/// Encodes a length-delimited field (wire type 2) of less than 128 bytes.
fn protobuf_field(number: u8, bytes: &[u8]) -> Vec<u8> {
    [&[number << 3 | 2, bytes.len() as u8], bytes].concat()
}

/// Encodes up to 60 bytes as a Snappy block that is a single literal.
fn snappy_literal(bytes: &[u8]) -> Vec<u8> {
    [&[bytes.len() as u8, (bytes.len() as u8 - 1) << 2], bytes].concat()
}

/// A remote write of Prometheus with one sample of the metric `secret`.
fn remote_write_body() -> Vec<u8> {
    let name = [protobuf_field(1, b"__name__"), protobuf_field(2, b"secret")].concat();
    // Key 9 introduces the value, and key 16 the time: 5 ms.
    let sample = [&[9][..], &1f64.to_le_bytes(), &[16, 5]].concat();
    let series = [protobuf_field(1, &name), protobuf_field(2, &sample)].concat();
    snappy_literal(&protobuf_field(1, &series))
}

/// A remote read of Prometheus that asks for every metric.
fn remote_read_body() -> Vec<u8> {
    // Key 8 introduces the type of the matcher: 2 is a regular expression.
    let matcher =
        [&[8, 2][..], &protobuf_field(2, b"__name__"), &protobuf_field(3, b".+")].concat();
    // Key 16 introduces the end of the time range: 100 ms.
    let query = [&[16, 100][..], &protobuf_field(3, &matcher)].concat();
    snappy_literal(&protobuf_field(1, &query))
}

struct Request {
    needs: Needs,
    /// The method and the path with its parameters.
    line: String,
    header: &'static str,
    body: Vec<u8>,
}

impl Request {
    fn new(needs: Needs, line: &str, header: &'static str, body: &[u8]) -> Self {
        Self { needs, line: line.to_owned(), header, body: body.to_vec() }
    }

    fn send(&self, server: &Server, token: &Token) -> (u16, String) {
        server.call(&self.line, &[&token.header, self.header], &self.body)
    }
}

struct Token {
    header: String,
    allowed: &'static [Needs],
}

/// A request for every route, and every statement in each of the three ways to send it.
fn requests() -> Vec<Request> {
    let remote_write = remote_write_body();
    let remote_read = remote_read_body();
    let point = r#"{"measurement": "secret", "value": 1, "tags": {"added": "tag"}}"#;
    let collectd = r#"[{"values": [1], "dstypes": ["gauge"], "dsnames": ["value"], "time": 1, "host": "a", "plugin": "secret", "type": "t"}]"#;
    let flux = r#"from(bucket: "tidewire") |> range(start: 0)"#;

    let routes: [(Needs, &str, &str, &[u8]); 63] = [
        // Monitoring.
        (Needs::Nothing, "GET /ping", PLAIN, b""),
        (Needs::Nothing, "GET /health", PLAIN, b""),
        (Needs::Read, "GET /metrics", PLAIN, b""),
        // Boards and alerts.
        (Needs::Read, "GET /api/v1/boards", PLAIN, b""),
        (Needs::Read, "POST /api/v1/boards", PLAIN, b"title: a"),
        (Needs::Admin, "PUT /api/v1/boards?name=made", PLAIN, b"charts: []"),
        (Needs::Admin, "DELETE /api/v1/boards?name=kept", PLAIN, b""),
        (Needs::Read, "GET /api/v1/alerts", PLAIN, b""),
        (Needs::Admin, "PUT /api/v1/alerts/rules?name=made", PLAIN, b"query: SELECT 1"),
        (Needs::Admin, "DELETE /api/v1/alerts/rules?name=kept", PLAIN, b""),
        (Needs::Admin, "POST /api/v1/alerts/test", PLAIN, b""),
        (Needs::Admin, "POST /api/v1/alerts/silences", JSON, br#"{"labels": {}, "for": "1h"}"#),
        // This needs the id of a silence: `tests/dashboard/notifications.py` tries it with a real
        // one.
        (Needs::Admin, "DELETE /api/v1/alerts/silences?id=a", PLAIN, b""),
        // Annotations and links.
        (Needs::Read, "GET /api/v1/annotations", PLAIN, b""),
        (Needs::Write, "POST /api/v1/annotations", JSON, br#"{"text": "a", "table": "secret"}"#),
        // These two need the id of an annotation: `annotations.rs` tries them with real ones.
        (Needs::Read, "PUT /api/v1/annotations?id=a", JSON, br#"{"text": "a"}"#),
        (Needs::Read, "DELETE /api/v1/annotations?id=a", PLAIN, b""),
        (Needs::Read, "POST /api/v1/links", JSON, br##"{"fragment": "#/look?table=secret"}"##),
        (Needs::Admin, "GET /api/v1/links", PLAIN, b""),
        (Needs::Admin, "DELETE /api/v1/links?id=a", PLAIN, b""),
        // These need a robot: `fleet.rs` tries them with a real one.
        (Needs::Read, "GET /api/v1/fleet", PLAIN, b""),
        (Needs::Admin, "POST /api/v1/fleet/requests", JSON, br#"{"robot": "a", "from": "1m"}"#),
        (Needs::Admin, "DELETE /api/v1/fleet/requests?id=a", PLAIN, b""),
        // The other pages of the dashboard, and streams.
        (Needs::Read, "GET /api/v1/sql?q=SHOW+DATABASES", PLAIN, b""),
        (Needs::Read, "GET /api/v1/schema", PLAIN, b""),
        (Needs::Read, "GET /api/v1/schema/tags", PLAIN, b""),
        (Needs::Read, "GET /api/v1/graph", PLAIN, b""),
        (Needs::Read, "GET /api/v1/problems", PLAIN, b""),
        (Needs::Read, "GET /api/v1/alerts/spans", PLAIN, b""),
        (Needs::Read, "GET /api/v1/incidents", PLAIN, b""),
        (
            Needs::Write,
            "POST /api/v1/incidents/review",
            JSON,
            br#"{"id": "a", "verdict": "normal"}"#,
        ),
        (
            Needs::Write,
            "POST /api/v1/import?name=a.lp",
            PLAIN,
            b"secret,more=tag new=1 1777636800\n",
        ),
        (Needs::Read, "GET /api/v1/cluster", PLAIN, b""),
        (Needs::Read, "GET /api/v1/recording.rrd", PLAIN, b""),
        (Needs::Read, "GET /api/v1/subscribe?table=*", PLAIN, b""),
        (Needs::Read, "GET /api/v1/foxglove", PLAIN, b""),
        // Queries. The misspelt table must not be answered with a suggestion of `secret`.
        (Needs::Read, "GET /api/v1/sql?q=SHOW+TABLES", PLAIN, b""),
        (Needs::Read, "POST /api/v1/sql", PLAIN, b"SELECT * FROM information_schema.columns"),
        (Needs::Read, "POST /api/v1/sql", PLAIN, b"SELECT * FROM secre"),
        (Needs::Read, "POST /api/v1/prom/read", PROTOBUF, &remote_read),
        (Needs::Read, "POST /api/v2/query", "content-type: application/vnd.flux", flux.as_bytes()),
        (Needs::Read, "POST /api/v2/query", "content-type: application/vnd.flux", b"buckets()"),
        // Writes in every protocol.
        (Needs::Write, "POST /write", PLAIN, LINE.as_bytes()),
        (Needs::Write, "POST /write?db=vault", PLAIN, LINE.as_bytes()),
        (Needs::Write, "POST /api/v2/write?bucket=tidewire", PLAIN, LINE.as_bytes()),
        (Needs::Write, "POST /api/v2/write?bucket=second", PLAIN, b"cpu v=1 1"),
        (Needs::Write, "POST /api/v3/write_lp?db=third", PLAIN, b"cpu v=1 1"),
        (Needs::Write, "POST /ingest", JSON, point.as_bytes()),
        (
            Needs::Write,
            "POST /ingest?measurement=secret",
            "content-type: text/csv",
            b"time,more\n2026-01-01T00:00:00Z,2\n",
        ),
        (Needs::Write, "POST /api/v1/collectd", JSON, collectd.as_bytes()),
        (Needs::Write, "POST /api/v1/prom/write", PROTOBUF, &remote_write),
        // Administration.
        (Needs::Admin, "POST /api/v1/cluster?copies=1&after=1", PLAIN, b""),
        (Needs::Admin, "DELETE /api/v1/cluster?recorder=a", PLAIN, b""),
        (Needs::Admin, "DELETE /api/v1/cluster/groups?name=b", PLAIN, b""),
        (Needs::Admin, "POST /api/v1/cluster/verify", PLAIN, b""),
        (Needs::Admin, "POST /api/v1/restore", PLAIN, b""),
        (Needs::Admin, "GET /api/v1/queries", PLAIN, b""),
        (Needs::Admin, "DELETE /api/v1/queries?id=1", PLAIN, b""),
        // SQL that would change data.
        (Needs::Admin, "POST /api/v1/sql", PLAIN, b"DELETE FROM secret"),
        (Needs::Admin, "POST /api/v1/sql", PLAIN, b"DROP TABLE secret"),
        (Needs::Admin, "POST /api/v1/sql", PLAIN, b"INSERT INTO secret (v) VALUES (1)"),
        (Needs::Admin, "POST /api/v1/sql", PLAIN, b"CREATE TABLE made AS SELECT 1"),
        (Needs::Admin, "POST /api/v1/sql", PLAIN, b"CREATE VIEW made AS SELECT 1"),
    ];
    let mut requests = Vec::from(
        routes.map(|(needs, line, header, body)| Request::new(needs, line, header, body)),
    );

    for (needs, statement) in STATEMENTS {
        let encoded = statement.replace(';', "%3B").replace('=', "%3D").replace(' ', "+");
        for method in ["GET", "POST"] {
            let line = format!("{method} /query?db=tidewire&q={encoded}");
            requests.push(Request::new(needs, &line, PLAIN, b""));
        }
        let body = serde_json::json!({ "query": statement }).to_string();
        requests.push(Request::new(needs, "POST /query", JSON, body.as_bytes()));
    }
    requests
}

/// What a request could change: databases, retention, schemas, series, rows and boards.
fn snapshot(server: &Server) -> String {
    let queries = "SHOW+DATABASES%3BSHOW+RETENTION+POLICIES%3BSHOW+FIELD+KEYS%3BSHOW+TAG+KEYS%3BSHOW+SERIES%3BSELECT+*+FROM+/.*/";
    let contents_of =
        |database| server.call(&format!("GET /query?db={database}&q={queries}"), &[], "").1;
    contents_of("tidewire")
        + &contents_of("vault")
        + &server.sql("SHOW TABLES")
        + &server.call("GET /api/v1/boards", &[], "").1
}

fn store_protected_data(server: &Server) {
    server.write_lines("cpu,host=a v=1 1\nsecret,host=hidden v=2 1");
    assert_eq!(server.call("POST /api/v2/write?bucket=vault", &[], "gold v=1 1").0, 204);
    server.write_lines(
        "incident,id=a,point=hidden ongoing=f,start_ns=1i,end_ns=2i,verdict=\"UNREVIEWED\" 1",
    );
    let board = "charts: [{table: secret, fields: v}]";
    assert_eq!(server.call("PUT /api/v1/boards?name=kept", &[], board).0, 200);
    let rule = "query: SELECT * FROM secret";
    assert_eq!(server.call("PUT /api/v1/alerts/rules?name=kept", &[], rule).0, 204);
}

/// Returns a token that the server does not know, followed by one for each of [`SCOPES`].
fn add_tokens(server: &Server, dir: &tempfile::TempDir) -> Vec<Token> {
    let mut tokens =
        vec![Token { header: "authorization: Bearer tw_unknown".to_owned(), allowed: &[] }];
    for (index, (options, allowed)) in SCOPES.into_iter().enumerate() {
        let add = ["token", "add", &format!("t{index}"), "-d", text(dir.path()), "--json"];
        let added = cli(&[&add, options].concat()).succeeds().json();
        let header = format!("authorization: Bearer {}", added["token"].as_str().unwrap());
        until("the token is known", || server.call("GET /metrics", &[&header], "").0 != 401);
        tokens.push(Token { header, allowed });
    }
    tokens
}

/// Asserts that the request leaves the snapshot `before` as it is, and reveals no protected name.
fn assert_harmless(server: &Server, request: &Request, token: &Token, before: &str) {
    let (status, response) = request.send(server, token);

    let sent = format!("{} {}", request.line, String::from_utf8_lossy(&request.body));
    let case = format!("{sent} with {:?}: {status} {response}", token.allowed);
    assert_eq!(snapshot(server), before, "{case}");
    let is_refused = status >= 400 || response.contains("\"error\"");
    assert!(is_refused || matches!(request.needs, Needs::Nothing | Needs::Read), "{case}");
    if !token.allowed.contains(&Needs::Read) {
        let is_leaked = |name: &&str| response.contains(name) && !sent.contains(name);
        assert_eq!(
            ["secret", "hidden", "vault", "gold"].into_iter().find(is_leaked),
            None,
            "{case}"
        );
    }
}

fn assert_every_route_is_tried(server: &Server, requests: &[Request]) {
    let described: Value =
        serde_json::from_str(&server.call("GET /openapi.json", &[], "").1).unwrap();
    let tried: BTreeSet<&str> =
        requests.iter().filter_map(|request| request.line.split('?').next()).collect();
    for (path, methods) in described["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys() {
            let route = format!("{} {path}", method.to_uppercase());
            assert!(tried.contains(&*route), "add {route} to this test");
        }
    }
}

#[test]
fn requests_outside_a_token_scope_change_and_reveal_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve(dir.path());
    store_protected_data(&server);
    let tokens = add_tokens(&server, &dir);
    let requests = requests();
    let before = snapshot(&server);
    assert!(before.contains("hidden") && before.contains("gold"), "{before}");

    for token in &tokens {
        for request in &requests {
            let is_allowed_write =
                request.needs == Needs::Write && token.allowed.contains(&Needs::Write);
            if !is_allowed_write {
                assert_harmless(&server, request, token, &before);
            }
        }
    }

    // The write requests are valid: they succeed with a token that may write.
    let write_token = tokens.iter().find(|token| token.allowed == [Needs::Write]).unwrap();
    for request in requests.iter().filter(|request| request.needs == Needs::Write) {
        let (status, response) = request.send(&server, write_token);
        let is_accepted = status < 300 && !response.contains("\"error\"");
        let line = &request.line;
        assert!(is_accepted || line.starts_with("GET"), "{line}: {status} {response}");
    }
    assert_ne!(snapshot(&server), before);

    assert_every_route_is_tried(&server, &requests);
}
