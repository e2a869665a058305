//! Tests of running alert rules: which notifications they send, and in which order.
//!
//! The rules run on a thread. They query a recording that the test is still writing, or listen to
//! anomalies on a bus. Their alerts go to a mock webhook or to the topic `alert`.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::thread::{JoinHandle, spawn};
use std::time::Duration;

use serde_json::{Value, json};
use tidewire_alert::service::{AlertService, ServiceOptions};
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
struct MockWebhook {
    url: String,
    requests: Receiver<Value>,
}

impl MockWebhook {
    fn listen(mut refusals_left: usize) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/hook?key=1", listener.local_addr().unwrap());
        let (sender, requests) = channel();
        spawn(move || {
            for stream in listener.incoming() {
                let mut stream = BufReader::new(stream.unwrap());
                let body = read_and_check_request(&mut stream);

                let status = if refusals_left > 0 { "503 Busy" } else { "200 OK" };
                let response =
                    format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
                stream.get_mut().write_all(response.as_bytes()).unwrap();

                if refusals_left > 0 {
                    refusals_left -= 1;
                } else if sender.send(serde_json::from_slice(&body).unwrap()).is_err() {
                    return;
                }
            }
        });
        Self { url, requests }
    }

    /// Waits for the next accepted request.
    fn next(&self) -> Notification {
        let request = self.requests.recv_timeout(TIMEOUT).expect("the webhook is notified");
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let alerts = request["alerts"].as_array().unwrap();
        let points = alerts.iter().map(|alert| text(&alert["labels"]["point"])).collect();
        Notification {
            status: text(&request["status"]),
            points,
            first_summary: text(&alerts[0]["annotations"]["summary"]),
        }
    }
}

/// Returns the body of a request, which must have the path and the header that the rules set.
fn read_and_check_request(stream: &mut BufReader<TcpStream>) -> Vec<u8> {
    let mut head = Vec::new();
    let mut length = 0;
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
    assert!(head.iter().any(|line| line.eq_ignore_ascii_case("x-token: t 1")), "{head:?}");
    body
}

/// The parts of a webhook request that the tests check. A request holds a group of alerts.
#[derive(Debug, PartialEq)]
struct Notification {
    status: String,
    points: Vec<String>,
    first_summary: String,
}

impl Notification {
    fn firing(point: &str, summary: &str) -> Self {
        Self { status: "firing".into(), points: vec![point.into()], first_summary: summary.into() }
    }
}

/// Rules evaluated on a thread.
struct RunningRules {
    stop: Arc<AtomicBool>,
    stats: Arc<AlertStats>,
    thread: JoinHandle<Result<(), AlertError>>,
}

impl RunningRules {
    fn start(options: Options, participant: Option<Participant>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stats = Arc::new(AlertStats::default());
        let thread = spawn({
            let stop = stop.clone();
            let stats = stats.clone();
            move || run(&options, participant.as_ref(), &stop, &stats, |_| {})
        });
        Self { stop, stats, thread }
    }

    fn stop(self) -> Status {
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

/// A rule that notifies the webhook of each point whose latest temperature is above 90 °C.
fn overheating_rules(webhook: &MockWebhook) -> Rules {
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
        webhook.url
    );
    Rules::parse("rules.yaml", &rules).unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn a_webhook_gets_each_change_once_despite_refusals_and_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let refusals = 2;
    let webhook = MockWebhook::listen(refusals);
    let recording = dir.path().join("plant");
    let mut options = Options::new(overheating_rules(&webhook));
    options.dir = Some(recording.clone());
    options.state = Some(dir.path().join("alerts.json"));
    options.pauses = Pauses { first: Duration::from_millis(1), most: Duration::from_millis(4) };

    // The recording begins after the rules.
    let running = RunningRules::start(options.clone(), None);
    let mut recorder = Recorder::open(&recording);
    recorder.write("p1", 20.0);
    recorder.write("<b>p\n2", 91.234);
    // The line break in the point's name becomes a space.
    assert_eq!(webhook.next(), Notification::firing("<b>p 2", "<b>p 2 is at 91.2 °C"));

    recorder.write("p1", 95.0);
    assert_eq!(webhook.next().points, ["p1"]);

    let status = running.stop();
    assert_eq!(status.firing, 2);
    assert_eq!(status.receivers[0].waiting, 0);
    assert_eq!(status.receivers[0].dropped, 0);

    // Alerts that still fire are not sent again.
    let running = RunningRules::start(options, None);
    recorder.write("p1", 30.0);
    // The group fires until its last alert is resolved.
    assert_eq!(webhook.next(), Notification::firing("p1", "p1 is at 95.0 °C"));

    recorder.write("<b>p\n2", 30.0);
    let last = webhook.next();
    assert_eq!(last.status, "resolved");
    assert_eq!(last.points, ["<b>p 2"]);
    assert_eq!(running.stop().firing, 0);
    assert!(webhook.requests.try_recv().is_err());
}

/// A server answers requests while it is still reading its saved rules.
#[test]
fn tests_that_are_asked_for_before_the_rules_are_loaded_are_sent() {
    let dir = tempfile::tempdir().unwrap();
    let webhook = MockWebhook::listen(0);
    let file = format!("send: {{webhook: {{url: '{}', headers: {{X-Token: t 1}}}}}}", webhook.url);
    let service = AlertService::start(ServiceOptions {
        file: Some(Rules::parse("alerts.yaml", &file).unwrap()),
        dashboard: "http://localhost".to_owned(),
        dir: dir.path().to_owned(),
        open_engine: Box::new(|| unreachable!("no rule has a query")),
        participant: None,
        cluster: None,
        pauses: Pauses::default(),
    })
    .unwrap();

    service.send_test();
    service.send_test();
    service.configure(BTreeMap::new(), Vec::new());

    for _ in 0..2 {
        assert_eq!(webhook.next().first_summary, "This is a test from Tidewire's dashboard.");
    }
    service.stop();
    assert!(webhook.requests.try_recv().is_err());
}

/// The first sample with a given point and start opens an anomaly, and the second closes it.
fn anomaly(point: &str, start_ns: i64) -> Anomaly {
    Anomaly {
        point: point.into(),
        topic: "vibration".into(),
        start_ns,
        model: "pump/pca".into(),
        ..Anomaly::default()
    }
}

/// Reads the alerts on the bus, without that of the point `old`.
///
/// The anomaly of `old` closed before the rules started. Its closing sample may reach them late:
/// then its alert fires and is resolved at once.
struct AlertReader {
    reader: Reader<Alert>,
    has_skipped_old: bool,
}

impl AlertReader {
    fn next(&mut self) -> Alert {
        loop {
            let sample =
                self.reader.recv_timeout(TIMEOUT).unwrap().expect("an alert is on the bus");
            if sample.data.point != "old" || sample.data.state != AlertState::Resolved {
                return sample.data;
            }
            self.has_skipped_old = true;
        }
    }

    #[track_caller]
    fn expect(&mut self, point: &str, state: AlertState) -> Alert {
        let alert = self.next();
        assert_eq!((&*alert.point, alert.state), (point, state));
        alert
    }
}

#[test]
fn anomalies_become_alerts_on_the_bus_that_late_joiners_see() {
    let domain = free_domain();
    let join = |name: &str| Participant::builder().domain(domain).name(name).build().unwrap();
    let detector = join("plant/detector");
    let node = join("plant/bell");
    let anomalies = detector.writer::<Anomaly>("anomaly", &Qos::event()).unwrap();
    let write_with_score = |anomaly: &Anomaly, score: f64| {
        anomalies.write(&Anomaly { score, ..anomaly.clone() }).unwrap();
    };

    // Before the rules start, one anomaly has closed and another is open.
    let closed = anomaly("old", 1);
    let open = anomaly("p1", 2);
    write_with_score(&closed, 9.0);
    write_with_score(&closed, 9.0);
    write_with_score(&open, 9.0);

    // A rule on anomalies cannot run without a bus.
    let text = "alerts: {odd: {anomaly: anomaly, when: score > 3, keep_firing_for: 0s, labels: {severity: warn}}}";
    let mut options = Options::new(Rules::parse("rules.yaml", text).unwrap());
    options.output = Some("alert".into());
    assert!(matches!(
        run(&options, None, &AtomicBool::new(true), &AlertStats::default(), |_| {}),
        Err(AlertError::NoBus { .. })
    ));

    // A reader that joins after the alert has fired still gets it.
    let running = RunningRules::start(options, Some(node));
    while running.stats.snapshot().firing == 0 {
        std::thread::sleep(Duration::from_millis(5));
    }
    let late = join("late");
    let reader = late.reader("alert", &Qos::event()).unwrap();
    let mut alerts = AlertReader { reader, has_skipped_old: false };
    let alert = alerts.expect("p1", AlertState::Firing);
    assert_eq!(alert.rule, "odd");
    let labels: Vec<_> = alert.labels.iter().map(|label| (&*label.name, &*label.value)).collect();
    assert_eq!(labels, [("point", "p1"), ("severity", "warn"), ("topic", "vibration")]);
    assert_eq!(
        json!(alert.text),
        json!(
            "odd, start_ns = 2, end_ns = 0, score = 9, threshold = 0, fields = , model = pump/pca"
        )
    );

    // A weak anomaly opens without an alert. The open one closes, which resolves its alert.
    let weak = anomaly("p2", 3);
    write_with_score(&weak, 1.0);
    write_with_score(&open, 9.5);
    let resolved = alerts.expect("p1", AlertState::Resolved);
    assert_eq!(resolved.id, alert.id);
    assert_eq!(resolved.start_ns, alert.start_ns);
    assert!(resolved.end_ns >= resolved.start_ns);

    // The weak anomaly scores high enough only when it closes: its alert still fires.
    write_with_score(&weak, 4.0);
    alerts.expect("p2", AlertState::Firing);
    alerts.expect("p2", AlertState::Resolved);

    // A detector's anomalies are resolved when it leaves.
    write_with_score(&anomaly("p3", 4), 5.0);
    assert_eq!(alerts.next().point, "p3");
    drop((anomalies, detector));
    assert_eq!(alerts.next().state, AlertState::Resolved);

    // Each alert was written twice: when it fired and when it was resolved.
    let written_for_old = if alerts.has_skipped_old { 2 } else { 0 };
    assert_eq!(running.stop().written, 6 + written_for_old);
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
    let running = RunningRules::start(options, Some(bus.clone()));

    // Both anomalies open below the rule's limit.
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

    // An incident's score is a multiple of the threshold, so this anomaly now scores 8.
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
    assert_eq!(running.stop().firing, 1);
}
