//! The parameters and the status line of MQTT subscriptions, which `ingress` and `serve` share.
//!
//! An ingress names its brokers as `mqtt://` URLs among its `listen` endpoints. [`take`] separates
//! them from the endpoints that it really listens on.

use std::path::PathBuf;

use anyhow::{Context, bail};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidewire_ingress::mqtt::{BrokerReport, MqttOptions, is_url};

use crate::base::{NodeSpec, output, process};
use crate::kinds::kind::ParamMap;
use crate::kinds::params::{self, Declared, is_given};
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
pub fn take(params: &mut Value) -> anyhow::Result<MqttOptions> {
    let Some(params) = params.as_object_mut() else { return Ok(MqttOptions::default()) };
    let urls = take_urls(params);
    let mut mqtt_params = ParamMap::new();
    for key in Mqtt::keys() {
        if let Some((name, value)) = params.remove_entry(key.spec.name)
            && is_given(&value)
        {
            mqtt_params.insert(name, value);
        }
    }

    if urls.is_empty() {
        if let Some(key) = mqtt_params.keys().next() {
            bail!("`{key}` is for MQTT: give `listen` an mqtt:// endpoint");
        }
        return Ok(MqttOptions::default());
    }
    refuse_keys_for_lines(params)?;

    let mut options: MqttOptions = params::from_json(&mqtt_params.into())?;
    options.urls = urls;
    // Without a broker, the following keys are for the server that receives lines.
    options.ca_file = take_text(params, "ca_file").map(Into::into);
    options.buffer = take_text(params, "buffer").unwrap_or_default().into();
    if let Some(size) = take_text(params, "buffer_size") {
        options.buffer_bytes = Size::try_from(size)?.bytes();
    }
    options.drop_oldest = params.remove("drop_oldest") == Some(Value::Bool(true));
    Ok(options)
}

/// Removes the URLs of brokers from `listen`.
fn take_urls(params: &mut ParamMap) -> Vec<String> {
    let Some(Value::Array(listen)) = params.get_mut("listen") else { return Vec::new() };
    let urls = listen.extract_if(.., |endpoint| endpoint.as_str().is_some_and(is_url));
    urls.filter_map(|url| url.as_str().map(str::to_owned)).collect()
}

fn take_text(params: &mut ParamMap, key: &str) -> Option<String> {
    params.remove(key)?.as_str().map(str::to_owned)
}

fn refuse_keys_for_lines(params: &ParamMap) -> anyhow::Result<()> {
    for (key, remedy) in [
        ("server", "record them, and forward the recording's topics with a bridge"),
        ("measurements", "leave it out, or use another ingress for the lines"),
    ] {
        if params.get(key).is_some_and(is_given) {
            bail!("MQTT messages become rows on the bus, without `{key}`: {remedy}");
        }
    }
    Ok(())
}

/// Adds the user and password of the environment.
pub fn add_credentials(options: &mut MqttOptions) {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    options.username = options.username.take().or_else(|| variable(USERNAME_VARIABLE));
    options.password = variable(PASSWORD_VARIABLE);
}

/// Adds the defaults that depend on the node and its environment.
pub fn add_defaults(options: &mut MqttOptions, spec: &NodeSpec) -> anyhow::Result<()> {
    add_credentials(options);
    // The buffer is not in the output folder of a launch, since the next launch has another.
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
    let mut parts: Vec<_> = report.problem.iter().chain(&report.warnings).cloned().collect();
    for name in SHOWN_COUNTS {
        if let Some(&count) = report.counts.get(name) {
            parts.push(format!("{name} {}", output::count(count)));
        }
    }
    if report.awaits_recorder {
        let bytes = output::count(report.waiting_bytes);
        parts.push(format!("{bytes} bytes wait for a recorder in {}", report.buffer));
    }
    (!parts.is_empty()).then(|| format!("{}: {}", report.broker, parts.join(", ")))
}
