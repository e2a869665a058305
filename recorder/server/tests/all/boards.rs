//! Tests how boards (dashboards in YAML) are saved, deleted and merged between recorders, and how
//! the page that shows them is compressed. Each test has servers of its own in this process.

use std::process::Command;

use serde_json::{Value, json};
use tidewire_server::{SavedBoards, ServerOptions, check_board};
use tidewire_store::StoreOptions;

use crate::support::{TestServer, curl, run};

const BOARD: &str = "# Süd\ntitle: One\ncharts: [{table: cpu, fields: user}]\n";
const MAX_BOARDS: usize = 500;

fn names_and_titles(db: &TestServer) -> Value {
    let boards = db.get("/api/v1/boards").json();
    boards
        .as_array()
        .unwrap()
        .iter()
        .map(|entry| json!([entry["name"], entry["board"]["title"]]))
        .collect()
}

/// Sends bad content to the board at `path`, and a good board under bad names.
fn assert_bad_boards_are_refused(db: &TestServer, path: &str) {
    db.put(path, "titel: x").assert_error(400, "Süd v1.2.yaml:1:1");
    db.put(path, b"\xff").assert_error(400, "UTF-8");
    db.put(path, "#".repeat(300_000)).assert_error(413, "at most");

    for name in ["", "..%2Fx", "%2Fx", "a%5Cb", "..", "a%00", "+", &"a".repeat(201)] {
        let path = format!("/api/v1/boards?name={name}");
        db.put(&path, BOARD).assert_error(400, "name");
        db.delete(&path).assert_error(400, "name");
    }
}

#[test]
fn boards_are_saved_in_a_folder_or_in_the_recording() {
    let folder = tempfile::tempdir().unwrap();
    for boards in [None, Some(folder.path().to_owned())] {
        let options = ServerOptions { boards, ..ServerOptions::default() };
        let db = TestServer::with(StoreOptions::default(), options);
        let path = "/api/v1/boards?name=S%C3%BCd+v1.2";
        let create = || {
            let options = ["-X", "PUT", "-H", "If-None-Match: *", "--data-binary", BOARD];
            curl(&[&options[..], &[&db.url(path)]].concat(), b"")
        };

        assert_eq!(json!([create().json()]), db.get("/api/v1/boards").json());
        create().assert_error(412, "already");

        assert_eq!(db.put(path, BOARD.replace("One", "Two")).status, 200);
        assert_bad_boards_are_refused(&db, path);
        assert_eq!(names_and_titles(&db), json!([["Süd v1.2", "Two"]]));

        assert_eq!(db.delete(path).status, 204);
        db.delete(path).assert_error(404, "no board");
        assert_eq!(names_and_titles(&db), json!([]));
        assert_eq!(create().status, 200);
    }

    let file = folder.path().join("Süd v1.2.yaml");
    assert_eq!((&*std::fs::read_to_string(&file).unwrap(), check_board(&file)), (BOARD, Ok(1)));
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1);
}

#[test]
fn a_file_is_replaced_under_its_own_extension_and_the_folder_has_a_limit() {
    let folder = tempfile::tempdir().unwrap();
    (0..MAX_BOARDS).for_each(|number| {
        std::fs::write(folder.path().join(format!("{number}.yml")), "").unwrap()
    });
    let options = ServerOptions { boards: Some(folder.path().into()), ..ServerOptions::default() };
    let db = TestServer::with(StoreOptions::default(), options);

    db.put("/api/v1/boards?name=new", BOARD).assert_error(409, "delete one");
    assert_eq!(db.put("/api/v1/boards?name=7", BOARD).status, 200);
    assert_eq!(check_board(&folder.path().join("7.yml")), Ok(1));
}

#[test]
fn recorders_merge_their_boards_and_the_later_change_wins() {
    let a = TestServer::open();
    let b = TestServer::open();
    let [boards_of_a, boards_of_b] = [&a, &b].map(|db| SavedBoards::of(db.dir.path()));
    // The last change of `x` is on `b`. The last change of `y` is its deletion on `a`.
    for (db, name, title) in [(&a, "x", "A"), (&b, "x", "B"), (&b, "y", "B"), (&a, "y", "A")] {
        db.put(&format!("/api/v1/boards?name={name}"), BOARD.replace("One", title));
    }
    assert_eq!(a.delete("/api/v1/boards?name=y").status, 204);

    boards_of_a.merge(&boards_of_b.export().unwrap()).unwrap();

    // A merge also replaces a damaged file.
    std::fs::write(b.dir.path().join("boards.json"), "{").unwrap();
    b.get("/api/v1/boards").assert_error(500, "restore it");
    boards_of_b.merge(&boards_of_a.export().unwrap()).unwrap();
    assert_eq!(
        (names_and_titles(&b), boards_of_b.export()),
        (json!([["x", "B"]]), boards_of_a.export())
    );

    // The boards in a recording have a limit on their total size.
    let large = format!("{BOARD}{}", "#".repeat(250_000));
    let saved: Vec<_> =
        (0..20).map(|number| a.put(&format!("/api/v1/boards?name={number}"), &large)).collect();
    saved.last().unwrap().assert_error(409, "4 MiB");
}

#[test]
fn the_page_is_compressed_for_clients_that_accept_it() {
    let db = TestServer::open();
    let url = db.url("/page/app.js");
    let plain = db.get("/page/app.js");

    let unpacked = run(Command::new("curl").args(["-s", "--compressed", &url]), b"");
    assert!(unpacked == plain.body && plain.header("content-encoding").is_none());

    let accepting =
        |encodings: &str| curl(&["-I", "-H", &format!("Accept-Encoding: {encodings}"), &url], b"");
    let packed = accepting("br, gzip");
    assert_eq!(packed.header("content-encoding"), Some("gzip"));
    assert_eq!(packed.header("vary"), Some("accept-encoding"));
    assert_ne!(packed.header("etag"), plain.header("etag"));
    let length: usize = packed.header("content-length").unwrap().parse().unwrap();
    assert!(length < plain.body.len() / 2, "{length}");

    assert_eq!(accepting("gzip;q=0").header("content-encoding"), None);
}
