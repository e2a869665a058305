//! The settings that a durable bridge has beyond those of every bridge.

use std::path::PathBuf;

use super::Error;
use crate::filter::Filter;
use crate::options::is_site;

/// Settings of a durable bridge. Where several patterns match a topic, the first one counts.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Options {
    /// The folder of the log.
    pub dir: PathBuf,
    /// Sites that samples are kept for even though they have never connected.
    pub sites: Vec<String>,
    /// The log's size limit in bytes. Beyond it the oldest samples are dropped.
    pub max_size: Option<u64>,
    /// The limit in bytes per second to each site, including packet headers.
    pub bandwidth: Option<u64>,
    /// Whether samples from one site are relayed to the others.
    pub relay: bool,
    /// Patterns of this site's topics, with the samples a second that cross of each instance.
    pub rate: Vec<(String, f64)>,
    /// Patterns with a priority: the higher one goes first. Other topics have 0.
    pub priority: Vec<(String, i32)>,
    /// Patterns of topics that cross compressed.
    pub compress: Vec<String>,
    /// Patterns of this site's topics whose live samples wait for the older ones.
    pub in_order: Vec<String>,
    /// Patterns of topics whose backlog is not sent after an outage.
    pub live_only: Vec<String>,
}

impl Options {
    /// A log in this folder, no limits, and all topics alike.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self {
            dir: dir.into(),
            sites: Vec::new(),
            max_size: None,
            bandwidth: None,
            relay: true,
            rate: Vec::new(),
            priority: Vec::new(),
            compress: Vec::new(),
            in_order: Vec::new(),
            live_only: Vec::new(),
        }
    }

    /// Validates the options.
    ///
    /// # Errors
    /// [`Error::Option`] says what to write instead.
    pub fn check(&self) -> Result<(), Error> {
        let wrong = |what: String| Err(Error::Option(what));
        if let Some(site) = self.sites.iter().find(|site| !is_site(site)) {
            return Err(crate::BridgeError::Site(site.clone()).into());
        }
        if let Some((topic, rate)) = self.rate.iter().find(|(_, it)| !(1e-6..=1e9).contains(it)) {
            return wrong(format!(
                "{rate} is not a valid rate for `{topic}`: give samples per second, such as 10 or 0.5"
            ));
        }
        if self.bandwidth.is_some_and(|bytes| bytes < 1000) {
            return wrong("a bridge needs a bandwidth of at least 8kbit".to_owned());
        }
        if self.max_size.is_some_and(|bytes| bytes < 1_000_000) {
            return wrong("a bridge's log needs a size of at least 1MB".to_owned());
        }
        Ok(())
    }

    /// The options that apply to a topic.
    pub(super) fn rule(&self, topic: &str) -> Rule {
        let fits = |pattern: &String| {
            Filter::new(std::slice::from_ref(pattern), &[]).is_ok_and(|it| it.passes(topic))
        };
        Rule {
            rate: self.rate.iter().find(|(pattern, _)| fits(pattern)).map(|(_, rate)| *rate),
            priority: self.priority.iter().find(|(pattern, _)| fits(pattern)).map_or(0, |it| it.1),
            compress: self.compress.iter().any(fits),
            in_order: self.in_order.iter().any(fits),
            live_only: self.live_only.iter().any(fits),
        }
    }
}

/// The options of one topic.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rule {
    pub rate: Option<f64>,
    pub priority: i32,
    pub compress: bool,
    pub in_order: bool,
    pub live_only: bool,
}
