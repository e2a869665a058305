//! The *precision* of a write, which is the unit of its timestamps: parses the parameter, and warns
//! a client whose timestamps look like another unit.

use std::ops::Range;

use tidewire_points::Format;
use tidewire_store::Batch;
use tidewire_store::store::now_ns;

use crate::api_error::ApiError;

const YEAR_NS: i64 = 365 * 86_400 * 1_000_000_000;

#[derive(Debug)]
struct TimestampUnit {
    nanos: i64,
    /// The value of the parameter `precision`.
    precision: &'static str,
    name: &'static str,
}

static UNITS: [TimestampUnit; 4] = [
    TimestampUnit { nanos: 1, precision: "ns", name: "nanoseconds" },
    TimestampUnit { nanos: 1_000, precision: "us", name: "microseconds" },
    TimestampUnit { nanos: 1_000_000, precision: "ms", name: "milliseconds" },
    TimestampUnit { nanos: 1_000_000_000, precision: "s", name: "seconds" },
];

#[derive(Clone, Copy, Debug)]
struct SuspectTimestamp {
    as_sent: i64,
    likely_unit: &'static TimestampUnit,
}

/// Finds points that fall in 1970, but would be recent in a larger unit. The opposite mistake
/// overflows, and is refused.
#[derive(Debug, Default)]
pub struct PrecisionCheck {
    /// The unit of the request in nanoseconds; 0 if it is inferred for each point.
    unit_ns: i64,
    is_line_protocol: bool,
    recent: Range<i64>,
    first_suspect: Option<SuspectTimestamp>,
}

impl PrecisionCheck {
    /// `line_unit_ns` counts only for line protocol. The other formats fix or infer their unit.
    pub fn new(format: &Format, line_unit_ns: i64) -> Self {
        let unit_ns = match format {
            Format::Lines => line_unit_ns,
            Format::Protobuf => 1,
            Format::Prometheus => 1_000_000,
            _ => 0,
        };
        // A wider range would catch more times that count from the start of a simulation.
        let recent = now_ns() - 20 * YEAR_NS..now_ns() + YEAR_NS;
        Self { unit_ns, is_line_protocol: *format == Format::Lines, recent, first_suspect: None }
    }

    pub fn look_at_batch(&mut self, batch: &Batch) {
        for rows in batch.tables() {
            rows.places().for_each(|(_, time)| self.look_at(time));
        }
    }

    pub fn look_at(&mut self, time: i64) {
        if !(1..YEAR_NS).contains(&time) || self.unit_ns == 0 || self.first_suspect.is_some() {
            return;
        }
        let as_sent = time / self.unit_ns;
        let likely_unit = UNITS.iter().find(|unit| {
            unit.nanos > self.unit_ns && self.recent.contains(&as_sent.saturating_mul(unit.nanos))
        });
        self.first_suspect =
            likely_unit.map(|likely_unit| SuspectTimestamp { as_sent, likely_unit });
    }

    pub fn warning(&self) -> Option<String> {
        let SuspectTimestamp { as_sent, likely_unit } = self.first_suspect?;
        let TimestampUnit { precision, name: likely, .. } = likely_unit;
        let used = UNITS.iter().find(|unit| unit.nanos == self.unit_ns)?.name;
        let mut text = format!(
            "the timestamp {as_sent} falls in 1970 at a precision of {used}, and looks like \
             {likely}: send {used}"
        );
        if self.is_line_protocol {
            text += &format!(", or set precision={precision}");
        }
        Some(text)
    }
}

/// The length of a `precision` unit in nanoseconds.
pub fn precision_nanos(precision: &str) -> Result<i64, ApiError> {
    Ok(match precision {
        "n" | "ns" | "nanosecond" => 1,
        "u" | "us" | "µ" | "µs" | "microsecond" => 1_000,
        "ms" | "millisecond" => 1_000_000,
        "s" | "second" => 1_000_000_000,
        "m" => 60_000_000_000,
        "h" => 3_600_000_000_000,
        other => {
            let text = format!("there is no precision {other:?}: write ns, us, ms, s, m or h");
            return Err(ApiError::new(400, text));
        }
    })
}
