//! Parses OMG DDS-XML 1.0, "Building Block QoS" (7.3.2), and the vendors' dialects of it.
//!
//! The result is *definitions*: what the file says, before any inheritance. A [`ProfileDef`] has an
//! [`EntityDef`] for each element such as `<datawriter_qos>`, and that has a [`PolicySetting`] for
//! each policy in it. A QoS is built later, by applying the settings of an entity's bases and then
//! its own to a [`QosDraft`].

mod document;
mod duration;
mod encoding;
mod fastdds;
mod ignored;
mod place;
mod policy;
mod property;
mod reader;
mod secrets;
mod value;
mod variables;

pub(crate) use document::{ParsedFile, parse};
pub(crate) use encoding::decode;
pub(crate) use ignored::{IgnoredSetting, list_ignored};
pub(crate) use policy::QosDraft;

use std::sync::Arc;

use crate::error::FilePlace;

/// What one policy element does to the QoS under construction.
pub(crate) type PolicySetting = Arc<dyn Fn(&mut QosDraft) + Send + Sync>;

/// The things in DDS that have a QoS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EntityKind {
    Writer,
    Reader,
    Topic,
    Publisher,
    Subscriber,
    Participant,
}

impl EntityKind {
    pub(crate) const ALL: [Self; 6] = [
        Self::Writer,
        Self::Reader,
        Self::Topic,
        Self::Publisher,
        Self::Subscriber,
        Self::Participant,
    ];

    /// The element's name as the standard's schema has it.
    pub(crate) const fn element(self) -> &'static str {
        match self {
            Self::Writer => "datawriter_qos",
            Self::Reader => "datareader_qos",
            Self::Topic => "topic_qos",
            Self::Publisher => "publisher_qos",
            Self::Subscriber => "subscriber_qos",
            Self::Participant => "domain_participant_qos",
        }
    }

    pub(crate) fn from_element(name: &str) -> Option<Self> {
        // Several vendors use these spellings.
        if matches!(name, "participant_qos" | "domainparticipant_qos") {
            return Some(Self::Participant);
        }
        Self::ALL.into_iter().find(|kind| kind.element() == name)
    }
}

/// A `base_name` and its place, for the error if it cannot be resolved.
#[derive(Clone, Debug)]
pub(crate) struct BaseName {
    pub name: String,
    pub place: FilePlace,
}

/// A `<qos_profile>`, or what another format has for one.
#[derive(Clone, Default)]
pub(crate) struct ProfileDef {
    /// This is empty for a profile outside a library.
    pub library: String,
    pub name: String,
    pub bases: Vec<BaseName>,
    /// The file marks this profile as the one to use if none is named.
    pub is_default: bool,
    pub entities: Vec<EntityDef>,
    pub place: FilePlace,
    pub ignored: Vec<IgnoredSetting>,
    /// The profile is compiled in, and not from the user's file.
    pub is_shipped: bool,
}

impl ProfileDef {
    /// `Library::Profile`, or `Profile` outside a library.
    pub(crate) fn full_name(&self) -> String {
        match self.library.as_str() {
            "" => self.name.clone(),
            library => format!("{library}::{}", self.name),
        }
    }
}

/// A `<datawriter_qos>`, `<topic_qos>` and so on inside a profile.
#[derive(Clone)]
pub(crate) struct EntityDef {
    pub kind: EntityKind,
    /// Other entities can inherit from this one by its name.
    pub name: Option<String>,
    pub bases: Vec<BaseName>,
    /// Patterns of the topics that it applies to, separated by commas.
    pub topic_filter: Option<String>,
    pub settings: Vec<PolicySetting>,
    pub place: FilePlace,
}

impl EntityDef {
    /// Whether this is the entity for all topics that no filter matches.
    pub(crate) fn is_catch_all(&self) -> bool {
        self.topic_filter.is_none() && self.name.is_none()
    }
}
