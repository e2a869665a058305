//! Every policy on every transport, typed and raw, with and without a key: kept as DDS 1.4 says, or
//! refused with a reason when the endpoint is made.
//!
//! The DDS transport is the backend that `TIDEWIRE_DDS` names, RustDDS unless set. The table that
//! `tidewire qos support` prints is what this suite finds. When the two differ, run it with
//! `TIDEWIRE_BLESS=1` and commit `qos/support.json`.

mod announced;
mod cached;
mod cases;
mod delivery;
mod durable;
mod harness;
mod lifecycle;
mod liveliness;
mod matching;
mod ownership;
mod partition;
mod refusals;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use tidewire_qos::support::{Entry, Support};

use cases::{CASES, Case, Finding};
use harness::{Combination, Hosts};

/// Runs a case in its four combinations side by side, and catches the panic of each.
fn run_case<'hosts>(
    hosts: &'hosts Hosts,
    case: &'static Case,
) -> Vec<(Combination<'hosts>, std::thread::Result<Finding>)> {
    std::thread::scope(|scope| {
        let runs: Vec<_> = Combination::all(hosts)
            .map(|combination| {
                scope.spawn(move || {
                    let run = || (case.run)(&combination.for_case(case));
                    (combination, catch_unwind(AssertUnwindSafe(run)))
                })
            })
            .collect();
        runs.into_iter().map(|run| run.join().unwrap()).collect()
    })
}

/// Writes `qos/support.json` from what was found, and keeps the entries of the other backend.
fn bless(found: &[Entry], untested: &[Entry]) {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../qos/support.json");
    std::fs::write(path, tidewire_qos::support::to_json(&[found, untested].concat())).unwrap();
}

#[test]
fn the_support_table_is_what_the_suite_finds() {
    let mut found = Vec::new();
    let mut failures = Vec::new();
    let transports = ["shm", tidewire_bus::Backend::chosen().unwrap().name()];
    for transport in transports {
        let hosts = Hosts::new(transport);
        for case in CASES {
            for (combination, result) in run_case(&hosts, case) {
                match result {
                    Ok(Finding { support, note }) => {
                        found.push(combination.entry(case, support, note));
                    }
                    Err(_) => failures.push(format!("{} {combination}", case.title())),
                }
            }
        }
    }

    assert!(failures.is_empty(), "neither kept nor refused:\n{}", failures.join("\n"));
    let (stated, untested): (Vec<Entry>, Vec<Entry>) = tidewire_qos::support::table()
        .iter()
        .cloned()
        .partition(|entry| transports.contains(&entry.transport.as_str()));
    if std::env::var_os("TIDEWIRE_BLESS").is_some() {
        bless(&found, &untested);
    }
    assert_same_entries(&found, &stated);
}

/// Fails with the entries that differ, instead of two long lists.
fn assert_same_entries(found: &[Entry], stated: &[Entry]) {
    let by_key = |entries: &[Entry]| -> BTreeMap<_, _> {
        let key = |entry: &Entry| {
            (entry.policy, entry.value.clone(), entry.transport.clone(), entry.typed, entry.keyed)
        };
        entries.iter().map(|entry| (key(entry), (entry.support, entry.note.clone()))).collect()
    };
    let found = by_key(found);
    let stated = by_key(stated);

    let keys: std::collections::BTreeSet<_> = found.keys().chain(stated.keys()).collect();
    let differing: Vec<String> = keys
        .into_iter()
        .filter(|key| found.get(key) != stated.get(key))
        .map(|key| format!("{key:?}: found {:?}, stated {:?}", found.get(key), stated.get(key)))
        .collect();
    assert!(differing.is_empty(), "qos/support.json is out of date:\n{}", differing.join("\n"));
}

#[test]
fn every_policy_has_a_case() {
    for policy in tidewire_qos::policy::Policy::ALL {
        assert!(CASES.iter().any(|case| case.policy == *policy), "{policy} is not in the suite");
    }
    assert!(tidewire_qos::support::table().iter().any(|entry| entry.support == Support::Kept));
}
