//! Results match those of InfluxDB 1.6; `support/cases.rs` describes the recorded ones.

use crate::support::Server;
use crate::support::cases::check;

#[test]
fn results_match_influxdb() {
    check("cases.jsonl", &[], || Server::new(7, false));
    check("more.jsonl", &[], || Server::new(7, false));
}

#[test]
fn results_are_the_same_with_summaries_and_large_chunks() {
    check("cases.jsonl", &[], || Server::new(10_000, true));
    check("more.jsonl", &[], || Server::new(10_000, true));
}
