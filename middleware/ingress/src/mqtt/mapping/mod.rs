//! Tells for each MQTT topic where its rows go (its *route*) and how its payload is read (its
//! *layout*). Both come from the mapping file, which `read` parses, and from the options.
//!
//! A *signal* is a list element such as `{"id": "flow", "value": 1.5}`, whose id becomes a column.
//! The *quality* of a value tells whether its source trusts it. Where a layout says nothing, the
//! *usual* names apply: those that gateways commonly use, such as `ts`, `value` and `quality`.

mod read;
#[cfg(test)]
mod tests;

use std::collections::HashMap;

use jiff::tz::TimeZone;

use super::pattern::{Route, TopicPattern};
use super::{MqttOptions, PayloadFormat};
use crate::IngressError;

/// The path by which `lists` names the message itself.
pub(super) const WHOLE_MESSAGE: &str = ".";

/// How the payloads of some topics are read. A path has dots between nested members, and begins at
/// the object that becomes a row.
#[derive(Clone, Debug, Default)]
pub(super) struct PayloadLayout {
    /// Without one, the format is detected for each message.
    pub payload: Option<PayloadFormat>,
    pub tags: Vec<TagMember>,
    /// The paths that may hold the time, the preferred first. They replace the usual names.
    pub time: Option<Vec<String>>,
    /// The zone of times that state none.
    pub zone: Option<TimeZone>,
    /// What the list at each path becomes. The others are told by their contents.
    pub lists: HashMap<String, ListShape>,
    pub quality: QualityRule,
    /// The column for each id of a signal.
    pub names: HashMap<String, String>,
    /// The paths that are left out of the names of fields.
    pub unwrap: Vec<String>,
    /// Whether a later value replaces one of the same series and time.
    pub replaces_same_time: bool,
    /// Whether rows need the tag `topic`, because the pattern's tags do not tell all its topics
    /// apart.
    pub keeps_topic: bool,
}

/// A member of a JSON payload that becomes a tag.
#[derive(Clone, Debug)]
pub(super) struct TagMember {
    pub tag: String,
    pub path: String,
}

impl TagMember {
    fn named_after(path: String) -> Self {
        Self { tag: path.clone(), path }
    }
}

/// What the elements of a list become.
#[derive(Clone, Debug)]
pub(super) enum ListShape {
    /// Each is a value of the signal that it names.
    Signals(SignalMembers),
    /// Each is a row of its own.
    Rows,
    /// They are fields of the row that has the list.
    Fields,
    /// They are left out.
    Skip,
}

/// Signals whose name and value are in the usual members.
pub(super) static USUAL_SIGNALS: ListShape =
    ListShape::Signals(SignalMembers { name: None, value: None });

/// The members with a signal's name and value, where they are not the usual ones.
#[derive(Clone, Debug)]
pub(super) struct SignalMembers {
    pub name: Option<String>,
    pub value: Option<String>,
}

/// Where the quality of a value is found.
#[derive(Clone, Debug, Default)]
pub(super) enum QualityRule {
    /// The usual members count where they stand beside a value.
    #[default]
    Usual,
    /// All values count as good.
    Ignore,
    /// The mapping file names the members.
    Given(QualityCodes),
}

/// The members with the quality of all values in their object. Without `good`, the usual codes
/// apply.
#[derive(Clone, Debug, Default)]
pub(super) struct QualityCodes {
    pub members: Vec<String>,
    /// The codes of a good value. Any that is neither here nor in `uncertain` is bad.
    pub good: Vec<String>,
    pub uncertain: Vec<String>,
}

impl PayloadLayout {
    /// The tag that the member at `path` becomes.
    pub fn tag_at(&self, path: &str) -> Option<&str> {
        self.tags.iter().find(|member| member.path == path).map(|member| member.tag.as_str())
    }

    fn from_options(options: &MqttOptions) -> Result<Self, IngressError> {
        let zone_name = options.zone.as_deref().unwrap_or_default();
        let zone = tidewire_csv::zone(zone_name)
            .map_err(|_| IngressError::invalid_option("zone", zone_name, read::ZONE_REMEDY))?;
        Ok(Self {
            payload: options.payload,
            tags: options.tag_members.iter().cloned().map(TagMember::named_after).collect(),
            time: options.time_member.clone().map(|path| vec![path]),
            zone,
            ..Self::default()
        })
    }
}

struct MappingEntry {
    pattern: TopicPattern,
    layout: PayloadLayout,
}

/// The entries of the mapping file, and after them the patterns of the options.
pub(super) struct TopicMapping {
    entries: Vec<MappingEntry>,
    /// What the options say. It also fills in the keys that an entry leaves out.
    default_layout: PayloadLayout,
}

impl TopicMapping {
    pub fn load(options: &MqttOptions) -> Result<Self, IngressError> {
        let default_layout = PayloadLayout::from_options(options)?;
        let mut entries = match &options.mapping {
            Some(file) => read::read_entries(file, &default_layout)?,
            None => Vec::new(),
        };

        for text in &options.patterns {
            let pattern = TopicPattern::parse(text)
                .map_err(|error| IngressError::invalid_option("patterns", text, error))?;
            entries.push(MappingEntry { pattern, layout: default_layout.clone() });
        }
        Ok(Self { entries, default_layout })
    }

    /// The topic filters that select the topics of all entries.
    pub fn filters(&self) -> Vec<String> {
        self.entries.iter().map(|entry| entry.pattern.filter()).collect()
    }

    /// Returns the route and the layout of the first entry that matches. Without one, the topic has
    /// no route and the default layout.
    pub fn find<'a>(&'a self, topic: &'a str) -> (Option<Route<'a>>, &'a PayloadLayout) {
        for MappingEntry { pattern, layout } in &self.entries {
            if let Some(route) = pattern.route(topic) {
                return (Some(route), layout);
            }
        }
        (None, &self.default_layout)
    }
}
