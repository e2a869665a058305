//! Tests who may use a server: tokens and their scopes, host names, the rate limit, and HTTPS.
//!
//! The server runs in this process. A client counts as remote if it sends a proxy's header.

use std::process::Command;
use std::time::Duration;

use tidewire_server::tokens::{Scope, Tokens};
use tidewire_server::{ServerOptions, TlsFiles};
use tidewire_skip::poll;
use tidewire_store::{StoreOptions, TopicMeta};

use crate::import::{CSV, mcap};
use crate::incidents::IncidentRow;
use crate::support::{HttpResponse, TestServer, curl, run};

/// What a local proxy adds for a remote client.
const REMOTE_HEADER: [&str; 2] = ["-H", "X-Forwarded-For: 192.0.2.7"];

fn get_as_remote(db: &TestServer, curl_options: &[&str], path: &str) -> HttpResponse {
    curl(&[&REMOTE_HEADER, curl_options, &[&db.url(path)]].concat(), b"")
}

/// The patterns of the tables that a token may use.
struct Access<'a> {
    read: &'a [&'a str],
    write: &'a [&'a str],
}

/// Creates a token without admin rights, and returns its secret.
fn add_token(db: &TestServer, name: &str, Access { read, write }: Access<'_>) -> String {
    let to_strings =
        |patterns: &[&str]| patterns.iter().map(|pattern| (*pattern).to_owned()).collect();
    let scope = Scope { read: to_strings(read), write: to_strings(write), admin: false };
    Tokens::of(db.dir.path()).add(name, scope).unwrap()
}

#[test]
fn other_machines_need_a_token() {
    let db = TestServer::open();
    assert_eq!(db.write("cpu v=1 1").status, 204, "this one needs none");

    let refused = get_as_remote(&db, &[], "/query?q=SHOW+MEASUREMENTS");
    refused.assert_error(401, "tidewire token add");
    assert!(refused.header("WWW-Authenticate").unwrap().starts_with("Basic"));
    let health = get_as_remote(&db, &[], "/health");
    assert_eq!((health.status, &health.json()["recording"]), (200, &serde_json::Value::Null));

    let token = add_token(&db, "grafana", Access { read: &["*"], write: &[] });
    let headers = [
        format!("Authorization: Bearer {token}"),
        format!("Authorization: Token {token}"),
        format!("Authorization: Token anybody:{token}"),
    ];
    for header in &headers {
        let response = get_as_remote(&db, &["-H", header], "/query?q=SHOW+MEASUREMENTS");
        assert_eq!(response.status, 200, "{header}");
        assert!(response.body.contains("cpu"));
    }

    let basic =
        get_as_remote(&db, &["-u", &format!("anybody:{token}")], "/query?q=SHOW+MEASUREMENTS");
    assert_eq!(basic.status, 200);
    let parameter = format!("/query?u=anybody&p={token}&q=SHOW+MEASUREMENTS");
    assert_eq!(get_as_remote(&db, &[], &parameter).status, 200);

    assert!(Tokens::of(db.dir.path()).revoke("grafana").unwrap());
    // A token that is sent is checked, also if the client is local.
    let response = curl(&["-H", &headers[0], &db.url("/query?q=SHOW+MEASUREMENTS")], b"");
    response.assert_error(401, "revoked");
    // Programs send a password because they must have one.
    assert_eq!(curl(&["-u", "root:root", &db.url("/ping")], b"").status, 204);
}

#[test]
fn a_token_sees_and_writes_its_tables_alone() {
    let db = TestServer::open();
    assert_eq!(db.write("cpu v=1 1\ndisk v=2 1\nprices v=3 1").status, 204);
    let token = add_token(&db, "plc", Access { read: &["cpu", "d*"], write: &["cpu"] });
    let header = format!("Authorization: Bearer {token}");

    assert_queries_hide_other_tables(&db, &header);
    assert_metrics_hide_other_topics(&db, &header);
    assert_writes_only_to_cpu(&db, &header);
    assert_changes_are_forbidden(&db, &header);
}

fn assert_queries_hide_other_tables(db: &TestServer, header: &str) {
    let run_query = |path: &str, query: &str| {
        let data = format!("q={query}");
        curl(&["-G", "-H", header, "--data-urlencode", &data, &db.url(path)], b"")
    };

    let listed = run_query("/query", "SHOW MEASUREMENTS").body;
    assert!(listed.contains("cpu") && listed.contains("disk") && !listed.contains("prices"));
    assert_eq!(
        run_query("/query", "SELECT * FROM prices").body,
        "{\"results\":[{\"statement_id\":0}]}\n"
    );
    let everything = run_query("/query", "SELECT * FROM /.*/").body;
    assert!(everything.contains("disk") && !everything.contains("prices"), "{everything}");

    let sql = run_query("/api/v1/sql", "SELECT * FROM prices");
    assert_eq!(sql.status, 400);
    assert!(
        sql.error().contains("no topic or table \"prices\"") && sql.error().contains("disk"),
        "{sql:?}"
    );
}

fn assert_metrics_hide_other_topics(db: &TestServer, header: &str) {
    let topic = TopicMeta::raw("secret", "tidewire::line::Row");
    db.store.register_topic(&topic).unwrap();

    let metrics = curl(&["-H", header, &db.url("/metrics")], b"").body;
    assert!(metrics.contains("tidewire_rows") && !metrics.contains("secret"), "{metrics}");
    assert!(db.get("/metrics").body.contains("secret"));
}

fn assert_writes_only_to_cpu(db: &TestServer, header: &str) {
    let write = |lines: &str| {
        curl(&["-H", header, "--data-binary", "@-", &db.url("/write")], lines.as_bytes())
    };
    assert_eq!(write("cpu v=4 2").status, 204);

    let response = write("cpu v=5 3\nprices v=6 3\ndisk v=7 3");
    response.assert_error(403, "2 points were refused");
    let report = response.json();
    assert_eq!((&report["stored"], &report["refused"]), (&1.into(), &2.into()), "{report}");
    assert_eq!(report["measurements"].as_array().map(Vec::len), Some(2), "{report}");
    assert_eq!(db.values("SELECT count(v) FROM cpu"), "[[0,3]]");
    assert_eq!(db.values("SELECT count(v) FROM prices"), "[[0,1]]");
}

fn assert_changes_are_forbidden(db: &TestServer, header: &str) {
    let change = |query: &str| {
        let data = format!("q={query}");
        curl(&["-H", header, "--data-urlencode", &data, &db.url("/query")], b"").status
    };

    assert_eq!(change("DROP MEASUREMENT cpu"), 403);
    assert_eq!(change("ALTER TABLE cpu RENAME TO gpu"), 403);
    assert_eq!(change("UPDATE cpu SET host = 'b'"), 403);
    assert_eq!(change("CREATE DATABASE more"), 403);
    assert_eq!(change("CREATE DATABASE tidewire"), 200, "it is there, and programs ask for it");
}

#[test]
fn the_routes_of_the_dashboard_keep_to_a_token() {
    let db = TestServer::open();
    let incident = IncidentRow::unreviewed("a", 2..3).line_at(1);
    assert_eq!(db.write(incident + "cpu,host=a v=1 1\nsecret,host=hidden v=2 1").status, 204);
    assert_eq!(db.post("/api/v1/import?name=tank.csv", CSV).status, 200);
    let board = "variables: [{name: a, table: secret, tag: host, value: hidden}]
charts: [{table: cpu, fields: v}, {title: hidden, table: secret, fields: v}, {sql: SELECT * FROM secret}]";
    assert_eq!(db.put("/api/v1/boards?name=b", board).status, 200);
    let plc = add_token(&db, "plc", Access { read: &["cpu"], write: &["cpu", "tank"] });
    let operator = add_token(&db, "operator", Access { read: &[], write: &["incident_review"] });

    assert_lists_show_only_cpu(&db, &plc, &operator);
    db.put(&format!("/api/v1/boards?name=b&p={plc}"), board).assert_error(403, "admin");
    db.delete(&format!("/api/v1/boards?name=b&p={plc}")).assert_error(403, "admin");
    assert_only_the_operator_reviews(&db, &plc, &operator);
    assert_imports_keep_to_the_scope(&db, &plc);

    // Each of these routes is counted under its own path.
    let metrics = db.get("/metrics").body;
    assert!(!metrics.contains("path=\"other\""), "{metrics}");
}

fn assert_lists_show_only_cpu(db: &TestServer, plc: &str, operator: &str) {
    for (path, visible) in
        [("schema", "cpu"), ("schema/tags", "cpu"), ("boards", "cpu"), ("incidents", "[]")]
    {
        let body = db.get(&format!("/api/v1/{path}?p={plc}")).body;
        let is_leaked = ["secret", "hidden", "tank", "oven"].iter().any(|name| body.contains(name));
        assert!(body.contains(visible) && !is_leaked, "{path}: {body}");
        db.get(&format!("/api/v1/{path}?p={operator}")).assert_error(403, "only write");
    }
}

fn assert_only_the_operator_reviews(db: &TestServer, plc: &str, operator: &str) {
    let review = |token: &str| {
        db.post(&format!("/api/v1/incidents/review?p={token}"), r#"{"id":"a","verdict":"normal"}"#)
    };

    review(plc).assert_error(403, "--write incident_review");
    let reviewed = review(operator).json()["incident"].take();
    assert_eq!(reviewed, serde_json::json!({"id": "a", "verdict": "normal", "note": ""}));
}

fn assert_imports_keep_to_the_scope(db: &TestServer, plc: &str) {
    let import = |name: &str, content: &[u8]| {
        db.post(&format!("/api/v1/import?name={name}&p={plc}"), content)
    };
    let before = db.get("/api/v1/schema").body;

    import("secret.csv", CSV.as_bytes()).assert_error(403, "\"secret\"");
    import("cpu.lp", b"cpu v=1 1777636800\nsecret w=1 1777636800\n")
        .assert_error(403, "\"secret\"");
    import("cpu.mcap", &mcap()).assert_error(403, "\"rt/arm\"");

    // The token may write `tank` but not read it, so the error must not quote the stored value.
    let conflict = import("tank.csv", CSV.replace("77.25", "0.5").as_bytes());
    assert!(conflict.status == 400 && !conflict.body.contains("77.25"), "{conflict:?}");

    assert_eq!(db.get("/api/v1/schema").body, before);
    assert_eq!(import("cpu.csv", CSV.as_bytes()).status, 200);
}

#[test]
fn names_of_the_internet_may_not_mean_this_machine() {
    let db = TestServer::open();
    let status_for_host =
        |host: &str| curl(&["-H", &format!("Host: {host}"), &db.url("/ping")], b"").status;

    assert_eq!(status_for_host("evil.example:8080"), 403);
    assert_eq!(status_for_host("localhost:8080"), 204);
    assert_eq!(status_for_host("recorder.local"), 204);
}

#[test]
fn an_open_server_admits_all_clients_up_to_the_rate_limit() {
    let options = ServerOptions { open: true, max_rate: 5, ..ServerOptions::default() };
    let db = TestServer::with(StoreOptions::default(), options);

    let statuses: Vec<u16> = (0..12).map(|_| get_as_remote(&db, &[], "/ping").status).collect();

    assert_eq!(statuses[..5], [204; 5]);
    assert!(statuses.contains(&429), "{statuses:?}");
    let refused =
        (0..10).map(|_| get_as_remote(&db, &[], "/ping")).find(|response| response.status == 429);
    assert_eq!(refused.unwrap().header("Retry-After"), Some("1"));
}

/// Writes a self-signed certificate for localhost to `cert.pem`, and its key to `key.pem`.
fn write_certificate(dir: &std::path::Path, name: &str) {
    let mut openssl = Command::new("openssl");
    let subject = format!("/CN={name}");
    openssl.current_dir(dir).args(["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2"]);
    openssl.args(["-keyout", "key.pem", "-out", "cert.pem", "-subj", &subject]);
    run(openssl.args(["-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1"]), b"");
}

#[test]
fn https_takes_a_new_certificate_without_a_restart() {
    let files = tempfile::tempdir().unwrap();
    write_certificate(files.path(), "first");
    let cert = files.path().join("cert.pem");
    let key = files.path().join("key.pem");
    let tls = Some(TlsFiles { certificate: cert.clone(), key: key.clone() });
    let db = TestServer::with(
        StoreOptions::default(),
        ServerOptions { tls, ..ServerOptions::default() },
    );
    let url = format!("https://localhost:{}/ping", db.server.address().port());
    let ping = || curl(&["--http1.1", "--cacert", cert.to_str().unwrap(), &url], b"");

    assert_eq!(ping().status, 204);
    let http_version = run(
        Command::new("curl").args(["-sk", "-o", "/dev/null", "-w", "%{http_version}", &url]),
        b"",
    );
    assert_eq!(http_version, "2", "clients that can speak HTTP/2");
    let plain = db.get("/ping");
    plain.assert_error(400, "write https://");

    write_certificate(files.path(), "second");
    poll(Duration::from_secs(30), Duration::from_millis(100), "the new certificate", || {
        let verified = Command::new("curl").arg("--cacert").arg(&cert).arg(&url).output().unwrap();
        verified.status.success().then_some(())
    });
    assert_eq!(ping().status, 204, "it is known by the new one");

    let swapped = TlsFiles { certificate: key, key: cert };
    assert!(swapped.check().unwrap_err().to_string().contains("no certificate"));
}
