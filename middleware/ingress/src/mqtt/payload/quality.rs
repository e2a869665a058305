//! The *quality* of a value, which tells whether its source trusts it, and the fields that the
//! value becomes with it.
//!
//! Industrial sources send a *status* beside a value: a word, or a code of OPC Classic or OPC UA. A
//! bad value goes to another column, so that queries leave it out without knowing of quality.
//!
//! | a value of `x` that is | `x`       | `x_bad`   | `x_quality` |
//! |------------------------|-----------|-----------|-------------|
//! | good                   | the value |           |             |
//! | uncertain              | the value |           | the status  |
//! | bad                    |           | the value | the status  |
//! | good, but null         |           |           | `null`      |

use std::borrow::Cow;

use serde_json::Value as Json;
use tidewire_line::quality::{BAD_SUFFIX, QUALITY_SUFFIX};
use tidewire_types::line::ScalarRef;

use super::Fields;
use crate::mqtt::mapping::QualityCodes;
use crate::mqtt::stats::{BrokerCounter, BrokerStats};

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
    /// Reads a status by the conventions that go with the name of its member. Returns `None` for
    /// one that they do not cover.
    pub fn from_usual_codes(member: &str, status: &Json) -> Option<Self> {
        let text = status_text(status);
        let member = member.to_ascii_lowercase();
        // A `status` may also be the state of a machine, so only the forms of OPC UA count there.
        let is_opc_ua = member.starts_with("status");

        let Some(code) = parse_code(&text) else { return Self::from_word(text, is_opc_ua) };
        if is_opc_ua {
            return if code == 0 { Some(Self::Good) } else { Self::from_severity(code) };
        }
        match (member.as_str(), code) {
            // Siemens sends only the two highest bits of OPC Classic's quality byte.
            ("qc", 1) => Some(Self::Uncertain(text)),
            ("qc", 2 | 3) => Some(Self::Good),
            _ => Self::from_opc_classic(code),
        }
    }

    /// Reads a status by the codes of a mapping, or by the usual ones if that lists no good code.
    pub fn from_mapping(codes: &QualityCodes, member: &str, status: &Json) -> Option<Self> {
        if codes.good.is_empty() {
            return Self::from_usual_codes(member, status);
        }

        let text = status_text(status);
        if codes.good.iter().any(|code| code.eq_ignore_ascii_case(&text)) {
            Some(Self::Good)
        } else if codes.uncertain.iter().any(|code| code.eq_ignore_ascii_case(&text)) {
            Some(Self::Uncertain(text))
        } else {
            Some(Self::Bad(text))
        }
    }

    fn from_word(text: String, is_opc_ua: bool) -> Option<Self> {
        let word = text.to_ascii_lowercase();
        if word.starts_with("good") {
            Some(Self::Good)
        } else if word.starts_with("uncertain") {
            Some(Self::Uncertain(text))
        } else if word.starts_with("bad") {
            Some(Self::Bad(text))
        } else if is_opc_ua {
            None
        } else if matches!(word.as_str(), "true" | "ok" | "valid") {
            Some(Self::Good)
        } else if BAD_WORDS.iter().any(|bad| word.starts_with(bad)) {
            Some(Self::Bad(text))
        } else {
            None
        }
    }

    /// Reads a code of OPC Classic, which Sparkplug B extends by 500 for a stale value.
    fn from_opc_classic(code: i64) -> Option<Self> {
        match code {
            192..=219 => Some(Self::Good),
            64..=91 => Some(Self::Uncertain(code.to_string())),
            0 | 4 | 8 | 12 | 16 | 20 | 24 | 28 | 32 | 500 => Some(Self::Bad(code.to_string())),
            _ => Self::from_severity(code),
        }
    }

    /// OPC UA and Ignition have the severity in the two highest of 32 bits.
    fn from_severity(code: i64) -> Option<Self> {
        match code as u32 >> 30 {
            0 => None,
            1 => Some(Self::Uncertain(code.to_string())),
            _ => Some(Self::Bad(code.to_string())),
        }
    }

    /// Returns the worse of two qualities, since a value is no better than the object that holds
    /// it.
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
            Self::Good => {
                if let Some(value) = value {
                    fields.push((name, value));
                    return;
                }
                "null".to_owned()
            }
            Self::Uncertain(status) => {
                if let Some(value) = value {
                    fields.push((name.clone(), value));
                }
                status.clone()
            }
            Self::Bad(status) => {
                stats.add_and_warn(BrokerCounter::BadValues, 1, || {
                    format!(
                        "`{name}` has the bad quality {status}, so its value goes to `{name}{BAD_SUFFIX}`: if \
                         that code means something else, set `quality` in --mapping"
                    )
                });
                if let Some(value) = value {
                    fields.push((format!("{name}{BAD_SUFFIX}").into(), value));
                }
                status.clone()
            }
        };
        fields.push((format!("{name}{QUALITY_SUFFIX}").into(), ScalarRef::Text(status.into())));
    }
}

/// Returns a status as text. OPC UA may send it as `{"Code": …, "Symbol": …}`, and leaves both out
/// if it is good.
pub(super) fn status_text(status: &Json) -> String {
    let status = status.get("Symbol").or(status.get("Code")).unwrap_or(status);
    match status {
        Json::String(text) => text.chars().take(MAX_STATUS_CHARS).collect(),
        Json::Number(number) => number.as_f64().unwrap_or_default().to_string(),
        Json::Object(members) if members.is_empty() => "Good".to_owned(),
        other => other.to_string().chars().take(MAX_STATUS_CHARS).collect(),
    }
}

fn parse_code(text: &str) -> Option<i64> {
    match text.strip_prefix("0x") {
        Some(digits) => i64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok(),
    }
}
