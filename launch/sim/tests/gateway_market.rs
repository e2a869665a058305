//! The rate, spreads and faults of the simulated market gateway, stepped in simulated time without
//! a bus.

use std::collections::HashMap;

use tidewire_sim::fault::{Fault, Kind};
use tidewire_sim::gateway::{Event, Gateway, Options};

const STEPS_PER_SECOND: usize = 500;
/// Prices move in ticks of a cent.
const TICKS_PER_UNIT: f64 = 100.0;

#[derive(PartialEq)]
struct Quote {
    bid: f64,
    ask: f64,
}

fn run_for_seconds(gateway: &mut Gateway, seconds: usize) -> Vec<Event> {
    let mut events = Vec::new();
    for _ in 0..seconds * STEPS_PER_SECOND {
        gateway.step(1.0 / STEPS_PER_SECOND as f64, |event| events.push(event));
    }
    events
}

fn quotes_by_symbol(events: &[Event]) -> HashMap<&'static str, Vec<Quote>> {
    let mut quotes: HashMap<_, Vec<_>> = HashMap::new();
    for event in events {
        if let Event::Quote { symbol, bid, ask, .. } = event {
            quotes.entry(*symbol).or_default().push(Quote { bid: *bid, ask: *ask });
        }
    }
    quotes
}

#[test]
fn the_rate_is_the_one_asked_for_and_all_symbols_trade() {
    let mut gateway = Gateway::new(&Options { rate: 5000.0, ..Options::default() });
    let events = run_for_seconds(&mut gateway, 240);
    let rate = events.len() as f64 / 240.0;
    assert!((rate - 5000.0).abs() < 500.0, "{rate}");
    assert_eq!(quotes_by_symbol(&events).len(), 20);
}

#[test]
fn spreads_are_positive_whole_ticks_and_narrow() {
    let mut gateway = Gateway::new(&Options::default());
    for (symbol, quotes) in quotes_by_symbol(&run_for_seconds(&mut gateway, 10)) {
        for Quote { bid, ask } in quotes {
            let ticks = (ask - bid) * TICKS_PER_UNIT;
            assert!(ticks > 0.99 && (ticks - ticks.round()).abs() < 1e-6, "{symbol}: {bid} {ask}");
            assert!((ask - bid) / bid < 0.01, "{symbol}: {bid} {ask}");
        }
    }
}

#[test]
fn a_stale_feed_repeats_its_last_quotes() {
    let mut gateway = Gateway::new(&Options::default());
    run_for_seconds(&mut gateway, 2);

    let fault = Fault { id: 1, kind: Kind::StaleFeed, start_s: 2.0, end_s: 7.0 };
    let now_s = 3.0;
    gateway.fault(Some(&fault), now_s);

    for (symbol, quotes) in quotes_by_symbol(&run_for_seconds(&mut gateway, 3)) {
        assert!(quotes.windows(2).all(|pair| pair[0] == pair[1]), "{symbol} moved");
    }
}

#[test]
fn one_seed_one_market() {
    let events_of_seed =
        |seed| run_for_seconds(&mut Gateway::new(&Options { seed, ..Options::default() }), 2);
    assert_eq!(events_of_seed(1), events_of_seed(1));
    assert_ne!(events_of_seed(1), events_of_seed(2));
}
