//! The parameters of a bridge that say how each topic is forwarded, where its log and its
//! recordings are, and which TLS files it uses.
//!
//! The "log" holds samples until the other sites have them. It is in memory, or on disk if the
//! bridge is "durable".

use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use serde::Deserialize;
use serde_json::{Map, Value};
use tidewire_bridge::{BridgeOptions, Mode, Options, Tls};
use tidewire_capture::upload::UploadLimits;

use super::values::{self, Bandwidth, log_dir, pairs, pattern_and, pattern_and_age};
use crate::base::process;
use crate::kinds::params::{self, Declared};
use crate::kinds::shared::retention::{MaxAges, Size};

// These are headings in `--help`.
const TOPICS: &str = "Topics";
const DURABLE: &str = "Store and forward";
const RECORDING: &str = "Recording";

params::declare! {
    /// What a bridge has beyond [`BridgeOptions`].
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Forwarding {
        /// Topics that only leave this site
        #[arg(long, num_args = 1.., value_name = "TOPIC")]
        pub send: Option<Vec<String>> => optional(List(&Text)),
        /// Topics that only enter this site
        #[arg(long, num_args = 1.., value_name = "TOPIC")]
        pub receive: Option<Vec<String>> => optional(List(&Text)),
        /// Topics with a namespace for each other site: /robot1/cmd_vel here is /cmd_vel at robot1 alone
        #[arg(long, num_args = 1.., value_name = "TOPIC", help_heading = TOPICS)]
        pub namespaced: Vec<String> => optional(List(&Text)),
        /// Never publish samples that are older than this: '/cmd_vel=500ms' (repeatable)
        #[arg(long, value_name = "TOPIC=AGE", value_parser = pattern_and_age, help_heading = TOPICS)]
        #[serde(with = "pairs")]
        pub max_age: Vec<(String, Value)> => optional(Map(&ParamType::Duration))
            .help("Age beyond which a sample is never published, per topic pattern"),
        /// Topics that cross only while the receiving site has a reader
        #[arg(long, num_args = 1.., value_name = "TOPIC", help_heading = TOPICS)]
        pub on_demand: Vec<String> => optional(List(&Text)),
        /// Limit this site's topics to this many samples per second, writer and instance: 'camera*=2' (repeatable)
        #[arg(long = "max-hz", alias = "rate", value_name = "TOPIC=HZ", value_parser = pattern_and::<f64>, help_heading = TOPICS)]
        #[serde(with = "pairs")]
        pub rate: Vec<(String, Value)> => optional(Map(&Float))
            .help("Maximum samples per second, writer and instance, per topic pattern"),
        /// Topics with a higher priority are sent first; others have 0: 'alarm*=10' (repeatable)
        #[arg(long, value_name = "TOPIC=N", value_parser = pattern_and::<i32>, help_heading = TOPICS)]
        #[serde(with = "pairs")]
        pub priority: Vec<(String, Value)> => optional(Map(&Int))
            .help("Priority per topic pattern; higher is sent first"),
        /// Topics to compress
        #[arg(long, num_args = 1.., value_name = "TOPIC", help_heading = TOPICS)]
        pub compress: Vec<String> => optional(List(&Text)),
        /// This site's topics whose live samples wait for the backlog, as all do without a log on disk
        #[arg(long, num_args = 1.., value_name = "TOPIC", help_heading = TOPICS)]
        pub in_order: Vec<String> => optional(List(&Text)),
        /// Topics not to backfill after an outage
        #[arg(long, num_args = 1.., value_name = "TOPIC", help_heading = TOPICS)]
        pub live_only: Vec<String> => optional(List(&Text)),
        /// Topics whose KEEP_ALL writers are not slowed down when the bridge is behind: it drops and counts their samples instead
        #[arg(long, num_args = 1.., value_name = "TOPIC", help_heading = TOPICS)]
        pub never_block: Vec<String> => optional(List(&Text)),
        /// Bandwidth limit per site: 2Mbit or 250kB
        #[arg(long, value_name = "RATE")]
        pub bandwidth: Option<String> => optional(Text),
        /// Retain samples for these sites before their first connection
        #[arg(long, num_args = 1.., value_name = "SITE")]
        pub sites: Vec<String> => optional(List(&Text)),
        /// Do not relay samples from one site to the others
        #[arg(long = "no-relay", num_args = 0, default_missing_value = "false")]
        pub relay: Option<bool> => optional(Bool)
            .help("Relay samples between other sites [default: true for a durable peer without `send`, `receive` and `namespaced`]"),
        // `None` is a log in memory, and `Some(None)` is one in the default folder.
        /// Keep the log on disk, so that outages and restarts lose nothing [default: ~/.local/state/tidewire/bridge/SITE]
        #[arg(long, value_name = "DIR", help_heading = DURABLE)]
        #[serde(with = "log_dir")]
        pub durable: Option<Option<PathBuf>> => optional(Any)
            .help("Keep the log on disk: true, or its folder; the keys up to `hand_over` require it"),
        /// Drop the oldest samples above this log size: 100GB [default: a nearly full disk]
        #[arg(long, value_name = "SIZE", help_heading = DURABLE)]
        pub max_size: Option<String> => optional(Text),
        /// Backfill the bridge's own downtime from this recording of the site
        #[arg(long, value_name = "DIR", help_heading = DURABLE)]
        pub fill_from: Option<PathBuf> => optional(Path),
        /// Upload the snapshots of this recording in the background
        #[arg(long, value_name = "DIR", help_heading = DURABLE)]
        pub upload_from: Option<PathBuf> => optional(Path),
        /// Upload at most this much a day unasked, and only announce further snapshots: 1GB
        #[arg(long, value_name = "SIZE", help_heading = DURABLE)]
        pub upload_per_day: Option<String> => optional(Text),
        /// After a snapshot was uploaded, only announce those of the same trigger for this long: 5m
        #[arg(long, value_name = "TIME", value_parser = params::string_value, help_heading = DURABLE)]
        pub upload_cool_down: Option<Value> => optional(ParamType::Duration),
        /// Add the snapshots that other sites upload to this recording, and pass on its requests
        #[arg(long, value_name = "DIR", help_heading = DURABLE)]
        pub upload_to: Option<PathBuf> => optional(Path),
        /// Hand live samples to the recorder or server of that recording too, and acknowledge them only when it has them on disk
        #[arg(long, help_heading = DURABLE)]
        pub hand_over: bool => optional(Bool),
        /// Record both directions here, each sample exactly once
        #[arg(long, value_name = "DIR", help_heading = RECORDING)]
        pub record: Option<PathBuf> => optional(Path),
        /// Retention of that recording: 30d, or cpu*=7d (repeatable)
        #[arg(long, value_name = "[TOPIC=]AGE", requires = "record", help_heading = RECORDING)]
        pub keep: Vec<String> => optional(List(&Text)),
        /// CA certificate that all sites trust, for tls/ endpoints
        #[arg(long, value_name = "FILE", requires_all = ["tls_cert", "tls_key"], help_heading = "TLS")]
        pub tls_ca: Option<PathBuf> => optional(InputFile),
        /// This site's certificate
        #[arg(long, value_name = "FILE", requires = "tls_ca", help_heading = "TLS")]
        pub tls_cert: Option<PathBuf> => optional(InputFile),
        /// Its private key
        #[arg(long, value_name = "FILE", requires = "tls_ca", help_heading = "TLS")]
        pub tls_key: Option<PathBuf> => optional(InputFile),
        /// Admit only these sites, each with a certificate whose common name is the site's
        #[arg(long, num_args = 1.., value_name = "SITE", help_heading = "TLS")]
        pub admit: Vec<String> => optional(List(&Text)),
        /// Folder of `tidewire fleet issue`: once that has issued a credential, only their holders join, over TLS
        #[arg(long, value_name = "DIR", help_heading = "TLS")]
        pub authority: Option<PathBuf> => optional(Path),
        /// This site's credential from `tidewire fleet issue`: while the file exists, links use TLS
        #[arg(long, value_name = "FILE", help_heading = "TLS")]
        pub credential: Option<PathBuf> => optional(Path),
    }
}

/// The parent folder of the logs of bridges that name none (XDG Base Directory Specification).
pub fn default_log_dir() -> anyhow::Result<PathBuf> {
    let state = process::xdg_dir("XDG_STATE_HOME", ".local/state")
        .context("there is no home folder: name the folder of the bridge's log")?;
    Ok(state.join("bridge"))
}

/// Whether both paths are given and name one folder, which need not exist yet.
pub fn is_same_folder(one: Option<&PathBuf>, other: Option<&PathBuf>) -> bool {
    let (Some(one), Some(other)) = (one, other) else { return false };
    let resolve = |path: &Path| path.canonicalize().or_else(|_| std::path::absolute(path));
    matches!((resolve(one), resolve(other)), (Ok(one), Ok(other)) if one == other)
}

impl Forwarding {
    /// Splits a bridge's parameters into these and those of [`BridgeOptions`].
    pub fn split(params: &Value) -> anyhow::Result<(Self, Value)> {
        let names: Vec<&str> = Self::keys().iter().map(|key| key.spec.name).collect();
        let entries = params.as_object().cloned().unwrap_or_default();
        let (forwarding, rest): (Map<_, _>, Map<_, _>) =
            entries.into_iter().partition(|(name, _)| names.contains(&name.as_str()));
        Ok((params::from_json(&forwarding.into())?, rest.into()))
    }

    /// Whether a direction is given. An empty list counts: it asks for nothing, not for the default
    /// of everything.
    pub fn has_directions(&self) -> bool {
        self.send.is_some() || self.receive.is_some()
    }

    /// The TLS files, if all three are given.
    pub fn tls(&self) -> Option<Tls> {
        Some(Tls {
            ca: self.tls_ca.clone()?,
            cert: self.tls_cert.clone()?,
            key: self.tls_key.clone()?,
        })
    }

    /// Refuses invalid values, and parameters that would have no effect.
    pub fn check(&self) -> anyhow::Result<()> {
        MaxAges::try_from(self.keep.clone())?;
        let has_tls_file =
            self.tls_ca.is_some() || self.tls_cert.is_some() || self.tls_key.is_some();
        if has_tls_file && self.tls().is_none() {
            bail!("TLS needs all of `tls_ca`, `tls_cert` and `tls_key`");
        }
        let ways = [has_tls_file, self.authority.is_some(), self.credential.is_some()];
        if ways.iter().filter(|is_given| **is_given).count() > 1 {
            bail!("give only one of `tls_ca`, `authority` and `credential`");
        }
        if !self.admit.is_empty() && !has_tls_file {
            bail!("`admit` checks certificates: give `tls_ca`, `tls_cert` and `tls_key`");
        }
        if self.durable.is_none() {
            self.check_in_memory()?;
        }
        self.check_uploads()?;
        if self.record.is_none() && !self.keep.is_empty() {
            bail!("`keep` applies to the recording that `record` names; `max_size` limits the log");
        }
        if is_same_folder(self.record.as_ref(), self.fill_from.as_ref()) {
            bail!(
                "`fill_from` names the recording of a recorder that runs while the bridge is down, not the bridge's own"
            );
        }
        Ok(self.apply_to(Options::in_memory())?.check()?)
    }

    fn check_uploads(&self) -> anyhow::Result<()> {
        self.upload_limits()?;
        let has_limit = self.upload_per_day.is_some() || self.upload_cool_down.is_some();
        if has_limit && self.upload_from.is_none() {
            bail!("`upload_per_day` and `upload_cool_down` limit the snapshots of `upload_from`");
        }
        if self.hand_over && (self.upload_to.is_none() || self.record.is_some()) {
            bail!(
                "`hand_over` is for a recording that another process writes: name that with `upload_to`, and leave out `record`"
            );
        }
        Ok(())
    }

    pub fn upload_limits(&self) -> anyhow::Result<UploadLimits> {
        let per_day = self.upload_per_day.clone().map(Size::try_from).transpose()?;
        let cool_down = match &self.upload_cool_down {
            Some(value) => values::age(value)
                .with_context(|| format!("{value} is not a valid `upload_cool_down`: write 5m"))?,
            None => std::time::Duration::ZERO,
        };
        Ok(UploadLimits { bytes_per_day: per_day.map(Size::bytes), cool_down })
    }

    /// Refuses the parameters that need a log on disk.
    fn check_in_memory(&self) -> anyhow::Result<()> {
        let resumes = "an upload resumes from the log on disk";
        let needs_disk = [
            ("max_size", self.max_size.is_some(), "a log in memory has 8 MiB for each topic"),
            (
                "fill_from",
                self.fill_from.is_some(),
                "only a log on disk tells where the bridge stopped",
            ),
            ("upload_from", self.upload_from.is_some(), resumes),
            ("upload_to", self.upload_to.is_some(), resumes),
        ];
        for (name, is_given, why) in needs_disk {
            ensure!(!is_given, "`{name}` is for durable bridges, since {why}: set `durable`, too");
        }
        Ok(())
    }

    /// Translates these parameters into the options of `tidewire_bridge`.
    pub fn options(&self, bridge: &BridgeOptions) -> anyhow::Result<Options> {
        let log = match &self.durable {
            None => Options::in_memory(),
            Some(Some(dir)) => Options::new(dir),
            Some(None) => Options::new(default_log_dir()?.join(&bridge.site)),
        };
        let mut options = self.apply_to(log)?;

        // Behind a router all sites are linked directly. With directions or namespaces, a site is a
        // hub of its own kind of topics: it must not hand one robot's commands to another.
        let relays_by_default = self.durable.is_some()
            && bridge.mode == Mode::Peer
            && !self.has_directions()
            && self.namespaced.is_empty();
        options.relay = self.relay.unwrap_or(relays_by_default);
        Ok(options)
    }

    fn apply_to(&self, mut options: Options) -> anyhow::Result<Options> {
        options.sites.clone_from(&self.sites);
        options.admit.clone_from(&self.admit);
        options.authority.clone_from(&self.authority);
        options.credential.clone_from(&self.credential);
        let max_size = self.max_size.clone().map(Size::try_from).transpose()?;
        options.max_size = max_size.map(Size::bytes);
        let bandwidth = self.bandwidth.clone().map(Bandwidth::try_from).transpose()?;
        options.bandwidth = bandwidth.map(|bandwidth| bandwidth.bytes_per_second);

        options.rate = by_pattern(&self.rate, "rate", Value::as_f64)?;
        options.priority =
            by_pattern(&self.priority, "priority", |value| value.as_i64()?.try_into().ok())?;
        options.max_age = by_pattern(&self.max_age, "age", values::age)?;

        options.compress.clone_from(&self.compress);
        options.in_order.clone_from(&self.in_order);
        options.live_only.clone_from(&self.live_only);
        options.send = self.send.clone().unwrap_or_default();
        options.receive = self.receive.clone().unwrap_or_default();
        options.on_demand.clone_from(&self.on_demand);
        options.never_block.clone_from(&self.never_block);
        options.namespaced.clone_from(&self.namespaced);
        Ok(options)
    }
}

/// Parses the value of each topic pattern. `what` names such a value in an error.
fn by_pattern<T>(
    pairs: &[(String, Value)],
    what: &str,
    parse: fn(&Value) -> Option<T>,
) -> anyhow::Result<Vec<(String, T)>> {
    let mut values = Vec::new();
    for (topic, value) in pairs {
        let Some(parsed) = parse(value) else {
            bail!("{value} is not a valid {what} for `{topic}`");
        };
        values.push((topic.clone(), parsed));
    }
    Ok(values)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_would_do_nothing_is_refused() {
        for (params, words) in [
            (json!({"max_size": "1GB"}), "`max_size` is for durable"),
            (json!({"durable": false, "upload_from": "run"}), "resumes from the log on disk"),
            (json!({"durable": true, "rate": {"a": 0}}), "not a valid rate for `a`"),
            (json!({"max_age": {"a": "soon"}}), "not a valid age for `a`"),
            (json!({"max_age": {"a": 0}}), "above 0"),
            (json!({"durable": true, "keep": ["30d"]}), "`record`"),
            (json!({"durable": "log", "record": "run", "fill_from": "run"}), "bridge's own"),
            (json!({"durable": 5}), "folder of the log"),
            (json!({"tls_ca": "ca.pem"}), "all of"),
        ] {
            let error = Forwarding::split(&params)
                .and_then(|(forwarding, _)| forwarding.check())
                .unwrap_err();
            assert!(error.to_string().contains(words), "{params}: {error}");
        }
    }

    #[test]
    fn only_a_durable_bridge_without_directions_relays_unasked() {
        for (params, relays) in [
            (json!({"durable": "log"}), true),
            (json!({}), false),
            (json!({"relay": true}), true),
            (json!({"durable": "log", "receive": []}), false),
            (json!({"durable": "log", "send": ["/cmd_vel"]}), false),
            (json!({"durable": "log", "namespaced": ["*"]}), false),
        ] {
            let (forwarding, _) = Forwarding::split(&params).unwrap();
            assert_eq!(
                forwarding.options(&BridgeOptions::default()).unwrap().relay,
                relays,
                "{params}"
            );
        }
    }
}
