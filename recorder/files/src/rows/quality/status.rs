//! Reads the status that an OPC server gives a value, in words or as a code, as good, uncertain or
//! bad.
//!
//! A code of OPC DA has the quality in the two highest bits of its low byte, then four bits of
//! *substatus* and two of limits. A code of OPC UA has 32 bits, with the quality in the highest
//! two. Ignition and Wonderware are products with variants of their own.

use std::collections::BTreeSet;

const DA_QUALITY_BITS: u32 = 0xc0;
const DA_LIMIT_BITS: u32 = 0x03;
const DA_BAD: u32 = 0;
const DA_UNCERTAIN: u32 = 64;
const DA_GOOD: u32 = 192;

/// The two highest bits of a status of OPC UA or Ignition 8.
const UA_BAD: u32 = 1 << 31;
const UA_UNCERTAIN: u32 = 1 << 30;
/// A number with one of these bits is not taken for a status of OPC UA.
const UA_UNEXPECTED_BITS: u32 = 0x3000_f8e0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpcQuality {
    Good,
    Uncertain,
    Bad,
}

/// How a column writes qualities. It has to be known, since 0 is bad in OPC DA and good in OPC UA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusNotation {
    /// `Good`, `Bad_NotConnected`, `Uncertain: Last Usable`.
    Words,
    OpcDa,
    OpcUa,
    /// WinCC writes 1 for a value that it has read, and 0 while it has no connection.
    Validity,
}

impl StatusNotation {
    /// Returns the notation that the distinct cells of a column prove. Less proof is needed if a
    /// quality `is_expected` from the column's name or from its table.
    pub fn detect(cells: &BTreeSet<String>, is_expected: bool) -> Option<Self> {
        let codes: Option<Vec<u32>> = cells.iter().map(|cell| parse_code(cell)).collect();
        match codes {
            Some(codes) => Self::detect_codes(&codes, is_expected),
            None => are_quality_words(cells, is_expected).then_some(Self::Words),
        }
    }

    fn detect_codes(codes: &[u32], is_expected: bool) -> Option<Self> {
        let are_da_codes = codes.iter().copied().all(is_da_code);
        if codes.contains(&DA_GOOD) {
            return (is_expected || are_da_codes).then_some(Self::OpcDa);
        }
        if codes.iter().copied().all(is_ua_code) && codes.iter().any(|code| *code >= UA_UNCERTAIN) {
            return Some(Self::OpcUa);
        }

        // Without a good value, OPC DA needs a typical code, such as 24 for a failed communication.
        // Wonderware's own column has 0 for good and 16 for doubtful, so these prove nothing.
        let are_substatuses = are_da_codes && codes.iter().all(|code| code & DA_LIMIT_BITS == 0);
        let has_proof = codes.iter().any(|code| matches!(code, 24 | 28 | 128));
        (is_expected && are_substatuses && has_proof).then_some(Self::OpcDa)
    }

    /// A status that is not known leaves its value in place, as an uncertain one.
    pub fn read(self, status: &str) -> OpcQuality {
        let Some(code) = parse_code(status) else {
            return from_words(status).unwrap_or(OpcQuality::Uncertain);
        };
        match self {
            // Such large codes mean the same in any column.
            _ if code >= UA_BAD => OpcQuality::Bad,
            _ if code >= UA_UNCERTAIN => OpcQuality::Uncertain,
            Self::Words => OpcQuality::Uncertain,
            Self::OpcUa => OpcQuality::Good,
            Self::OpcDa => da_quality(code),
            Self::Validity if code == 1 => OpcQuality::Good,
            Self::Validity => OpcQuality::Bad,
        }
    }
}

fn da_quality(code: u32) -> OpcQuality {
    match code {
        // Ignition adds codes of its own. Other makers use the high byte beside a standard low one.
        256..300 | 320 => OpcQuality::Uncertain,
        300..1024 if code & 0xff != DA_GOOD => OpcQuality::Bad,
        _ => match code & DA_QUALITY_BITS {
            DA_BAD => OpcQuality::Bad,
            DA_UNCERTAIN => OpcQuality::Uncertain,
            _ => OpcQuality::Good,
        },
    }
}

/// Whether a code has one of the substatuses that are in use for its quality.
fn is_da_code(code: u32) -> bool {
    matches!(code, 0..=35 | 64..=95 | 128 | 192..=195 | 216..=219)
}

/// Apart from 0, which is good, a code of OPC UA says something in its upper half.
fn is_ua_code(code: u32) -> bool {
    code == 0 || (code > 0xffff && code & UA_UNEXPECTED_BITS == 0)
}

fn are_quality_words(cells: &BTreeSet<String>, is_expected: bool) -> bool {
    let known = cells.iter().filter(|cell| from_words(cell).is_some()).count();
    let is_proven = known == cells.len() && cells.iter().any(|cell| is_opc_wording(cell));
    is_proven || (is_expected && known * 2 >= cells.len())
}

/// Accepts a code in hexadecimal, as a float such as `192.0`, and as a signed or unsigned integer.
fn parse_code(status: &str) -> Option<u32> {
    if let Some(digits) = status.strip_prefix("0x") {
        return u32::from_str_radix(digits, 16).ok();
    }
    let digits = status.strip_suffix(".0").unwrap_or(status);
    digits.parse().or_else(|_| digits.parse().map(i32::cast_unsigned)).ok()
}

/// The quality that a status begins with.
pub fn from_words(status: &str) -> Option<OpcQuality> {
    const WORDS: [(&str, OpcQuality); 6] = [
        ("good", OpcQuality::Good),
        ("uncertain", OpcQuality::Uncertain),
        ("questionable", OpcQuality::Uncertain),
        ("doubtful", OpcQuality::Uncertain),
        ("bad", OpcQuality::Bad),
        ("error_", OpcQuality::Bad),
    ];
    WORDS.into_iter().find_map(|(word, quality)| {
        let (start, rest) = status.split_at_checked(word.len())?;
        // `BadNotConnected` begins with such a word, but `Badge` does not.
        (start.eq_ignore_ascii_case(word) && !rest.starts_with(char::is_lowercase))
            .then_some(quality)
    })
}

/// Whether a status speaks of the acquisition. An inspection calls its parts good and bad, too.
fn is_opc_wording(status: &str) -> bool {
    const TERMS: [&str; 10] = [
        "nonspecific",
        "commfail",
        "communication",
        "notconnected",
        "devicefailure",
        "sensorfailure",
        "outofservice",
        "lastusable",
        "lastknown",
        "initialdata",
    ];
    let plain = tidewire_csv::normal(status);
    status.starts_with("Uncertain") || TERMS.iter().any(|term| plain.contains(term))
}
