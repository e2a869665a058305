//! Fuzzes the expressions of content filters, with their parameters and the payloads that they read.

use tidewire_filter::Filter;
use tidewire_idl::{Encoding, TypeSupport};
use tidewire_types::market::{Side, Trade};

use crate::memory::bounded;

/// An expression is refused with a reason, or it and its negation disagree on a valid sample.
///
/// The input has the expression in its first line and a parameter in each further one. All of it
/// also serves as a payload.
pub fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let mut lines = text.lines();
    let expression = lines.next().unwrap_or_default();
    let parameters: Vec<&str> = lines.collect();

    bounded(data.len(), || {
        let filter = match Filter::new(&Trade::descriptor(), expression, &parameters) {
            Ok(filter) => filter,
            Err(error) => return assert!(!error.to_string().is_empty()),
        };
        Filter::check_grammar(expression).expect("a filter has valid grammar");
        let _ = filter.matches(data);
        let _ = filter.matches_key(data);

        let payload = trade();
        let matches = filter.matches(&payload).expect("the payload is valid");
        // The negation is one level deeper, which may be too deep.
        let negation = format!("NOT ({expression})");
        if let Ok(negation) = Filter::new(&Trade::descriptor(), &negation, &parameters) {
            assert_eq!(negation.matches(&payload).expect("the payload is valid"), !matches);
        }
    });
}

fn trade() -> Vec<u8> {
    let trade = Trade { symbol: "EURUSD".into(), size: 100, side: Side::Sell, ..Trade::default() };
    let mut payload = Vec::new();
    trade.encode(Encoding::default(), &mut payload);
    payload
}

pub const WORDS: &[&str] = &[
    " AND ",
    " OR ",
    "NOT ",
    " LIKE ",
    " BETWEEN ",
    "<>",
    ">=",
    "(",
    ")",
    "symbol",
    "size",
    "side",
    "[0]",
    ".$discriminator",
    "Side::BUY",
    "TRUE",
    "%0",
    "%99",
    "'%_\\%'",
    "''",
    "0x7f",
    "1e308",
    "-9223372036854775808",
    "18446744073709551615",
];

pub fn seeds() -> Vec<Vec<u8>> {
    let seeds = [
        "symbol LIKE 'EUR%' AND (size >= %0 OR side = BUY)\n500",
        "NOT size BETWEEN 0x10 AND 1.5e3",
        "symbol <> 'it''s' OR side = 'SELL' OR symbol = %0\n'EURUSD'",
    ];
    for seed in seeds {
        let lines: Vec<&str> = seed.lines().collect();
        Filter::new(&Trade::descriptor(), lines[0], &lines[1..]).expect("a seed is valid");
    }
    seeds.map(|seed| seed.as_bytes().to_vec()).into()
}
