//! Writes the timestamps of results, in the form that a request's parameter `epoch` asks for.

use std::io::Write;
use std::str::FromStr;

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::error::QueryError;

/// How timestamps are written: as strings, or as truncated counts of a unit since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Epoch {
    /// RFC 3339, with as many digits as are needed.
    #[default]
    Text,
    /// `ns`
    Nanoseconds,
    /// `u`
    Microseconds,
    /// `ms`
    Milliseconds,
    /// `s`
    Seconds,
    /// `m`
    Minutes,
    /// `h`
    Hours,
}

impl FromStr for Epoch {
    type Err = QueryError;

    /// Parses the parameter `epoch` of a request. An empty one means strings.
    fn from_str(text: &str) -> Result<Self, QueryError> {
        Ok(match text {
            "" | "rfc3339" => Self::Text,
            "n" | "ns" => Self::Nanoseconds,
            "u" | "us" | "µ" | "µs" => Self::Microseconds,
            "ms" => Self::Milliseconds,
            "s" => Self::Seconds,
            "m" => Self::Minutes,
            "h" => Self::Hours,
            _ => {
                return Err(QueryError::new(
                    format!("there is no epoch `{text}`"),
                    "write ns, u, ms, s, m or h",
                ));
            }
        })
    }
}

impl Epoch {
    /// Writes nanoseconds since 1970 as JSON.
    pub(super) fn write(self, ns: i64, zone: Option<&TimeZone>, out: &mut Vec<u8>) {
        let unit = match self {
            Self::Text => return write_rfc3339(ns, zone, out),
            Self::Nanoseconds => 1,
            Self::Microseconds => 1_000,
            Self::Milliseconds => 1_000_000,
            Self::Seconds => 1_000_000_000,
            Self::Minutes => 60_000_000_000,
            Self::Hours => 3_600_000_000_000,
        };
        super::json::serialize(&(ns / unit), out);
    }
}

fn write_rfc3339(ns: i64, zone: Option<&TimeZone>, out: &mut Vec<u8>) {
    let Ok(time) = Timestamp::from_nanosecond(i128::from(ns)) else {
        return super::json::serialize(&ns, out);
    };

    // An offset of 0 is written as `Z`.
    let offset = zone.map(|zone| zone.to_offset(time)).filter(|offset| offset.seconds() != 0);
    // Writing to memory does not fail.
    let _ = match offset {
        Some(offset) => write!(out, "\"{}\"", time.display_with_offset(offset)),
        None => write!(out, "\"{time}\""),
    };
}
