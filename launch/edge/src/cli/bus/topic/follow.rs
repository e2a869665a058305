//! Finds and subscribes to the topics that `topic hz`, `bw` and `delay` measure.
//!
//! The user gives names or patterns, and matching topics may appear at any time. If no reader can
//! be opened without the topic's type, the type is requested from the topic's endpoints, once with
//! each refresh. A topic whose reader still cannot be opened is *refused*, with a warning.

use std::collections::HashMap;
use std::time::Duration;

use anyhow::bail;
use tidewire_bus::select::selects;
use tidewire_bus::{Participant, RawReader, TopicInfo};
use tidewire_idl::{TypeHandle, TypeRegistry};
use tidewire_qos::fnmatch::has_wildcard;
use tidewire_qos::{Durability, Profile};

use super::discovery::{EXPLAIN_WAIT_AFTER, POLL_INTERVAL};
use super::measure::{Args, MeasuredTopic};
use super::stats::TopicStats;
use super::{subscribe, suggest};
use crate::base::output;

/// How long and how often an unknown type is requested.
const TYPE_REQUEST_TIMEOUT: Duration = Duration::from_millis(250);
const MAX_TYPE_REQUESTS: u32 = 12;

/// The longest wait for samples, after which the caller looks for new topics and Ctrl-C.
const SAMPLE_TIMEOUT: Duration = Duration::from_millis(100);

/// The requested topics, and those that have been discovered.
pub struct Subscriptions<'a> {
    args: &'a Args,
    participant: Participant,
    registry: TypeRegistry,
    profile: Option<Profile>,
    /// The topics that have a reader, sorted by their names on the bus.
    pub measured: Vec<MeasuredTopic>,
    /// The names on the bus of the topics that cannot be read.
    refused: Vec<String>,
    /// Failed type requests, by topic.
    type_requests: HashMap<String, u32>,
}

impl<'a> Subscriptions<'a> {
    /// Joins the domain under `name`, unless another was given.
    pub fn new(args: &'a Args, name: &str) -> anyhow::Result<Self> {
        Ok(Self {
            args,
            profile: args.bus.profile()?,
            registry: args.bus.registry()?,
            participant: args.bus.participant(name)?,
            measured: Vec::new(),
            refused: Vec::new(),
            type_requests: HashMap::new(),
        })
    }

    /// Subscribes to new topics, and updates the writers of known ones. Returns a warning for each
    /// unreadable topic, and fails only if no other topic can appear.
    pub fn refresh(&mut self) -> anyhow::Result<Vec<String>> {
        if self.participant.follow_network() {
            // The measurements begin anew, since the change of readers would distort them.
            self.measured.clear();
        }
        let mut warnings = Vec::new();
        for info in self.participant.topics() {
            if let Some(known) = self.measured.iter_mut().find(|topic| topic.info.name == info.name)
            {
                if !info.writers.is_empty() {
                    known.info = info;
                }
                continue;
            }

            let is_refused = self.refused.contains(&info.name);
            if is_refused || info.writers.is_empty() || !self.is_wanted(&info.name) {
                continue;
            }
            let name = self.args.names.topic(&info.name);
            match self.open(&info) {
                Ok(None) => {}
                Ok(Some(reader)) => {
                    let stats = TopicStats::new(self.args.window.map(|window| window as usize));
                    self.measured.push(MeasuredTopic { name, info, reader, stats });
                }
                Err(error) => warnings.push(self.refuse(info, &name, &error)?),
            }
        }
        self.measured.sort_by(|a, b| a.info.name.cmp(&b.info.name));
        Ok(warnings)
    }

    /// Remembers that a topic cannot be read, and returns the warning for it. That becomes an error
    /// if nothing is left to wait for.
    fn refuse(
        &mut self,
        info: TopicInfo,
        name: &str,
        error: &anyhow::Error,
    ) -> anyhow::Result<String> {
        let mut message = format!("`{name}` cannot be measured: {error}");
        if self.registry.get(&info.type_name).is_none() {
            message += &format!(" (`{}` is not known here: --types DIR)", info.type_name);
        }
        self.refused.push(info.name);
        if self.all_are_refused() {
            bail!("{message}");
        }
        Ok(format!("warning: {message}"))
    }

    /// Gives up on pending type requests, so that their topics get a warning.
    pub fn cancel_type_requests(&mut self) -> anyhow::Result<Vec<String>> {
        let mut has_cancelled = false;
        for count in self.type_requests.values_mut() {
            if (1..MAX_TYPE_REQUESTS).contains(count) {
                *count = MAX_TYPE_REQUESTS;
                has_cancelled = true;
            }
        }
        if has_cancelled { self.refresh() } else { Ok(Vec::new()) }
    }

    fn is_wanted(&self, name: &str) -> bool {
        self.args.topics.iter().any(|topic| selects(&self.args.names.on_bus(topic), name))
    }

    /// Whether every requested topic is unreadable. A pattern may still match a new topic.
    fn all_are_refused(&self) -> bool {
        self.args.topics.iter().all(|topic| {
            let topic = self.args.names.on_bus(topic);
            !has_wildcard(&topic) && self.refused.contains(&topic)
        })
    }

    /// Opens a reader, or returns `None` while the type is being requested. Each request is short,
    /// since the existing readers block their writers meanwhile.
    fn open(&mut self, info: &TopicInfo) -> anyhow::Result<Option<RawReader>> {
        let known = self.registry.get(&info.type_name);
        let opened = self.open_with_type(info, known.as_ref());
        let count = self.type_requests.entry(info.name.clone()).or_default();
        let is_futile =
            known.is_some() || !self.participant.reads_types() || *count >= MAX_TYPE_REQUESTS;
        if opened.is_ok() || is_futile {
            return opened.map(Some);
        }

        *count += 1;
        // It may be the type that is missing.
        match self.participant.discovered_type(&info.name, TYPE_REQUEST_TIMEOUT) {
            Ok(announced) => self.open_with_type(info, Some(&announced)).map(Some),
            Err(_) => Ok(None),
        }
    }

    fn open_with_type(
        &self,
        info: &TopicInfo,
        ty: Option<&TypeHandle>,
    ) -> anyhow::Result<RawReader> {
        let mut qos = subscribe::reader_qos(info, self.profile.as_ref());
        if self.profile.is_none() {
            // Historical samples would distort the current rate and delay.
            qos.durability = Durability::Volatile;
        }
        Ok(subscribe::open(&self.participant, info, ty, &qos)?)
    }

    /// Whether any topic has been discovered, even an unreadable one.
    pub fn has_discovered_any(&self) -> bool {
        !self.measured.is_empty() || !self.refused.is_empty()
    }

    /// Waits a moment for samples, or for topics if there is none yet.
    pub fn wait(&self) {
        let timeout = if self.measured.is_empty() { POLL_INTERVAL } else { SAMPLE_TIMEOUT };
        self.participant.wait(timeout);
    }

    /// The first name or pattern without a writer.
    fn missing(&self) -> Option<&str> {
        self.args.topics.iter().map(String::as_str).find(|pattern| !self.is_discovered(pattern))
    }

    fn is_discovered(&self, pattern: &str) -> bool {
        let pattern = self.args.names.on_bus(pattern);
        let measured = self.measured.iter().map(|topic| &topic.info.name);
        measured.chain(&self.refused).any(|name| selects(&pattern, name))
    }

    /// Tells the user of a topic that is still missing after a while. Returns whether it has.
    pub fn report_missing(&self, waited: Duration) -> bool {
        // After the timeout, the error says the same.
        let has_timed_out = self.args.timeout.is_some_and(|timeout| timeout <= waited);
        if waited < EXPLAIN_WAIT_AFTER || has_timed_out {
            return false;
        }
        let Some(name) = self.missing() else { return false };
        output::note(&format!("waiting: {}", suggest::no_writer(&self.participant, name)));
        true
    }

    /// Always fails, with a message that says what has not come within the timeout.
    pub fn give_up(&self, waited: Duration) -> anyhow::Result<()> {
        if let Some(name) = self.missing() {
            bail!("{}", suggest::no_writer(&self.participant, name));
        }
        let names: Vec<&str> = self.measured.iter().map(|topic| topic.name.as_str()).collect();
        if names.is_empty() {
            bail!("none of the discovered topics can be measured");
        }
        bail!("no sample on `{}` for {:.1} s", names.join("`, `"), waited.as_secs_f64());
    }
}
