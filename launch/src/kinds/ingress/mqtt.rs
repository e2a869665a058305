//! The parameters of an ingress's MQTT endpoints.

use std::path::PathBuf;

use anyhow::Context;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidewire_ingress::mqtt::{BrokerReport, MqttOptions, is_url};

use crate::base::{NodeSpec, output, process};
use crate::kinds::params::{self, Declared};
use crate::kinds::shared::retention::Size;

const USERNAME_VARIABLE: &str = "TIDEWIRE_MQTT_USERNAME";
const PASSWORD_VARIABLE: &str = "TIDEWIRE_MQTT_PASSWORD";

/// The counters of a broker that its status line shows.
const SHOWN_COUNTS: [&str; 11] = [
    "dropped_rows",
    "damaged_bytes",
    "lost_sessions",
    "same_time",
    "shifted_rows",
    "bad_values",
    "unclear_layouts",
    "unreadable_times",
    "unknown_metrics",
    "unsupported_metrics",
    "sequence_gaps",
];

params::declare! {
    /// How MQTT brokers are reached, and how their messages become rows.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    #[command(next_help_heading = "MQTT")]
    pub struct Mqtt {
        /// YAML file with table, tags, time, zone, lists and quality for each topic pattern
        #[arg(long, value_name = "FILE")]
        pub mapping: Option<PathBuf> => optional(InputFile),
        /// Levels of a topic as table, tags and field: plant/{site}/{table}/{field} (repeatable)
        #[arg(long = "pattern", value_name = "PATTERN")]
        pub patterns: Vec<String> => optional(List(&Text)),
        /// Format of payloads [default: detected for each message]
        #[arg(long, value_enum, value_name = "FORMAT")]
        pub payload: Option<Payload> => optional(params::choice::<Payload>()),
        /// JSON member that becomes a tag (repeatable)
        #[arg(long = "tag-member", value_name = "NAME")]
        pub tag_members: Vec<String> => optional(List(&Text)),
        /// JSON member with the time [default: time, timestamp, ts and the like]
        #[arg(long, value_name = "NAME")]
        pub time_member: Option<String> => optional(Text),
        /// Zone of JSON times that state none: Europe/Berlin, +01:00 [default: UTC]
        #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
        pub zone: Option<String> => optional(Text),
        /// Never ask a Sparkplug edge node to repeat its births
        #[arg(long)]
        pub no_rebirth: bool => optional(Bool),
        /// Protocol version [default: 5, or 3.1.1 if the broker lacks it]
        #[arg(long, value_enum, value_name = "VERSION")]
        pub mqtt_version: Option<Version> => optional(params::choice::<Version>()),
        /// Client id of the persistent session [default: generated once]
        #[arg(long, value_name = "ID")]
        pub client_id: Option<String> => optional(Text),
        /// User at the broker [default: $TIDEWIRE_MQTT_USERNAME]
        #[arg(long, value_name = "NAME")]
        pub username: Option<String> => optional(Text),
        /// File with that user's password [default: $TIDEWIRE_MQTT_PASSWORD]
        #[arg(long, value_name = "FILE")]
        pub password_file: Option<PathBuf> => optional(InputFile),
        /// Client certificate (PEM) for the broker
        #[arg(long, value_name = "FILE")]
        pub cert_file: Option<PathBuf> => optional(InputFile),
        /// Private key (PEM) of that certificate [default: in the same file]
        #[arg(long, value_name = "FILE")]
        pub key_file: Option<PathBuf> => optional(InputFile),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Payload {
    Json,
    Value,
    Line,
    Sparkplug,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize, Deserialize)]
pub enum Version {
    #[value(name = "3.1.1")]
    #[serde(rename = "3.1.1")]
    V3,
    #[value(name = "5")]
    #[serde(rename = "5")]
    V5,
}

/// Removes the MQTT endpoints and their parameters from those of a node.
pub fn take(params: &mut Value) -> Result<MqttOptions, String> {
    let Some(all) = params.as_object_mut() else { return Ok(MqttOptions::default()) };
    let mut urls = Vec::new();
    if let Some(Value::Array(listen)) = all.get_mut("listen") {
        let taken = listen.extract_if(.., |it| it.as_str().is_some_and(is_url));
        urls.extend(taken.filter_map(|url| url.as_str().map(str::to_owned)));
    }
    let is_given = |value: &Value| !matches!(value, Value::Null | Value::Bool(false));
    let own = Mqtt::keys().into_iter().filter_map(|key| all.remove_entry(key.spec.name));
    let own: Map<_, _> = own.filter(|(_, value)| is_given(value)).collect();
    if urls.is_empty() {
        return match own.keys().next() {
            Some(key) => Err(format!("`{key}` is for MQTT: give `listen` an mqtt:// endpoint")),
            None => Ok(MqttOptions::default()),
        };
    }
    for (key, remedy) in [
        ("server", "record them, and forward the recording's topics with a bridge"),
        ("measurements", "leave it out, or use another ingress for the lines"),
    ] {
        if all.get(key).is_some_and(is_given) {
            return Err(format!("MQTT messages become rows on the bus, without `{key}`: {remedy}"));
        }
    }
    let mut options: MqttOptions = params::check(&own.into())?;
    let mut text = |key| all.remove(key).and_then(|value| value.as_str().map(str::to_owned));
    options.urls = urls;
    options.ca_file = text("ca_file").map(Into::into);
    options.buffer = text("buffer").unwrap_or_default().into();
    if let Some(size) = text("buffer_size") {
        options.buffer_bytes = Size::try_from(size)?.bytes();
    }
    options.drop_oldest = all.remove("drop_oldest") == Some(Value::Bool(true));
    Ok(options)
}

/// Adds the user and password of the environment.
pub fn add_credentials(options: &mut MqttOptions) {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    options.username = options.username.take().or_else(|| variable(USERNAME_VARIABLE));
    options.password = variable(PASSWORD_VARIABLE);
}

/// Adds the defaults that depend on the node and its environment.
pub fn complete(options: &mut MqttOptions, spec: &NodeSpec) -> anyhow::Result<()> {
    add_credentials(options);
    // Not in the output folder of a launch, since the next launch has another.
    if !options.urls.is_empty() && options.buffer.as_os_str().is_empty() {
        let state = process::xdg_dir("XDG_STATE_HOME", ".local/state");
        let state = state.context("there is no home folder: name one for MQTT with `buffer`")?;
        let node = format!("{}-{}", spec.domain, spec.name.replace('/', "-"));
        options.buffer = state.join("mqtt").join(node);
    }
    Ok(())
}

/// The status line of a broker, if anything needs attention.
pub fn note(report: &BrokerReport) -> Option<String> {
    let count = |name| Some(format!("{name} {}", output::count(*report.counts.get(name)?)));
    let mut parts: Vec<_> = report.problem.iter().chain(&report.warnings).cloned().collect();
    parts.extend(SHOWN_COUNTS.into_iter().filter_map(count));
    if report.awaits_recorder {
        let bytes = output::count(report.waiting_bytes);
        parts.push(format!("{bytes} bytes wait for a recorder in {}", report.buffer));
    }
    (!parts.is_empty()).then(|| format!("{}: {}", report.broker, parts.join(", ")))
}
