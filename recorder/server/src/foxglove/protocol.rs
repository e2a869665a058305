//! Encodes and decodes the messages of Foxglove's WebSocket protocol (version 1), as far as a
//! server that only sends data needs them.
//!
//! A text frame is a JSON object whose `op` names the message. A binary frame begins with an
//! opcode, and has its numbers in little endian. Times are in ns since the Unix epoch.

use axum::extract::ws::Message as Frame;
use serde::Deserialize;
use serde_json::{Value, json};
use tidewire_store::TopicMeta;

/// The names of the WebSocket subprotocol. Lichtblick and older releases of Foxglove offer the
/// second.
pub const PROTOCOLS: [&str; 2] = ["foxglove.sdk.v1", "foxglove.websocket.v1"];

// These are the opcodes of binary frames.
const MESSAGE_DATA: u8 = 1;
const TIME: u8 = 2;
const PLAYBACK_CONTROL: u8 = 3;
const PLAYBACK_STATE: u8 = 5;

// These are the commands of a playback control request.
const PLAY: u8 = 0;
const PAUSE: u8 = 1;

#[derive(Debug, Deserialize)]
#[serde(tag = "op", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum ClientRequest {
    Subscribe {
        subscriptions: Vec<Subscription>,
    },
    Unsubscribe {
        subscription_ids: Vec<u32>,
    },
    #[serde(skip)]
    PlaybackControl(PlaybackControl),
    #[serde(other)]
    Unsupported,
}

/// The client chooses the `id`, and gets it back with each message of the channel.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Subscription {
    pub id: u32,
    pub channel_id: u32,
}

/// A request to play or pause, and perhaps to jump to another time.
#[derive(Debug)]
pub struct PlaybackControl {
    pub plays: bool,
    pub speed: f32,
    pub seek: Option<i64>,
    /// The response repeats this id.
    pub id: Vec<u8>,
}

/// The discriminants are the values in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PlaybackStatus {
    Playing = 0,
    Paused = 1,
    Ended = 3,
}

impl ClientRequest {
    /// Returns `None` for WebSocket control frames, such as pings.
    pub fn decode(frame: &Frame) -> Option<Self> {
        let request = match frame {
            Frame::Text(text) => serde_json::from_str(text).ok(),
            Frame::Binary(bytes) => decode_control(bytes).map(Self::PlaybackControl),
            _ => return None,
        };
        Some(request.unwrap_or(Self::Unsupported))
    }
}

fn decode_control(bytes: &[u8]) -> Option<PlaybackControl> {
    let [PLAYBACK_CONTROL, command @ (PLAY | PAUSE), rest @ ..] = bytes else { return None };
    let (speed, rest) = rest.split_first_chunk()?;
    let (has_seek, rest) = rest.split_first()?;
    let (seek, rest) = rest.split_first_chunk()?;
    let (length, id) = rest.split_first_chunk()?;

    let seek_time = i64::try_from(u64::from_le_bytes(*seek)).unwrap_or(i64::MAX);
    Some(PlaybackControl {
        plays: *command == PLAY,
        speed: f32::from_le_bytes(*speed),
        seek: (*has_seek != 0).then_some(seek_time),
        id: id.get(..u32::from_le_bytes(*length) as usize)?.to_vec(),
    })
}

/// The protocol has no times before 1970.
fn nanos(time: i64) -> [u8; 8] {
    time.max(0).to_le_bytes()
}

fn json_time(time: i64) -> Value {
    let time = time.max(0);
    json!({"sec": time / 1_000_000_000, "nsec": time % 1_000_000_000})
}

fn text(message: &Value) -> Frame {
    Frame::text(message.to_string())
}

/// The first message of a session. For playback, `times` has the recording's first and last time.
pub fn server_info(times: Option<(i64, i64)>) -> Frame {
    let session = tidewire_store::store::now_ns().to_string();
    let mut info =
        json!({"op": "serverInfo", "name": "Tidewire", "capabilities": [], "sessionId": session});
    if let Some((first, last)) = times {
        info["dataStartTime"] = json_time(first);
        info["dataEndTime"] = json_time(last);
        info["capabilities"] = json!(["time", "playbackControl"]);
    }
    text(&info)
}

/// Describes a topic for [`advertise`].
pub fn channel(id: u32, meta: &TopicMeta) -> Value {
    let schema = meta.schema();
    json!({
        "id": id,
        "topic": schema.topic,
        "encoding": "cdr",
        "schemaName": schema.name,
        "schemaEncoding": schema.encoding,
        "schema": schema.text,
    })
}

pub fn advertise(channels: &[Value]) -> Frame {
    text(&json!({"op": "advertise", "channels": channels}))
}

pub fn unadvertise(channel_id: u32) -> Frame {
    text(&json!({"op": "unadvertise", "channelIds": [channel_id]}))
}

pub fn warning(message: &str) -> Frame {
    text(&json!({"op": "status", "level": 1, "message": message}))
}

pub fn message_data(subscription: u32, time: i64, payload: &[u8]) -> Frame {
    Frame::binary(
        [&[MESSAGE_DATA][..], &subscription.to_le_bytes(), &nanos(time), payload].concat(),
    )
}

pub fn current_time(time: i64) -> Frame {
    Frame::binary([&[TIME][..], &nanos(time)].concat())
}

/// The playback state, as a response to a request or unsolicited.
pub fn playback_state(
    status: PlaybackStatus,
    time: i64,
    speed: f32,
    request: Option<&PlaybackControl>,
) -> Frame {
    let did_seek = request.is_some_and(|request| request.seek.is_some());
    let request_id: &[u8] = request.map_or(&[], |request| &request.id);

    let mut bytes = vec![PLAYBACK_STATE, status as u8];
    bytes.extend(nanos(time));
    bytes.extend(speed.to_le_bytes());
    bytes.push(did_seek.into());
    bytes.extend((request_id.len() as u32).to_le_bytes());
    bytes.extend(request_id);
    Frame::binary(bytes)
}
