//! Tests writes over HTTP, mostly of line protocol: what is stored, what is refused, and what the
//! status and the notes say. `db.values` returns the rows of a query, each with its time first.

use std::io::Write;
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use flate2::{Compression, write::GzEncoder};
use tidewire_query::rollup::{BackgroundBuilder, Builder, Spec};
use tidewire_server::ServerOptions;
use tidewire_store::{Store, StoreOptions};

use crate::support::{HttpResponse, TestServer, curl};

const GZIP: &str = "Content-Encoding: gzip";
const CHUNKED: &str = "Transfer-Encoding: chunked";

fn write_with_header(db: &TestServer, header: &str, body: &[u8]) -> HttpResponse {
    curl(&["--header", header, "--data-binary", "@-", &db.url("/write")], body)
}

fn compress(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn valid_points_are_stored_and_the_others_reported() {
    let db = TestServer::open();

    let response = db.write("t v=1i 1\nt v=2.5 2\nt,x v=3i 3\nt v=4i 4\n");
    assert_eq!(response.status, 400);
    assert_eq!(
        response.error(),
        "partial write: field type conflict: line 2: input field \"v\" on measurement \"t\" \
         is type float, already exists as type integer\n\
         unable to parse 't,x v=3i 3': line 3, column 4: expected `=` and the tag's value \
         dropped=2"
    );
    assert_eq!(db.values("SELECT v FROM t"), "[[1,1],[4,4]]");

    let response = db.write("t\n");
    assert!(
        response.error().starts_with("unable to parse 't'"),
        "nothing was written: {response:?}"
    );
}

#[test]
fn a_field_may_change_its_type_by_another_way_in() {
    let db = TestServer::open();
    assert_eq!(db.write("t value=1 1\n").status, 204);

    let response = db.write("t value=\"warm\" 2\n");
    response.assert_error(400, "field type conflict");

    assert_eq!(db.post("/ingest", r#"{"measurement": "t", "value": "warm"}"#).status, 204);
    let keys = r#"[["value","float"],["value_string","string"]]"#;
    assert_eq!(db.values("SHOW FIELD KEYS"), keys);
}

#[test]
fn the_name_of_the_time_is_refused_by_itself() {
    let db = TestServer::open();

    let response = db.write("t v=1 1\nt,time=noon v=2 2\nt v=3,time=5i 3\n");
    assert_eq!(response.status, 400);
    let report = response.error();
    assert!(
        report.starts_with("partial write: invalid tag key: line 2: input tag \"time\""),
        "{report}"
    );
    assert!(report.ends_with("dropped=2"), "{report}");

    let response =
        db.post("/ingest", r#"{"measurement": "t", "value": 1, "tags": {"time": "noon"}}"#);
    response.assert_error(400, "`tags.time`");

    assert_eq!(
        db.influxql("SELECT * FROM t"),
        r#"{"statement_id":0,"series":[{"name":"t","columns":["time","v"],"values":[[1,1]]}]}"#
    );
}

#[test]
fn bodies_come_in_many_ways() {
    let db = TestServer::open();

    assert_eq!(db.write("t v=1 1\r\nt v=2 2\r\n").status, 204);
    let compressed = compress(b"t v=3 3\nt v=4 4");
    assert_eq!(write_with_header(&db, GZIP, &compressed).status, 204);
    assert_eq!(write_with_header(&db, CHUNKED, b"t v=5 5\n").status, 204);
    assert_eq!(db.values("SELECT v FROM t"), "[[1,1],[2,2],[3,3],[4,4],[5,5]]");

    let broken = write_with_header(&db, GZIP, b"t v=6 6");
    broken.assert_error(400, "cannot be decompressed");
    let other = write_with_header(&db, "Content-Encoding: br", b"x");
    assert_eq!(other.status, 415);
}

#[test]
fn a_large_body_is_cut_anywhere_and_stays_whole() {
    let db = TestServer::open();
    // The server must not cut the body at a line break within a string.
    let note = "a note\nof \\\"two\\\" lines ".repeat(50);
    let lines: String = (0..20_000)
        .map(|number| match number % 100 {
            0 => format!("log,host=h{} text=\"{note}{number}\",n={number}i {number}\n", number % 7),
            _ => format!("log,host=h{} n={number}i {number}\n", number % 7),
        })
        .collect();

    assert_eq!(db.write(&lines).status, 204);

    let totals = "SELECT count(n), sum(n), count(text) FROM log";
    assert_eq!(db.values(totals), "[[0,20000,199990000,200]]");
    let last = db.values("SELECT last(text) FROM log");
    assert!(last.contains("of \\\"two\\\" lines 19900\""), "{last}");
}

#[test]
fn parameters_are_checked() {
    let db = TestServer::open();

    for (parameters, status, message) in [
        // The unit of the timestamps.
        ("precision=us", 204, ""),
        ("precision=µs", 204, ""),
        ("precision=weeks", 400, "write ns, us, ms, s, m or h"),
        // InfluxDB's levels of consistency.
        ("consistency=one", 204, ""),
        ("consistency=most", 400, "write any, one, quorum or all"),
        // The database and the retention policy. Empty names mean the defaults.
        (
            "db=plant",
            404,
            "database not found: \"plant\"; POST /query with q=CREATE DATABASE \"plant\"",
        ),
        (
            "db=tidewire&rp=week",
            404,
            "retention policy not found: \"week\"; \"tidewire\" has: autogen",
        ),
        ("db=&rp=", 204, ""),
    ] {
        let response = db.post(&format!("/write?{parameters}"), "t v=1 5");
        assert_eq!(response.status, status, "{parameters}: {response:?}");
        assert!(
            response.body.contains(&message.replace('"', "\\\"")),
            "{parameters}: {response:?}"
        );
    }

    // The accepted requests wrote at 5 ns and at 5 µs.
    assert_eq!(db.values("SELECT v FROM t"), "[[5,1],[5000,1]]");
}

#[test]
fn points_older_than_their_policy_are_refused() {
    let db = TestServer::open();
    db.influxql("CREATE DATABASE plant WITH DURATION 1d NAME day");

    let response = db.post("/write?db=plant", "t v=1 5\nt v=2\n");

    assert_eq!(response.status, 400);
    assert!(
        response.error().starts_with("partial write: points beyond retention policy"),
        "{response:?}"
    );
    assert!(response.error().ends_with("dropped=1"), "{response:?}");
}

#[test]
fn status_204_means_on_disk() {
    let db = TestServer::open();
    assert_eq!(db.write("t v=1 1\n").status, 204);
    assert_eq!(db.post("/ingest", r#"{"measurement": "t", "value": 2}"#).status, 204);

    let TestServer { dir, store, server } = db;
    server.stop();
    // This leaves the recording as a kill would.
    Arc::try_unwrap(store).unwrap().abandon();

    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    assert_eq!(store.recovery().replayed, 2);
}

#[test]
fn a_full_disk_is_reported_and_nothing_is_lost() {
    let full = StoreOptions { min_free_bytes: u64::MAX, ..StoreOptions::default() };
    let db = TestServer::with(full, ServerOptions::default());

    // The disk is looked at in the background.
    let refused = (0..1000).find_map(|number| {
        let response = db.write(format!("t v=1 {number}"));
        (response.status != 204).then_some(response)
    });

    let refused = refused.expect("it never found out");
    assert_eq!((refused.status, refused.header("Retry-After")), (503, Some("10")));
    assert!(refused.error().contains("the disk is full"), "{refused:?}");
}

#[test]
fn too_much_is_refused() {
    let options = ServerOptions { max_request_bytes: 1000, ..ServerOptions::default() };
    let db = TestServer::with(StoreOptions::default(), options);
    let long = "t v=1 1\n".repeat(200_000);

    let response = db.write(&long);
    response.assert_error(413, "1000 bytes");
    assert_eq!(write_with_header(&db, CHUNKED, long.as_bytes()).status, 413);

    // The limit applies to the decompressed size.
    let compressed = compress(&long.as_bytes()[..100_000]);
    assert!(compressed.len() < 1000);
    assert_eq!(write_with_header(&db, GZIP, &compressed).status, 413);

    assert_eq!(db.influxql("SHOW MEASUREMENTS"), r#"{"statement_id":0}"#);
}

#[test]
fn what_a_stream_brings_has_the_time_at_which_it_comes() {
    let db = TestServer::open();
    let mut stream = TcpStream::connect(db.server.address()).unwrap();
    let head =
        "POST /write?stream=true HTTP/1.1\r\nhost: localhost\r\ntransfer-encoding: chunked\r\n\r\n";
    stream.write_all(head.as_bytes()).unwrap();

    for count in 1..4 {
        // This is one HTTP chunk. Its point would overwrite the last one if it got the same time.
        stream.write_all(b"8\r\ncpu v=1\n\r\n").unwrap();
        let expected = format!("[[0,{count}]]");
        tidewire_skip::until(&format!("point {count} is stored"), || {
            db.influxql("SELECT count(v) FROM cpu").contains(&expected)
        });
    }
    stream.write_all(b"0\r\n\r\n").unwrap();
}

#[test]
fn acknowledged_points_are_stored() {
    let db = TestServer::open();
    let lines: String = (0..5000).map(|number| format!("cpu v={number} {number}\n")).collect();
    let compressed = compress(lines.as_bytes());
    let torn = &compressed[..compressed.len() / 2];

    let response = write_with_header(&db, GZIP, torn);

    // The count in the response agrees with the recording: nothing of a torn body is stored.
    assert_eq!((response.status, &response.json()["stored"]), (400, &0.into()), "{response:?}");
    assert_eq!(db.influxql("SHOW MEASUREMENTS"), r#"{"statement_id":0}"#);
}

#[test]
fn wrong_formats_and_parameters_are_reported() {
    let db = TestServer::open();
    let csv = "time,site,flow\n1,oslo,2.5\n";

    let response = db.post("/ingest?format=csv&measurement=pump&tag=site", csv);
    response.assert_error(400, "did you mean tags?");

    let response = db.post("/ingest?format=csv&measurement=pump&tags=site,flow", csv);
    response.assert_error(400, "no column is left");

    let response = curl(&["-d", "@-", &db.url("/ingest")], b"pump flow=1");
    response.assert_error(400, "?format=csv, lines");
}

#[test]
fn influxdb_3_writes_infer_the_unit_of_timestamps() {
    let db = TestServer::open();
    let lines = "cpu v=1 1777636800\n\
                 cpu v=2 1777636801000\n\
                 cpu v=3 1777636802000000\n\
                 cpu v=4 1777636803000000000";

    for path in ["/api/v3/write_lp", "/api/v3/write_lp?precision=auto"] {
        assert_eq!(db.post(path, lines).status, 204);
        let times = [0, 1, 2, 3]
            .map(|offset| format!("[{}000000000,{}]", 1_777_636_800 + offset, offset + 1));
        assert_eq!(db.values("SELECT v FROM cpu"), format!("[{}]", times.join(",")));
    }
}

#[test]
fn a_guess_about_csv_is_in_the_notes() {
    let db = TestServer::open();

    let response = db.post("/ingest?format=csv&measurement=pump", "time,v\n01.02.2026 10:00,1\n");

    let notes = response.header("tidewire-notes").unwrap();
    assert!(notes.contains("day first") && notes.contains("UTC"), "{notes}");
}

#[test]
fn times_that_look_like_another_precision_get_a_warning() {
    let db = TestServer::open();
    let now = tidewire_store::store::now_ns() / 1_000_000_000;

    // `now` is in seconds, and the zeros turn it into a finer unit.
    for (path, zeros, likely) in [
        ("/write", "", "precision=s"),
        ("/write?precision=ms", "", "precision=s"),
        ("/api/v2/write", "000", "precision=ms"),
        ("/api/v3/write_lp?precision=nanosecond", "000000", "precision=us"),
        ("/ingest?format=lines&stream=true", "", "precision=s"),
    ] {
        let response = db.post(path, format!("t v=1\nt v=2 5\nt v=3 {now}{zeros}\n"));
        assert_eq!(response.status, 204);
        assert!(response.header("tidewire-notes").unwrap().ends_with(likely), "{}", response.head);
    }

    // With the right or an inferred precision, there is no warning.
    for path in ["/write?precision=s", "/api/v3/write_lp"] {
        assert_eq!(db.post(path, format!("t v=2 5\nt v=3 {now}")).header("tidewire-notes"), None);
    }

    // A point that the wrong unit puts beyond the retention gets the warning with its error.
    db.influxql("CREATE DATABASE week WITH DURATION 7d");
    let expired = db.post("/write?db=week", format!("t v=1 {now}"));
    assert!(expired.json()["warning"].as_str().unwrap().ends_with("precision=s"));
    assert!(db.get("/metrics").body.contains("tidewire_writes_suspect_precision_total 6"));
}

#[test]
fn a_row_for_an_expired_window_gets_a_note() {
    let db = TestServer::open();
    assert_eq!(db.write("tank level=1 10\ntank level=3 30").status, 204);
    let spec = Spec { tables: "tank".into(), every: Duration::from_secs(60), keep: None };
    Builder::new(db.store.clone(), vec![spec.clone()]).run_once().unwrap();
    // The deletion waits until the rollups have caught up with the journal.
    let _builder = BackgroundBuilder::start(db.store.clone(), vec![spec]).unwrap();
    db.influxql(r#"DELETE FROM "autogen"."tank" WHERE time < 1000"#);

    let late = db.write("tank level=2 30\ntank level=4");
    assert!(
        late.header("tidewire-notes").is_some_and(|notes| notes.contains("1 of the rows")),
        "{late:?}"
    );
    assert_eq!(db.write("tank level=5").header("tidewire-notes"), None);
}
