//! Tests a server with the real Prometheus and collectd, configured as their users would. A test is
//! skipped if the system has no package of its program.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::Value as Json;

use crate::support::{TestServer, curl, find_program};

/// A program that ends with its test.
struct Running(Child);

impl Running {
    fn new(command: &mut Command) -> Self {
        Self(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Repeats an attempt until it gives a value.
fn until<T>(what: &str, attempt: impl FnMut() -> Option<T>) -> T {
    tidewire_skip::poll(Duration::from_secs(120), Duration::from_millis(100), what, attempt)
}

fn start_prometheus(program: &Path, dir: &Path, port: u16, config: &str) -> Running {
    std::fs::create_dir_all(dir).unwrap();
    std::fs::write(dir.join("prometheus.yml"), config).unwrap();
    let mut command = Command::new(program);
    command.current_dir(dir).args([
        "--config.file=prometheus.yml",
        "--storage.tsdb.path=data",
        &format!("--web.listen-address=127.0.0.1:{port}"),
    ]);
    Running::new(&mut command)
}

/// Queries what Prometheus has written to the server. Returns `None` if there are no rows.
fn stored_rows(db: &TestServer, statement: &str) -> Option<Vec<Json>> {
    let data = format!("q={statement}");
    let url = db.url("/query?db=prometheus&epoch=ms");
    let response = curl(&["--data-urlencode", &data, &url], b"").json();
    response["results"][0]["series"][0]["values"].as_array().cloned()
}

/// Queries the Prometheus on `port`. Returns `None` if it is not ready or finds nothing.
fn promql(port: u16, time_ms: i64, query: &str) -> Option<Vec<Json>> {
    let url = format!("http://127.0.0.1:{port}/api/v1/query?time={}", time_ms as f64 / 1e3);
    let query = format!("query={query}");
    let mut curl = Command::new("curl");
    let output = curl.args(["-s", "-G", "--data-urlencode", &query, &url]).output().unwrap();
    let response: Json = serde_json::from_slice(&output.stdout).ok()?;
    response["data"]["result"].as_array().filter(|found| !found.is_empty()).cloned()
}

#[test]
fn prometheus_scrapes_our_metrics_and_keeps_its_data_here() {
    let Some(program) = find_program("prometheus") else { return };
    let db = TestServer::open();
    let server = db.server.address();
    let dir = tempfile::tempdir().unwrap();

    let writing_config = format!(
        "global: {{scrape_interval: 1s}}\n\
         scrape_configs:\n- job_name: tidewire\n  static_configs: [{{targets: ['{server}']}}]\n\
         remote_write:\n- url: http://{server}/api/v1/prom/write?db=prometheus\n  \
         queue_config: {{batch_send_deadline: 1s}}\n"
    );
    let port = tidewire_skip::free_port();
    let running = start_prometheus(&program, &dir.path().join("first"), port, &writing_config);

    // Prometheus sets `up` to 1 if it has understood `/metrics`.
    let up = until("samples of `up`", || {
        stored_rows(&db, "SELECT value FROM up WHERE job = 'tidewire'")
            .filter(|rows| rows.len() > 2)
    });
    assert!(up.iter().any(|row| row[1] == 1), "{up:?}");
    until("our own figures", || stored_rows(&db, "SELECT last(value) FROM tidewire_disk_bytes"));
    drop(running);

    // A second Prometheus has no data of its own, and reads all of it from the server.
    let reading_config = format!(
        "remote_read:\n- url: http://{server}/api/v1/prom/read?db=prometheus\n  read_recent: true\n"
    );
    let _running = start_prometheus(&program, &dir.path().join("second"), port, &reading_config);
    let time_ms = up[1][0].as_i64().unwrap();
    let found = until("a result from the second one", || {
        promql(port, time_ms, "up{job=~\"tide.*\",instance!=\"x\"}")
    });
    assert_eq!(found[0]["metric"]["instance"], server.to_string(), "{found:?}");
    assert_eq!(found[0]["value"][1].as_str().unwrap(), up[1][1].to_string(), "{found:?}");
    assert_eq!(promql(port, time_ms, "up{job=\"other\"}"), None);
}

#[test]
fn collectd() {
    let Some(program) = find_program("collectd") else { return };
    let db = TestServer::open();
    let dir = tempfile::tempdir().unwrap();
    let root = program.parent().and_then(Path::parent).unwrap();
    let config = format!(
        "Hostname \"plc\"\n\
         Interval 1\n\
         BaseDir \"{dir}\"\n\
         PluginDir \"{root}/lib/collectd\"\n\
         TypesDB \"{root}/share/collectd/types.db\"\n\
         LoadPlugin load\n\
         LoadPlugin write_http\n\
         <Plugin write_http>\n\
         <Node \"tidewire\">\nURL \"{url}\"\nFormat \"JSON\"\nBufferSize 200\n</Node>\n\
         </Plugin>\n",
        dir = dir.path().display(),
        root = root.display(),
        url = db.url("/api/v1/collectd?db=collectd"),
    );
    std::fs::write(dir.path().join("collectd.conf"), config).unwrap();

    let mut command = Command::new(&program);
    let _running =
        Running::new(command.current_dir(dir.path()).args(["-f", "-C", "collectd.conf"]));

    let row = until("a load", || {
        let statement =
            "q=SELECT shortterm, midterm, longterm FROM load WHERE host = 'plc' LIMIT 1";
        let response = curl(&["--data-urlencode", statement, &db.url("/query?db=collectd")], b"");
        response.json()["results"][0]["series"][0]["values"][0].as_array().cloned()
    });
    assert!(row[1..].iter().all(|load| load.as_f64().is_some_and(|load| load >= 0.0)), "{row:?}");
}
