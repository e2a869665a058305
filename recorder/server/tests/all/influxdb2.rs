//! Tests a server with the requests of InfluxDB 2 clients, which write line protocol and query in
//! Flux.

use std::time::Duration;

use tidewire_query::rollup::{Builder, Spec};

use crate::support::{HttpResponse, TestServer, curl, run_script};

/// Sends a query as plain text.
fn flux(db: &TestServer, query: &str) -> HttpResponse {
    db.post_as("/api/v2/query", "application/vnd.flux", query)
}

/// Sends a query in JSON, as Grafana's data source does in its Flux mode.
fn grafana_flux(db: &TestServer, text: &str, curl_options: &[&str]) -> HttpResponse {
    let dialect = serde_json::json!({
        "annotations": ["datatype", "group", "default"], "delimiter": ",", "header": true,
    });
    let body = serde_json::json!({"query": text, "type": "flux", "dialect": dialect});
    let url = db.url("/api/v2/query?org=o");
    let json = ["-H", "Content-Type: application/json", "--data-binary", "@-", &url];
    curl(&[curl_options, &json].concat(), body.to_string().as_bytes())
}

#[track_caller]
fn assert_note(response: &HttpResponse, expected: &str) {
    let notes = response.header("tidewire-notes");
    assert!(notes.is_some_and(|notes| notes.contains(expected)), "{response:?}");
}

#[test]
fn the_python_client_reads_what_it_wrote() {
    for packing in ["plain", "gzip"] {
        let db = TestServer::open();
        let port = db.server.address().port().to_string();

        let response = run_script("influxdb_v2.py", &[&port, packing]);
        assert!(response.starts_with("done"), "{response}");
    }
}

#[test]
fn a_dashboard() {
    let db = TestServer::open();
    let lines: String = (0..60_000)
        .map(|second| {
            format!("m,host={} value={second} {}\n", ["a", "b"][second % 2], 1_777_636_800 + second)
        })
        .collect();
    assert_eq!(db.post("/api/v2/write?org=o&bucket=plant&precision=s", lines).status, 204);
    let range =
        "from(bucket: \"plant\") |> range(start: 2026-05-01T12:00:00Z, stop: 2026-05-02T12:00:00Z)";
    let panel = format!(
        "{range} |> filter(fn: (r) => r[\"_measurement\"] == \"m\") \
         |> filter(fn: (r) => r[\"host\"] == \"a\")
         |> aggregateWindow(every: 1h, fn: max, createEmpty: false) |> yield(name: \"max\")"
    );

    let response = grafana_flux(&db, &panel, &[]);
    assert_eq!(
        (response.status, response.header("Content-Type")),
        (200, Some("text/csv; charset=utf-8"))
    );
    assert!(response.body.contains("\r\n#default,max,,,,,,,,\r\n"), "{}", response.body);
    // Host `a` has the even seconds, so its maximum in the first hour is 3598.
    assert!(
        response.body.contains(",2026-05-01T13:00:00Z,3598,value,m,a\r\n"),
        "{}",
        response.body
    );

    // A large result is streamed, compressed or not.
    let plain = grafana_flux(&db, range, &[]);
    assert_eq!(plain.body.matches(",value,m,").count(), 60_000);
    assert_eq!(plain.header("Transfer-Encoding"), Some("chunked"));
    let packed = grafana_flux(&db, range, &["--compressed"]);
    assert_eq!(packed.header("Content-Encoding"), Some("gzip"));
    assert_eq!(packed.body, plain.body);

    // A short result is not compressed.
    let short = grafana_flux(&db, &format!("{range} |> last()"), &["--compressed"]);
    assert_eq!((short.status, short.header("Content-Encoding")), (200, None));
}

#[test]
fn a_text_alone() {
    let db = TestServer::open();
    assert_eq!(db.write("pump,site=oslo flow=1.5 1777636800000000000").status, 204);

    let response = flux(
        &db,
        "from(bucket: \"tidewire/autogen\") |> range(start: 0) |> first() \
         |> keep(columns: [\"site\", \"_value\"])",
    );
    assert_eq!(response.body, ",result,table,_value,site\r\n,_result,0,1.5,oslo\r\n\r\n");

    let response = flux(&db, "from(bucket: \"tidewire\") |> range(start: 0) |> first(");
    assert_eq!(response.status, 400);
    assert_eq!(response.json()["code"], "invalid");
    let message = response.json()["message"].to_string();
    assert!(message.contains("line 1, column 54: expected a name, found the end"), "{message}");
}

#[test]
fn a_result_of_flux_or_of_a_subquery_over_expired_rows_has_a_note() {
    let db = TestServer::open();
    assert_eq!(db.write("m v=1 1\nm v=3 2").status, 204);
    let minutes = Spec { tables: "m".into(), every: Duration::from_secs(60), keep: None };
    let mut builder = Builder::new(db.store.clone(), vec![minutes]);
    assert_eq!([builder.run_once().unwrap(), builder.run_once().unwrap()], [1, 0]);
    let aggregate = |function: &str| {
        let query = format!(
            "from(bucket: \"tidewire\") |> range(start: 0) \
             |> filter(fn: (r) => r._measurement == \"m\") |> {function}()"
        );
        flux(&db, &query)
    };
    assert_eq!(aggregate("median").header("tidewire-notes"), None);
    assert_eq!(aggregate("stddev").header("tidewire-notes"), None);

    // Deleting from the raw policy alone leaves the rollup, as expiry does.
    db.influxql(r#"DELETE FROM "autogen"."m""#);

    assert_note(&aggregate("stddev"), "cannot answer");
    let outer = db.influxql("SELECT sum(v) FROM (SELECT v FROM m)");
    assert!(format!("{outer:?}").contains("cannot answer"), "{outer:?}");
    assert_note(&aggregate("median"), "come from a rollup");
}
