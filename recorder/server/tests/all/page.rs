//! The dashboard's files and boards. Its tests in a browser are in `tests/dashboard`.

use tidewire_server::ServerOptions;
use tidewire_store::StoreOptions;

use crate::support::{TestServer, curl};

#[test]
fn its_files_need_no_token_are_small_and_run_nothing_of_others() {
    let db = TestServer::open();
    let mut size = 0;
    for (path, kind) in
        [("/", "text/html"), ("/page/app.js", "text/javascript"), ("/page/style.css", "text/css")]
    {
        let response = curl(&["-H", "X-Forwarded-For: 192.0.2.1", &db.url(path)], b"");
        assert_eq!(response.status, 200, "{path}");
        assert!(response.header("content-type").unwrap().starts_with(kind));
        assert!(response.header("content-security-policy").unwrap().contains("script-src 'self';"));
        size += response.body.len();
        let tag = format!("If-None-Match: {}", response.header("etag").unwrap());
        assert_eq!(curl(&["-H", &tag, &db.url(path)], b"").status, 304, "{path}");
    }
    let wrong = db.post("/", "x=1");
    assert_eq!((wrong.status, wrong.header("allow")), (405, Some("GET, HEAD")));
    assert!(size < 1_000_000, "{size}");
    let response = curl(&["-H", "X-Forwarded-For: 192.0.2.1", &db.url("/metrics")], b"");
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
    let all = curl(&[&db.url("/api/v1/boards")], b"").json();
    assert_eq!(all.as_array().unwrap().len(), 2, "{all}");
    assert_eq!(
        (&all[0]["name"], &all[0]["board"]["charts"][0][1]["field"]),
        (&"a".into(), &"system".into())
    );
    assert!(all[1]["error"].as_str().unwrap().contains("did you mean `title`"), "{all}");
    let wrong = db.post("/api/v1/boards", "charts: [{table: cpu}]");
    assert_eq!(wrong.status, 400);
    assert!(wrong.error().starts_with("board.yaml:1:"), "{}", wrong.error());
    // All on one line, as programs write it: it is parsed quickly, and the first errors are reported briefly.
    let line = format!("charts: [{}]", "{table: cpu, feilds: [user]}, ".repeat(8_000));
    let wrong = db.post("/api/v1/boards", &*line);
    assert_eq!(wrong.status, 400);
    assert!(wrong.body.len() < 50_000, "{}", wrong.body.len());
    assert_eq!(db.post("/api/v1/boards", "#".repeat(300_000)).status, 413);
    let none = TestServer::open();
    assert_eq!(curl(&[&none.url("/api/v1/boards")], b"").body, "[]\n");
    assert_eq!(curl(&[&none.url("/api/v1/recording.rrd")], b"").status, 404);
}
