//! InfluxDB 2 clients, which write line protocol and query in Flux.

use crate::support::{TestServer, curl, run_script};

#[test]
fn the_python_client_reads_what_it_wrote() {
    for packing in ["plain", "gzip"] {
        let db = TestServer::open();
        let port = db.server.address().port().to_string();
        let response = run_script("influxdb_v2.py", &[&port, packing]);
        assert!(response.starts_with("done"), "{response}");
    }
}

/// As Grafana's data source queries in its Flux mode.
#[test]
fn a_dashboard() {
    let db = TestServer::open();
    let lines: String = (0..60_000)
        .map(|i| format!("m,host={} value={i} {}\n", ["a", "b"][i % 2], 1_777_636_800 + i))
        .collect();
    assert_eq!(db.post("/api/v2/write?org=o&bucket=plant&precision=s", lines).status, 204);
    let run_query = |text: &str, more: &[&str]| {
        let dialect = serde_json::json!({
            "annotations": ["datatype", "group", "default"], "delimiter": ",", "header": true,
        });
        let body = serde_json::json!({"query": text, "type": "flux", "dialect": dialect});
        let url = db.url("/api/v2/query?org=o");
        let json = ["-H", "Content-Type: application/json", "--data-binary", "@-", &url];
        curl(&[more, &json].concat(), body.to_string().as_bytes())
    };
    let range =
        "from(bucket: \"plant\") |> range(start: 2026-05-01T12:00:00Z, stop: 2026-05-02T12:00:00Z)";
    let panel = format!(
        "{range} |> filter(fn: (r) => r[\"_measurement\"] == \"m\") |> filter(fn: (r) => r[\"host\"] == \"a\")
         |> aggregateWindow(every: 1h, fn: max, createEmpty: false) |> yield(name: \"max\")"
    );
    let response = run_query(&panel, &[]);
    assert_eq!(
        (response.status, response.header("Content-Type")),
        (200, Some("text/csv; charset=utf-8"))
    );
    assert!(response.body.contains("\r\n#default,max,,,,,,,,\r\n"), "{}", response.body);
    assert!(
        response.body.contains(",2026-05-01T13:00:00Z,3598,value,m,a\r\n"),
        "{}",
        response.body
    );
    // A large result is streamed, compressed or not.
    let plain = run_query(range, &[]);
    assert_eq!(plain.body.matches(",value,m,").count(), 60_000);
    assert_eq!(plain.header("Transfer-Encoding"), Some("chunked"));
    let packed = run_query(range, &["--compressed"]);
    assert_eq!(packed.header("Content-Encoding"), Some("gzip"));
    assert_eq!(packed.body, plain.body);
    let short = run_query(&format!("{range} |> last()"), &["--compressed"]);
    assert_eq!((short.status, short.header("Content-Encoding")), (200, None));
}

#[test]
fn a_text_alone() {
    let db = TestServer::open();
    assert_eq!(db.write("pump,site=oslo flow=1.5 1777636800000000000").status, 204);
    let run_query = |text: &str| {
        let flux = ["-H", "Content-Type: application/vnd.flux", "--data-binary", "@-"];
        curl(&[&flux[..], &[&db.url("/api/v2/query")]].concat(), text.as_bytes())
    };
    let response = run_query(
        "from(bucket: \"tidewire/autogen\") |> range(start: 0) |> first() |> keep(columns: [\"site\", \"_value\"])",
    );
    assert_eq!(response.body, ",result,table,_value,site\r\n,_result,0,1.5,oslo\r\n\r\n");
    let response = run_query("from(bucket: \"tidewire\") |> range(start: 0) |> first(");
    assert_eq!(response.status, 400);
    assert_eq!(response.json()["code"], "invalid");
    let message = response.json()["message"].to_string();
    assert!(message.contains("line 1, column 54: expected a name, found the end"), "{message}");
}

#[test]
fn a_result_of_flux_or_of_a_subquery_over_expired_rows_has_a_note() {
    use tidewire_query::rollup::{Builder, Spec};
    let db = TestServer::open();
    assert_eq!(db.write("m v=1 1\nm v=3 2").status, 204);
    let expected =
        Spec { tables: "m".into(), every: std::time::Duration::from_secs(60), keep: None };
    let mut maker = Builder::new(db.store.clone(), vec![expected]);
    assert_eq!([maker.run_once().unwrap(), maker.run_once().unwrap()], [1, 0]);
    let run_query = |function: &str| {
        let flux = &*format!(
            r#"from(bucket: "tidewire") |> range(start: 0) |> filter(fn: (r) => r._measurement == "m") |> {function}()"#
        );
        curl(
            &[
                "-H",
                "content-type: application/vnd.flux",
                "--data-binary",
                flux,
                &db.url("/api/v2/query"),
            ],
            b"",
        )
    };
    assert_eq!(run_query("median").header("tidewire-notes"), None);
    assert_eq!(run_query("stddev").header("tidewire-notes"), None);
    db.influxql(r#"DELETE FROM "autogen"."m""#);
    let lacking = run_query("stddev");
    assert!(
        lacking.header("tidewire-notes").is_some_and(|it| it.contains("cannot answer")),
        "{lacking:?}"
    );
    let outer = db.influxql("SELECT sum(v) FROM (SELECT v FROM m)");
    assert!(format!("{outer:?}").contains("cannot answer"), "{outer:?}");
    let response = run_query("median");
    assert!(
        response.header("tidewire-notes").is_some_and(|it| it.contains("come from a rollup")),
        "{response:?}"
    );
}
