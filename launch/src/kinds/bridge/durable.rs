//! The durable (store-and-forward) bridge, and its parameters.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use parking_lot::Mutex;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};
use tidewire_bridge::durable::{self, Hooks, Options, Status};
use tidewire_bridge::{BridgeOptions, Mode, Tls};
use tidewire_idl::TypeRegistry;

use super::recording::{Recorded, Recorder};
use crate::base::{Counts, Report, Stop, output, process};
use crate::kinds::params::{self, Declared};
use crate::kinds::shared::retention::{self, MaxAges, Size};

params::declare! {
    /// Parameters of a store-and-forward bridge, and of TLS.
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    #[command(next_help_heading = "Durable bridges")]
    pub struct Durable {
        /// Store and forward: log samples on disk and backfill after outages [default: ~/.local/state/tidewire/bridge/SITE]
        #[arg(long, value_name = "DIR")]
        #[serde(with = "log_dir")]
        pub durable: Option<Option<PathBuf>> => optional(Any)
            .help("Store and forward: true, or the folder of the log; the keys up to `fill_from` require it"),
        /// Retain samples for these sites before their first connection
        #[arg(long, num_args = 1.., value_name = "SITE", requires = "durable")]
        pub sites: Vec<String> => optional(List(&Text)),
        /// Drop the oldest samples above this log size: 100GB [default: a nearly full disk]
        #[arg(long, value_name = "SIZE", requires = "durable")]
        pub max_size: Option<String> => optional(Text),
        /// Bandwidth limit per site: 2Mbit or 250kB
        #[arg(long, value_name = "RATE", requires = "durable")]
        pub bandwidth: Option<String> => optional(Text),
        /// Limit this site's topics to this many samples per second and instance: 'camera*=2' (repeatable)
        #[arg(long = "max-hz", alias = "rate", value_name = "TOPIC=HZ", value_parser = pair::<f64>, requires = "durable")]
        #[serde(with = "pairs")]
        pub rate: Vec<(String, Value)> => optional(Map(&Float))
            .help("Maximum samples per second and instance, per topic pattern"),
        /// Topics with a higher priority are sent first; others have 0: 'alarm*=10' (repeatable)
        #[arg(long, value_name = "TOPIC=N", value_parser = pair::<i32>, requires = "durable")]
        #[serde(with = "pairs")]
        pub priority: Vec<(String, Value)> => optional(Map(&Int))
            .help("Priority per topic pattern; higher is sent first"),
        /// Topics to compress
        #[arg(long, num_args = 1.., value_name = "TOPIC", requires = "durable")]
        pub compress: Vec<String> => optional(List(&Text)),
        /// This site's topics whose live samples wait for the backlog
        #[arg(long, num_args = 1.., value_name = "TOPIC", requires = "durable")]
        pub in_order: Vec<String> => optional(List(&Text)),
        /// Topics not to backfill after an outage
        #[arg(long, num_args = 1.., value_name = "TOPIC", requires = "durable")]
        pub live_only: Vec<String> => optional(List(&Text)),
        /// Do not relay samples from one site to the others
        #[arg(long = "no-relay", num_args = 0, default_missing_value = "false", requires = "durable")]
        pub relay: Option<bool> => optional(Bool)
            .help("Relay samples between other sites [default: true for peers]"),
        /// Record both directions here, each sample exactly once
        #[arg(long, value_name = "DIR", requires = "durable")]
        pub record: Option<PathBuf> => optional(Path),
        /// Retention of that recording: 30d, or cpu*=7d (repeatable)
        #[arg(long, value_name = "[TOPIC=]AGE", requires = "record")]
        pub keep: Vec<String> => optional(List(&Text)),
        /// Backfill the bridge's own downtime from this recording of the site
        #[arg(long, value_name = "DIR", requires = "durable")]
        pub fill_from: Option<PathBuf> => optional(Path),
        /// CA certificate that all sites trust, for tls/ endpoints
        #[arg(long, value_name = "FILE", requires_all = ["tls_cert", "tls_key"], help_heading = "TLS")]
        pub tls_ca: Option<PathBuf> => optional(InputFile),
        /// This site's certificate
        #[arg(long, value_name = "FILE", requires = "tls_ca", help_heading = "TLS")]
        pub tls_cert: Option<PathBuf> => optional(InputFile),
        /// Its private key
        #[arg(long, value_name = "FILE", requires = "tls_ca", help_heading = "TLS")]
        pub tls_key: Option<PathBuf> => optional(InputFile),
        /// The keys that are present
        #[arg(skip)]
        #[serde(skip)]
        pub given: Vec<String>,
    }
}

/// The key `durable`: `true` for the default folder, a folder, or `false`.
mod log_dir {
    use super::{Deserialize, Deserializer, PathBuf, Serialize, Serializer};

    type LogDir = Option<Option<PathBuf>>;

    #[derive(Serialize, Deserialize)]
    #[serde(untagged, expecting = "`durable` is true, or the folder of the log")]
    enum Key {
        Enabled(bool),
        In(PathBuf),
    }

    pub fn serialize<S: Serializer>(dir: &LogDir, to: S) -> Result<S::Ok, S::Error> {
        dir.clone().map(|dir| dir.map_or(Key::Enabled(true), Key::In)).serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<LogDir, D::Error> {
        Ok(match Option::deserialize(from)? {
            None | Some(Key::Enabled(false)) => None,
            Some(Key::Enabled(true)) => Some(None),
            Some(Key::In(dir)) => Some(Some(dir)),
        })
    }
}

/// Values per topic pattern, as a map. The first match applies, so a repeated pattern keeps its first value.
mod pairs {
    use super::{Deserialize, Deserializer, Map, Serialize, Serializer, Value};

    pub fn serialize<S: Serializer>(pairs: &[(String, Value)], to: S) -> Result<S::Ok, S::Error> {
        let mut map = Map::new();
        for (topic, value) in pairs {
            map.entry(topic).or_insert(value.clone());
        }
        map.serialize(to)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Vec<(String, Value)>, D::Error> {
        Ok(Map::deserialize(from)?.into_iter().collect())
    }
}

fn pair<T: std::str::FromStr + Into<Value>>(text: &str) -> Result<(String, Value), String> {
    // Names may have any character, numbers have no `=`.
    let pair = text.rsplit_once('=').filter(|(topic, number)| {
        !topic.is_empty() && number.contains(|c: char| c.is_ascii_digit())
    });
    let pair = pair.and_then(|(topic, number)| {
        // `record` writes its `--max-hz` with `:=`.
        Some((
            topic.strip_suffix(':').unwrap_or(topic).to_owned(),
            number.trim().parse::<T>().ok()?.into(),
        ))
    });
    pair.ok_or_else(|| {
        "write a topic or a pattern, `=` and a number, such as 'camera*=2'".to_owned()
    })
}

/// Bytes per second: `2Mbit` or `250kB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Bandwidth(u64);

/// The parent folder of the logs of bridges that name none (XDG Base Directory Specification).
pub fn default_log_dir() -> anyhow::Result<PathBuf> {
    let state = process::xdg_dir("XDG_STATE_HOME", ".local/state");
    Ok(state
        .context("there is no home folder: name the folder of the bridge's log")?
        .join("bridge"))
}

impl Durable {
    /// Splits a bridge's parameters into these and the rest.
    pub fn split(all: &Value) -> Result<(Self, Value), String> {
        let names: Vec<&str> = Self::keys().iter().map(|key| key.spec.name).collect();
        let all = all.as_object().cloned().unwrap_or_default().into_iter();
        let (own, rest): (Map<_, _>, Map<_, _>) =
            all.partition(|(name, _)| names.contains(&&**name));
        let given = own.keys().cloned().collect();
        let own: Self = serde_json::from_value(own.into()).map_err(|error| error.to_string())?;
        Ok((Self { given, ..own }, rest.into()))
    }

    pub fn is_durable(&self) -> bool {
        self.durable.is_some()
    }

    pub fn tls(&self) -> Option<Tls> {
        Some(Tls {
            ca: self.tls_ca.clone()?,
            cert: self.tls_cert.clone()?,
            key: self.tls_key.clone()?,
        })
    }

    pub fn check(&self) -> Result<(), String> {
        MaxAges::try_from(self.keep.clone())?;
        let (tls, others): (Vec<_>, Vec<_>) =
            self.given.iter().partition(|name| name.starts_with("tls_"));
        if !tls.is_empty() && self.tls().is_none() {
            return Err("TLS needs all of `tls_ca`, `tls_cert` and `tls_key`".to_owned());
        }
        if let Some(name) =
            others.iter().find(|name| **name != "durable").filter(|_| !self.is_durable())
        {
            return Err(format!("`{name}` is for durable bridges: set `durable`, too"));
        }
        if self.record.is_none() && !self.keep.is_empty() {
            return Err(
                "`keep` applies to the recording that `record` names; `max_size` limits the log"
                    .to_owned(),
            );
        }
        let place = |path: &PathBuf| path.canonicalize().unwrap_or_else(|_| path.clone());
        if self.record.is_some()
            && self.record.as_ref().map(place) == self.fill_from.as_ref().map(place)
        {
            return Err("`fill_from` names the recording of a recorder that runs while the bridge is down, not the bridge's own".to_owned());
        }
        self.options(PathBuf::new())?.check().map_err(|error| error.to_string())
    }

    fn options(&self, dir: PathBuf) -> Result<Options, String> {
        fn each<T>(
            all: &[(String, Value)],
            what: &str,
            read: fn(&Value) -> Option<T>,
        ) -> Result<Vec<(String, T)>, String> {
            let one = |(topic, value): &(String, Value)| {
                Ok((
                    topic.clone(),
                    read(value)
                        .ok_or_else(|| format!("{value} is not a valid {what} for `{topic}`"))?,
                ))
            };
            all.iter().map(one).collect()
        }
        let mut options = Options::new(dir);
        options.sites.clone_from(&self.sites);
        options.max_size = self.max_size.clone().map(Size::try_from).transpose()?.map(Size::bytes);
        options.bandwidth =
            self.bandwidth.clone().map(Bandwidth::try_from).transpose()?.map(|it| it.0);
        options.rate = each(&self.rate, "rate", Value::as_f64)?;
        options.priority =
            each(&self.priority, "priority", |value| value.as_i64()?.try_into().ok())?;
        options.compress.clone_from(&self.compress);
        options.in_order.clone_from(&self.in_order);
        options.live_only.clone_from(&self.live_only);
        Ok(options)
    }
}

impl TryFrom<String> for Bandwidth {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let whole = text.trim().trim_end_matches("/s");
        let (number, unit) = whole.split_at(whole.find(char::is_alphabetic).unwrap_or(whole.len()));
        let (scale, unit) = match unit.split_at_checked(1) {
            Some(("k" | "K", unit)) => (1e3, unit),
            Some(("m" | "M", unit)) => (1e6, unit),
            Some(("g" | "G", unit)) => (1e9, unit),
            _ => (1.0, unit),
        };
        // `Mb` is bits to some people and bytes to others.
        let each = [("bit", 0.125), ("bps", 0.125), ("B", 1.0)]
            .into_iter()
            .find(|(name, _)| *name == unit);
        let bytes = number
            .trim()
            .parse::<f64>()
            .ok()
            .zip(each)
            .map(|(number, (_, each))| number * scale * each);
        let bytes = bytes
            .ok_or_else(|| format!("`{text}` is not a bandwidth: write 2Mbit, 512kbit or 250kB"))?;
        Ok(Self(bytes as u64))
    }
}

pub fn run(
    bridge: &BridgeOptions,
    params: Durable,
    types: &TypeRegistry,
    stop: &Stop,
    counts: &Counts,
) -> anyhow::Result<()> {
    let dir = match &params.durable {
        Some(Some(dir)) => dir.clone(),
        _ => default_log_dir()?.join(&bridge.site),
    };
    let mut options = params.options(dir).map_err(anyhow::Error::msg)?;
    // Behind a router all sites are directly connected.
    options.relay = params.relay.unwrap_or(bridge.mode == Mode::Peer);
    let keep = retention::keep(params.keep.try_into().map_err(anyhow::Error::msg)?, None, None);
    let mut recorder = params.record.map(|dir| Recorder::open(&dir, keep)).transpose()?;
    let mut recorded = params.fill_from.map(Recorded);
    let last = Arc::new(Mutex::new(Report::default()));
    counts.provide({
        let last = last.clone();
        move || last.lock().clone()
    });
    let on_status = |status: &Status| *last.lock() = report(status);
    let mut beside = Hooks::default();
    beside.recording = recorder.as_mut().map(|recorder| recorder as _);
    beside.past = recorded.as_mut().map(|recorded| recorded as _);
    beside.told = Some(&on_status);
    durable::run(bridge, &options, types, stop.flag(), beside)?;
    recorder.map_or(Ok(()), Recorder::close)
}

fn report(status: &Status) -> Report {
    let mut report = Report { ready: true, bytes_on_disk: status.log_bytes, ..Report::default() };
    for flow in status.topics.iter().filter(|flow| flow.from != status.site) {
        report.topics.entry(flow.topic.clone()).or_default().written += flow.written;
    }
    let sites = status.sites.iter().map(|site| match &site.why {
        None => format!("connected to {}", site.site),
        Some(why) => {
            format!("{} lacks {}: {why}", site.site, output::number(site.behind.samples, "sample"))
        }
    });
    let held = status
        .topics
        .iter()
        .filter_map(|flow| Some(format!("{} waits: {}", flow.topic, flow.why.as_ref()?)));
    let dropped: u64 =
        status.topics.iter().flat_map(|flow| &flow.dropped).map(|it| it.samples).sum();
    let dropped = (dropped > 0).then(|| format!("{} dropped", output::number(dropped, "sample")));
    report.note = sites
        .chain(held)
        .chain(dropped)
        .chain(status.troubles.iter().cloned())
        .collect::<Vec<_>>()
        .join("; ");
    report.details = serde_json::json!(status);
    report
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn bandwidths_are_bits_or_bytes_and_never_guessed() {
        let read = |text: &str| Bandwidth::try_from(text.to_owned()).ok().map(|it| it.0);
        for (text, bytes) in
            [("2Mbit", 250_000), ("1.5 Mbit/s", 187_500), ("64kbps", 8000), ("250kB", 250_000)]
        {
            assert_eq!(read(text), Some(bytes), "{text}");
        }
        for text in ["2", "2M", "2Mb", "fast", "Mbit", "2Öbit"] {
            assert_eq!(read(text), None, "{text}");
        }
    }

    #[test]
    fn what_would_do_nothing_is_refused() {
        for (params, words) in [
            (json!({"rate": {"a": 2}}), "`rate` is for durable"),
            (json!({"durable": false, "compress": ["a"]}), "`compress` is for durable"),
            (json!({"durable": true, "rate": {"a": 0}}), "not a valid rate for `a`"),
            (json!({"durable": true, "keep": ["30d"]}), "`record`"),
            (json!({"durable": "log", "record": "run", "fill_from": "run"}), "bridge's own"),
            (json!({"durable": 5}), "folder of the log"),
            (json!({"tls_ca": "ca.pem"}), "all of"),
        ] {
            let error = Durable::split(&params).and_then(|(own, _)| own.check()).unwrap_err();
            assert!(error.contains(words), "{params}: {error}");
        }
    }
}
