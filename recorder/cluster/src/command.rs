//! Commands: what Raft entries carry, and what every recorder applies in the same order.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use tidewire_idl::{Guid, InstanceState, KeyHash, SampleInfo};
use tidewire_store::correction::{Correction, LogPosition};
use tidewire_store::deletion::Deletion;
use tidewire_store::replication::shards::{GroupId, MovedMarks, ShardMap};
use tidewire_store::replication::{Change, ExpiryOrder, IdempotencyKey, Span, WriteOutcome};

use crate::checksums::ChecksumOrder;
use crate::chunks::Chunks;
use crate::shards::key_scope::KeyScope;
use crate::volumes::PlacementCommand;

/// Rows, samples, or a change.
#[derive(Clone, Debug)]
pub struct Command {
    pub head: CommandHeader,
    /// A batch, samples, or nothing.
    pub rows: Bytes,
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
    /// The proposer's clock.
    pub time: i64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<IdempotencyKey>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_scope: Option<KeyScope>,
    /// The keys of requests whose rows come from their previous owner.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moved_keys: Vec<MovedKey>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<Change>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion: Option<Deletion>,
    /// The change repeats a deletion, for earlier releases, which ignore both fields.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub repeats: bool,
    /// The rows are rollups, computed when the proposer had applied the log up to this entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub basis: Option<u64>,
    /// The payload is samples of topics.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub samples: bool,
    /// The samples that the rows were made from.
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub marks: Option<Box<MovedMarks>>,
    /// The samples were captured by this other group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub captor: Option<GroupId>,
    /// Like `from`, for samples without a sequence number.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ends: Vec<InstanceEnd>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiry: Option<ExpiryOrder>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksum: Option<Box<ChecksumOrder>>,
    /// Earlier releases ignore it, so it is proposed only if all replicas know it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub correction: Option<Box<Correction>>,
}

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
    pub fn any(group: GroupId) -> Option<Self> {
        Some(Self { group, version: None })
    }

    pub fn at(group: GroupId, map: &ShardMap) -> Option<Self> {
        Some(Self { group, version: Some(map.version) })
    }
}

impl CommandHeader {
    pub fn of_change(change: Change, fence: Option<Fence>) -> Self {
        Self { change: Some(change), fence, ..Self::default() }
    }

    pub fn position(&self, entry: u64) -> LogPosition {
        LogPosition { entry, session: self.sender, number: self.number }
    }

    /// Whether a client waits for it. The other commands come from the bus, or from the cluster's own work.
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
    }

    pub fn of_map(map: &ShardMap, group: GroupId) -> Self {
        Self { map: Some(map.clone().into()), fence: Fence::any(group), ..Self::default() }
    }
}

impl InstanceEnd {
    pub fn of(info: &SampleInfo) -> Self {
        Self { writer: info.writer.0, time: info.source_time, key: info.key.0 }
    }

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
    /// Its log index.
    pub index: u64,
    #[serde(rename = "told")]
    pub outcome: WriteOutcome,
    /// Samples that other recorders had proposed before.
    #[serde(default)]
    pub known: u64,
    /// It was not applied, since its [`Fence`] does not match.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}

const BAD: &str = "a command that this release does not understand";

impl Command {
    pub fn encode(&self) -> Bytes {
        let head = serde_json::to_vec(&self.head).expect("plain data with string keys");
        let mut out = BytesMut::with_capacity(4 + head.len() + self.rows.len());
        out.put_u32_le(head.len() as u32);
        out.put_slice(&head);
        out.put_slice(&self.rows);
        out.freeze()
    }

    pub fn decode(mut bytes: Bytes) -> Result<Self, String> {
        let head = take(&mut bytes).ok_or(BAD)?;
        let head = serde_json::from_slice(&head).map_err(|error| format!("{BAD}: {error}"))?;
        Ok(Self { head, rows: bytes })
    }
}

/// Consumes a length and that many bytes.
pub fn take(bytes: &mut Bytes) -> Option<Bytes> {
    if bytes.len() < 4 {
        return None;
    }
    let len = bytes.get_u32_le() as usize;
    (len <= bytes.len()).then(|| bytes.split_to(len))
}

/// The commands of one Raft entry, each with its length in front.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CommandBatch {
    /// They follow the entry's JSON header.
    #[serde(skip)]
    commands: Vec<Bytes>,
}

impl CommandBatch {
    pub fn of(commands: Vec<Bytes>) -> Self {
        Self { commands }
    }

    pub fn read(mut bytes: Bytes) -> Result<Self, String> {
        let mut commands = Vec::new();
        while !bytes.is_empty() {
            commands.push(take(&mut bytes).ok_or(BAD)?);
        }
        Ok(Self { commands })
    }

    pub fn put(&self, out: &mut Chunks) {
        for command in &self.commands {
            out.copy(&(command.len() as u32).to_le_bytes());
            out.put(command.clone());
        }
    }

    pub fn commands(&self) -> Result<Vec<Command>, String> {
        self.commands.iter().cloned().map(Command::decode).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_round_trip_and_unknown_members_are_ignored() {
        let key = IdempotencyKey { text: "a".into(), body: Some(7) };
        let head = CommandHeader {
            sender: 1,
            number: 2,
            key: Some(key.clone()),
            ..CommandHeader::default()
        };
        let command = Command { head, rows: Bytes::from_static(b"rows") };
        let newer = br#"{"sender":3,"number":4,"settled":1,"time":5,"colour":"red"}"#;
        let mut other = BytesMut::new();
        other.put_u32_le(newer.len() as u32);
        other.put_slice(newer);
        let mut out = Chunks::default();
        CommandBatch::of(vec![command.encode(), other.freeze()]).put(&mut out);
        let mut bytes = Vec::new();
        out.write(&mut bytes).unwrap();
        let back = CommandBatch::read(bytes.into()).unwrap().commands().unwrap();
        assert_eq!((back[0].head.key.as_ref(), &back[0].rows[..]), (Some(&key), &b"rows"[..]));
        assert_eq!((back[1].head.sender, back[1].rows.len()), (3, 0));
    }
}
