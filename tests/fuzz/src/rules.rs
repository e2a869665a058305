//! Fuzzes files of ingest rules, with their scripts and expressions, and applies those that load.

use std::sync::Arc;

use tidewire_rules::{Bundle, RuleEngine, Rules, RulesError, Trial};
use tidewire_store::Batch;

use crate::fixtures::{self, SAMPLE_TIMES};
use crate::memory::bounded;

/// A file has errors with positions, or rules that treat the same data the same way each time.
pub fn run(data: &[u8]) {
    bounded(data.len(), || match load(data) {
        Ok(rules) => assert_eq!(dry_run(&rules), dry_run(&rules)),
        Err(RulesError::Invalid { problems }) => {
            assert!(!problems.is_empty());
            for problem in problems {
                assert!(!problem.to_string().is_empty());
                assert!(problem.span.line > 0 && problem.span.column > 0, "{problem}");
            }
        }
        Err(error) => panic!("{error}"),
    });
}

/// Loads the rules from a bundle, in which they cannot refer to any local file.
fn load(rules_file: &[u8]) -> Result<Rules, RulesError> {
    let bundle = Bundle::from([
        (String::new(), rules_file.to_vec()),
        ("sites.csv".to_owned(), b"site,country,height\noslo,no,23\nrome,it,21\n".to_vec()),
    ]);
    Rules::unbundle(&bundle, fixtures::temporary_folder().path())
}

/// Returns what the rules make of some rows and samples. Each failure of a row must be counted.
fn dry_run(rules: &Rules) -> Vec<Trial> {
    let engine = Arc::new(RuleEngine::new(rules));
    let mut batch = fixtures::with_rows(Batch::new(engine.registry()));
    let mut trials = Vec::new();
    engine.try_on(&mut batch, &mut |trial| trials.push(trial)).expect("no store is read");

    let reported: usize = trials.iter().map(|trial| trial.failures.len()).sum();
    let counted: u64 = engine.counts().iter().map(|count| count.failed).sum();
    assert_eq!(counted, reported as u64, "{trials:?}");

    if let Some(mut try_sample) = engine.try_topic(&fixtures::topic()) {
        for time in [*SAMPLE_TIMES.start(), *SAMPLE_TIMES.end()] {
            trials.extend(try_sample(&fixtures::sample_at(time)));
        }
    }
    trials
}

pub const WORDS: &[&str] = &[
    "table: ",
    "field: '*', ",
    "else: drop, ",
    "within: 1h, ",
    "others: quarantine",
    "flow",
    "turns",
    "total",
    "note",
    "time",
    "m³/h",
    "1e308",
    "9223372036854775807",
    "loop {}",
    "memo.",
    "fields[\"\"]",
    "()",
    "`${",
    "&a ",
    "*a",
    "\n- ",
];

/// There is a seed for each kind of rule.
pub fn seeds() -> Vec<Vec<u8>> {
    let rules = [
        "{name: plausible, field: [flow, 't*'], range: {min: 0, max: 100}}",
        "{table: pump, field: flow, rate: {max: 5, per: 1s}, else: flag}",
        "{table: pump, schema: {tags: {site: string}, fields: {note: float}, others: drop}}",
        "{field: flow, convert: {from: °F, to: °C}}\n- {field: turns, convert: {factor: 0.1}}",
        "{table: pump, rename: {table: tank, tags: {site: town}, fields: {flow: level}}}",
        "{table: pump, lookup: {file: sites.csv, tag: site}}",
        "{table: pump, derive: {power: sqrt(flow) * turns + total % 3}}",
        "{topic: 'plant/*', field: celsius, range: {max: 50}}",
        "{topic: plant/temperature, script: 'if celsius > 50 { fail(point); }'}",
        "table: pump\n  script: |\n    if abs(flow - memo.flow) < 0.1 { drop(); }\n    \
         memo.flow = flow; tags.line = \"3\"; half = (turns ?? 0) / 2;\n    \
         if flow > 20 { fail(`${flow} at ${site}`); }",
    ];
    let seeds = rules.map(|rule| format!("rules:\n- {rule}\n").into_bytes());
    for seed in &seeds {
        assert!(!dry_run(&load(seed).expect("a seed is valid")).is_empty());
    }
    seeds.into()
}
