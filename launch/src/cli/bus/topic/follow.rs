//! Finds and subscribes to the topics that `topic hz`, `bw` and `delay` measure.

use std::collections::HashMap;
use std::time::Duration;

use anyhow::bail;
use tidewire_bus::select::selects;
use tidewire_bus::{Participant, RawReader, TopicInfo};
use tidewire_idl::{TypeHandle, TypeRegistry};
use tidewire_qos::fnmatch::has_wildcard;
use tidewire_qos::{Durability, Profile};

use super::discovery;
use super::measure::{Args, Measured};
use super::stats::TopicStats;
use crate::base::output;

/// How long and how often an unknown type is requested.
const TYPE_REQUEST_TIMEOUT: Duration = Duration::from_millis(250);
const MAX_TYPE_REQUESTS: u32 = 12;

/// The requested topics, and those that have been discovered.
pub struct Topics<'a> {
    args: &'a Args,
    participant: Participant,
    registry: TypeRegistry,
    profile: Option<Profile>,
    /// By name.
    pub measured: Vec<Measured>,
    /// Names on the bus of those that cannot be read.
    refused: Vec<String>,
    /// Failed type requests, by topic.
    type_requests: HashMap<String, u32>,
}

impl<'a> Topics<'a> {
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

    /// Subscribes to new topics, and updates the writers of known ones. Returns a warning for each unreadable topic, and fails only if no
    /// other topic can appear.
    pub fn look(&mut self) -> anyhow::Result<Vec<String>> {
        let mut warnings = Vec::new();
        for info in self.participant.topics() {
            if let Some(known) = self.measured.iter_mut().find(|m| m.info.name == info.name) {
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
                    self.measured.push(Measured { name, info, reader, stats });
                }
                Err(error) => {
                    let mut reported = format!("`{name}` cannot be measured: {error}");
                    if self.registry.get(&info.type_name).is_none() {
                        reported +=
                            &format!(" (`{}` is not known here: --types DIR)", info.type_name);
                    }
                    self.refused.push(info.name);
                    if self.all_are_refused() {
                        bail!("{reported}");
                    }
                    warnings.push(format!("warning: {reported}"));
                }
            }
        }
        self.measured.sort_by(|a, b| a.info.name.cmp(&b.info.name));
        Ok(warnings)
    }

    /// Gives up on pending type requests, so that their topics get a warning.
    pub fn stop_asking(&mut self) -> anyhow::Result<Vec<String>> {
        let mut is_asking = false;
        for count in self
            .type_requests
            .values_mut()
            .filter(|count| (1..MAX_TYPE_REQUESTS).contains(&**count))
        {
            (*count, is_asking) = (MAX_TYPE_REQUESTS, true);
        }
        if is_asking { self.look() } else { Ok(Vec::new()) }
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

    /// Opens a reader, which distinguishes instances if the type is known. `None` while the type is being requested. Each request is short,
    /// since the existing readers block their writers meanwhile.
    fn open(&mut self, info: &TopicInfo) -> anyhow::Result<Option<RawReader>> {
        let known = self.registry.get(&info.type_name);
        let opened = self.open_as(info, known.as_ref());
        let count = self.type_requests.entry(info.name.clone()).or_default();
        let is_futile =
            known.is_some() || !self.participant.reads_types() || *count >= MAX_TYPE_REQUESTS;
        if opened.is_ok() || is_futile {
            return opened.map(Some);
        }
        *count += 1;
        // It may be the type that is missing.
        match self.participant.discovered_type(&info.name, TYPE_REQUEST_TIMEOUT) {
            Ok(announced) => self.open_as(info, Some(&announced)).map(Some),
            Err(_) => Ok(None),
        }
    }

    fn open_as(&self, info: &TopicInfo, ty: Option<&TypeHandle>) -> anyhow::Result<RawReader> {
        match &self.profile {
            Some(profile) => discovery::reader_of(&self.participant, info, ty, Some(profile)),
            // Historical samples would distort the current rate and delay.
            None => discovery::reader_as(&self.participant, info, ty, |qos| {
                qos.durability = Durability::Volatile;
            }),
        }
    }

    /// Whether any topic has been discovered, even an unreadable one.
    pub fn have_come(&self) -> bool {
        !self.measured.is_empty() || !self.refused.is_empty()
    }

    /// Waits a moment for samples, or for topics if there is none yet.
    pub fn wait(&self) {
        let moment = if self.measured.is_empty() { 20 } else { 100 };
        self.participant.wait(Duration::from_millis(moment));
    }

    /// The first name or pattern without a writer.
    fn missing(&self) -> Option<&str> {
        let found = |topic: &&String| {
            let topic = &self.args.names.on_bus(topic);
            let measured = self.measured.iter().map(|m| &m.info.name);
            measured.chain(&self.refused).any(|name| selects(topic, name))
        };
        self.args.topics.iter().find(|topic| !found(topic)).map(String::as_str)
    }

    /// After two seconds, lists the topics that exist instead. Returns whether it did.
    pub fn report_missing(&self, looked: Duration) -> bool {
        let over = self.args.timeout.is_some_and(|timeout| timeout <= looked);
        let due = looked >= Duration::from_secs(2) && !over;
        let Some(name) = self.missing().filter(|_| due) else { return false };
        output::note(&format!("waiting: {}", discovery::no_writer(&self.participant, name)));
        true
    }

    /// Reports that the timeout has passed.
    ///
    /// # Errors
    /// Always: what has not come.
    pub fn give_up(&self, waited: Duration) -> anyhow::Result<()> {
        if let Some(name) = self.missing() {
            bail!("{}", discovery::no_writer(&self.participant, name));
        }
        let names: Vec<&str> = self.measured.iter().map(|m| m.name.as_str()).collect();
        if names.is_empty() {
            bail!("none of the discovered topics can be measured");
        }
        bail!("no sample on `{}` for {:.1} s", names.join("`, `"), waited.as_secs_f64());
    }
}
