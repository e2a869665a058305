//! The spellings of OPC's qualities.

use std::collections::BTreeSet;

/// The code of OPC DA for a good value.
const GOOD: u32 = 192;

/// The two highest bits of a status of OPC UA or Ignition 8.
const UA_BAD: u32 = 1 << 31;
const UA_UNCERTAIN: u32 = 1 << 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quality {
    Good,
    Uncertain,
    Bad,
}

/// How a column writes qualities. It has to be known, since 0 is bad in OPC DA and good in OPC UA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notation {
    /// `Good`, `Bad_NotConnected`, `Uncertain: Last Usable`.
    Words,
    OpcDa,
    OpcUa,
}

impl Notation {
    /// The notation that the distinct cells of a column prove. `is_expected` if its name or its table speaks for qualities.
    pub fn of(cells: &BTreeSet<String>, is_expected: bool) -> Option<Self> {
        let Some(codes) = cells.iter().map(|cell| code(cell)).collect::<Option<Vec<u32>>>() else {
            let known = cells.iter().filter(|cell| of_words(cell).is_some()).count();
            let is_proven = known == cells.len() && cells.iter().any(|cell| is_opc_wording(cell));
            return (is_proven || is_expected && known * 2 >= cells.len()).then_some(Self::Words);
        };
        let is_defined =
            |code: &u32| matches!(code, 0..=35 | 64..=95 | 128 | 192..=195 | 216..=219);
        if codes.contains(&GOOD) {
            return (is_expected || codes.iter().all(is_defined)).then_some(Self::OpcDa);
        }
        let is_ua = |code: &u32| *code == 0 || *code > 0xffff && code & 0x3000_f8e0 == 0;
        if codes.iter().all(is_ua) && codes.iter().any(|code| *code >= UA_UNCERTAIN) {
            return Some(Self::OpcUa);
        }
        // Wonderware's own column has 0 for good and 16 for doubtful, so these prove nothing.
        let are_substatuses = codes.iter().all(|code| is_defined(code) && code % 4 == 0);
        let has_proof = codes.iter().any(|code| matches!(code, 24 | 28 | 128));
        (is_expected && are_substatuses && has_proof).then_some(Self::OpcDa)
    }

    /// A status that is not known leaves its value in place, as an uncertain one.
    pub fn read(self, status: &str) -> Quality {
        let Some(code) = code(status) else {
            return of_words(status).unwrap_or(Quality::Uncertain);
        };
        match (self, code) {
            (_, UA_BAD..) => Quality::Bad,
            (_, UA_UNCERTAIN..) | (Self::Words, _) => Quality::Uncertain,
            (Self::OpcUa, _) => Quality::Good,
            // Ignition adds codes of its own. Other makers use the high byte beside a standard low one.
            (_, 256..300 | 320) => Quality::Uncertain,
            (_, 300..1024) if code & 0xff != GOOD => Quality::Bad,
            _ => match code & 0xc0 {
                0 => Quality::Bad,
                0x40 => Quality::Uncertain,
                _ => Quality::Good,
            },
        }
    }
}

fn code(status: &str) -> Option<u32> {
    if let Some(digits) = status.strip_prefix("0x") {
        return u32::from_str_radix(digits, 16).ok();
    }
    let digits = status.strip_suffix(".0").unwrap_or(status);
    digits.parse().or_else(|_| digits.parse().map(i32::cast_unsigned)).ok()
}

/// The quality that a status begins with.
pub fn of_words(status: &str) -> Option<Quality> {
    const WORDS: [(&str, Quality); 6] = [
        ("good", Quality::Good),
        ("uncertain", Quality::Uncertain),
        ("questionable", Quality::Uncertain),
        ("doubtful", Quality::Uncertain),
        ("bad", Quality::Bad),
        ("error_", Quality::Bad),
    ];
    WORDS.into_iter().find_map(|(word, quality)| {
        let (start, rest) = status.split_at_checked(word.len())?;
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
