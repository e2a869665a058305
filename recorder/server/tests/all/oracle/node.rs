//! One recorder: a store on a simulated clock, its rollups, its server, and its part in a cluster.
//!
//! A [`StoppedNode`] opens its store to become an [`OpenedNode`], which starts as a [`Node`].
//! Rollups and compactions run only when the test calls for them.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidewire_alert::service::AlertService;
use tidewire_cluster::{Cluster, ClusterOptions, Extensions};
use tidewire_idl::Sample;
use tidewire_query::ShardWorker;
use tidewire_query::rollup::{Builder, Spec};
use tidewire_server::{Server, ServerOptions};
use tidewire_store::replication::shards::Sharding;
use tidewire_store::replication::{Captured, Samples};
use tidewire_store::tables::{Retention, Rule};
use tidewire_store::{Store, StoreError, StoreOptions, TopicMeta};

use super::alerts::{Plant, start_service};
use super::crash_point::CrashPoint;
use super::script::{TABLES, TOPIC};

const DAY_SECONDS: u64 = 86_400;

/// The settings that each recorder has for itself.
#[derive(Clone, Copy, Default)]
pub struct Settings {
    /// How long rows are kept, as with `--keep`.
    pub keep_days: Option<i64>,
    /// How long a rollup of 30 minutes is kept, if there is one; 0 is for ever.
    pub fine_rollup_days: Option<u64>,
}

/// A successful HTTP response.
pub struct Response {
    pub body: String,
    pub has_note: bool,
}

/// A running recorder.
pub struct Node {
    server: Server,
    worker: Option<ShardWorker>,
    pub alerts: Option<AlertService>,
    pub rollup_builder: Builder,
    pub cluster: Option<Cluster>,
    pub store: Arc<Store>,
    pub clock: Arc<AtomicI64>,
    pub crash_point: CrashPoint,
    pub dir: PathBuf,
    pub group: String,
}

/// A recorder that does not run.
pub struct StoppedNode {
    pub dir: PathBuf,
    pub group: String,
    /// The node's address in a cluster, if it is in one.
    pub address: Option<SocketAddr>,
    /// The member through which it joins.
    pub join: Option<SocketAddr>,
}

/// A recorder that has opened its store, and has yet to reach its peers.
pub struct OpenedNode {
    pub store: Arc<Store>,
    clock: Arc<AtomicI64>,
    crash_point: CrashPoint,
    place: StoppedNode,
}

/// What all recorders have in common.
pub struct Environment {
    /// The true time. Each recorder has a clock of its own.
    pub clock: AtomicI64,
    pub sharding: Arc<Mutex<Option<Sharding>>>,
    pub has_short_logs: bool,
    /// With this, each recorder has an alert rule.
    pub plant: Option<Plant>,
}

pub fn until(what: &str, done: impl FnMut() -> bool) {
    tidewire_skip::until_within(Duration::from_secs(90), what, done);
}

impl StoppedNode {
    pub fn open(self, environment: &Environment) -> OpenedNode {
        Cluster::prepare(&self.dir).unwrap();
        let crash_point = CrashPoint::new(&self.dir);
        let options = StoreOptions {
            commit_interval: Duration::from_millis(1),
            files: Arc::new(crash_point.clone()),
            ..Default::default()
        };
        let clock = Arc::new(AtomicI64::new(environment.clock.load(Ordering::Relaxed)));
        let store = Arc::new(Store::open_simulated(&self.dir, options, clock.clone()).unwrap());
        OpenedNode { store, clock, crash_point, place: self }
    }
}

impl OpenedNode {
    pub fn configure(&self, settings: Settings) {
        configure(&self.store, settings);
    }

    pub fn start(self, environment: &Environment) -> Node {
        let Self { store, clock, crash_point, place } = self;
        let StoppedNode { dir, group, address, join } = place;
        let cluster = address.map(|address| {
            let mut options = ClusterOptions::new(address);
            options.join = join.iter().map(SocketAddr::to_string).collect();
            if environment.has_short_logs {
                options.keep_log_bytes = 1024;
            }
            let sharding = environment.sharding.clone();
            let mut extensions = Extensions::default();
            extensions.records = true;
            extensions.group = Some(group.clone());
            extensions.sharding = Some(Arc::new(move || sharding.lock().unwrap().clone()));
            Cluster::start_with(&store, options, extensions).unwrap()
        });

        let options = ServerOptions { http: "127.0.0.1:0".parse().unwrap(), ..Default::default() };
        let server = Server::start(store.clone(), options).unwrap();
        let rollup_builder = Builder::new(store.clone(), Vec::new());
        let worker = ShardWorker::start(&store);
        let alerts = environment
            .plant
            .as_ref()
            .map(|plant| start_service(&store, cluster.as_ref(), plant.webhook));
        Node {
            server,
            worker,
            alerts,
            rollup_builder,
            cluster,
            store,
            clock,
            crash_point,
            dir,
            group,
        }
    }
}

/// Describes a rollup of all tables that is kept for `days`, or for ever if that is 0.
fn rollup(every: Duration, days: u64) -> Spec {
    Spec {
        tables: "?*".into(),
        every,
        keep: (days > 0).then(|| Duration::from_secs(days * DAY_SECONDS)),
    }
}

/// Sets the retention and the rollups, and returns the rollups. The hourly one is always there.
fn configure(store: &Store, settings: Settings) -> Vec<Spec> {
    let mut rollups = vec![rollup(Duration::from_secs(3600), 0)];
    if let Some(days) = settings.fine_rollup_days {
        rollups.push(rollup(Duration::from_secs(1800), days));
    }

    let patterns: Vec<_> =
        rollups.iter().map(|spec| (spec.tables.clone(), spec.every.as_nanos() as i64)).collect();
    let rule =
        |days| Rule { tables: "*".into(), age: Duration::from_secs(days as u64 * DAY_SECONDS) };
    let retention = Retention {
        rules: settings.keep_days.map(rule).into_iter().collect(),
        ..Retention::default()
    };
    store.configure_rollups(&patterns, Some(retention)).unwrap();
    rollups
}

impl Node {
    pub fn configure(&mut self, settings: Settings) {
        self.rollup_builder = Builder::new(self.store.clone(), configure(&self.store, settings));
    }

    /// Returns how far the node has applied its group's log.
    pub fn reached(&self) -> u64 {
        self.store.replicator().map_or(0, |replicator| replicator.reached())
    }

    /// Returns whether the node has got a peer's files, which it takes on at its next start.
    pub fn is_replaced(&self) -> bool {
        self.cluster.as_ref().is_some_and(Cluster::is_replaced)
    }

    pub fn order_expiry(&self) {
        self.cluster.iter().for_each(Cluster::order_expiry);
    }

    /// Records a sample as if it came from the bus.
    pub fn capture(&self, sample: &Sample) -> Result<(), StoreError> {
        let store = &self.store;
        let topic = store.register_topic(&TopicMeta::raw(TABLES[TOPIC], "T"))?;
        let Some(replicator) = store.replicator() else {
            return store.wait(store.append(topic, sample)?);
        };
        let mut samples = Samples::default();
        samples.add(store, topic, sample)?;
        replicator.captured(Captured::Samples(samples.into_bytes())).map(drop)
    }

    pub fn kill(self) -> StoppedNode {
        self.stop(Store::abandon)
    }

    pub fn close(self) -> StoppedNode {
        self.stop(|store| {
            store.close().unwrap();
        })
    }

    fn stop(self, end_store: impl FnOnce(Store)) -> StoppedNode {
        let Self { server, worker, alerts, rollup_builder, cluster, store, dir, group, .. } = self;
        let address = cluster.as_ref().map(Cluster::address);
        drop((server, worker, rollup_builder, cluster));
        // Without its cluster it can neither send nor commit anything more, as after a crash.
        if let Some(alerts) = alerts {
            alerts.stop();
        }
        until("the store is free", || Arc::strong_count(&store) == 1);
        end_store(Arc::into_inner(store).unwrap());
        StoppedNode { dir, group, address, join: None }
    }

    /// Sends a request. An error in the body counts as a failure, whatever the status is.
    pub fn post(&self, path: &str, content_type: &str, body: &str) -> Result<Response, String> {
        let mut stream = TcpStream::connect(self.server.address()).unwrap();
        let head = format!(
            "POST {path} HTTP/1.0\r\nhost: localhost\r\n\
             content-type: {content_type}\r\ncontent-length: {}",
            body.len()
        );
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).unwrap();

        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let is_success = |head: &str| head["HTTP/1.0 ".len()..].starts_with("20");
        match response.split_once("\r\n\r\n") {
            Some((head, text)) if is_success(head) && !text.contains("\"error\"") => {
                Ok(Response { body: text.into(), has_note: head.contains("tidewire-notes") })
            }
            _ => Err(format!("{body}: {response}")),
        }
    }

    pub fn influxql(&self, query: &str) -> Result<String, String> {
        self.post("/query?epoch=ns", "application/vnd.influxql", query)
            .map(|response| response.body)
    }
}
