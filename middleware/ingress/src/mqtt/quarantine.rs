//! Keeps the messages that could not be read, as rows of the table `quarantine`.
//!
//! The broker has been told that they have arrived, so it will not send them again. The columns are
//! those with which rules put rows there.

use tidewire_text::hex;
use tidewire_types::line::{RowRef, ScalarRef, write_tags};

use super::buffer::RowStamp;

pub(super) const TABLE: &str = "quarantine";

/// The rest of a longer payload is cut off.
const MAX_PAYLOAD_BYTES: usize = 16 << 10;

/// A subscription may include a camera by mistake, whose frames must not wear out the disk. So only
/// this much is kept in each [`PERIOD_NS`], and further messages are only counted.
const BYTES_PER_PERIOD: usize = 1 << 20;
const PERIOD_NS: i64 = 3_600_000_000_000;

/// What a row takes beside its texts.
const ROW_BYTES: usize = 100;

#[derive(Default)]
pub(super) struct Quarantine {
    period: i64,
    kept_bytes: usize,
    last_time: i64,
}

/// A message, and why it was refused.
pub(super) struct RefusedMessage<'a> {
    pub topic: &'a str,
    pub payload: &'a [u8],
    pub reason: &'a str,
}

impl Quarantine {
    /// The row for a message that has arrived at `now`. `None` once enough has been kept.
    pub fn row<'a>(
        &mut self,
        RefusedMessage { topic, payload, reason }: RefusedMessage<'a>,
        now: i64,
    ) -> Option<(RowStamp, RowRef<'a>)> {
        let period = now.div_euclid(PERIOD_NS);
        if std::mem::replace(&mut self.period, period) != period {
            self.kept_bytes = 0;
        }
        if self.kept_bytes >= BYTES_PER_PERIOD {
            return None;
        }

        let shown = payload_text(payload);
        self.kept_bytes += ROW_BYTES + topic.len() + reason.len() + shown.len();
        let fields = [("topic", topic.into()), ("reason", reason.into()), ("row", shown.into())];
        let row = RowRef {
            point: "".into(),
            tags: write_tags([("rule", "mqtt")]).ok()?.into(),
            fields: fields.map(|(name, text)| (name.into(), ScalarRef::Text(text))).into(),
        };
        row.validate().ok()?;

        // Rows of the same time would replace each other.
        self.last_time = now.max(self.last_time + 1);
        let time = self.last_time;
        Some((RowStamp { time, shift: 0, repeated: 0, arrival: time }, row))
    }
}

/// A payload as it is, or in hexadecimal digits after `0x` if it is no text.
fn payload_text(payload: &[u8]) -> String {
    match std::str::from_utf8(payload) {
        Ok(text) if !text.contains('\0') => {
            text[..text.floor_char_boundary(MAX_PAYLOAD_BYTES)].into()
        }
        _ => format!("0x{}", hex(&payload[..payload.len().min(MAX_PAYLOAD_BYTES / 2)])),
    }
}
