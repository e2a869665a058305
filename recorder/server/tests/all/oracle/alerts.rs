//! Alerts beside a script: ovens get hot and cool down, and their webhook comes and goes.
//!
//! Whatever happens to the recorders meanwhile, the webhook's last word on each oven must be right
//! in the end, and it must never hear of a change in the two ovens that have none.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde_json::Value;
use tidewire_alert::service::{AlertService, ServiceOptions};
use tidewire_alert::{Pauses, Rules};
use tidewire_cluster::{Cluster, SHARDS};
use tidewire_query::{Engine, EngineOptions};
use tidewire_store::Store;
use tidewire_tiers::TIERS;

use super::check::same;
use super::world::World;

/// The simulated clock is years ahead, so the query says that it wants rows from the future.
const RULE: &str = "{query: \"SELECT point, last(celsius) AS celsius FROM oven \
    WHERE time < now() + interval '100 years' GROUP BY point\", when: celsius > 90, every: 200ms}";

const ALWAYS_HOT: &str = "hot";
const NEVER_HOT: &str = "cold";
const CHANGING: [&str; 3] = ["a", "b", "c"];

const MAX_DELIVERY_TIME: Duration = Duration::from_secs(90);

/// What a webhook has accepted: the states of each alert in order, by its name and its oven.
type Words = BTreeMap<(String, String), Vec<String>>;

pub struct Plant {
    pub webhook: SocketAddr,
    /// The webhook answers with this status. With 0 it takes the request, but closes the connection
    /// without an answer.
    status: Arc<AtomicU16>,
    words: Arc<Mutex<Words>>,
    hot_ovens: BTreeSet<&'static str>,
    /// This makes each reading later than the one before.
    readings: i64,
    random: StdRng,
}

impl Plant {
    pub fn new(seed: u64) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let plant = Self {
            webhook: listener.local_addr().unwrap(),
            status: Arc::new(AtomicU16::new(200)),
            words: Arc::default(),
            hot_ovens: BTreeSet::from([ALWAYS_HOT]),
            readings: 0,
            random: StdRng::seed_from_u64(seed),
        };
        let (status, words) = (plant.status.clone(), plant.words.clone());
        spawn(move || {
            for stream in listener.incoming().flatten() {
                // A recorder may be stopped in the middle of a request.
                let _ = answer(&stream, status.load(Ordering::Relaxed), &words);
            }
        });
        plant
    }

    /// The alerts of which the webhook has last heard that they fire.
    fn believed_firing(&self) -> BTreeSet<(String, String)> {
        let words = self.words.lock().unwrap();
        let firing =
            words.iter().filter(|(_, states)| states.last().is_some_and(|last| last == "firing"));
        firing.map(|(alert, _)| alert.clone()).collect()
    }

    fn has_heard(&self, oven: &str, state: &str) -> bool {
        let words = self.words.lock().unwrap();
        words.get(&alert_of(oven)).is_some_and(|states| states.iter().any(|heard| heard == state))
    }
}

fn alert_of(oven: &str) -> (String, String) {
    ("oven-hot".to_owned(), oven.to_owned())
}

fn answer(mut stream: &TcpStream, status: u16, words: &Mutex<Words>) -> std::io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut length = 0;
    for line in reader.by_ref().lines() {
        let line = line?.to_lowercase();
        match line.strip_prefix("content-length:") {
            Some(number) => length = number.trim().parse().unwrap(),
            None if line.is_empty() => break,
            None => {}
        }
    }
    let request: Value = serde_json::from_reader(reader.take(length))?;

    if matches!(status, 0 | 200) {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        for alert in request["alerts"].as_array().unwrap() {
            let name = (text(&alert["labels"]["alertname"]), text(&alert["labels"]["point"]));
            words.lock().unwrap().entry(name).or_default().push(text(&alert["status"]));
        }
    }
    if status != 0 {
        write!(stream, "HTTP/1.1 {status} So\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")?;
    }
    Ok(())
}

/// Evaluates the rule on one recorder, as `tidewire serve --alerts` does.
pub fn start_service(
    store: &Store,
    cluster: Option<&Cluster>,
    webhook: SocketAddr,
) -> AlertService {
    let file = format!("alerts: {{oven-hot: {RULE}}}\nsend: {{webhook: 'http://{webhook}/'}}");
    let (dir, replication) = (store.dir().to_owned(), store.replication());
    let open_engine = move || {
        let engine = Engine::open_with(&dir, EngineOptions::new(TIERS, SHARDS))?;
        Ok(match &replication {
            Some(replication) => engine.with_replication(replication.clone()),
            None => engine,
        })
    };
    let service = AlertService::start(ServiceOptions {
        file: Some(Rules::parse("alerts.yaml", &file).unwrap()),
        dashboard: "http://localhost".to_owned(),
        dir: store.dir().to_owned(),
        open_engine: Box::new(open_engine),
        participant: None,
        cluster: cluster.map(Cluster::view),
        pauses: Pauses { first: Duration::from_millis(50), most: Duration::from_millis(400) },
    });
    let service = service.unwrap();
    service.configure(BTreeMap::new(), Vec::new());
    service
}

impl World {
    /// Changes an oven, and perhaps the mood of the webhook.
    pub fn stir_plant(&mut self, node_index: usize) -> Result<(), String> {
        let Some(plant) = &mut self.environment.plant else { return Ok(()) };
        if plant.random.random_bool(0.3) {
            let status = [200, 200, 503, 404, 0][plant.random.random_range(0..5)];
            plant.status.store(status, Ordering::Relaxed);
        }
        let oven = CHANGING[plant.random.random_range(0..CHANGING.len())];
        if !plant.hot_ovens.remove(oven) {
            plant.hot_ovens.insert(oven);
        }
        self.write_ovens(node_index)
    }

    fn write_ovens(&mut self, node_index: usize) -> Result<(), String> {
        let now = self.now();
        let Some(plant) = &mut self.environment.plant else { return Ok(()) };
        plant.readings += 1;
        let mut lines = String::new();
        for oven in CHANGING.into_iter().chain([ALWAYS_HOT, NEVER_HOT]) {
            let celsius = if plant.hot_ovens.contains(oven) { 95 } else { 60 };
            lines += &format!(
                "oven,point={oven} celsius={celsius} {}\n",
                now + plant.readings * 1_000_000
            );
        }
        self.nodes[node_index % self.nodes.len()].post("/write", "text/plain", &lines).map(drop)
    }

    /// Lets the webhook work, and waits until nothing is left to deliver.
    pub fn check_last_words(&mut self) -> Result<(), String> {
        let began = Instant::now();
        loop {
            // The ovens go on reporting, which ends any `NoData` of rows that have expired.
            self.write_ovens(0)?;
            let Some(plant) = &self.environment.plant else { return Ok(()) };
            plant.status.store(200, Ordering::Relaxed);

            let mut services = self.nodes.iter().filter_map(|node| node.alerts.as_ref());
            let is_delivered = services
                .all(|service| service.overview().receivers.iter().all(|it| it.waiting == 0));
            let expected = plant.hot_ovens.iter().map(|oven| alert_of(oven)).collect();
            let verdict = same(
                "the alerts that the webhook takes to fire",
                plant.believed_firing(),
                expected,
            );
            if (is_delivered && verdict.is_ok()) || began.elapsed() > MAX_DELIVERY_TIME {
                let false_words =
                    [plant.has_heard(ALWAYS_HOT, "resolved"), plant.has_heard(NEVER_HOT, "firing")];
                return verdict.and(same("a false end, a false alarm", false_words, [false; 2]));
            }
            sleep(Duration::from_millis(200));
        }
    }
}
