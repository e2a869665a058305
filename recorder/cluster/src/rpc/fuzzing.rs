//! Entry points without a network, for `tests/fuzz` only. They are not part of the API.
//!
//! Each `reencode_` function decodes a message and encodes it again, or returns `None` if a
//! recorder would refuse it.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use openraft::EntryPayload;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tidewire_log::PREFIX_BYTES;

use super::frame::{self, FrameHeader, MAX_FRAME_BYTES};
use super::handshake::ExpectedPeer;
use super::{Handshaker, Request, Response};
use crate::chunks::Chunks;
use crate::command::Command;
use crate::raft::entry;

pub fn reencode_request(frame: &[u8]) -> Option<Vec<u8>> {
    reencode_frame::<Request>(frame)
}

pub fn reencode_response(frame: &[u8]) -> Option<Vec<u8>> {
    reencode_frame::<Response>(frame)
}

pub fn reencode_command(command: &[u8]) -> Option<Vec<u8>> {
    Some(Command::decode(Bytes::copy_from_slice(command)).ok()?.encode().to_vec())
}

/// Takes and returns a Raft entry without the length and the checksum in front of it.
pub fn reencode_entry(body: &[u8]) -> Option<Vec<u8>> {
    let prefix = entry::LAYOUT.prefix(body.len(), crc32fast::hash(body));
    let entry = entry::decode_next(&mut [&prefix, body].concat().into())?.ok()?;
    if let EntryPayload::Normal(batch) = &entry.payload {
        batch.commands().ok()?;
    }

    let mut encoded = Chunks::default();
    entry::encode_into(&mut encoded, &entry);
    Some(to_vec(&encoded).split_off(PREFIX_BYTES))
}

/// Whether a recorder of the cluster `plant` trusts a peer that sends these bytes, no matter which
/// of the two has called the other.
pub fn passes_handshake(received: &[u8]) -> bool {
    let recorder = Handshaker {
        cluster: Some("plant".to_owned()).into(),
        secret: "secret".into(),
        ..Handshaker::default()
    };
    let stream = || tokio::io::join(received, Vec::new());
    complete(recorder.accept(&mut stream())).is_ok()
        || complete(recorder.connect(&mut stream(), ExpectedPeer::OwnGroup)).is_ok()
}

fn reencode_frame<T: Serialize + DeserializeOwned>(mut bytes: &[u8]) -> Option<Vec<u8>> {
    let frame = complete(frame::read(&mut bytes, MAX_FRAME_BYTES)).ok()?;
    let header: FrameHeader<T> = serde_json::from_slice(&frame.header).ok()?;
    Some(to_vec(&frame::encode(header.id, header.message, frame.payload)))
}

fn to_vec(chunks: &Chunks) -> Vec<u8> {
    let mut bytes = Vec::new();
    chunks.write(&mut bytes).expect("it is in memory");
    bytes
}

fn complete<T>(in_memory: impl Future<Output = T>) -> T {
    match pin!(in_memory).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => unreachable!("reads and writes in memory never wait"),
    }
}
