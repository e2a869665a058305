//! The topics of Sparkplug B: `spBv1.0/GROUP/TYPE/NODE[/DEVICE]`.
//!
//! The first letter of the type tells whether a message is about an edge node itself (`NDATA`), or
//! about one of the devices behind it (`DDATA`).

use crate::mqtt::filter::{covers, unshared};
use crate::mqtt::mapping::TopicMapping;
use crate::mqtt::pattern::Route;
use crate::{Reason, Reject};

/// The namespace that all topics of Sparkplug B begin with.
pub(in crate::mqtt) const PREFIX: &str = "spBv1.0/";

/// The types of message that an edge node numbers, each with the end of its topic filter.
const NUMBERED_TYPES: [(&str, &str); 5] =
    [("NBIRTH", ""), ("NDATA", ""), ("DBIRTH", "/+"), ("DDATA", "/+"), ("DDEATH", "/+")];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum MessageKind {
    /// The node or device is online, and declares its metrics.
    Birth,
    Data,
    /// The node or device is offline.
    Death,
}

#[derive(Clone, Copy)]
pub(super) struct SparkplugTopic<'a> {
    /// The whole topic.
    pub text: &'a str,
    pub group: &'a str,
    pub kind: MessageKind,
    pub node: &'a str,
    /// This is empty for the edge node itself.
    pub device: &'a str,
}

impl<'a> SparkplugTopic<'a> {
    /// Returns `None` for commands and for the state of a host application, which give no rows.
    pub fn parse(text: &'a str) -> Result<Option<Self>, Reject> {
        let levels: Vec<_> =
            text.strip_prefix(PREFIX).ok_or_else(not_sparkplug)?.split('/').collect();
        match levels[..] {
            ["STATE", _] | [_, "NCMD" | "DCMD", ..] => Ok(None),
            [group, message_type, node] => {
                let kind = parse_kind(message_type, 'N')?;
                Ok(Some(Self { text, group, kind, node, device: "" }))
            }
            [group, message_type, node, device] if !device.is_empty() => {
                let kind = parse_kind(message_type, 'D')?;
                Ok(Some(Self { text, group, kind, node, device }))
            }
            _ => Err(not_sparkplug()),
        }
    }

    pub fn is_about_node(&self) -> bool {
        self.device.is_empty()
    }

    /// Returns the topic of commands to the edge node, which also identifies it.
    pub fn command_topic(&self) -> String {
        format!("{PREFIX}{}/NCMD/{}", self.group, self.node)
    }

    /// Whether the filters select all messages that the edge node numbers. A shared subscription
    /// gets only some, and so does not count.
    pub fn is_whole_node_in(&self, filters: &[String]) -> bool {
        let Self { group, node, .. } = self;
        NUMBERED_TYPES.iter().all(|(message_type, devices)| {
            let topics = format!("{PREFIX}{group}/{message_type}/{node}{devices}");
            filters.iter().any(|filter| covers(filter, &topics))
        })
    }

    /// Whether the filters select the birth that belongs to this topic. Otherwise it is of no use
    /// to ask for that birth.
    pub fn is_birth_in(&self, filters: &[String]) -> bool {
        let Self { group, node, device, .. } = self;
        let birth = if self.is_about_node() {
            format!("{PREFIX}{group}/NBIRTH/{node}")
        } else {
            format!("{PREFIX}{group}/DBIRTH/{node}/{device}")
        };
        filters.iter().any(|filter| covers(unshared(filter), &birth))
    }

    /// Returns where the rows go. Unless the mapping says otherwise, the group is the table, and
    /// node and device are tags.
    pub fn route(&self, mapping: &'a TopicMapping) -> Route<'a> {
        let (route, layout) = mapping.find(self.text);
        let needs_usual_tags = route.is_none() || layout.keeps_topic;
        let mut route = route.unwrap_or_default();
        if needs_usual_tags {
            route.tags.extend([("node", self.node), ("device", self.device)]);
        }
        if route.table.is_empty() {
            route.table = self.group.into();
        }
        // The group may be empty, too.
        route.or_first_level(self.text)
    }
}

fn parse_kind(message_type: &str, first_letter: char) -> Result<MessageKind, Reject> {
    match message_type.strip_prefix(first_letter) {
        Some("BIRTH") => Ok(MessageKind::Birth),
        Some("DATA") => Ok(MessageKind::Data),
        Some("DEATH") => Ok(MessageKind::Death),
        _ => Err(not_sparkplug()),
    }
}

fn not_sparkplug() -> Reject {
    Reject::new(Reason::Topic, "not a topic of Sparkplug B: spBv1.0/GROUP/TYPE/NODE[/DEVICE]")
}
