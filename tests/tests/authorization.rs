//! Every route and every kind of statement against every token scope: a forbidden request changes nothing.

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

/// A field of Protobuf with a length.
fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    [&[number << 3 | 2, bytes.len() as u8], bytes].concat()
}

/// One literal of Snappy.
fn snappy(bytes: &[u8]) -> Vec<u8> {
    [&[bytes.len() as u8, (bytes.len() as u8 - 1) << 2], bytes].concat()
}

fn requests() -> Vec<(Needs, String, &'static str, Vec<u8>)> {
    let name = [field(1, b"__name__"), field(2, b"secret")].concat();
    let sample = [&[9][..], &1f64.to_le_bytes(), &[16, 5]].concat();
    let remote_write = snappy(&field(1, &[field(1, &name), field(2, &sample)].concat()));
    let matcher = [&[8, 2][..], &field(2, b"__name__"), &field(3, b".+")].concat();
    let remote_read = snappy(&field(1, &[&[16, 100][..], &field(3, &matcher)].concat()));
    let point = r#"{"measurement": "secret", "value": 1, "tags": {"added": "tag"}}"#;
    let collectd = r#"[{"values": [1], "dstypes": ["gauge"], "dsnames": ["value"], "time": 1, "host": "a", "plugin": "secret", "type": "t"}]"#;
    let flux = r#"from(bucket: "tidewire") |> range(start: 0)"#;
    let (plain, protobuf) = ("accept: */*", "content-type: application/x-protobuf");
    let routes: [(Needs, &str, &str, &[u8]); 58] = [
        (Needs::Nothing, "GET /ping", plain, b""),
        (Needs::Nothing, "GET /health", plain, b""),
        (Needs::Read, "GET /metrics", plain, b""),
        (Needs::Read, "GET /api/v1/boards", plain, b""),
        (Needs::Read, "POST /api/v1/boards", plain, b"title: a"),
        (Needs::Admin, "PUT /api/v1/boards?name=made", plain, b"charts: []"),
        (Needs::Admin, "DELETE /api/v1/boards?name=kept", plain, b""),
        (Needs::Read, "GET /api/v1/alerts", plain, b""),
        (Needs::Admin, "PUT /api/v1/alerts/rules?name=made", plain, b"query: SELECT 1"),
        (Needs::Admin, "DELETE /api/v1/alerts/rules?name=kept", plain, b""),
        (Needs::Admin, "POST /api/v1/alerts/test", plain, b""),
        (Needs::Write, "POST /api/v1/alerts/silences", JSON, br#"{"labels": {}, "for": "1h"}"#),
        // This needs the id of a silence: `tests/dashboard/notifications.py` tries it with a real one.
        (Needs::Admin, "DELETE /api/v1/alerts/silences?id=a", plain, b""),
        (Needs::Read, "GET /api/v1/annotations", plain, b""),
        (Needs::Write, "POST /api/v1/annotations", JSON, br#"{"text": "a", "table": "secret"}"#),
        // These two need the id of an annotation: `annotations.rs` tries them with real ones.
        (Needs::Read, "PUT /api/v1/annotations?id=a", JSON, br#"{"text": "a"}"#),
        (Needs::Read, "DELETE /api/v1/annotations?id=a", plain, b""),
        (Needs::Read, "POST /api/v1/links", JSON, br##"{"fragment": "#/look?table=secret"}"##),
        (Needs::Admin, "GET /api/v1/links", plain, b""),
        (Needs::Admin, "DELETE /api/v1/links?id=a", plain, b""),
        (Needs::Read, "GET /api/v1/sql?q=SHOW+DATABASES", plain, b""),
        (Needs::Read, "GET /api/v1/schema", plain, b""),
        (Needs::Read, "GET /api/v1/schema/tags", plain, b""),
        (Needs::Read, "GET /api/v1/graph", plain, b""),
        (Needs::Read, "GET /api/v1/incidents", plain, b""),
        (
            Needs::Write,
            "POST /api/v1/incidents/review",
            JSON,
            br#"{"id": "a", "verdict": "normal"}"#,
        ),
        (
            Needs::Write,
            "POST /api/v1/import?name=a.lp",
            plain,
            b"secret,more=tag new=1 1777636800\n",
        ),
        (Needs::Read, "GET /api/v1/cluster", plain, b""),
        (Needs::Read, "GET /api/v1/recording.rrd", plain, b""),
        (Needs::Read, "GET /api/v1/subscribe?table=*", plain, b""),
        (Needs::Read, "GET /api/v1/foxglove", plain, b""),
        (Needs::Read, "GET /api/v1/sql?q=SHOW+TABLES", plain, b""),
        (Needs::Read, "POST /api/v1/sql", plain, b"SELECT * FROM information_schema.columns"),
        (Needs::Read, "POST /api/v1/sql", plain, b"SELECT * FROM secre"),
        (Needs::Read, "POST /api/v1/prom/read", protobuf, &remote_read),
        (Needs::Read, "POST /api/v2/query", "content-type: application/vnd.flux", flux.as_bytes()),
        (Needs::Read, "POST /api/v2/query", "content-type: application/vnd.flux", b"buckets()"),
        (Needs::Write, "POST /write", plain, LINE.as_bytes()),
        (Needs::Write, "POST /write?db=vault", plain, LINE.as_bytes()),
        (Needs::Write, "POST /api/v2/write?bucket=tidewire", plain, LINE.as_bytes()),
        (Needs::Write, "POST /api/v2/write?bucket=second", plain, b"cpu v=1 1"),
        (Needs::Write, "POST /api/v3/write_lp?db=third", plain, b"cpu v=1 1"),
        (Needs::Write, "POST /ingest", JSON, point.as_bytes()),
        (
            Needs::Write,
            "POST /ingest?measurement=secret",
            "content-type: text/csv",
            b"time,more\n2026-01-01T00:00:00Z,2\n",
        ),
        (Needs::Write, "POST /api/v1/collectd", JSON, collectd.as_bytes()),
        (Needs::Write, "POST /api/v1/prom/write", protobuf, &remote_write),
        (Needs::Admin, "POST /api/v1/cluster?copies=1&after=1", plain, b""),
        (Needs::Admin, "DELETE /api/v1/cluster?recorder=a", plain, b""),
        (Needs::Admin, "DELETE /api/v1/cluster/groups?name=b", plain, b""),
        (Needs::Admin, "POST /api/v1/cluster/verify", plain, b""),
        (Needs::Admin, "POST /api/v1/restore", plain, b""),
        (Needs::Admin, "GET /api/v1/queries", plain, b""),
        (Needs::Admin, "DELETE /api/v1/queries?id=1", plain, b""),
        (Needs::Admin, "POST /api/v1/sql", plain, b"DELETE FROM secret"),
        (Needs::Admin, "POST /api/v1/sql", plain, b"DROP TABLE secret"),
        (Needs::Admin, "POST /api/v1/sql", plain, b"INSERT INTO secret (v) VALUES (1)"),
        (Needs::Admin, "POST /api/v1/sql", plain, b"CREATE TABLE made AS SELECT 1"),
        (Needs::Admin, "POST /api/v1/sql", plain, b"CREATE VIEW made AS SELECT 1"),
    ];
    let mut all: Vec<_> = routes
        .map(|(needs, request, header, body)| (needs, request.to_owned(), header, body.to_vec()))
        .into();
    for (needs, statement) in STATEMENTS {
        let encoded = statement.replace(';', "%3B").replace('=', "%3D").replace(' ', "+");
        for method in ["GET", "POST"] {
            all.push((
                needs,
                format!("{method} /query?db=tidewire&q={encoded}"),
                plain,
                Vec::new(),
            ));
        }
        let body = serde_json::json!({ "query": statement }).to_string();
        all.push((needs, "POST /query".to_owned(), JSON, body.into_bytes()));
    }
    all
}

/// Databases, retention, schemas, series, rows and boards.
fn state(server: &Server) -> String {
    let queries = "SHOW+DATABASES%3BSHOW+RETENTION+POLICIES%3BSHOW+FIELD+KEYS%3BSHOW+TAG+KEYS%3BSHOW+SERIES%3BSELECT+*+FROM+/.*/";
    let of = |database| server.call(&format!("GET /query?db={database}&q={queries}"), &[], "").1;
    of("tidewire")
        + &of("vault")
        + &server.sql("SHOW TABLES")
        + &server.call("GET /api/v1/boards", &[], "").1
}

#[test]
fn requests_outside_a_token_scope_change_and_reveal_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::serve(dir.path());
    server.write_lines("cpu,host=a v=1 1\nsecret,host=hidden v=2 1");
    assert_eq!(server.call("POST /api/v2/write?bucket=vault", &[], "gold v=1 1").0, 204);
    server.write_lines(
        "incident,id=a,point=hidden ongoing=f,start_ns=1i,end_ns=2i,verdict=\"UNREVIEWED\" 1",
    );
    let board = "charts: [{table: secret, fields: v}]";
    assert_eq!(server.call("PUT /api/v1/boards?name=kept", &[], board).0, 200);
    let rule = "query: SELECT * FROM secret";
    assert_eq!(server.call("PUT /api/v1/alerts/rules?name=kept", &[], rule).0, 204);
    let mut tokens = vec![("authorization: Bearer tw_unknown".to_owned(), &[][..])];
    for (at, (options, allowed)) in SCOPES.into_iter().enumerate() {
        let add = ["token", "add", &format!("t{at}"), "-d", text(dir.path()), "--json"];
        let added = cli(&[&add, options].concat()).succeeds().json();
        let header = format!("authorization: Bearer {}", added["token"].as_str().unwrap());
        until("the token is known", || server.call("GET /metrics", &[&header], "").0 != 401);
        tokens.push((header, allowed));
    }

    let (requests, before) = (requests(), state(&server));
    assert!(before.contains("hidden") && before.contains("gold"), "{before}");
    for (token, allowed) in &tokens {
        for (needs, request, header, body) in &requests {
            if *needs == Needs::Write && allowed.contains(needs) {
                continue;
            }
            let (status, response) = server.call(request, &[token, header], body);
            let case = format!(
                "{request} {} with {allowed:?}: {status} {response}",
                String::from_utf8_lossy(body)
            );
            assert_eq!(state(&server), before, "{case}");
            let is_refused = status >= 400 || response.contains("\"error\"");
            assert!(is_refused || matches!(needs, Needs::Nothing | Needs::Read), "{case}");
            if !allowed.contains(&Needs::Read) {
                let sent = format!("{request} {}", String::from_utf8_lossy(body));
                let is_leaked = |name: &&str| response.contains(name) && !sent.contains(name);
                assert_eq!(
                    ["secret", "hidden", "vault", "gold"].into_iter().find(is_leaked),
                    None,
                    "{case}"
                );
            }
        }
    }
    // The write requests are valid: they succeed with a token that may write.
    for (_, request, header, body) in requests.iter().filter(|it| it.0 == Needs::Write) {
        let (status, response) = server.call(request, &[&tokens[2].0, header], body);
        let is_accepted = status < 300 && !response.contains("\"error\"");
        assert!(is_accepted || request.starts_with("GET"), "{request}: {status} {response}");
    }
    assert_ne!(state(&server), before);

    let described: Value =
        serde_json::from_str(&server.call("GET /openapi.json", &[], "").1).unwrap();
    let tried: BTreeSet<&str> = requests.iter().filter_map(|it| it.1.split('?').next()).collect();
    for (path, methods) in described["paths"].as_object().unwrap() {
        for method in methods.as_object().unwrap().keys() {
            let route = format!("{} {path}", method.to_uppercase());
            assert!(tried.contains(&*route), "add {route} to this test");
        }
    }
}
