//! Where a bridge keeps its log, and how it forwards each topic.
//!
//! The user gives [`Options`] with lists of topic patterns. Each topic's settings are looked up in
//! them once, and kept as a [`TopicRule`].

use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidewire_qos::names::ros_topic;

use crate::Error;
use crate::filter::Filter;
use crate::options::is_site;

/// The rate limits that are accepted, in samples per second.
const VALID_RATES: RangeInclusive<f64> = 1e-6..=1e9;

/// The lowest bandwidth limit, in bytes per second.
const MIN_BANDWIDTH: u64 = 1000;

const MIN_LOG_BYTES: u64 = 1_000_000;

/// Settings of the log and of forwarding. Where several patterns match a topic, the first one
/// counts.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Options {
    /// The folder of the log, unless that is in memory.
    pub dir: PathBuf,
    is_in_memory: bool,
    /// Sites that samples are kept for even though they have never connected.
    pub sites: Vec<String>,
    /// The size limit of a log on disk, in bytes. Beyond it the oldest samples are dropped.
    pub max_size: Option<u64>,
    /// The limit in bytes per second to each site, including packet headers.
    pub bandwidth: Option<u64>,
    /// Whether samples from one site are relayed to the others.
    pub relay: bool,
    /// Patterns of this site's topics, with the samples a second that cross of each writer and
    /// instance.
    pub rate: Vec<(String, f64)>,
    /// Patterns with a priority: the higher one goes first. Other topics have 0.
    pub priority: Vec<(String, i32)>,
    /// Patterns of topics that cross compressed.
    pub compress: Vec<String>,
    /// Patterns of this site's topics whose live samples wait for the older ones.
    pub in_order: Vec<String>,
    /// Patterns of topics whose backlog is not sent after an outage.
    pub live_only: Vec<String>,
    /// Patterns of topics that only leave this site, beside those that are allowed in both
    /// directions.
    pub send: Vec<String>,
    /// Patterns of topics that only enter this site.
    pub receive: Vec<String>,
    /// Patterns with the age beyond which a sample is not published.
    pub max_age: Vec<(String, Duration)>,
    /// Patterns of topics that cross only while the receiving site has a reader.
    pub on_demand: Vec<String>,
    /// Patterns of topics that have a namespace here for each other site.
    pub namespaced: Vec<String>,
    /// Patterns of this site's topics whose writers are never slowed down. What the bridge cannot
    /// keep then counts as lost.
    pub never_block: Vec<String>,
    /// If this is not empty, only these sites may join, each with a certificate of its name.
    pub admit: Vec<String>,
    /// The folder of the credentials that this site has issued. Once it has one, only their holders
    /// may join, over TLS.
    pub authority: Option<PathBuf>,
    /// The file of this site's own credential. While it exists, the links use TLS.
    pub credential: Option<PathBuf>,
}

impl Options {
    /// A log in this folder, no limits, and all topics alike.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self {
            dir: dir.into(),
            is_in_memory: false,
            sites: Vec::new(),
            max_size: None,
            bandwidth: None,
            relay: true,
            rate: Vec::new(),
            priority: Vec::new(),
            compress: Vec::new(),
            in_order: Vec::new(),
            live_only: Vec::new(),
            send: Vec::new(),
            receive: Vec::new(),
            max_age: Vec::new(),
            on_demand: Vec::new(),
            namespaced: Vec::new(),
            never_block: Vec::new(),
            admit: Vec::new(),
            authority: None,
            credential: None,
        }
    }

    /// A log in memory, no relaying, and all topics alike.
    pub fn in_memory() -> Self {
        Self { is_in_memory: true, relay: false, ..Self::new(PathBuf::new()) }
    }

    /// The folder of the log, or `None` if that is in memory.
    pub(crate) fn log_dir(&self) -> Option<&Path> {
        (!self.is_in_memory).then_some(&self.dir)
    }

    /// Validates the options.
    ///
    /// # Errors
    /// [`Error::Option`] says what to write instead.
    pub fn check(&self) -> Result<(), Error> {
        let invalid = |what: String| Err(Error::Option(what));
        if let Some(site) = self.sites.iter().chain(&self.admit).find(|site| !is_site(site)) {
            return Err(crate::BridgeError::Site(site.clone()).into());
        }
        if let Some((topic, rate)) = self.rate.iter().find(|(_, rate)| !VALID_RATES.contains(rate))
        {
            return invalid(format!(
                "{rate} is not a valid rate for `{topic}`: give samples per second, such as 10 or 0.5"
            ));
        }
        if let Some((topic, _)) = self.max_age.iter().find(|(_, age)| age.is_zero()) {
            return invalid(format!(
                "no sample of `{topic}` could cross: give it a maximum age above 0"
            ));
        }
        if self.bandwidth.is_some_and(|bytes| bytes < MIN_BANDWIDTH) {
            return invalid("a bridge needs a bandwidth of at least 8kbit".to_owned());
        }
        if self.max_size.is_some_and(|bytes| bytes < MIN_LOG_BYTES) {
            return invalid("a bridge's log needs a size of at least 1MB".to_owned());
        }
        Ok(())
    }

    /// The options that apply to a topic by any of its names.
    pub(crate) fn rule(&self, names: &[&str]) -> TopicRule {
        let is_selected = |patterns: &[String]| selects_any(patterns, names);

        // An age for `cmd_vel` also holds for /cmd_vel, since a forgotten slash must not let old
        // commands through.
        let relative_names = names.iter().filter_map(|name| ros_topic(name)?.strip_prefix('/'));
        let lenient_names: Vec<&str> = names.iter().copied().chain(relative_names).collect();

        TopicRule {
            rate: first_value(&self.rate, names),
            priority: first_value(&self.priority, names).unwrap_or(0),
            compress: is_selected(&self.compress),
            in_order: is_selected(&self.in_order),
            live_only: is_selected(&self.live_only),
            max_age: first_value(&self.max_age, &lenient_names),
            on_demand: is_selected(&self.on_demand),
            never_block: selects_any(&self.never_block, &lenient_names),
        }
    }
}

fn selects(pattern: &String, names: &[&str]) -> bool {
    let filter = Filter::new(std::slice::from_ref(pattern), &[]);
    filter.is_ok_and(|filter| names.iter().any(|name| filter.passes(name)))
}

fn selects_any(patterns: &[String], names: &[&str]) -> bool {
    patterns.iter().any(|pattern| selects(pattern, names))
}

/// The value of the first pattern that selects one of the names.
fn first_value<T: Copy>(values: &[(String, T)], names: &[&str]) -> Option<T> {
    values.iter().find(|(pattern, _)| selects(pattern, names)).map(|(_, value)| *value)
}

/// The [`Options`] that apply to one topic. The fields mean the same as there.
#[derive(Clone, Copy, Debug, Default)]
pub struct TopicRule {
    pub rate: Option<f64>,
    pub priority: i32,
    pub compress: bool,
    pub in_order: bool,
    pub live_only: bool,
    pub max_age: Option<Duration>,
    pub on_demand: bool,
    pub never_block: bool,
}
