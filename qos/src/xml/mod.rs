//! Parses OMG DDS-XML 1.0, "Building Block QoS" (7.3.2), into profiles. Each error has its place.

mod document;
mod element;
mod fastdds;
mod foreign;
mod policy;
mod property;
mod text;
mod value;

pub(crate) use document::{Document, parse};
pub(crate) use foreign::{Foreign, list};
pub(crate) use policy::Draft;
pub(crate) use text::decode;

use std::sync::Arc;

use crate::error::Problem;

/// What one policy element does to the QoS under construction.
pub(crate) type Setting = Arc<dyn Fn(&mut Draft) + Send + Sync>;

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
        // What several vendors write.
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
    /// Ready but for `what` and `remedy`.
    pub place: Problem,
}

/// A `<qos_profile>`, or what another format has for one.
#[derive(Clone, Default)]
pub(crate) struct ProfileDef {
    /// Empty for a profile outside a library.
    pub library: String,
    pub name: String,
    pub bases: Vec<BaseName>,
    pub is_default: bool,
    pub entities: Vec<EntityDef>,
    pub place: Problem,
    pub foreign: Vec<Foreign>,
    /// One of ours, compiled in.
    pub shipped: bool,
}

/// A `<datawriter_qos>`, `<topic_qos>` and so on inside a profile.
#[derive(Clone)]
pub(crate) struct EntityDef {
    pub kind: EntityKind,
    pub name: Option<String>,
    pub bases: Vec<BaseName>,
    pub topic_filter: Option<String>,
    pub settings: Vec<Setting>,
    pub place: Problem,
}
