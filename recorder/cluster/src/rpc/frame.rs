//! Frames, the unit in which recorders send handshakes, requests and responses.
//!
//! ```text
//! length of the rest | length of the header | header as JSON | payload
//! ```
//!
//! Both lengths are little-endian `u32`.

use std::io;

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::stream::StreamWriter;
use crate::chunks::Chunks;
use crate::command::{LENGTH_BYTES, take_prefixed};

/// At most so many bytes are allocated before they have arrived.
const PREALLOCATED_BYTES: usize = 4 << 20;

/// This admits the largest batch of rows, with its headers.
pub const MAX_FRAME_BYTES: usize = 300 << 20;

/// A frame that has been read. Its header is not parsed yet.
pub struct Frame {
    pub header: Bytes,
    pub payload: Bytes,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct FrameHeader<T> {
    /// A response has the id of its request.
    pub id: u64,
    /// This is unused, since a recorder is in one Raft group.
    #[serde(default)]
    group: u32,
    #[serde(rename = "say")]
    pub message: T,
}

pub fn encode<T: Serialize>(id: u64, message: T, payload: impl Into<Chunks>) -> Chunks {
    let header = FrameHeader { id, group: 0, message };
    let header = serde_json::to_vec(&header).expect("plain data with string keys");
    let payload = payload.into();

    let mut out = Chunks::default();
    out.copy(&((LENGTH_BYTES + header.len() + payload.len()) as u32).to_le_bytes());
    out.copy(&(header.len() as u32).to_le_bytes());
    out.copy(&header);
    out.append(payload);
    out
}

/// Starts a task that writes the queued frames, until a write fails.
pub fn spawn_writer(
    mut writer: StreamWriter,
    capacity: usize,
) -> (mpsc::Sender<Chunks>, JoinHandle<()>) {
    let (frames, mut queue) = mpsc::channel::<Chunks>(capacity);
    let write = async move {
        while let Some(frame) = queue.recv().await {
            if frame.send(&mut writer).await.is_err() {
                break;
            }
        }
    };
    (frames, tokio::spawn(write))
}

/// Reads the next frame, and no byte beyond it.
pub async fn read(reader: &mut (impl AsyncRead + Unpin), max_bytes: usize) -> io::Result<Frame> {
    let len = reader.read_u32_le().await? as usize;
    if len > max_bytes {
        return Err(not_a_frame());
    }

    let mut bytes = BytesMut::with_capacity(len.min(PREALLOCATED_BYTES));
    while bytes.len() < len {
        let mut rest = (&mut *reader).take((len - bytes.len()) as u64);
        if rest.read_buf(&mut bytes).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }

    let mut bytes = bytes.freeze();
    let header = take_prefixed(&mut bytes).ok_or_else(not_a_frame)?;
    Ok(Frame { header, payload: bytes })
}

/// Bytes that are no frame most likely come from the recorder's HTTP port.
fn not_a_frame() -> io::Error {
    let what =
        "no cluster member responds there: join at the address of --cluster, not that of --http";
    io::Error::new(io::ErrorKind::InvalidData, what)
}
