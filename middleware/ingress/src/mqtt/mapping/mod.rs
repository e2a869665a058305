//! Tells for each topic where its rows go and how its payload is laid out.

mod read;
#[cfg(test)]
mod tests;

use std::collections::HashMap;

use jiff::tz::TimeZone;

use super::pattern::{Pattern, Route};
use super::{MqttOptions, PayloadFormat};
use crate::IngressError;

/// The path by which `lists` names the message itself.
pub(super) const WHOLE_MESSAGE: &str = ".";

/// How the payloads of some topics are read. A path has dots between nested members, and begins at the object that becomes a row.
#[derive(Clone, Debug, Default)]
pub(super) struct Layout {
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
    /// Whether rows need the tag `topic`, because the pattern's tags do not tell all its topics apart.
    pub keeps_topic: bool,
}

#[derive(Clone, Debug)]
pub(super) struct TagMember {
    pub tag: String,
    pub path: String,
}

/// What the elements of a list become.
#[derive(Clone, Debug)]
pub(super) enum ListShape {
    /// Each is a value of the signal that it names.
    Signals(SignalMembers),
    Rows,
    /// They are fields of the row that has the list.
    Fields,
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

#[derive(Clone, Debug, Default)]
pub(super) enum QualityRule {
    /// The usual members count where they stand beside a value.
    #[default]
    Usual,
    Ignore,
    Given(QualityCodes),
}

/// The members with the quality of all values in their object. Without `good`, the usual codes apply.
#[derive(Clone, Debug, Default)]
pub(super) struct QualityCodes {
    pub members: Vec<String>,
    pub good: Vec<String>,
    pub uncertain: Vec<String>,
}

impl Layout {
    /// The tag that the member at `path` becomes.
    pub fn tag_at(&self, path: &str) -> Option<&str> {
        self.tags.iter().find(|member| member.path == path).map(|member| member.tag.as_str())
    }
}

/// The entries of the mapping file, and after them the patterns of the options.
pub(super) struct Mapping {
    entries: Vec<(Pattern, Layout)>,
    /// What the options say. It also fills in the keys that an entry leaves out.
    usual: Layout,
}

impl Mapping {
    pub fn load(options: &MqttOptions) -> Result<Self, IngressError> {
        let zone = options.zone.as_deref().unwrap_or_default();
        let zone = tidewire_csv::zone(zone).map_err(|_| IngressError::Option {
            option: "zone",
            value: zone.to_owned(),
            remedy: read::ZONE_REMEDY.to_owned(),
        })?;
        let tags = options.tag_members.iter();
        let usual = Layout {
            payload: options.payload,
            tags: tags.map(|path| TagMember { tag: path.clone(), path: path.clone() }).collect(),
            time: options.time_member.clone().map(|path| vec![path]),
            zone,
            ..Layout::default()
        };
        let mut entries = match &options.mapping {
            Some(file) => read::file(file, &usual)?,
            None => Vec::new(),
        };
        for text in &options.patterns {
            let pattern = Pattern::parse(text).map_err(|remedy| IngressError::Option {
                option: "patterns",
                value: text.clone(),
                remedy,
            })?;
            entries.push((pattern, usual.clone()));
        }
        Ok(Self { entries, usual })
    }

    /// The topic filters that select the topics of all entries.
    pub fn filters(&self) -> Vec<String> {
        self.entries.iter().map(|(pattern, _)| pattern.filter()).collect()
    }

    /// The first entry that matches applies. Without one, the topic has no route.
    pub fn find<'a>(&'a self, topic: &'a str) -> (Option<Route<'a>>, &'a Layout) {
        for (pattern, layout) in &self.entries {
            if let Some(route) = pattern.route(topic) {
                return (Some(route), layout);
            }
        }
        (None, &self.usual)
    }
}
