//! How a plain zenoh program sends samples to bridges.
//!
//! It puts each sample's CDR on the key `tidewire/SITE/TOPIC`, with a [`Header`] as JSON in the
//! attachment. `v` guards against a layout that the other side does not know. Bridges use another
//! protocol among themselves (`docs/development/file-formats.md`). [`Request`] and [`Position`]
//! belong to the in-memory bridge of release 0.1, and remain only for programs that name them.
//!
//! ```
//! use tidewire_bridge::wire::{Header, topic_of, key_of};
//!
//! assert_eq!(key_of("plant", "pump1/vib*"), "tidewire/plant/pump1/vib%2A");
//! assert_eq!(topic_of("tidewire/plant/pump1/vib%2A"), Some(("plant", "pump1/vib*".to_string())));
//! assert!(Header::parse(b"{\"v\": 9}").is_err());
//! ```

use serde::{Deserialize, Serialize};
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample};

/// Version of the attachment's layout.
pub const VERSION: u32 = 1;

/// What the receiving site needs to write the sample as if it had been written there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// Layout version, [`VERSION`].
    pub v: u32,
    /// DDS type name.
    #[serde(rename = "type")]
    pub type_name: String,
    /// Whether the topic has a key.
    pub keyed: bool,
    /// Whether the writer is RELIABLE.
    pub reliable: bool,
    /// Samples per instance a late site gets: 0 = VOLATILE, n = TRANSIENT_LOCAL KEEP_LAST(n).
    pub late: u32,
    /// The GUID of the original writer. Together with `sequence` it names a sample across sites.
    pub writer: [u8; 16],
    /// The writer's sequence number, or 0 if the sample has none.
    pub sequence: u64,
    /// When the sample was written, in ns since the Unix epoch.
    pub source_time: i64,
    /// The key hash of the sample's instance.
    pub key: [u8; 16],
    /// 0 alive, 1 disposed, 2 unregistered; then the payload is the serialised key.
    pub state: u8,
}

/// An attachment that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum HeaderError {
    #[error("the attachment is not a sample header: {0}")]
    Json(#[from] serde_json::Error),
    #[error(
        "attachment version {0}, this build knows {VERSION}: run the same release at all sites"
    )]
    Version(u32),
    #[error("instance state {0} is none of 0, 1, 2")]
    State(u8),
    #[error("an attachment of {0} bytes has no position in its topic's feed")]
    Place(usize),
}

impl Header {
    /// The header of a sample of this type.
    pub fn of(sample: &Sample, type_name: &str, keyed: bool, reliable: bool, late: u32) -> Self {
        let info = &sample.info;
        Self {
            v: VERSION,
            type_name: type_name.to_owned(),
            keyed,
            reliable,
            late,
            writer: info.writer.0,
            sequence: info.sequence,
            source_time: info.source_time,
            key: info.key.0,
            state: info.state as u8,
        }
    }

    /// Reads an attachment.
    ///
    /// # Errors
    /// It is not ours, of another version, or holds an unknown state.
    pub fn parse(bytes: &[u8]) -> Result<Self, HeaderError> {
        #[derive(Deserialize)]
        struct Version {
            v: u32,
        }

        // The version is read alone first, since another one may have other fields.
        let Version { v } = serde_json::from_slice(bytes)?;
        if v != VERSION {
            return Err(HeaderError::Version(v));
        }

        let header: Self = serde_json::from_slice(bytes)?;
        InstanceState::from_u8(header.state).ok_or(HeaderError::State(header.state))?;
        Ok(header)
    }

    /// The attachment's bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("plain numbers and strings always serialise")
    }

    /// Data, dispose or unregister.
    pub fn state(&self) -> InstanceState {
        InstanceState::from_u8(self.state).unwrap_or_default()
    }

    /// The instance.
    pub fn key(&self) -> KeyHash {
        KeyHash(self.key)
    }

    /// The original writer.
    pub fn writer(&self) -> Guid {
        Guid(self.writer)
    }
}

/// A site's request, as JSON: the payload of a query to a topic's feed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The requesting site.
    pub site: String,
    /// Which start of its bridge.
    pub run: String,
    /// The position of the last sample it has received; `None` if it has none yet.
    pub after: Option<u64>,
    /// The position up to which it has written all samples to its domain.
    pub done: u64,
    /// The site's credit in bytes: about this many are sent at most, and at least one sample.
    #[doc(alias = "credit")]
    pub room: u64,
}

/// A sample's position in its topic's feed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// Counts the samples of the feed from 1.
    pub at: u64,
    /// How many right before it this site will never get.
    pub missed: u64,
}

impl Position {
    /// The attachment of a reply.
    pub fn before(self, header: &Header) -> Vec<u8> {
        [&self.at.to_le_bytes(), &self.missed.to_le_bytes(), &header.to_bytes()[..]].concat()
    }

    /// Reads an attachment that [`before`](Self::before) made.
    ///
    /// # Errors
    /// The attachment is too short, or [`Header::parse`] fails.
    pub fn parse(bytes: &[u8]) -> Result<(Self, Header), HeaderError> {
        let too_short = || HeaderError::Place(bytes.len());
        let (at, rest) = bytes.split_first_chunk().ok_or_else(too_short)?;
        let (missed, json) = rest.split_first_chunk().ok_or_else(too_short)?;
        let position = Self { at: u64::from_le_bytes(*at), missed: u64::from_le_bytes(*missed) };
        Ok((position, Header::parse(json)?))
    }
}

/// The topic in a token `tidewire/SITE/@feed/RUN/TOPIC` of an in-memory bridge of release 0.1.
pub(crate) fn feed_topic_of(key: &str) -> Option<String> {
    let (_, rest) = key.split_once("/@feed/")?;
    let (_run, topic) = rest.split_once('/')?;
    unescaped(topic)
}

/// The zenoh key of a topic of a site. Characters that mean something to zenoh are %-escaped.
pub fn key_of(site: &str, topic: &str) -> String {
    let mut key = format!("tidewire/{site}/");
    let mut after_slash = true;
    for c in topic.chars() {
        // No part of a zenoh key may be empty, so the second of two slashes is escaped, too.
        if matches!(c, '*' | '$' | '?' | '#' | '%' | '@') || (c == '/' && after_slash) {
            key.push_str(&format!("%{:02X}", c as u32));
        } else {
            key.push(c);
        }
        after_slash = c == '/';
    }

    // A slash at the end would leave an empty part as well.
    if key.ends_with('/') {
        key.pop();
        key.push_str("%2F");
    }
    key
}

/// The site and topic of a key that [`key_of`] made; `None` for any other.
pub fn topic_of(key: &str) -> Option<(&str, String)> {
    let (site, escaped) = key.strip_prefix("tidewire/")?.split_once('/')?;
    Some((site, unescaped(escaped)?))
}

/// Resolves the %-escapes of a topic; `None` if one is malformed.
fn unescaped(escaped: &str) -> Option<String> {
    let mut topic = String::with_capacity(escaped.len());
    let mut rest = escaped;
    while let Some((plain, tail)) = rest.split_once('%') {
        topic.push_str(plain);
        let code = tail.get(..2)?;
        let byte = u8::from_str_radix(code, 16).ok()?;
        topic.push(char::from(byte));
        rest = tail.get(2..)?;
    }
    topic.push_str(rest);
    Some(topic)
}

#[doc(hidden)]
#[deprecated(note = "use `Request`")]
pub type Ask = Request;

#[doc(hidden)]
#[deprecated(note = "use `Position`")]
pub type Place = Position;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_topic_name_survives_the_key() {
        let names = [
            "a",
            "rt/chatter",
            "/lead",
            "//",
            "a///b",
            "tail/",
            "50%",
            "x*y?#$@",
            "$*/**",
            "@here/x",
            "é/ü",
            "Größe (°C) #1",
            "水位/三号",
        ];
        for topic in names {
            let key = key_of("s", topic);
            let parsed = zenoh::key_expr::KeyExpr::new(key.clone());
            assert!(!parsed.unwrap_or_else(|e| panic!("{key}: {e}")).is_wild(), "{key}");
            assert_eq!(topic_of(&key), Some(("s", topic.to_owned())), "{key}");
        }
    }

    #[test]
    fn a_foreign_key_is_no_topic() {
        for key in ["demo/x", "tidewire/only-site", "tidewire/s/bad%zz", "tidewire/s/cut%2"] {
            assert_eq!(topic_of(key), None, "{key}");
        }
    }

    #[test]
    fn a_place_comes_before_its_header() {
        let position = Position { at: 0x0102_0304_0506, missed: 7 };
        let header = crate::testing::header();
        assert_eq!(Position::parse(&position.before(&header)).unwrap(), (position, header));
        assert!(matches!(Position::parse(b"short"), Err(HeaderError::Place(5))));
    }

    #[test]
    fn an_unknown_state_is_refused() {
        let header = Header { state: 7, ..crate::testing::header() };
        assert!(matches!(Header::parse(&header.to_bytes()), Err(HeaderError::State(7))));
    }
}
