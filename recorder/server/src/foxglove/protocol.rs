//! The messages of the protocol (version 1), as far as a server that only sends data needs them.

use axum::extract::ws::Message as Frame;
use serde::Deserialize;
use serde_json::{Value, json};

/// Lichtblick and older releases of Foxglove offer the second.
pub const PROTOCOLS: [&str; 2] = ["foxglove.sdk.v1", "foxglove.websocket.v1"];

const MESSAGE_DATA: u8 = 1;
const TIME: u8 = 2;
const PLAYBACK_CONTROL: u8 = 3;
const PLAYBACK_STATE: u8 = 5;

#[derive(Debug, Deserialize)]
#[serde(tag = "op", rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Request {
    Subscribe {
        subscriptions: Vec<Subscription>,
    },
    Unsubscribe {
        subscription_ids: Vec<u32>,
    },
    #[serde(skip)]
    Control(Control),
    #[serde(other)]
    Unsupported,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Subscription {
    pub id: u32,
    pub channel_id: u32,
}

#[derive(Debug)]
pub struct Control {
    pub plays: bool,
    pub speed: f32,
    pub seek: Option<i64>,
    pub id: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    Playing = 0,
    Paused = 1,
    Ended = 3,
}

impl Request {
    /// `None` for WebSocket control frames.
    pub fn of(frame: &Frame) -> Option<Self> {
        let request = match frame {
            Frame::Text(text) => serde_json::from_str(text).ok(),
            Frame::Binary(bytes) => control(bytes).map(Self::Control),
            _ => return None,
        };
        Some(request.unwrap_or(Self::Unsupported))
    }
}

fn control(bytes: &[u8]) -> Option<Control> {
    let [PLAYBACK_CONTROL, command @ (0 | 1), rest @ ..] = bytes else { return None };
    let (speed, rest) = rest.split_first_chunk()?;
    let (has_seek, rest) = rest.split_first()?;
    let (seek, rest) = rest.split_first_chunk()?;
    let (length, id) = rest.split_first_chunk()?;
    Some(Control {
        plays: *command == 0,
        speed: f32::from_le_bytes(*speed),
        seek: (*has_seek != 0)
            .then(|| i64::try_from(u64::from_le_bytes(*seek)).unwrap_or(i64::MAX)),
        id: id.get(..u32::from_le_bytes(*length) as usize)?.to_vec(),
    })
}

/// The protocol has no times before 1970.
fn nanos(time: i64) -> [u8; 8] {
    time.max(0).to_le_bytes()
}

pub fn text(message: &Value) -> Frame {
    Frame::text(message.to_string())
}

/// With the first and the last time of a recording that is played.
pub fn server_info(times: Option<(i64, i64)>) -> Frame {
    let session = tidewire_store::store::now_ns().to_string();
    let mut info =
        json!({"op": "serverInfo", "name": "Tidewire", "capabilities": [], "sessionId": session});
    if let Some((first, last)) = times {
        let stamp = |time: i64| json!({"sec": time.max(0) / 1_000_000_000, "nsec": time.max(0) % 1_000_000_000});
        (info["dataStartTime"], info["dataEndTime"]) = (stamp(first), stamp(last));
        info["capabilities"] = json!(["time", "playbackControl"]);
    }
    text(&info)
}

pub fn warning(message: &str) -> Frame {
    text(&json!({"op": "status", "level": 1, "message": message}))
}

pub fn message(subscription: u32, time: i64, payload: &[u8]) -> Frame {
    Frame::binary(
        [&[MESSAGE_DATA][..], &subscription.to_le_bytes(), &nanos(time), payload].concat(),
    )
}

pub fn time(time: i64) -> Frame {
    Frame::binary([&[TIME][..], &nanos(time)].concat())
}

/// The playback state, as a response to a request or unsolicited.
pub fn state(status: Status, time: i64, speed: f32, request: Option<&Control>) -> Frame {
    let (did_seek, id) = request.map_or((false, &[][..]), |it| (it.seek.is_some(), &it.id));
    let (head, length) = ([PLAYBACK_STATE, status as u8], (id.len() as u32).to_le_bytes());
    Frame::binary(
        [&head[..], &nanos(time), &speed.to_le_bytes(), &[did_seek.into()], &length, id].concat(),
    )
}
