//! The durable bridge as a node, and the parameters that it has beside those of any bridge.

mod recording;

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Map, Value};
use tidewire_bridge::durable::{self, Beside, Options, Status};
use tidewire_bridge::{BridgeOptions, Mode, Tls};
use tidewire_graph::{ParamSpec, ParamType};
use tidewire_idl::TypeRegistry;

use crate::kinds::shared::retention::{self, Ages, Size};
use crate::base::node::{Counts, Stop};
use crate::base::output;
use crate::base::control::Report;
use recording::{Recorded, Recorder};

/// Parameters of a `bridge` node. All but those of TLS are for durable ones.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Params {
    durable: Option<Durable>,
    sites: Vec<String>,
    max_size: Option<Size>,
    bandwidth: Option<Bandwidth>,
    relay: Option<bool>,
    rate: Map<String, Value>,
    priority: Map<String, Value>,
    compress: Vec<String>,
    in_order: Vec<String>,
    live_only: Vec<String>,
    record: Option<PathBuf>,
    keep: Ages,
    fill_from: Option<PathBuf>,
    tls_ca: Option<PathBuf>,
    tls_cert: Option<PathBuf>,
    tls_key: Option<PathBuf>,
    /// The names of those that are given.
    #[serde(skip)]
    given: Vec<String>,
}

#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "`durable` is true, or the folder of the log")]
enum Durable {
    Usual(bool),
    In(PathBuf),
}

/// Bytes a second: `2Mbit` or `250kB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
struct Bandwidth(u64);

/// The same for launch files.
pub fn params() -> Vec<ParamSpec> {
    use ParamType::{Any, Bool, Float, InputFile, Int, List, Map, Path, String as Text};
    let optional = ParamSpec::optional;
    vec![
        optional("durable", Any, "keep what crosses in a log on disk: true, or the log's folder"),
        optional("sites", List(&Text), "sites to keep samples for before they were first reached"),
        optional("max_size", Text, "most that the log takes on disk, such as 100GB"),
        optional("bandwidth", Text, "most that goes to each site a second, such as 2Mbit"),
        optional("relay", Bool, "pass on what comes from one site to the others"),
        optional("rate", Map(&Float), "samples a second of each instance: {\"camera*\": 2}"),
        optional("priority", Map(&Int), "the higher one goes first: {\"alarm*\": 10}"),
        optional("compress", List(&Text), "topics that cross compressed"),
        optional("in_order", List(&Text), "topics whose live samples wait for older ones"),
        optional("live_only", List(&Text), "topics that are not made up for after an outage"),
        optional("record", Path, "recording of all that crosses, each sample once"),
        optional("keep", List(&Text), "what is older goes from that recording: 30d"),
        optional(
            "fill_from",
            Path,
            "this site's recording: it has what the bridge misses while it does not run",
        ),
        optional("tls_ca", InputFile, "certificate of the authority that all sites trust"),
        optional("tls_cert", InputFile, "this site's certificate"),
        optional("tls_key", InputFile, "its private key"),
    ]
}

/// The folder that has the logs of bridges that name none (XDG Base Directory Specification).
pub fn usual_folder() -> anyhow::Result<PathBuf> {
    let own =
        std::env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    let home = || Some(PathBuf::from(std::env::var_os("HOME")?).join(".local/state"));
    let state = own
        .or_else(home)
        .context("there is no home folder: name the folder of the bridge's log")?;
    Ok(state.join("tidewire/bridge"))
}

impl Params {
    /// Takes its own out of a bridge's parameters, and returns the others beside them.
    pub fn split(all: &Value) -> Result<(Self, Value), String> {
        let names: Vec<&str> = params().iter().map(|param| param.name).collect();
        let all = all.as_object().cloned().unwrap_or_default().into_iter();
        let (own, rest): (Map<_, _>, Map<_, _>) =
            all.partition(|(name, _)| names.contains(&&**name));
        let given = own.keys().cloned().collect();
        let own: Self = serde_json::from_value(own.into()).map_err(|error| error.to_string())?;
        Ok((Self { given, ..own }, rest.into()))
    }

    pub fn is_durable(&self) -> bool {
        !matches!(self.durable, None | Some(Durable::Usual(false)))
    }

    pub fn tls(&self) -> Option<Tls> {
        Some(Tls {
            ca: self.tls_ca.clone()?,
            cert: self.tls_cert.clone()?,
            key: self.tls_key.clone()?,
        })
    }

    pub fn check(&self) -> Result<(), String> {
        let (tls, others): (Vec<_>, Vec<_>) =
            self.given.iter().partition(|name| name.starts_with("tls_"));
        if !tls.is_empty() && self.tls().is_none() {
            return Err("TLS needs all of `tls_ca`, `tls_cert` and `tls_key`".to_owned());
        }
        if let Some(name) =
            others.iter().find(|name| **name != "durable").filter(|_| !self.is_durable())
        {
            return Err(format!("`{name}` is for durable bridges: say `durable`, too"));
        }
        if self.record.is_none() && self.keep != Ages::default() {
            return Err(
                "`keep` speaks of the recording that `record` names; `max_size` limits the log"
                    .to_owned(),
            );
        }
        let place = |path: &PathBuf| path.canonicalize().unwrap_or_else(|_| path.clone());
        if self.record.is_some()
            && self.record.as_ref().map(place) == self.fill_from.as_ref().map(place)
        {
            return Err("`fill_from` names the recording of a recorder that goes on while the bridge does not, not the bridge's own".to_owned());
        }
        self.options(PathBuf::new())?.check().map_err(|error| error.to_string())
    }

    fn options(&self, dir: PathBuf) -> Result<Options, String> {
        fn each<T>(
            all: &Map<String, Value>,
            what: &str,
            read: fn(&Value) -> Option<T>,
        ) -> Result<Vec<(String, T)>, String> {
            let one = |(topic, value): (&String, &Value)| {
                Ok((
                    topic.clone(),
                    read(value).ok_or_else(|| format!("{value} is no {what} for `{topic}`"))?,
                ))
            };
            all.iter().map(one).collect()
        }
        let mut options = Options::new(dir);
        options.sites.clone_from(&self.sites);
        options.max_size = self.max_size.map(Size::bytes);
        options.bandwidth = self.bandwidth.map(|Bandwidth(bytes)| bytes);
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
            .ok_or_else(|| format!("`{text}` is no bandwidth: write 2Mbit, 512kbit or 250kB"))?;
        Ok(Self(bytes as u64))
    }
}

/// Bridges until stopped.
pub fn run(
    bridge: &BridgeOptions,
    params: Params,
    types: &TypeRegistry,
    stop: &Stop,
    counts: &Counts,
) -> anyhow::Result<()> {
    let dir = match &params.durable {
        Some(Durable::In(dir)) => dir.clone(),
        _ => usual_folder()?.join(&bridge.site),
    };
    let mut options = params.options(dir).map_err(anyhow::Error::msg)?;
    // Behind a router all sites are neighbours.
    options.relay = params.relay.unwrap_or(bridge.mode == Mode::Peer);
    let keep = retention::keep(params.keep, None, None);
    let mut recorder = params.record.map(|dir| Recorder::open(&dir, keep)).transpose()?;
    let mut recorded = params.fill_from.map(Recorded);
    let last = Arc::new(Mutex::new(Report::default()));
    counts.provide({
        let last = last.clone();
        move || last.lock().clone()
    });
    let told = |status: &Status| *last.lock() = report(status);
    let mut beside = Beside::default();
    beside.recording = recorder.as_mut().map(|recorder| recorder as _);
    beside.past = recorded.as_mut().map(|recorded| recorded as _);
    beside.told = Some(&told);
    durable::run(bridge, &options, types, stop.flag(), beside)?;
    recorder.map_or(Ok(()), Recorder::close)
}

fn report(status: &Status) -> Report {
    let mut report = Report { ready: true, bytes_on_disk: status.log_bytes, ..Report::default() };
    for flow in status.topics.iter().filter(|flow| flow.from != status.site) {
        report.topics.entry(flow.topic.clone()).or_default().written += flow.written;
    }
    let sites = status.sites.iter().map(|site| match &site.why {
        None => format!("joined with {}", site.site),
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
            (json!({"durable": true, "rate": {"a": 0}}), "no rate for `a`"),
            (json!({"durable": true, "keep": ["30d"]}), "`record`"),
            (json!({"durable": "log", "record": "run", "fill_from": "run"}), "bridge's own"),
            (json!({"durable": 5}), "folder of the log"),
            (json!({"tls_ca": "ca.pem"}), "all of"),
        ] {
            let error = Params::split(&params).and_then(|(own, _)| own.check()).unwrap_err();
            assert!(error.contains(words), "{params}: {error}");
        }
    }
}
