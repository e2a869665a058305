//! InfluxDB 1 clients, and the requests of Telegraf and Grafana.

use std::process::Command;

use crate::support::{TestServer, curl, has, run, run_script};

#[test]
fn the_influx_shell() {
    if !has("influx", "influxdb-client") {
        return;
    }
    let db = TestServer::open();
    let port = db.server.address().port().to_string();
    let shell = |arguments: &[&str], input: &str| {
        let mut influx = Command::new("influx");
        run(influx.args(["-host", "127.0.0.1", "-port", &port]).args(arguments), input.as_bytes())
    };
    shell(&["-execute", "CREATE DATABASE plant"], "");
    let insert = "INSERT pump,site=oslo flow=1.5,on=true 1700000000000000000";
    shell(&["-database", "plant", "-execute", insert], "");
    let csv = ["-database", "plant", "-precision", "rfc3339", "-format", "csv", "-execute"];
    assert_eq!(
        shell(&[&csv[..], &["SELECT * FROM pump"]].concat(), ""),
        "name,time,flow,on,site\npump,2023-11-14T22:13:20Z,1.5,true,oslo\n"
    );
    let session = "use plant\nshow measurements\nselect flow from pump\nselect nonsense(\nexit\n";
    // It has a prompt only if it is on a terminal.
    let influx = format!("influx -host 127.0.0.1 -port {port}");
    let mut terminal = Command::new("script");
    let response = run(terminal.args(["-qec", &influx, "/dev/null"]), session.as_bytes());
    for expected in [
        "Connected to http://127.0.0.1",
        "Using database plant",
        "pump",
        "1.5",
        "ERR: error parsing query",
    ] {
        assert!(response.contains(expected), "{expected}: {response}");
    }
    let dump = "# DDL\nCREATE DATABASE moved\n# DML\n# CONTEXT-DATABASE: moved\ntank level=1 1\ntank level=2 2\n";
    std::fs::write(db.dir.path().join("dump.txt"), dump).unwrap();
    let path = db.dir.path().join("dump.txt");
    shell(&["-import", "-path", path.to_str().unwrap()], "");
    let count =
        ["-database", "moved", "-format", "csv", "-execute", "SELECT count(level) FROM tank"];
    assert_eq!(shell(&count, ""), "name,time,count\ntank,0,2\n");
}

#[test]
fn the_python_client() {
    let db = TestServer::open();
    let port = db.server.address().port().to_string();
    assert_eq!(run_script("influxdb_v1.py", &[&port]), "done\n");
}

/// How its output `influxdb` starts, and continues when the database does not exist.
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
    let response = curl(
        &[
            "-G",
            "--data-urlencode",
            "q=SELECT * FROM \"system\"",
            &db.url("/query?db=telegraf&epoch=s"),
        ],
        b"",
    );
    let values = &response.json()["results"][0]["series"][0]["values"][0];
    assert_eq!(values.to_string(), r#"[1700000000,"plc",0.05,4,"1 day,  2:03"]"#);
}

#[test]
fn grafana() {
    let db = TestServer::open();
    let health = "q=SHOW measurements";
    let get = |query: &str| {
        let url = db.url("/query?db=tidewire&epoch=ms");
        let response = curl(&["-G", "--compressed", "--data-urlencode", query, &url], b"");
        assert_eq!(response.status, 200, "{response:?}");
        response.json()["results"][0].clone()
    };
    assert_eq!(get(health).to_string(), r#"{"statement_id":0}"#, "no series is fine");
    let lines: String = (0..600)
        .map(|i| format!("m,host={} value={i} {}\n", ["a", "b"][i % 2], 1_700_000_000 + i))
        .collect();
    assert_eq!(db.post("/write?precision=s", lines).status, 204);
    let panel = "q=SELECT mean(\"value\") FROM \"autogen\".\"m\" WHERE \"host\"::tag = 'a' AND \
                 time >= 1700000000000ms and time <= 1700003600000ms GROUP BY time(10s), \"host\"::tag \
                 fill(null) ORDER BY time ASC limit 5 slimit 5 tz('Europe/Berlin')";
    let series = &get(panel)["series"][0];
    assert_eq!(series["tags"]["host"], "a");
    assert_eq!(series["values"].as_array().unwrap().len(), 5);
    assert_eq!(series["values"][0].to_string(), "[1700000000000,4]");
    for (query, columns) in [
        ("SHOW RETENTION POLICIES on \"tidewire\"", "name"),
        ("SHOW MEASUREMENTS WITH MEASUREMENT =~ /(?i)M/ LIMIT 100", "name"),
        ("SHOW TAG KEYS FROM \"m\"", "tagKey"),
        ("SHOW FIELD KEYS FROM \"m\"", "fieldKey"),
        ("SHOW TAG VALUES FROM \"m\" WITH KEY = \"host\" WHERE time > 1699999999s", "key"),
    ] {
        let response = get(&format!("q={query}"));
        assert_eq!(response["series"][0]["columns"][0], columns, "{query}");
        assert!(!response["series"][0]["values"].as_array().unwrap().is_empty(), "{query}");
    }
    // In its POST mode only the query is in a form.
    let url = db.url("/query?db=tidewire&epoch=ms");
    let response = curl(&["--data-urlencode", "q=SELECT last(value) FROM m", &url], b"");
    assert_eq!(response.json()["results"][0]["series"][0]["values"][0][1], 599);
    let change = curl(&["-G", "--data-urlencode", "q=DROP MEASUREMENT m", &url], b"");
    assert_eq!((change.status, change.header("Allow")), (405, Some("POST")));
}
