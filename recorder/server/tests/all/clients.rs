//! Tests a server with InfluxDB 1's real shell and Python client, and with the requests that
//! Telegraf and Grafana send to InfluxDB 1.

use std::process::Command;

use crate::support::{TestServer, curl, is_installed, run, run_script};

/// Runs InfluxDB's shell against the server, and returns what it prints.
fn influx(db: &TestServer, arguments: &[&str]) -> String {
    let port = db.server.address().port().to_string();
    run(Command::new("influx").args(["-host", "127.0.0.1", "-port", &port]).args(arguments), b"")
}

/// Types a session into the shell. It has a prompt only on a terminal, which `script` gives it.
fn influx_on_terminal(db: &TestServer, session: &str) -> String {
    let port = db.server.address().port();
    let influx = format!("influx -host 127.0.0.1 -port {port}");
    run(Command::new("script").args(["-qec", &influx, "/dev/null"]), session.as_bytes())
}

#[test]
fn the_influx_shell() {
    if !is_installed("influx", "influxdb-client") {
        return;
    }
    let db = TestServer::open();

    influx(&db, &["-execute", "CREATE DATABASE plant"]);
    let insert = "INSERT pump,site=oslo flow=1.5,on=true 1700000000000000000";
    influx(&db, &["-database", "plant", "-execute", insert]);
    let csv = ["-database", "plant", "-precision", "rfc3339", "-format", "csv", "-execute"];
    assert_eq!(
        influx(&db, &[&csv[..], &["SELECT * FROM pump"]].concat()),
        "name,time,flow,on,site\npump,2023-11-14T22:13:20Z,1.5,true,oslo\n"
    );

    let session = "use plant\nshow measurements\nselect flow from pump\nselect nonsense(\nexit\n";
    let response = influx_on_terminal(&db, session);
    for expected in [
        "Connected to http://127.0.0.1",
        "Using database plant",
        "pump",
        "1.5",
        "ERR: error parsing query",
    ] {
        assert!(response.contains(expected), "{expected}: {response}");
    }

    let dump = "# DDL\nCREATE DATABASE moved\n\
                # DML\n# CONTEXT-DATABASE: moved\n\
                tank level=1 1\ntank level=2 2\n";
    let path = db.dir.path().join("dump.txt");
    std::fs::write(&path, dump).unwrap();
    influx(&db, &["-import", "-path", path.to_str().unwrap()]);
    let count =
        ["-database", "moved", "-format", "csv", "-execute", "SELECT count(level) FROM tank"];
    assert_eq!(influx(&db, &count), "name,time,count\ntank,0,2\n");
}

#[test]
fn the_python_client() {
    let db = TestServer::open();
    let port = db.server.address().port().to_string();
    assert_eq!(run_script("influxdb_v1.py", &[&port]), "done\n");
}

/// Telegraf's output `influxdb` writes first, and creates the database if it does not exist.
#[test]
fn telegraf() {
    let db = TestServer::open();
    let metrics = "cpu,cpu=cpu0,host=plc usage_idle=98.7654321098765,usage_user=1.2 1700000000000000000\n\
                   system,host=plc load1=0.05,n_cpus=4i,uptime_format=\"1 day,  2:03\" 1700000000000000000\n";
    let write = || {
        let url = db.url("/write?consistency=any&db=telegraf");
        let header = "Content-Type: text/plain; charset=utf-8";
        curl(
            &["-H", header, "-H", "Transfer-Encoding: chunked", "--data-binary", "@-", &url],
            metrics.as_bytes(),
        )
    };

    let response = write();
    assert_eq!(response.status, 404);
    assert!(response.error().contains("database not found"), "it looks for these words");

    let create =
        curl(&["--data-urlencode", "q=CREATE DATABASE \"telegraf\"", &db.url("/query")], b"");
    assert_eq!(
        (create.status, create.body.as_str()),
        (200, "{\"results\":[{\"statement_id\":0}]}\n")
    );
    assert_eq!(write().status, 204, "it would send anything else again");

    let url = db.url("/query?db=telegraf&epoch=s");
    let response = curl(&["-G", "--data-urlencode", "q=SELECT * FROM \"system\"", &url], b"");
    let values = &response.json()["results"][0]["series"][0]["values"][0];
    assert_eq!(values.to_string(), r#"[1700000000,"plc",0.05,4,"1 day,  2:03"]"#);
}

/// Sends a query as Grafana does, and returns its result.
fn grafana_get(db: &TestServer, query: &str) -> serde_json::Value {
    let url = db.url("/query?db=tidewire&epoch=ms");
    let response = curl(&["-G", "--compressed", "--data-urlencode", query, &url], b"");
    assert_eq!(response.status, 200, "{response:?}");
    response.json()["results"][0].clone()
}

/// The query editor fills its lists with these queries.
fn assert_the_editor_finds_names(db: &TestServer) {
    for (query, first_column) in [
        ("SHOW RETENTION POLICIES on \"tidewire\"", "name"),
        ("SHOW MEASUREMENTS WITH MEASUREMENT =~ /(?i)M/ LIMIT 100", "name"),
        ("SHOW TAG KEYS FROM \"m\"", "tagKey"),
        ("SHOW FIELD KEYS FROM \"m\"", "fieldKey"),
        ("SHOW TAG VALUES FROM \"m\" WITH KEY = \"host\" WHERE time > 1699999999s", "key"),
    ] {
        let response = grafana_get(db, &format!("q={query}"));
        assert_eq!(response["series"][0]["columns"][0], first_column, "{query}");
        assert!(!response["series"][0]["values"].as_array().unwrap().is_empty(), "{query}");
    }
}

#[test]
fn grafana() {
    let db = TestServer::open();
    let health = "q=SHOW measurements";
    assert_eq!(grafana_get(&db, health).to_string(), r#"{"statement_id":0}"#, "no series is fine");

    let lines: String = (0..600)
        .map(|second| {
            format!("m,host={} value={second} {}\n", ["a", "b"][second % 2], 1_700_000_000 + second)
        })
        .collect();
    assert_eq!(db.post("/write?precision=s", lines).status, 204);
    let panel = "q=SELECT mean(\"value\") FROM \"autogen\".\"m\" WHERE \"host\"::tag = 'a' AND \
                 time >= 1700000000000ms and time <= 1700003600000ms GROUP BY time(10s), \"host\"::tag \
                 fill(null) ORDER BY time ASC limit 5 slimit 5 tz('Europe/Berlin')";
    let series = &grafana_get(&db, panel)["series"][0];
    assert_eq!(series["tags"]["host"], "a");
    assert_eq!(series["values"].as_array().unwrap().len(), 5);
    assert_eq!(series["values"][0].to_string(), "[1700000000000,4]");

    assert_the_editor_finds_names(&db);

    // In its POST mode only the query is in a form.
    let url = db.url("/query?db=tidewire&epoch=ms");
    let response = curl(&["--data-urlencode", "q=SELECT last(value) FROM m", &url], b"");
    assert_eq!(response.json()["results"][0]["series"][0]["values"][0][1], 599);

    let change = curl(&["-G", "--data-urlencode", "q=DROP MEASUREMENT m", &url], b"");
    assert_eq!((change.status, change.header("Allow")), (405, Some("POST")));
}
