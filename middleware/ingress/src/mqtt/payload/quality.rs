//! The quality of a value, and the fields that the value becomes with it.

use std::borrow::Cow;

use serde_json::Value as Json;
use tidewire_line::quality::{BAD_SUFFIX, QUALITY_SUFFIX};
use tidewire_types::line::ScalarRef;

use super::Fields;
use crate::mqtt::mapping::QualityCodes;
use crate::mqtt::stats::{BrokerStats, Count};

/// A status is repeated for each value that it covers, so a long one is cut.
const MAX_STATUS_CHARS: usize = 128;

/// The words, beside `bad…`, by which sources call a value unusable.
const BAD_WORDS: &[&str] = &["stale", "error", "invalid", "fault", "fail", "false"];

/// The variants hold the status as the source has sent it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) enum Quality {
    #[default]
    Good,
    Uncertain(String),
    Bad(String),
}

impl Quality {
    /// Reads the status in a member by the usual codes. Returns `None` for one that they lack.
    pub fn of_member(member: &str, status: &Json) -> Option<Self> {
        let text = status_text(status);
        let member = member.to_ascii_lowercase();
        // A `status` may also be the state of a machine, so only the forms of OPC UA count there.
        let is_opc_ua = member.starts_with("status");
        if let Some(code) = code(&text) {
            return match code {
                0 if is_opc_ua => Some(Self::Good),
                _ if is_opc_ua => Self::of_severity(code),
                // Siemens sends only the two highest bits of OPC Classic's quality byte.
                1 if member == "qc" => Some(Self::Uncertain(text)),
                2 | 3 if member == "qc" => Some(Self::Good),
                _ => Self::of_code(code),
            };
        }
        match text.to_ascii_lowercase().as_str() {
            word if word.starts_with("good") => Some(Self::Good),
            word if word.starts_with("uncertain") => Some(Self::Uncertain(text)),
            word if word.starts_with("bad") => Some(Self::Bad(text)),
            _ if is_opc_ua => None,
            "true" | "ok" | "valid" => Some(Self::Good),
            word if BAD_WORDS.iter().any(|bad| word.starts_with(bad)) => Some(Self::Bad(text)),
            _ => None,
        }
    }

    /// Reads the status in a member that a mapping names.
    pub fn of_given(codes: &QualityCodes, member: &str, status: &Json) -> Option<Self> {
        if codes.good.is_empty() {
            return Self::of_member(member, status);
        }
        let text = status_text(status);
        Some(if codes.good.iter().any(|code| code.eq_ignore_ascii_case(&text)) {
            Self::Good
        } else if codes.uncertain.iter().any(|code| code.eq_ignore_ascii_case(&text)) {
            Self::Uncertain(text)
        } else {
            Self::Bad(text)
        })
    }

    /// Reads a code of OPC Classic, which Sparkplug B extends by 500 for a stale value.
    pub fn of_code(code: i64) -> Option<Self> {
        match code {
            192..=219 => Some(Self::Good),
            64..=91 => Some(Self::Uncertain(code.to_string())),
            0 | 4 | 8 | 12 | 16 | 20 | 24 | 28 | 32 | 500 => Some(Self::Bad(code.to_string())),
            _ => Self::of_severity(code),
        }
    }

    /// OPC UA and Ignition have the severity in the two highest of 32 bits.
    fn of_severity(code: i64) -> Option<Self> {
        match code as u32 >> 30 {
            0 => None,
            1 => Some(Self::Uncertain(code.to_string())),
            _ => Some(Self::Bad(code.to_string())),
        }
    }

    /// A value is no better than the object that holds it.
    pub fn within(self, outer: &Self) -> Self {
        match (&self, outer) {
            (Self::Good, _) | (Self::Uncertain(_), Self::Bad(_)) => outer.clone(),
            _ => self,
        }
    }

    /// Adds the fields of a value of this quality. `None` is an explicit null.
    pub fn add_fields<'a>(
        &self,
        name: Cow<'a, str>,
        value: Option<ScalarRef<'a>>,
        fields: &mut Fields<'a>,
        stats: &BrokerStats,
    ) {
        let status = match self {
            Self::Good if value.is_some() => {
                return fields.extend(value.map(|value| (name, value)));
            }
            Self::Good => "null".to_owned(),
            Self::Uncertain(status) => {
                fields.extend(value.map(|value| (name.clone(), value)));
                status.clone()
            }
            Self::Bad(status) => {
                stats.warn(Count::BadValues, 1, || {
                    format!(
                        "`{name}` has the bad quality {status}, so its value goes to `{name}{BAD_SUFFIX}`: if \
                         that code means something else, set `quality` in --mapping"
                    )
                });
                fields.extend(value.map(|value| (format!("{name}{BAD_SUFFIX}").into(), value)));
                status.clone()
            }
        };
        fields.push((format!("{name}{QUALITY_SUFFIX}").into(), ScalarRef::Text(status.into())));
    }
}

/// OPC UA may send a status as `{"Code": …, "Symbol": …}`, and leaves both out if it is good.
pub(super) fn status_text(status: &Json) -> String {
    let status = status.get("Symbol").or(status.get("Code")).unwrap_or(status);
    match status {
        Json::String(text) => text.chars().take(MAX_STATUS_CHARS).collect(),
        Json::Number(number) => number.as_f64().unwrap_or_default().to_string(),
        Json::Object(members) if members.is_empty() => "Good".to_owned(),
        other => other.to_string().chars().take(MAX_STATUS_CHARS).collect(),
    }
}

fn code(text: &str) -> Option<i64> {
    match text.strip_prefix("0x") {
        Some(digits) => i64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    }
}
