//! Fuzzes a playback session of Foxglove's WebSocket protocol.
//!
//! An input is the frames of a client. A text frame is a JSON object. A binary one begins with an
//! opcode, and has its numbers in little endian.

use serde_json::Value;
use tidewire_server::fuzzing::play_to_foxglove;

use crate::fixtures::{RECORDING, SAMPLE_TIMES, sample_at};
use crate::memory::bounded;

/// ASCII's record separator stands between the frames of an input.
const SEPARATOR: u8 = 0x1e;

// These are the opcodes.
const MESSAGE_DATA: u8 = 1;
const TIME: u8 = 2;
const PLAYBACK_CONTROL: u8 = 3;
const PLAYBACK_STATE: u8 = 5;

// These are the commands of playback control.
const PLAY: u8 = 0;
const PAUSE: u8 = 1;

/// Whatever a client sends, it gets valid frames, and its next request is still answered.
pub fn run(data: &[u8]) {
    let last_id = b"the last request";
    let last_request = playback_control(PAUSE, 1.0, None, last_id);
    let mut requests: Vec<&[u8]> = data.split(|byte| *byte == SEPARATOR).collect();
    requests.push(&last_request);

    let frames = RECORDING
        .with(|recording| bounded(data.len(), || play_to_foxglove(recording.store, &requests)));
    for frame in &frames {
        assert!(is_valid(frame) == Some(true), "{}", frame.escape_ascii());
    }
    let last_state = frames.iter().rfind(|frame| frame[0] == PLAYBACK_STATE);
    assert!(last_state.is_some_and(|state| state.ends_with(last_id)), "the session has ended");
}

/// Whether a frame of the server agrees with the recording. Returns `None` if it is malformed.
fn is_valid(frame: &[u8]) -> Option<bool> {
    match frame {
        [MESSAGE_DATA, rest @ ..] => {
            let (_subscription, rest) = rest.split_first_chunk::<4>()?;
            let (time, payload) = rest.split_first_chunk()?;
            Some(*sample_at(i64::from_le_bytes(*time)).payload == *payload)
        }
        [TIME, time @ ..] => Some(is_recorded(time.try_into().ok()?)),
        [PLAYBACK_STATE, _status, rest @ ..] => {
            let (time, rest) = rest.split_first_chunk()?;
            let (speed, rest) = rest.split_first_chunk()?;
            let (_did_seek, rest) = rest.split_first()?;
            let (id_length, id) = rest.split_first_chunk()?;

            let speed = f32::from_le_bytes(*speed);
            let has_whole_id = u32::from_le_bytes(*id_length) as usize == id.len();
            Some(is_recorded(*time) && speed.is_finite() && speed > 0.0 && has_whole_id)
        }
        text => Some(serde_json::from_slice::<Value>(text).ok()?["op"].is_string()),
    }
}

fn is_recorded(time: [u8; 8]) -> bool {
    SAMPLE_TIMES.contains(&i64::from_le_bytes(time))
}

fn playback_control(command: u8, speed: f32, seek: Option<u64>, id: &[u8]) -> Vec<u8> {
    let mut frame = vec![PLAYBACK_CONTROL, command];
    frame.extend(speed.to_le_bytes());
    frame.push(seek.is_some().into());
    frame.extend(seek.unwrap_or(0).to_le_bytes());
    frame.extend((id.len() as u32).to_le_bytes());
    frame.extend(id);
    frame
}

pub const WORDS: &[&str] = &["\u{1e}", "{\"id\":0,\"channelId\":1},", "4294967295", "null"];

pub fn seeds() -> Vec<Vec<u8>> {
    let subscribe: &[u8] = br#"{"op":"subscribe","subscriptions":[{"id":7,"channelId":1}]}"#;
    let unsubscribe: &[u8] = br#"{"op":"unsubscribe","subscriptionIds":[7]}"#;
    let unsupported: &[u8] = br#"{"op":"getParameters","parameterNames":[]}"#;
    let play = playback_control(PLAY, 100.0, None, b"a");
    let seek = playback_control(PAUSE, 0.5, Some(2_500_000_000), b"b");
    let play_from_end = playback_control(PLAY, f32::NAN, Some(u64::MAX), b"");
    vec![
        [subscribe, &play, &seek, unsubscribe].join(&SEPARATOR),
        [&seek, subscribe, unsupported, &play_from_end].join(&SEPARATOR),
    ]
}
