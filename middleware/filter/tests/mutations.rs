//! No text makes the parser or the evaluation panic, and no payload either.
//!
//! A few expressions are mutated with fixed seeds. Those that still compile are evaluated on a
//! `Health` sample, whole and cut short.

use tidewire_filter::{Filter, FilterError};
use tidewire_idl::{Encoding, TypeHandle, TypeSupport};
use tidewire_types::event::{Health, State};

use crate::mutate::Rng;

const EXPRESSIONS: [&str; 4] = [
    "point = 'pump1' AND NOT (uptime_ns BETWEEN 0x10 AND %0 OR state <> State::OK)",
    r"detail LIKE '%it''s \% _' OR node >= `a' AND state IN ('OK') OR uptime_ns = -1.5e+3",
    "((NOT NOT state = tidewire::event::RUNNING)) OR detail[0].x.y[12] < %99",
    "uptime_ns NOT BETWEEN %1 AND %2 AND 'OK' = state OR detail = node",
];

/// What a mutation may insert.
const FRAGMENTS: &[&str] = &[
    "AND",
    "OR",
    "NOT ",
    "(",
    ")",
    "BETWEEN",
    "LIKE",
    "'",
    "`",
    "\\",
    "%",
    "%7",
    "0x",
    "::",
    ".",
    "[",
    "]",
    "<",
    ">",
    "=",
    "1e",
    "-",
    "+",
    "é",
    "\u{0}",
    "\n",
    "99999999999999999999",
    "state",
    "TRUE",
    "$discriminator",
    "((((((((",
    " NOT NOT NOT NOT ",
    "''",
    ".5",
    "5.",
];

fn health_payload() -> Vec<u8> {
    let health = Health {
        point: "pump1".into(),
        node: "n".into(),
        state: State::Ok,
        uptime_ns: 5,
        detail: "it's % x".into(),
    };
    let mut payload = Vec::new();
    health.encode(Encoding::default(), &mut payload);
    payload
}

/// Compiles `text` with as many of `parameters` as it turns out to need.
fn compile(ty: &TypeHandle, text: &str, parameters: &[&str]) -> Result<Filter, FilterError> {
    for count in 0..=parameters.len() {
        match Filter::new(ty, text, &parameters[..count]) {
            Err(FilterError::Parameters { needed, given }) => assert!(needed > given, "{text}"),
            result => return result,
        }
    }

    panic!("too few parameters for {text}");
}

/// The whole payload must evaluate. As a key or cut short it may fail, but must not panic.
fn evaluate(filter: &Filter, payload: &[u8], rng: &mut Rng) {
    filter.matches(payload).unwrap();
    let _ = filter.matches_key(payload);

    let cut = &payload[..rng.below(payload.len())];
    let _ = filter.matches(cut);
    let _ = filter.matches_key(cut);
}

/// Columns count from 1, and an error may point just past the end of its line.
fn assert_points_into_its_line(error: &FilterError, text: &str) {
    let Some(diagnostic) = error.diagnostic() else { return };
    let width = diagnostic.source_line.chars().count();
    assert!(diagnostic.column <= width + 1, "{text:?}\n{error}");
    assert!(diagnostic.column + diagnostic.length <= width + 2, "{text:?}\n{error}");
}

#[test]
fn mutated_expressions_are_read_or_refused() {
    const EDIT_LIMIT: usize = 6;
    let ty = Health::descriptor();
    let payload = health_payload();
    let numbers: Vec<String> = (0..100).map(|n| n.to_string()).collect();
    let parameters: Vec<&str> = numbers.iter().map(String::as_str).collect();

    let mut accepted = 0;
    let mut refused = 0;
    for (index, original) in EXPRESSIONS.iter().enumerate() {
        for round in 0..6000 {
            let mut rng = Rng((index * 100_000 + round) as u64);
            let text = rng.mutate(original, EDIT_LIMIT, FRAGMENTS);
            match compile(&ty, &text, &parameters) {
                Ok(filter) => {
                    accepted += 1;
                    evaluate(&filter, &payload, &mut rng);
                }
                Err(error) => {
                    refused += 1;
                    assert_points_into_its_line(&error, &text);
                }
            }
        }
    }

    // The mutations must exercise both outcomes.
    assert!(accepted > 1000 && refused > 5000, "{accepted} {refused}");
}
