//! Commands: what Raft entries carry, and what every recorder applies in the same order.
//!
//! The recorder that submits a command is its *proposer*. An entry has a batch of commands, which
//! are encoded like this, with lengths as little-endian `u32`:
//!
//! ```text
//! batch    = (length of the command, command)*
//! command  = length of the header, header as JSON, payload
//! ```
//!
//! A release ignores the header fields that it does not know. So each kind of command is an
//! optional field, and the serialised names must not change.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use tidewire_idl::{Guid, InstanceState, KeyHash, SampleInfo};
use tidewire_store::correction::{Correction, LogPosition};
use tidewire_store::deletion::Deletion;
use tidewire_store::replication::shards::{GroupId, MovedMarks, ShardMap};
use tidewire_store::replication::{Change, ExpiryOrder, IdempotencyKey, Span, WriteOutcome};

use crate::checksums::ChecksumOrder;
use crate::chunks::Chunks;
use crate::leader_state::LeaderStateChange;
use crate::shards::key_scope::KeyScope;
use crate::shards::tickets::Ticket;
use crate::volumes::PlacementCommand;

/// The size of the length in front of a header or a command.
pub const LENGTH_BYTES: usize = size_of::<u32>();

/// Why a command, or the entry around it, cannot be decoded.
#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("a command that this release does not understand")]
    CommandLength,
    #[error("a command that this release does not understand: {0}")]
    CommandHeader(serde_json::Error),
    #[error("an entry that this release does not understand: {0}")]
    EntryHeader(serde_json::Error),
}

/// One write of rows or samples, or one other change of the replicated state.
#[derive(Clone, Debug)]
pub struct Command {
    pub header: CommandHeader,
    /// It is an encoded batch of rows, encoded samples, or empty.
    pub payload: Bytes,
}

/// The JSON part of a command.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CommandHeader {
    /// The proposer's session, which lasts from its start to its end.
    pub sender: u64,
    /// Counts the session's commands. A retry has the same number.
    pub number: u64,
    /// The session no longer waits for any command before this number.
    pub settled: u64,
    /// The proposer's clock, in ns since the Unix epoch.
    pub time: i64,
    /// The client's Idempotency-Key. Rows whose key is known are skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<IdempotencyKey>,
    /// Which rows of the client's request `key` stands for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_scope: Option<KeyScope>,
    /// The keys of requests whose rows come from their previous owner.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moved_keys: Vec<MovedKey>,
    /// A change of databases, retention policies, tables or topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<Change>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion: Option<Deletion>,
    /// `change` only repeats a `deletion`, for earlier releases, which ignore that field and this
    /// one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeats: bool,
    /// The last entry that the proposer had applied when it computed this command, which is usually
    /// rollups. The command is skipped if rows were deleted or rollups written since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub basis: Option<u64>,
    /// The payload is samples of topics.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub samples: bool,
    /// The samples of the bus that this command accounts for, such as those that its rows were made
    /// from.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<Span>,
    /// A change of which recorders store old data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "step")]
    pub placement_command: Option<PlacementCommand>,
    /// Once a group has a shard map, it applies a command only if this matches.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<Fence>,
    /// Replaces an older shard map.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub map: Option<Box<ShardMap>>,
    /// The rows or samples come from their previous owner.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub moved: bool,
    /// Where moved or restored rollups stand for rows that have expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub marks: Option<Box<MovedMarks>>,
    /// The samples were captured by this other group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub captor: Option<GroupId>,
    /// It complements `from` with the samples that have no sequence number.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ends: Vec<InstanceEnd>,
    /// Tells the replicas how far data has aged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiry: Option<ExpiryOrder>,
    /// Has the replicas compute the checksums of their rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksum: Option<Box<ChecksumOrder>>,
    /// Earlier releases ignore it, so it is proposed only if all replicas know it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub correction: Option<Box<Correction>>,
    /// Identifies a correction or removal that several recorders may pass on to this group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ticket: Option<Ticket>,
    /// All groups have the statement with this ticket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_ticket: Option<u64>,
    /// The release of this member applies corrections and their tickets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub able_member: Option<u64>,
    /// A change of the state that the leader keeps for its successor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_state: Option<LeaderStateChange>,
}

/// An Idempotency-Key that follows its rows to another group.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MovedKey {
    pub key: IdempotencyKey,
    pub scope: KeyScope,
    /// When the request was stored. The key expires a day after that, wherever it is.
    pub time: i64,
}

/// The group that a command is for, and the version of the shard map by which it was routed.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Fence {
    pub group: GroupId,
    /// `None` if the command holds for any version.
    pub version: Option<u64>,
}

/// Identifies a dispose or unregister that has no sequence number.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct InstanceEnd {
    writer: [u8; 16],
    time: i64,
    key: [u8; 16],
}

impl Fence {
    /// Returns the [`CommandHeader::fence`] of a command that `group` applies under any map.
    pub fn any_version(group: GroupId) -> Option<Self> {
        Some(Self { group, version: None })
    }

    /// Returns the [`CommandHeader::fence`] of a command that `group` applies only under `map`.
    pub fn at_version(group: GroupId, map: &ShardMap) -> Option<Self> {
        Some(Self { group, version: Some(map.version) })
    }
}

impl CommandHeader {
    pub fn of_change(change: Change, fence: Option<Fence>) -> Self {
        Self { change: Some(change), fence, ..Self::default() }
    }

    /// Returns the header of a command that installs `map` in `group`.
    pub fn of_map(map: &ShardMap, group: GroupId) -> Self {
        Self { map: Some(map.clone().into()), fence: Fence::any_version(group), ..Self::default() }
    }

    /// Identifies this command in the log, given the index of its entry.
    pub fn position(&self, entry: u64) -> LogPosition {
        LogPosition { entry, session: self.sender, number: self.number }
    }

    /// Whether a client waits for it. The other commands come from the bus, or from the cluster's
    /// own work.
    pub fn is_from_client(&self) -> bool {
        let is_captured = self.samples
            || !self.from.is_empty()
            || matches!(self.change, Some(Change::Topic { .. }));
        !is_captured && !self.moved && !self.is_upkeep()
    }

    /// Whether it is work of one group on its own data, which needs no shard map.
    pub fn is_upkeep(&self) -> bool {
        self.basis.is_some()
            || self.placement_command.is_some()
            || self.expiry.is_some()
            || self.checksum.is_some()
            || self.finished_ticket.is_some()
            || self.able_member.is_some()
            || self.leader_state.is_some()
    }
}

impl InstanceEnd {
    pub fn of(info: &SampleInfo) -> Self {
        Self { writer: info.writer.0, time: info.source_time, key: info.key.0 }
    }

    /// Returns a stand-in for the sample's metadata, with the fields by which duplicates are found.
    pub fn info(&self) -> SampleInfo {
        SampleInfo {
            source_time: self.time,
            reception_time: self.time,
            writer: Guid(self.writer),
            sequence: 0,
            key: KeyHash(self.key),
            state: InstanceState::Disposed,
            point: "".into(),
        }
    }
}

/// The outcome of a command.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Applied {
    /// The index of the entry that has the command.
    pub index: u64,
    #[serde(rename = "told")]
    pub outcome: WriteOutcome,
    /// The number of samples, or spans of samples, that other recorders had proposed before.
    #[serde(default)]
    pub known: u64,
    /// It was not applied, since its [`Fence`] does not match.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}

impl Command {
    pub fn encode(&self) -> Bytes {
        let header = serde_json::to_vec(&self.header).expect("plain data with string keys");
        let mut out = BytesMut::with_capacity(LENGTH_BYTES + header.len() + self.payload.len());
        out.put_u32_le(header.len() as u32);
        out.put_slice(&header);
        out.put_slice(&self.payload);
        out.freeze()
    }

    pub fn decode(mut bytes: Bytes) -> Result<Self, DecodeError> {
        let header = take_prefixed(&mut bytes).ok_or(DecodeError::CommandLength)?;
        let header = serde_json::from_slice(&header).map_err(DecodeError::CommandHeader)?;
        Ok(Self { header, payload: bytes })
    }
}

/// Consumes a length and that many bytes. Returns `None` if there are too few.
pub fn take_prefixed(bytes: &mut Bytes) -> Option<Bytes> {
    if bytes.len() < LENGTH_BYTES {
        return None;
    }
    let len = bytes.get_u32_le() as usize;
    (len <= bytes.len()).then(|| bytes.split_to(len))
}

/// The commands of one Raft entry, each with its length in front.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CommandBatch {
    /// The encoded commands. Serde skips them, because they follow the entry's JSON header.
    #[serde(skip)]
    commands: Vec<Bytes>,
}

impl CommandBatch {
    pub fn new(commands: Vec<Bytes>) -> Self {
        Self { commands }
    }

    pub fn decode(mut bytes: Bytes) -> Result<Self, DecodeError> {
        let mut commands = Vec::new();
        while !bytes.is_empty() {
            commands.push(take_prefixed(&mut bytes).ok_or(DecodeError::CommandLength)?);
        }
        Ok(Self { commands })
    }

    pub fn encode_into(&self, out: &mut Chunks) {
        for command in &self.commands {
            out.copy(&(command.len() as u32).to_le_bytes());
            out.put(command.clone());
        }
    }

    pub fn commands(&self) -> Result<Vec<Command>, DecodeError> {
        self.commands.iter().cloned().map(Command::decode).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_round_trip_and_unknown_members_are_ignored() {
        let key = IdempotencyKey { text: "a".into(), body: Some(7) };
        let header = CommandHeader {
            sender: 1,
            number: 2,
            key: Some(key.clone()),
            ..CommandHeader::default()
        };
        let command = Command { header, payload: Bytes::from_static(b"rows") };
        let newer = br#"{"sender":3,"number":4,"settled":1,"time":5,"colour":"red"}"#;
        let mut other = BytesMut::new();
        other.put_u32_le(newer.len() as u32);
        other.put_slice(newer);
        let mut out = Chunks::default();
        CommandBatch::new(vec![command.encode(), other.freeze()]).encode_into(&mut out);
        let mut bytes = Vec::new();
        out.write(&mut bytes).unwrap();
        let decoded = CommandBatch::decode(bytes.into()).unwrap().commands().unwrap();
        assert_eq!(
            (decoded[0].header.key.as_ref(), &decoded[0].payload[..]),
            (Some(&key), &b"rows"[..])
        );
        assert_eq!((decoded[1].header.sender, decoded[1].payload.len()), (3, 0));
    }
}
