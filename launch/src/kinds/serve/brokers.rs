//! The server's own subscriptions to MQTT brokers.
//!
//! They use the MQTT client of the ingress, but write its rows straight into the server's store,
//! since a server does not join the bus.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::bail;
use serde::Deserialize;
use serde_json::{Value, json};
use tidewire_edge::base::{Report, Stop};
use tidewire_edge::kinds::ingress::mqtt::Mqtt;
use tidewire_edge::kinds::ingress::{frame_size, mqtt, note};
use tidewire_edge::kinds::params;
use tidewire_edge::kinds::params::Declared;
use tidewire_idl::{Sample, SampleInfo};
use tidewire_ingress::mqtt::{MqttOptions, RowStore, StoredRow, run_into_store};
use tidewire_ingress::{IngressError, IngressOptions, IngressStats, Reason, Reject};
use tidewire_server::Metric;
use tidewire_server::trouble::{Monitored, Trouble, TroubleKind};
use tidewire_store::{Store, TableName};

use crate::kinds::shared::metrics::label;

/// The folder of the buffers, within that of the recording.
const BUFFER_FOLDER: &str = "mqtt";

params::declare! {
    /// The brokers that a server subscribes to.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    #[command(next_help_heading = "MQTT")]
    pub struct BrokerParams {
        /// Store the messages of this broker: mqtt://HOST/FILTER or mqtts://… (repeatable)
        #[arg(long, value_name = "URL")]
        pub mqtt: Vec<String> => optional(List(&Text)),
        /// CA certificates (PEM) for the broker [default: the system's and the public ones]
        #[arg(long, value_name = "FILE")]
        pub ca_file: Option<PathBuf> => optional(InputFile),
        /// Maximum bytes of an MQTT payload [default: 1MiB]
        #[arg(long, value_name = "BYTES", value_parser = frame_size)]
        pub max_frame: Option<usize> => optional(Int),
        /// Maximum number of tables per broker [default: 256]
        #[arg(long, value_name = "N")]
        pub max_topics: Option<usize> => optional(Int),
    }
}

/// The subscription to all brokers of a server. Clones share their counters.
#[derive(Clone)]
pub struct Subscription {
    mqtt: MqttOptions,
    options: IngressOptions,
    stats: Arc<IngressStats>,
}

impl Subscription {
    /// Checks the parameters without connecting. Returns `None` if they name no broker.
    pub fn new(
        brokers: &BrokerParams,
        settings: &Mqtt,
        dir: &Path,
    ) -> anyhow::Result<Option<Self>> {
        let settings = settings.to_params()?;
        if brokers.mqtt.is_empty() {
            refuse_without_broker(&brokers.to_params()?)?;
            refuse_without_broker(&settings)?;
            return Ok(None);
        }

        let mut mqtt = MqttOptions {
            urls: brokers.mqtt.clone(),
            ca_file: brokers.ca_file.clone(),
            buffer: dir.join(BUFFER_FOLDER),
            ..params::from_json(&settings)?
        };
        mqtt::add_credentials(&mut mqtt);

        // The default collection point stays that of an ingress, so that a recording continues its
        // series when the server takes over.
        let mut options = IngressOptions::default();
        options.max_frame = brokers.max_frame.unwrap_or(options.max_frame);
        options.max_topics = brokers.max_topics.unwrap_or(options.max_topics);
        mqtt.check(&options).map_err(|error| match error {
            // An ingress takes the URLs in `listen`, and a server in `mqtt`.
            IngressError::Option { option: "listen", value, remedy } => {
                IngressError::Option { option: "mqtt", value, remedy }
            }
            other => other,
        })?;
        Ok(Some(Self { mqtt, options, stats: Arc::default() }))
    }

    /// Stores messages until `stop` is set or `is_done` returns true.
    pub fn run(
        &self,
        store: &Store,
        stop: &Stop,
        mut is_done: impl FnMut() -> bool,
    ) -> Result<(), IngressError> {
        // The subscription also ends when the server reopens its recording, which must not stop the
        // node.
        let subscription_stop = Stop::default();
        std::thread::scope(|scope| {
            let thread = scope.spawn(|| {
                run_into_store(
                    &self.mqtt,
                    &self.options,
                    &ServedStore(store),
                    subscription_stop.flag(),
                    &self.stats,
                )
            });
            stop.wait_or(|| is_done() || thread.is_finished());
            subscription_stop.set();
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// Adds the state of the brokers to the server's report.
    pub fn add_to(&self, report: &mut Report) {
        let endpoints = self.stats.endpoints();
        let brokers = self.stats.brokers();
        let notes: Vec<_> = endpoints
            .iter()
            .filter_map(note)
            .chain(brokers.iter().filter_map(mqtt::note))
            .collect();
        for note in &notes {
            report.note += &format!("; {note}");
        }
        // The server is ready only after the first attempt to subscribe, so that publishers can
        // wait for it.
        report.ready &= self.stats.is_ready();
        report.details["endpoints"] = json!(endpoints);
        report.details["mqtt"] = json!(brokers);
        report.details["mqtt_notes"] = json!(notes);
    }
}

impl Monitored for Subscription {
    fn metrics(&self) -> Vec<Metric> {
        let mut metrics = Vec::new();
        // A server has no other endpoints than its brokers, so the two lists correspond.
        for (broker, endpoint) in self.stats.brokers().iter().zip(self.stats.endpoints()) {
            let metric = |name, help, value: u64| Metric {
                name,
                help,
                labels: vec![label("broker", &broker.broker)],
                value: value as f64,
            };
            let is_up = broker.problem.is_none() && !broker.subscribed.is_empty();
            let refused = endpoint.rejected.values().sum();
            let waiting = broker.waiting_bytes;
            metrics.extend([
                metric("mqtt_up", "Whether messages are taken from a broker", u64::from(is_up)),
                metric("mqtt_messages_total", "Messages from a broker", endpoint.received),
                metric("mqtt_refused_total", "Messages refused in whole or in part", refused),
                metric("mqtt_waiting_bytes", "Buffered rows that are not stored yet", waiting),
            ]);

            for (name, value) in &broker.counts {
                let mut counter = metric("mqtt_counts_total", "The counters of a broker", *value);
                counter.labels.push(label("count", name));
                metrics.push(counter);
            }
        }
        metrics
    }

    fn troubles(&self) -> Vec<Trouble> {
        let mut troubles = Vec::new();
        for (broker, endpoint) in self.stats.brokers().iter().zip(self.stats.endpoints()) {
            let name = &broker.broker;
            let text =
                broker.problem.as_ref().map(|problem| format!("MQTT broker {name}: {problem}"));
            troubles.extend(text.map(|text| Trouble::new(TroubleKind::Broker, text)));

            let refused = endpoint.rejected.values().sum();
            troubles.extend(Trouble::counted(TroubleKind::RefusedMessages, name, refused, || {
                let (received, why) = (endpoint.received, &endpoint.last_problem);
                format!("{refused} of {received} messages from {name} were refused in whole or in part; the last: {why}")
            }));
        }
        troubles
    }
}

/// Fails if any of these parameters is given, since it would have no effect.
fn refuse_without_broker(params: &Value) -> anyhow::Result<()> {
    for (key, value) in params.as_object().into_iter().flatten() {
        if params::is_given(value) {
            bail!("`{key}` is for MQTT: name a broker with `mqtt`");
        }
    }
    Ok(())
}

/// Lets the MQTT client write into the server's store.
struct ServedStore<'a>(&'a Store);

impl RowStore for ServedStore<'_> {
    fn keeps_events(&self, table: &str) -> bool {
        self.0.keeps_events(&TableName::new(table))
    }

    fn write(&self, rows: Vec<StoredRow>) -> io::Result<Vec<Reject>> {
        let rejects = self.append(rows)?;
        self.sync()?;
        Ok(rejects)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync().map(drop).map_err(io::Error::other)
    }

    fn append(&self, mut rows: Vec<StoredRow>) -> io::Result<Vec<Reject>> {
        // The sort is stable, so each table keeps the order of its rows.
        rows.sort_by(|one, other| one.table.cmp(&other.table));
        let mut tables: Vec<TableName> = Vec::new();
        let mut samples = Vec::new();
        for row in rows {
            if tables.last().is_none_or(|last| last.name != row.table) {
                tables.push(TableName::new(&row.table));
            }
            let table_index = tables.len() - 1;
            samples.push((table_index, sample(row)));
        }

        let problems =
            tidewire_capture::append_rows(self.0, &tables, &samples).map_err(io::Error::other)?;
        Ok(problems.into_iter().map(|problem| Reject::new(Reason::Type, problem)).collect())
    }
}

/// Wraps a row as if it had come over the bus, which is the form that `append_rows` takes.
fn sample(row: StoredRow) -> Sample {
    let info = SampleInfo {
        source_time: row.time,
        reception_time: row.time,
        writer: Default::default(),
        sequence: 0,
        key: Default::default(),
        state: Default::default(),
        point: Arc::default(),
    };
    Sample { info, payload: row.payload.into() }
}
