//! Running rules: on a recording that is being written, on anomalies, and with receivers.

use std::cell::Cell;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::thread::{JoinHandle, spawn};
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_alert::{AlertError, AlertStats, Options, Pauses, Rules, Status, run};
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, Reader, now_ns};
use tidewire_idl::{Encoding, Sample, SampleInfo, TypeSupport};
use tidewire_qos::Qos;
use tidewire_store::{Store, StoreOptions, TopicId, TopicMeta};
use tidewire_types::event::{Alert, AlertState, Anomaly, Incident, IncidentField};
use tidewire_types::sensor::Temperature;

const TIMEOUT: Duration = Duration::from_secs(60);

/// A webhook that refuses a given number of requests, and passes on the others.
struct Hook {
    url: String,
    requests: Receiver<Value>,
}

impl Hook {
    fn listen(mut refuses: usize) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/hook?key=1", listener.local_addr().unwrap());
        let (sender, requests) = channel();
        spawn(move || {
            for stream in listener.incoming() {
                let mut stream = BufReader::new(stream.unwrap());
                let (mut head, mut length) = (Vec::new(), 0);
                loop {
                    let mut line = String::new();
                    stream.read_line(&mut line).unwrap();
                    if line.trim().is_empty() {
                        break;
                    }
                    if let Some(number) = line.to_lowercase().strip_prefix("content-length:") {
                        length = number.trim().parse().unwrap();
                    }
                    head.push(line.trim().to_owned());
                }
                let mut body = vec![0; length];
                stream.read_exact(&mut body).unwrap();
                assert_eq!(head[0], "POST /hook?key=1 HTTP/1.1");
                assert!(
                    head.iter().any(|line| line.eq_ignore_ascii_case("x-token: t 1")),
                    "{head:?}"
                );
                let status = if refuses > 0 { "503 Busy" } else { "200 OK" };
                let response =
                    format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
                stream.get_mut().write_all(response.as_bytes()).unwrap();
                if refuses > 0 {
                    refuses -= 1;
                } else if sender.send(serde_json::from_slice(&body).unwrap()).is_err() {
                    return;
                }
            }
        });
        Self { url, requests }
    }

    /// The next accepted request: status, points and text of the first alert.
    fn next(&self) -> (String, Vec<String>, String) {
        let request = self.requests.recv_timeout(TIMEOUT).expect("the webhook is notified");
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let alerts = request["alerts"].as_array().unwrap();
        let points = alerts.iter().map(|alert| text(&alert["labels"]["point"])).collect();
        (text(&request["status"]), points, text(&alerts[0]["annotations"]["summary"]))
    }
}

/// Rules evaluated on a thread.
struct Running {
    stop: Arc<AtomicBool>,
    stats: Arc<AlertStats>,
    thread: JoinHandle<Result<(), AlertError>>,
}

impl Running {
    fn start(options: Options, participant: Option<Participant>) -> Self {
        let (stop, stats) = (Arc::new(AtomicBool::new(false)), Arc::new(AlertStats::default()));
        let thread = spawn({
            let (stop, stats) = (stop.clone(), stats.clone());
            move || run(&options, participant.as_ref(), &stop, &stats, |_| {})
        });
        Self { stop, stats, thread }
    }

    fn end(self) -> Status {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().unwrap().unwrap();
        self.stats.snapshot()
    }
}

/// A recorder of temperatures.
struct Recorder {
    store: Store,
    topic: TopicId,
    count: u64,
}

impl Recorder {
    fn open(dir: &Path) -> Self {
        let store = Store::open(dir, StoreOptions::default()).unwrap();
        let topic = store
            .register_topic(&TopicMeta {
                name: "temperature".into(),
                type_name: Temperature::TYPE_NAME.into(),
                keyed: Temperature::KEYED,
                descriptor: Some((*Temperature::descriptor()).clone()),
                qos: Value::Null,
            })
            .unwrap();
        Self { store, topic, count: 0 }
    }

    fn write(&mut self, point: &str, celsius: f64) {
        self.count += 1;
        let data = Temperature { point: point.into(), celsius };
        let mut payload = Vec::new();
        data.encode(Encoding::default(), &mut payload);
        let info = SampleInfo {
            source_time: now_ns(),
            reception_time: now_ns(),
            writer: Default::default(),
            sequence: self.count,
            key: data.key_hash(),
            state: Default::default(),
            point: point.into(),
        };
        self.store.append(self.topic, &Sample { info, payload: payload.into() }).unwrap();
        self.store.sync().unwrap();
    }
}

#[test]
fn a_webhook_gets_each_change_once_despite_refusals_and_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let hook = Hook::listen(2);
    let rules = format!(
        r#"
alerts:
  hot:
    query: SELECT DISTINCT ON (point) point, celsius FROM temperature ORDER BY point, time DESC
    when: celsius > 90
    every: 10ms
    labels: {{severity: page}}
    text: "{{point}} is at {{celsius:.1}} °C"
send:
  webhook: {{url: "{}", headers: {{X-Token: t 1}}}}
"#,
        hook.url
    );
    let rules = Rules::parse("rules.yaml", &rules).unwrap_or_else(|error| panic!("{error}"));
    let recording = dir.path().join("plant");
    let mut options = Options::new(rules);
    options.dir = Some(recording.clone());
    options.state = Some(dir.path().join("alerts.json"));
    options.pauses = Pauses { first: Duration::from_millis(1), most: Duration::from_millis(4) };

    // The recording begins after the rules.
    let running = Running::start(options.clone(), None);
    let mut recorder = Recorder::open(&recording);
    recorder.write("p1", 20.0);
    recorder.write("<b>p\n2", 91.234);
    let odd = "<b>p 2".to_owned();
    assert_eq!(hook.next(), ("firing".into(), vec![odd.clone()], "<b>p 2 is at 91.2 °C".into()));
    recorder.write("p1", 95.0);
    assert_eq!(hook.next().1, ["p1"]);
    let status = running.end();
    assert_eq!(
        (status.firing, status.receivers[0].waiting, status.receivers[0].dropped),
        (2, 0, 0)
    );

    // Alerts that still fire are not sent again.
    let running = Running::start(options, None);
    recorder.write("p1", 30.0);
    // The group fires until its last alert is resolved.
    assert_eq!(hook.next(), ("firing".into(), vec!["p1".into()], "p1 is at 95.0 °C".into()));
    recorder.write("<b>p\n2", 30.0);
    let (status, points, _) = hook.next();
    assert_eq!((&*status, points), ("resolved", vec![odd]));
    assert_eq!(running.end().firing, 0);
    assert!(hook.requests.try_recv().is_err());
}

#[test]
fn anomalies_become_alerts_on_the_bus_that_late_joiners_see() {
    let domain = free_domain();
    let join = |name: &str| Participant::builder().domain(domain).name(name).build().unwrap();
    let (detector, node) = (join("plant/detector"), join("plant/bell"));
    let anomalies = detector.writer::<Anomaly>("anomaly", &Qos::event()).unwrap();
    let write = |point: &str, start_ns: i64, score: f64| {
        let (point, topic, model) = (point.into(), "vibration".into(), "pump/pca".into());
        let anomaly = Anomaly { point, topic, start_ns, score, model, ..Anomaly::default() };
        anomalies.write(&anomaly).unwrap();
    };
    // History: one closed and one open anomaly.
    write("old", 1, 9.0);
    write("old", 1, 9.0);
    write("p1", 2, 9.0);
    let text = "alerts: {odd: {anomaly: anomaly, when: score > 3, keep_firing_for: 0s, labels: {severity: warn}}}";
    let mut options = Options::new(Rules::parse("rules.yaml", text).unwrap());
    options.output = Some("alert".into());
    assert!(matches!(
        run(&options, None, &AtomicBool::new(true), &AlertStats::default(), |_| {}),
        Err(AlertError::NoBus { .. })
    ));
    let running = Running::start(options, Some(node));
    while running.stats.snapshot().firing == 0 {
        std::thread::sleep(Duration::from_millis(5));
    }
    let late = join("late");
    let alerts: Reader<Alert> = late.reader("alert", &Qos::event()).unwrap();
    // Alerts of the old anomaly, if there were any.
    let old = Cell::new(0);
    let next = || {
        loop {
            let sample = alerts.recv_timeout(TIMEOUT).unwrap().expect("an alert is on the bus");
            // Its closing sample may arrive late: then the alert fires and is resolved at once.
            if sample.data.point != "old" || sample.data.state != AlertState::Resolved {
                return (sample.data.point.clone(), sample.data.state, sample.data);
            }
            old.set(2);
        }
    };
    let (point, state, alert) = next();
    assert_eq!((&*point, state, &*alert.rule), ("p1", AlertState::Firing, "odd"));
    let labels: Vec<_> = alert.labels.iter().map(|l| (&*l.name, &*l.value)).collect();
    assert_eq!(labels, [("point", "p1"), ("severity", "warn"), ("topic", "vibration")]);
    write("p2", 3, 1.0);
    write("p1", 2, 9.5);
    let (point, state, over) = next();
    assert_eq!((&*point, state, &over.id), ("p1", AlertState::Resolved, &alert.id));
    assert!(over.end_ns >= over.start_ns && over.start_ns == alert.start_ns);
    // Its score is high enough only when it closes: the alert still fires.
    write("p2", 3, 4.0);
    assert_eq!(
        [next(), next()].map(|(point, state, _)| (point, state)),
        [("p2".into(), AlertState::Firing), ("p2".into(), AlertState::Resolved)]
    );
    // A detector's anomalies are resolved when it leaves.
    write("p3", 4, 5.0);
    assert_eq!(next().0, "p3");
    drop((anomalies, detector));
    assert_eq!((next().1, running.end().written), (AlertState::Resolved, 6 + old.get()));
    assert_eq!(
        json!(alert.text),
        json!(
            "odd, start_ns = 2, end_ns = 0, score = 9, threshold = 0, fields = , model = pump/pca"
        )
    );
}

#[test]
fn an_anomaly_fires_as_soon_as_its_score_has_grown_past_the_limit() {
    let bus = Participant::builder().domain(free_domain()).build().unwrap();
    let anomalies = bus.writer::<Anomaly>("anomaly", &Qos::event()).unwrap();
    let incidents = bus.writer::<Incident>("incident", &Qos::event()).unwrap();
    let alerts: Reader<Alert> = bus.reader("alert", &Qos::event()).unwrap();
    let text = "alerts: {odd: {anomaly: anomaly, when: score > 3, text: '{point} {score:.0}'}}";
    let mut options = Options::new(Rules::parse("rules.yaml", text).unwrap());
    options.output = Some("alert".into());
    let running = Running::start(options, Some(bus.clone()));
    for point in ["calm", "stuck"] {
        let opened = Anomaly {
            point: point.into(),
            topic: "current".into(),
            score: 2.0,
            threshold: 2.0,
            ..Anomaly::default()
        };
        anomalies.write(&opened).unwrap();
    }
    let fields = vec![IncidentField { topic: "current".into(), ..IncidentField::default() }];
    let grown = Incident {
        point: "stuck".into(),
        ongoing: true,
        score: 4.0,
        fields,
        ..Incident::default()
    };
    incidents.write(&grown).unwrap();
    assert_eq!(alerts.recv_timeout(TIMEOUT).unwrap().unwrap().data.text, "stuck 8");
    assert_eq!(running.end().firing, 1);
}
