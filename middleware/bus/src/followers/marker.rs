//! The markers by which a follower, such as a recorder, announces the topics that it will read.
//!
//! A marker is a writer without data. The name of its topic encodes a pattern of topic names, and a
//! *sign* that says what the pattern means. Discovery thus distributes the announcement.

use tidewire_idl::Guid;
use tidewire_text::{hex, unhex};
use tidewire_transport::Prefix;

use crate::participant::ParticipantCore;

/// Prefix of marker topics. [`INCLUDE`], [`RELAY`] or [`EXCLUDE`] and the pattern follow in
/// hexadecimal, because DDS allows few characters in a name.
const MARKER_PREFIX: &str = "_tidewire/follows/";

/// Marks a pattern of topics that are followed.
pub(super) const INCLUDE: u8 = b'+';

/// Marks a pattern of topics that are followed unless another relay writes them.
pub(super) const RELAY: u8 = b'>';

/// Marks a pattern of topics that are not followed, even if another pattern matches.
pub(super) const EXCLUDE: u8 = b'-';

/// The longest pattern that fits into a topic name.
pub(super) const MAX_PATTERN_BYTES: usize = 110;

pub(crate) fn is_marker(topic: &str) -> bool {
    topic.starts_with(MARKER_PREFIX)
}

pub(super) fn marker_topic(sign: u8, pattern: &str) -> String {
    format!("{MARKER_PREFIX}{sign:02x}{}", hex(pattern.as_bytes()))
}

/// Returns the sign and the pattern of a marker topic, or `None` for any other topic.
pub(super) fn parse_marker_topic(topic: &str) -> Option<(u8, String)> {
    let bytes = unhex(topic.strip_prefix(MARKER_PREFIX)?)?;
    let (sign, pattern) = bytes.split_first()?;
    if ![INCLUDE, RELAY, EXCLUDE].contains(sign) {
        return None;
    }
    let pattern = std::str::from_utf8(pattern).ok()?;
    Some((*sign, pattern.to_owned()))
}

/// One pattern that a participant has announced.
pub(super) struct Marker {
    pub follower: Prefix,
    pub sign: u8,
    pub pattern: String,
}

impl Marker {
    fn from_writer(writer: &Guid, topic: &str) -> Option<Self> {
        let (sign, pattern) = parse_marker_topic(topic)?;
        Some(Self { follower: writer.prefix(), sign, pattern })
    }
}

/// Lists the markers in the domain. One that several sources know is listed more than once.
pub(super) fn discover_markers(participant: &ParticipantCore) -> Vec<Marker> {
    let mut markers = Vec::new();
    for writer in participant.writers().iter() {
        markers.extend(Marker::from_writer(&writer.guid, &writer.spec.topic));
    }
    if let Some(dds) = &participant.dds {
        dds.with_discovered(|known| {
            for writer in known.writers.values() {
                markers.extend(Marker::from_writer(&writer.guid, &writer.topic));
            }
        });
    }
    if let Some(shm) = &participant.shm {
        for writer in shm.endpoints().iter().filter(|endpoint| endpoint.writer) {
            markers.extend(Marker::from_writer(&writer.guid, &writer.topic));
        }
    }
    markers
}
