//! Alert rules through the command line: with Prometheus' Alertmanager, in a launch file, and with
//! errors.
//!
//! The rules watch the temperatures of pumps, which the tests write to a server or simulate.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use tidewire_bench::tsdb::Client;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{
    Child, Peer, Server, cli, free_address, query, scratch, text, tidewire, until,
};

fn write_file(dir: &Path, name: &str, content: &str) -> PathBuf {
    let path = dir.join(name);
    std::fs::write(&path, content).unwrap();
    path
}

/// The last value of each site.
const LATEST_PER_SITE: &str =
    "SELECT DISTINCT ON (site) site, celsius FROM pump ORDER BY site, time DESC";

/// A Prometheus Alertmanager without receivers.
struct Alertmanager {
    client: Client,
    address: String,
    _process: Child,
}

impl Alertmanager {
    /// Starts it on a free port. Returns `None` if it is not installed.
    fn start(dir: &Path) -> Option<Self> {
        let program = Peer::program("prometheus-alertmanager")?;
        if !Path::new("/usr/share/prometheus/alertmanager/default.tmpl").exists() {
            tidewire_skip::skip!(
                "the Alertmanager's templates are not here; run deploy/setup.sh test"
            );
            return None;
        }

        let config =
            write_file(dir, "am.yaml", "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n");
        let address = free_address();
        let log = std::fs::File::create(dir.join("am.log")).unwrap();
        let mut command = Command::new(program);
        command
            .arg(format!("--config.file={}", config.display()))
            .arg(format!("--storage.path={}", dir.join("am").display()))
            .arg(format!("--web.listen-address={address}"))
            .arg("--cluster.listen-address=")
            .stderr(log);
        let child = Child::spawn(&mut command);

        let mut client = Client::new(address.parse().unwrap());
        until("the Alertmanager is ready", || {
            client.get("/-/ready", &[("", ""); 0]).is_ok_and(|(status, _)| status == 200)
        });
        Some(Self { client, address, _process: child })
    }

    fn alerts(&mut self) -> Value {
        let (status, body) = self.client.get("/api/v2/alerts", &[("", ""); 0]).unwrap();
        assert_eq!(status, 200);
        serde_json::from_slice(&body).unwrap()
    }
}

#[test]
fn alertmanager_receives_firing_and_resolved_alerts() {
    let dir = scratch();
    let Some(mut manager) = Alertmanager::start(dir.path()) else { return };
    let address = &manager.address;
    let recording = dir.path().join("plant");
    let server = Server::serve(&recording);
    let rules = format!(
        r#"
alerts:
  pump-hot:
    query: {LATEST_PER_SITE}
    when: celsius > 90
    every: 100ms
    labels: {{severity: page, über: ignored}}
    text: "{{site}}: {{celsius}} °C"
send: {{alertmanager: "http://{address}"}}
"#
    );

    // An invalid label name is refused, and then corrected.
    let invalid = write_file(dir.path(), "rules.yaml", &rules);
    cli(&["check", text(&invalid)])
        .fails_with(1, &["rules.yaml:7:30", "`über` is not a valid label name"]);
    let rules = write_file(dir.path(), "rules.yaml", &rules.replace("über", "team"));

    // The site's name has characters that need escaping on the way.
    server.write_lines(r#"pump,site=<b>oslo\ "1" celsius=95.5"#);
    let mut alert =
        Child::spawn(&mut tidewire(&["alert", text(&rules), "-d", text(&recording), "--json"]));
    let event = alert.json_line();
    assert_eq!(event["state"], "firing", "{event}");
    assert_eq!(event["rule"], "pump-hot", "{event}");
    until("the Alertmanager lists the alert", || {
        manager.alerts().as_array().is_some_and(|alerts| alerts.len() == 1)
    });
    let received = &manager.alerts()[0];
    assert_eq!(received["labels"], event["labels"], "{received}");
    assert_eq!(
        received["labels"],
        json!({"alertname": "pump-hot", "severity": "page", "site": "<b>oslo \"1\"", "team": "ignored"})
    );
    assert_eq!(received["annotations"], json!({"summary": "<b>oslo \"1\": 95.5 °C"}));
    assert_eq!(received["fingerprint"], event["id"]);
    assert_eq!(received["status"]["state"], "active");

    server.write_lines(r#"pump,site=<b>oslo\ "1" celsius=40"#);
    let event = alert.json_line();
    assert_eq!(event["state"], "resolved", "{event}");
    until("the Alertmanager has resolved it", || manager.alerts() == json!([]));
    alert.stop(libc::SIGINT);
}

#[test]
fn alert_once_evaluates_the_rules_a_single_time() {
    let dir = scratch();
    let recording = dir.path().join("plant");
    let server = Server::serve(&recording);
    server.write_lines("pump,site=oslo celsius=95\npump,site=bergen celsius=20");
    let evaluate_once = |rule: &str, more: &[&str]| {
        let rules = write_file(dir.path(), "rules.yaml", &format!("alerts:\n  hot:\n    {rule}\n"));
        cli(&[&["alert", text(&rules), "-d", text(&recording), "--once"], more].concat())
    };

    // Exit code 1 means that a rule would fire. A single evaluation does not wait for `for`.
    let hot = format!("{{query: \"{LATEST_PER_SITE}\", when: celsius > 90, for: 1h}}");
    let output = evaluate_once(&hot, &[]).fails(1);
    assert!(output.out.contains("site=oslo") && !output.out.contains("bergen"), "{output}");
    let json = evaluate_once(&hot, &["--json"]).fails(1).json();
    assert_eq!(json[0]["labels"]["site"], "oslo");
    assert_eq!(json[0]["values"], json!({"celsius": 95.0}));

    let calm = evaluate_once(&hot.replace("> 90", "> 99"), &[]).succeeds();
    assert!(calm.out.contains("nothing would fire"), "{calm}");

    let misspelt = "{query: \"SELECT site, max(CASE WHEN site = 'olso' THEN celsius END) AS c \
                    FROM pump GROUP BY site\", when: c > 90}";
    evaluate_once(misspelt, &[]).succeeds().stderr_contains(&["`c` is NULL in every row"]);

    let influxql = "{influxql: SELECT last(celsius) FROM pump GROUP BY site, when: last < 30}";
    assert!(evaluate_once(influxql, &[]).fails(1).out.contains("site=bergen"));

    evaluate_once("{query: SELECT * FROM pmup}", &[])
        .fails_with(1, &["hot cannot be evaluated", "pump"]);
    let rules = dir.path().join("rules.yaml");
    cli(&["alert", text(&rules), "--once"]).fails_with(2, &["-d DIR"]);
}

#[test]
fn a_launch_file_may_have_alerts() {
    let dir = scratch();
    let rules = "\
alerts:
  pump-runs:
    query: SELECT point, count(*) AS n FROM temperature GROUP BY point
    when: n > 5
    every: 100ms
    text: \"{point} has sent {n} temperatures\"
  odd: {anomaly: anomaly}
";
    write_file(dir.path(), "rules.yaml", rules);
    let yaml = format!(
        "sites: {{plant: {{domain: {}}}}}\n\
         nodes:\n  \
           recorder: {{kind: record, site: plant}}\n  \
           bell: {{kind: alert, site: plant, needs: recorder, params: {{rules: rules.yaml}}}}\n  \
           pump: {{kind: pump, site: plant, needs: [recorder, bell], params: {{faults: {{kinds: []}}}}}}\n",
        free_domain()
    );
    let launch = write_file(dir.path(), "plant.yaml", &yaml);
    let out = dir.path().join("out");

    let output = cli(&["up", text(&launch), "--for", "4s", "-o", text(&out)]).succeeds();

    assert!(output.out.contains("sample counts match"), "{output}");
    let sql = "SELECT point, rule, state, text FROM alert";
    let rows = query(&out.join("plant"), sql);
    assert_eq!(rows.as_array().map(Vec::len), Some(1), "{rows}");
    assert_eq!(rows[0]["point"], "plant/pump");
    assert_eq!(rows[0]["state"], "FIRING");
    let log = std::fs::read_to_string(out.join("logs/plant-bell.log")).unwrap();
    assert!(log.contains("firing") && log.contains("plant/pump has sent"), "{log}");

    // Errors in the rules are reported with their location before anything runs.
    write_file(dir.path(), "rules.yaml", &rules.replace("when: n > 5", "when: n > > 5"));
    cli(&["check", text(&launch)]).fails_with(1, &["rules.yaml:4:15"]);
    cli(&["up", text(&launch), "--for", "1s"]).fails_with(1, &["rules.yaml:4:15"]);
    std::fs::remove_file(dir.path().join("rules.yaml")).unwrap();
    cli(&["check", text(&launch)])
        .fails_with(1, &["plant.yaml:4:3", "cannot read the alert rules"]);
}
