//! Tests how a server delivers the dashboard's files, and reads its boards (dashboards in YAML).
//! The tests in a browser are in `tests/dashboard`.

use tidewire_server::ServerOptions;
use tidewire_store::StoreOptions;

use crate::support::{TestServer, curl};

/// With this header of a proxy, a client counts as remote.
const REMOTE_HEADER: &str = "X-Forwarded-For: 192.0.2.1";

#[test]
fn its_files_need_no_token_are_small_and_run_nothing_of_others() {
    let db = TestServer::open();

    let mut size = 0;
    for (path, content_type) in
        [("/", "text/html"), ("/page/app.js", "text/javascript"), ("/page/style.css", "text/css")]
    {
        let response = curl(&["-H", REMOTE_HEADER, &db.url(path)], b"");
        assert_eq!(response.status, 200, "{path}");
        assert!(response.header("content-type").unwrap().starts_with(content_type));
        assert!(response.header("content-security-policy").unwrap().contains("script-src 'self';"));
        size += response.body.len();

        let if_changed = format!("If-None-Match: {}", response.header("etag").unwrap());
        assert_eq!(curl(&["-H", &if_changed, &db.url(path)], b"").status, 304, "{path}");
    }

    let refused = db.post("/", "x=1");
    assert_eq!((refused.status, refused.header("allow")), (405, Some("GET, HEAD")));
    assert!(size < 1_000_000, "{size}");

    // The same client does need a token for data.
    let response = curl(&["-H", REMOTE_HEADER, &db.url("/metrics")], b"");
    assert_eq!(response.status, 401);
}

#[test]
fn boards_are_read_and_their_errors_reported() {
    let boards = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(boards.path().join(name), text).unwrap();
    write("b.yaml", "titel: x\n");
    write("a.yml", "charts: [{table: cpu, fields: [user, system]}]\n");
    write("notes.txt", "no board");
    let options = ServerOptions { boards: Some(boards.path().into()), ..ServerOptions::default() };
    let db = TestServer::with(StoreOptions::default(), options);

    let listed = db.get("/api/v1/boards").json();
    assert_eq!(listed.as_array().unwrap().len(), 2, "{listed}");
    assert_eq!(
        (&listed[0]["name"], &listed[0]["board"]["charts"][0][1]["field"]),
        (&"a".into(), &"system".into())
    );
    assert!(listed[1]["error"].as_str().unwrap().contains("did you mean `title`"), "{listed}");

    assert_posted_boards_are_checked(&db);

    let without_boards = TestServer::open();
    assert_eq!(without_boards.get("/api/v1/boards").body, "[]\n");
    assert_eq!(without_boards.get("/api/v1/recording.rrd").status, 404);
}

fn assert_posted_boards_are_checked(db: &TestServer) {
    let refused = db.post("/api/v1/boards", "charts: [{table: cpu}]");
    assert_eq!(refused.status, 400);
    assert!(refused.error().starts_with("board.yaml:1:"), "{}", refused.error());

    // All on one line, as programs write it: it is parsed quickly, and the first errors are
    // reported briefly.
    let line = format!("charts: [{}]", "{table: cpu, feilds: [user]}, ".repeat(8_000));
    let refused = db.post("/api/v1/boards", &*line);
    assert_eq!(refused.status, 400);
    assert!(refused.body.len() < 50_000, "{}", refused.body.len());

    assert_eq!(db.post("/api/v1/boards", "#".repeat(300_000)).status, 413);
}
