//! The dashboard, in a browser.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tidewire_query::rollup::{Builder, Spec};
use tidewire_server::{Server, ServerOptions};
use tidewire_store::StoreOptions;

use crate::support::{TestServer, curl, program, python};

#[test]
fn people_use_the_page() {
    if program("chromium").is_none() {
        return;
    }
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let axe = here.join("page/node_modules/axe-core/axe.min.js");
    assert!(
        axe.exists(),
        "{} is missing; run deploy/setup.sh test (make test does)",
        axe.display()
    );
    let boards = tempfile::tempdir().unwrap();
    let board = "title: Vibration of all\ncharts: [{table: plant/vibration, fields: x}]\n";
    std::fs::write(boards.path().join("all.yaml"), board).unwrap();
    let options =
        || ServerOptions { boards: Some(boards.path().into()), ..ServerOptions::default() };
    let db = TestServer::with(StoreOptions::default(), options());
    let http = db.server.address();
    let mut lines: String = (0..100)
        .map(|n| format!("plant/vibration,point=pump1 x={} {}\n", n % 8, time(n)))
        .collect();
    lines += &format!(
        "anomaly,point=pump1 topic=\"plant/vibration\",model=\"m\",score=9,threshold=3,start_ns={}i,end_ns={}i,fields=\"x\" {}\n",
        time(40),
        time(50),
        time(50)
    );
    lines += &format!(
        "alert,point=a rule=\"<script>alert(1)</script>\",text=\"“ה”\",start_ns={}i {}\n",
        time(1),
        time(1)
    );
    lines += &format!("<b> quote\"=7 {}\n", time(1));
    assert_eq!(db.write(lines).status, 204);
    db.influxql(r#"CREATE DATABASE "Werk Süd""#);
    let other = format!("Füllstand\\ Tank level=5 {}\n", time(1));
    assert_eq!(db.post("/write?db=Werk%20S%C3%BCd", other).status, 204);
    let hours = Spec { tables: "*".into(), every: Duration::from_secs(3600), keep: None };
    assert!(Builder::new(db.store.clone(), vec![hours]).run_once().unwrap() > 0);

    let mut browser = python("websockets")
        .env("PYTHONPATH", here.join("../../deploy"))
        .arg(here.join("tests/all/page.py"))
        .arg(format!("http://{http}/"))
        .arg(axe)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let TestServer { dir, store, server } = db;
    let mut server = Some(server);
    let mut output = Vec::new();
    for line in BufReader::new(browser.stdout.take().unwrap()).lines().map(Result::unwrap) {
        match &*line {
            "stop" => server.take().unwrap().stop(),
            "start" => {
                let options = ServerOptions { http, ..options() };
                server = Some(Server::start(store.clone(), options).unwrap());
            }
            _ => {}
        }
        output.push(line);
    }
    assert!(browser.wait().unwrap().success());
    assert_eq!(output, ["stop", "start", "done"]);
    drop((server, dir));
}

/// Tenths of a second.
fn time(at: i64) -> i64 {
    1_766_000_000_000_000_000 + at * 100_000_000
}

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
    assert!(size < 500_000, "{size}");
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
